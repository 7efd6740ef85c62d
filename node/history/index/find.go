package index

import (
	"errors"
	"fmt"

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
// than MaxSeqnos.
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
	f := seqnoCollector{first: first, max: limit}
	prefix := appendKey(nil, key)
	x.mu.RLock()
	w := x.mu.maps[mapName]
	if w == nil {
		x.mu.RUnlock()
		return Answer{}, fmt.Errorf("%s: %w", mapName, ErrNotWatched)
	}
	f.through = min(w.through, last)
	var recent seqnoCollector
	recent.first, recent.through, recent.max = first, f.through, f.max
	for _, part := range []map[string]*postingList{w.spilling, w.fresh} {
		if p := part[string(prefix)]; p != nil {
			p.forEachFrom(first, recent.collect)
		}
	}
	resets := x.mu.resets
	x.mu.RUnlock()
	if f.through < last {
		x.wakeRun()
	}
	// Postings on their way to the store were copied above. So nothing is missing here, and those
	// that have arrived in the store come twice.
	if err := x.scanStore(w.table, prefix, &f); err != nil {
		return Answer{}, err
	}
	if x.wasReset(w, resets) {
		return Answer{Through: first - 1}, nil // the store may have been half empty during the read
	}
	for _, s := range recent.list {
		f.collect(s)
	}
	if f.truncated {
		f.through = f.list[len(f.list)-1]
	} else if recent.truncated {
		f.through = min(f.through, recent.list[len(recent.list)-1])
	}
	return Answer{Seqnos: f.list, Through: f.through}, nil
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
		return errNoStore
	}
	err := x.base.ScanFrom(table, appendRowKey(nil, string(prefix), f.first),
		func(row kv.Row) bool {
			r, ok := parseRow(prefix, row)
			return ok && r.first <= f.through && r.forEach(f.collect)
		})
	if err != nil {
		x.wakeRun() // Run makes it again
	}
	return err
}

// seqnoCollector collects ascending seqnos of first..through.
type seqnoCollector struct {
	first, through ledger.Seqno
	max            int
	list           []ledger.Seqno
	truncated      bool // there are more than max
}

func (f *seqnoCollector) collect(s ledger.Seqno) bool {
	switch n := len(f.list); {
	case s > f.through:
		return false
	case s < f.first || n > 0 && s <= f.list[n-1]:
		return true
	case n == f.max:
		f.truncated = true
		return false
	}
	f.list = append(f.list, s)
	return true
}
