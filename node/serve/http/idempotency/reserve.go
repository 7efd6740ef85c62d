package idempotency

import (
	"cmp"
	"container/heap"
	"slices"
	"sort"

	"concordat/ledger/kv"
)

// Owners that stand for many callers.
var (
	// legacyOwner has the rows without a label.
	legacyOwner = Digest{}
	// AnonymousOwner has the keys of callers who can make up any number of identities.
	AnonymousOwner = Digest{1}
)

// ownedKey names a row.
type ownedKey struct {
	owner, key Digest
	number     uint64
}

// keyReserve chooses the row that leaves a full ReserveTable: the oldest of the owner with the
// most. Requests find their rows without it.
type keyReserve struct {
	size    uint64 // counts the rows that are on their way in
	byOwner map[Digest]*reserveShare
	shares  shareHeap
}

// reserveShare has the rows of one owner, oldest first. It is never empty.
type reserveShare struct {
	keys     []ownedKey
	position int // in the heap
}

func (r *keyReserve) read(tx *kv.Tx) (err error) {
	var keys []ownedKey
	tx.Map(ReserveTable).ForEach(func(_, value []byte) bool {
		var row storedRow
		_, row, err = decodeReservedRow(value)
		keys = append(keys, ownedKey{row.owner, row.key, row.number})
		return err == nil
	})
	slices.SortFunc(keys, func(a, b ownedKey) int { return cmp.Compare(a.number, b.number) })
	*r = keyReserve{size: uint64(len(keys)), byOwner: map[Digest]*reserveShare{}}
	for _, k := range keys {
		r.add(k)
	}
	return err
}

// makeRoom begins the move of a row into the reserve, and returns the row that must go for it.
func (r *keyReserve) makeRoom(limit uint64) (dropped ownedKey, drops bool) {
	if r.size < limit || len(r.shares) == 0 {
		r.size++
		return ownedKey{}, false
	}
	largest := r.shares[0]
	dropped = largest.keys[0]
	if len(largest.keys) == 1 {
		heap.Pop(&r.shares)
		delete(r.byOwner, dropped.owner)
		return dropped, true
	}
	largest.keys = largest.keys[1:]
	if n := len(largest.keys); n&(n-1) == 0 { // a share that shrinks gives its memory back
		largest.keys = slices.Clone(largest.keys)
	}
	heap.Fix(&r.shares, 0)
	return dropped, true
}

// endMove completes what makeRoom began, or undoes it.
func (r *keyReserve) endMove(w *ringWrite, sequenced bool) {
	switch {
	case sequenced:
		r.add(w.replaced)
	case w.drops:
		r.add(w.dropped)
	default:
		r.size--
	}
}

func (r *keyReserve) add(k ownedKey) {
	share := r.byOwner[k.owner]
	if share == nil {
		share = &reserveShare{keys: []ownedKey{k}}
		r.byOwner[k.owner] = share
		heap.Push(&r.shares, share)
		return
	}
	at := sort.Search(len(share.keys), func(i int) bool { return share.keys[i].number > k.number })
	share.keys = slices.Insert(share.keys, at, k)
	heap.Fix(&r.shares, share.position)
}

// shareHeap is a heap.Interface.
type shareHeap []*reserveShare

// Len implements heap.Interface.
func (h shareHeap) Len() int { return len(h) }

// Less puts the largest share first, and of equal ones that with the oldest row.
func (h shareHeap) Less(i, j int) bool {
	a, b := h[i].keys, h[j].keys
	return len(a) > len(b) || len(a) == len(b) && a[0].number < b[0].number
}

// Swap implements heap.Interface.
func (h shareHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].position, h[j].position = i, j
}

// Push implements heap.Interface.
func (h *shareHeap) Push(item any) {
	share := item.(*reserveShare)
	share.position = len(*h)
	*h = append(*h, share)
}

// Pop implements heap.Interface.
func (h *shareHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
