package index

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"concordat/ledger"
	"concordat/ledger/kv"
)

// Answer has the transactions that wrote a key, in order.
type Answer struct {
	Seqnos []ledger.Seqno
	// Through is the seqno up to which the answer is complete. It is less than requested when the
	// index does not reach so far yet, or when there are more than the limit. Ask from Through+1
	// on, now or later, for the rest.
	Through ledger.Seqno
}

// Seqnos lists the committed transactions first..last that wrote or removed a key of a watched map.
// When complete is false there may be more: the index does not reach so far yet, or there are more
// than MaxSeqnos. If the list would end at a hole, the error is a *HoleError.
func (x *Index) Seqnos(mapName string, key []byte, first, last ledger.Seqno) (list []ledger.Seqno,
	complete bool, err error) {
	a, err := x.Find(mapName, key, first, last)
	return a.Seqnos, err == nil && a.Through >= last, err
}

// Find is like Seqnos, and says how far the answer goes.
func (x *Index) Find(mapName string, key []byte, first, last ledger.Seqno) (Answer, error) {
	return x.FindSome(mapName, key, first, last, MaxSeqnos)
}

// FindSome is like Find, with a lower limit than MaxSeqnos. 0 means that one.
func (x *Index) FindSome(mapName string, key []byte, first, last ledger.Seqno,
	limit int) (Answer, error) {
	if limit <= 0 || limit > MaxSeqnos {
		limit = MaxSeqnos
	}
	first = max(first, 1)
	if last < first {
		return Answer{Through: last}, nil
	}
	x.drainLog()
	prefix := appendKey(nil, key)
	x.mu.RLock()
	w := x.mu.maps[mapName]
	if w == nil {
		x.mu.RUnlock()
		return Answer{}, fmt.Errorf("%s: %w", mapName, ErrNotWatched)
	}
	if first == 1 && last > x.mu.lost { // the ledger begins after what a recovery has lost
		first = x.mu.lost + 1
	}
	// One more than the limit shows whether the list goes on.
	f := seqnoCollector{first: first, through: min(w.covered.reach(first), last), max: limit + 1}
	spilling, fresh := f.fromBuffers(w.spilling, prefix), f.fromBuffers(w.fresh, prefix)
	resets, lost := x.mu.resets, x.mu.lost
	x.mu.RUnlock()
	// Postings on their way to the store were copied above. So nothing is missing here, and those
	// that have arrived in the store come twice.
	err := x.scanStore(w.table, prefix, &f)
	if errors.Is(err, errNoStore) {
		return Answer{}, err
	}
	if err != nil || x.wasReset(w, resets) { // the store may have been half empty during the read
		return Answer{Through: first - 1}, x.explainGap(w, lost, first)
	}
	list := append(append(f.list, spilling...), fresh...)
	slices.Sort(list)
	list = slices.Compact(list)
	if len(list) > limit {
		return Answer{Seqnos: list[:limit], Through: list[limit-1]}, nil
	}
	if f.through < last {
		if err := x.explainGap(w, lost, max(f.through+1, first)); err != nil {
			return Answer{}, err
		}
	}
	return Answer{Seqnos: list, Through: f.through}, nil
}

// wasReset reports whether the store was replaced since resets was read, or the map was removed.
func (x *Index) wasReset(w *watchedMap, resets uint64) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return w.removed || x.mu.resets != resets
}

var errNoStore = errors.New("the index has no store: this node is stopping, ask another one")

// scanStore adds the seqnos from the store.
func (x *Index) scanStore(table string, prefix []byte, f *seqnoCollector) error {
	x.storeMu.RLock()
	defer x.storeMu.RUnlock()
	if x.base == nil {
		return cmp.Or(x.openErr, errNoStore)
	}
	err := x.base.ScanFrom(table, appendRowKey(nil, string(prefix), f.first),
		func(row kv.Row) bool {
			r, ok := parseRow(prefix, row)
			return ok && r.first <= f.through && r.forEach(f.collect)
		})
	if err != nil {
		signal(x.wake) // Run makes it again
	}
	return err
}

// seqnoCollector collects ascending seqnos of first..through.
type seqnoCollector struct {
	first, through ledger.Seqno
	max            int
	list           []ledger.Seqno
}

// fromBuffers returns what an empty collector takes of a key from ascending buffers.
func (f seqnoCollector) fromBuffers(buffers []*buffer, prefix []byte) []ledger.Seqno {
	for _, b := range buffers {
		if p := b.postings[string(prefix)]; p != nil && b.last >= f.first {
			p.forEachFrom(f.first, f.collect)
		}
	}
	return f.list
}

func (f *seqnoCollector) collect(s ledger.Seqno) bool {
	switch n := len(f.list); {
	case s > f.through:
		return false
	case s < f.first || n > 0 && s <= f.list[n-1]:
		return true
	case n == f.max:
		return false
	}
	f.list = append(f.list, s)
	return true
}
