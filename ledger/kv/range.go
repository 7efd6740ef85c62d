package kv

import (
	"bytes"
	"slices"

	"concordat/ledger"
)

// Range selects entries of a map. The zero value selects all, in byte order of key.
type Range struct {
	// Prefix is what the keys begin with.
	Prefix []byte
	// After, unless it is nil, leaves out this key and all that would come before it. An empty
	// After that is not nil stands for the empty key.
	After []byte
	// Limit, if positive, is the greatest number of entries.
	Limit int
	// Reverse begins with the greatest key.
	Reverse bool
	// Proceed, if set, is called now and then during a long range, also while it passes deleted
	// keys and visits nothing. After false the range ends early, and Proceed is not called again.
	Proceed func() bool
}

func (r *Range) span() Span {
	s := prefixSpan(r.Prefix)
	if r.After != nil {
		_, s = s.split(r.After, r.Reverse)
	}
	return s
}

// proceedChanges is the number of own writes and keys of the overlay between two calls of Proceed.
const proceedChanges = 256

// Range visits entries, own writes included, until visit returns false. Key and value are only
// valid during the call, and visit must not use the transaction.
//
// It depends on every key, present or not, from its start to the last one that it visited. If it
// was ended by neither Limit nor visit, it depends on all keys that r selects.
func (m *Map) Range(r Range, visit func(key, value []byte) bool) {
	c, mt := m.txAndMap()
	span := r.span()
	if span.isEmpty() {
		return
	}
	mt.orderOwnWrites()
	w := &rangeWalk{
		Range: r, c: c, mt: mt, visit: visit, left: span, read: span,
		own: withinSpan(mt.order, span, mt.ownKey),
	}
	for w.mergeLayers(); w.stale && !w.done && !w.left.isEmpty(); {
		w.mergeLayers()
	}
	c.dependOn(mt, w.read)
}

// rangeWalk is one call of Map.Range. It merges the rows of the base with the changes that hide
// them: the overlay's entries and own writes.
type rangeWalk struct {
	Range
	c     *txState
	mt    *mapTx
	visit func(key, value []byte) bool

	own     []int32    // the own writes that are left, of mapTx.order
	node    *orderNode // the next entry of the overlay, nil at the end
	version *version   // of node, nil if the transaction sees none

	// flushed is what the base had at least when it was opened. A later flush may take keys out of
	// the overlay that this view of the base lacks. The walk is then stale, and opens both again
	// for the span that is left.
	flushed ledger.Seqno
	stale   bool
	left    Span

	changes, visited int
	read             Span // the dependency
	done             bool
}

// mergeLayers walks until it is done or stale, or at the end of the span.
func (w *rangeWalk) mergeLayers() {
	s := w.c.s
	if m := s.mapState(w.mt.name); m != nil {
		w.flushed, w.stale = s.flushed.Load(), false
		w.moveTo(s.orderOf(m).first(w.left, w.Reverse))
		scan := SpanScan{Span: w.left, Reverse: w.Reverse, Proceed: w.proceed}
		if err := s.base.ScanSpan(w.mt.name, scan, w.mergeRow); err != nil {
			w.c.err, w.done = s.stopWithError(err), true
		}
	}
	for key, ok := w.nextChange(); ok && w.goesOn(); key, ok = w.nextChange() {
		w.takeChange(key, nil, false)
	}
}

func (w *rangeWalk) goesOn() bool { return !w.done && !w.stale }

func (w *rangeWalk) moveTo(n *orderNode) {
	if w.node = n; n != nil {
		w.version = n.entry.versionAt(w.c.id.Seqno, w.c.epoch)
	}
}

// compare compares keys in the order of the walk.
func (w *rangeWalk) compare(a, b []byte) int {
	if w.Reverse {
		return bytes.Compare(b, a)
	}
	return bytes.Compare(a, b)
}

// mergeRow takes the changes before a row of the base, and then the row.
func (w *rangeWalk) mergeRow(r Row) bool {
	for w.goesOn() {
		key, ok := w.nextChange()
		order := w.compare(key, r.Key)
		if !ok || order > 0 {
			w.emit(r.Key, r.Value)
			break
		}
		if w.takeChange(key, r.Value, order == 0); order == 0 {
			break
		}
	}
	return w.goesOn()
}

// nextChange returns the next key that the overlay has, or that the transaction wrote.
func (w *rangeWalk) nextChange() (key []byte, ok bool) {
	if ok = len(w.own) > 0; ok {
		key = w.mt.ownKey(nth(w.own, 0, w.Reverse))
	}
	if w.node != nil && (!ok || w.compare(w.node.entry.key, key) < 0) {
		return w.node.entry.key, true
	}
	return key, ok
}

// takeChange passes the key of nextChange. value and exists are what the base has of it.
func (w *rangeWalk) takeChange(key, value []byte, exists bool) {
	if w.node != nil && bytes.Equal(w.node.entry.key, key) {
		if v := w.version; v != nil {
			value, exists = v.value, !v.remove
		}
		w.moveTo(w.node.step(w.left, w.Reverse))
		if w.stale = w.c.s.flushed.Load() != w.flushed; w.stale {
			_, w.left = w.left.split(key, w.Reverse)
		}
	}
	if own := w.takeOwnWrite(key); own != nil {
		value, exists = own.value, !own.remove
	}
	if exists {
		w.emit(key, value)
	}
	if w.changes++; w.changes%proceedChanges == 0 {
		w.proceed()
	}
}

// takeOwnWrite passes the next own write, if it has this key.
func (w *rangeWalk) takeOwnWrite(key []byte) *localWrite {
	if len(w.own) == 0 {
		return nil
	}
	own := &w.mt.local[nth(w.own, 0, w.Reverse)]
	switch {
	case !bytes.Equal(own.key, key):
		return nil
	case w.Reverse:
		w.own = w.own[:len(w.own)-1]
	default:
		w.own = w.own[1:]
	}
	return own
}

func (w *rangeWalk) emit(key, value []byte) {
	w.visited++
	if w.done = !w.visit(key, value) || w.visited == w.Limit; w.done {
		w.read, _ = w.read.split(key, w.Reverse)
	}
}

func (w *rangeWalk) proceed() bool {
	w.done = w.done || w.Proceed != nil && !w.Proceed()
	return !w.done
}

func (m *mapTx) ownKey(i int32) []byte { return m.local[i].key }

// orderOwnWrites adds the keys that were written since the last range to m.order.
func (m *mapTx) orderOwnWrites() {
	compare := func(a, b int32) int { return bytes.Compare(m.ownKey(a), m.ownKey(b)) }
	end := len(m.order)
	for i := end; i < len(m.local); i++ {
		m.order = append(m.order, int32(i))
	}
	fresh := slices.Clone(m.order[end:])
	slices.SortFunc(fresh, compare)
	for before, i := range slices.Backward(fresh) {
		at, _ := slices.BinarySearchFunc(m.order[:end], i, compare)
		copy(m.order[at+before+1:], m.order[at:end])
		m.order[at+before], end = i, at
	}
}
