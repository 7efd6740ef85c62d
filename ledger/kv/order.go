package kv

import (
	"bytes"
	"math/bits"
	"sync/atomic"
)

// orderLevels is the height of a keyOrder. Each level has a quarter of the nodes of the one below.
const orderLevels = 12

// keyOrder is a skip list of the overlay's entries of one map, in byte order of key. It is written
// under Store.mu, and read without a lock: a removed node keeps its links, so a reader on it can
// continue. That reader misses only nodes that were added after it began, and so are too new for
// it.
type keyOrder struct{ head orderNode }

type orderNode struct {
	entry *overlayEntry
	prev  atomic.Pointer[orderNode]    // on the lowest level; nil in the first node
	next  []atomic.Pointer[orderNode]  // by level
	low   [2]atomic.Pointer[orderNode] // the memory of next, for most nodes
}

// orderOf returns the order of a map. The first call makes it, and from then on writes keep it.
func (s *Store) orderOf(m *mapState) *keyOrder {
	if o := m.order.Load(); o != nil {
		return o
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.order.Load() == nil {
		o := &keyOrder{}
		o.head.next = make([]atomic.Pointer[orderNode], orderLevels)
		for e := m.first.Load(); e != nil; e = e.next.Load() {
			o.insert(e)
		}
		m.order.Store(o)
	}
	return m.order.Load()
}

// seek returns the last node of each level whose key is less than key, or the head. next is the
// node that followed on the lowest level. A nil key is beyond all keys if nilIsEnd.
func (o *keyOrder) seek(key []byte, nilIsEnd bool) (path [orderLevels]*orderNode, next *orderNode) {
	toEnd := key == nil && nilIsEnd
	at := &o.head
	for level := orderLevels - 1; level >= 0; level-- {
		next = at.next[level].Load()
		for next != nil && (toEnd || bytes.Compare(next.entry.key, key) < 0) {
			at, next = next, next.next[level].Load()
		}
		path[level] = at
	}
	return path, next
}

// nodeOrNil returns nil for the head.
func (n *orderNode) nodeOrNil() *orderNode {
	if n.entry == nil {
		return nil
	}
	return n
}

// insert adds an entry that is in the table. Its height comes from its hash, which is keyed, so a
// client cannot choose it.
func (o *keyOrder) insert(e *overlayEntry) {
	n := &orderNode{entry: e}
	if height := min(1+bits.LeadingZeros64(e.cell.hash)/2, orderLevels); height <= len(n.low) {
		n.next = n.low[:height]
	} else {
		n.next = make([]atomic.Pointer[orderNode], height)
	}
	path, next := o.seek(e.key, false)
	n.prev.Store(path[0].nodeOrNil())
	for level := range n.next {
		n.next[level].Store(path[level].next[level].Load())
		path[level].next[level].Store(n)
	}
	if next != nil {
		next.prev.Store(n)
	}
}

func (o *keyOrder) remove(e *overlayEntry) {
	path, n := o.seek(e.key, false)
	invariant(n != nil && n.entry == e, "removed entry is in the order")
	for level := range n.next {
		path[level].next[level].Store(n.next[level].Load())
	}
	if next := n.next[0].Load(); next != nil {
		next.prev.Store(n.prev.Load())
	}
}

// first returns the node at which a walk over a span begins, or nil.
func (o *keyOrder) first(s Span, reverse bool) *orderNode {
	if reverse {
		path, _ := o.seek(s.To, true)
		return path[0].nodeOrNil().ifWithin(s)
	}
	_, n := o.seek(s.From, false)
	return n.ifWithin(s)
}

// step returns the node after n in a walk over a span, or nil.
func (n *orderNode) step(s Span, reverse bool) *orderNode {
	if reverse {
		return n.prev.Load().ifWithin(s)
	}
	return n.next[0].Load().ifWithin(s)
}

func (n *orderNode) ifWithin(s Span) *orderNode {
	if n == nil || !s.contains(n.entry.key) {
		return nil
	}
	return n
}
