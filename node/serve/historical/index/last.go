package index

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"concordat/ledger"
	"concordat/ledger/kv"
)

// Through returns the seqno up to which the index of a map is complete. It stays before the first
// hole.
func (x *Index) Through(mapName string) (ledger.Seqno, error) {
	x.drainLog()
	x.mu.RLock()
	defer x.mu.RUnlock()
	w := x.mu.maps[mapName]
	if w == nil {
		return 0, fmt.Errorf("%s: %w", mapName, ErrNotWatched)
	}
	return x.through(w), nil
}

// FindLast returns the newest committed transaction up to last that wrote or removed a key, 0 if
// there is none. complete is false, and seqno 0, while the index lacks a transaction that could be
// the one. If that is in a hole, the error is a *HoleError.
func (x *Index) FindLast(mapName string, key []byte, last ledger.Seqno) (seqno ledger.Seqno,
	complete bool, err error) {
	x.drainLog()
	prefix := appendKey(nil, key)
	x.mu.RLock()
	w := x.mu.maps[mapName]
	if w == nil {
		x.mu.RUnlock()
		return 0, false, fmt.Errorf("%s: %w", mapName, ErrNotWatched)
	}
	covered, ok := w.covered.find(last)
	seqno, complete = w.findLastInBuffers(prefix, last)
	resets, lost := x.mu.resets, x.mu.lost
	x.mu.RUnlock()
	if complete || last == 0 {
		return seqno, true, nil
	}
	if !ok {
		return 0, false, x.explainGap(w, lost, last)
	}
	stored, err := x.findLastInStore(w.table, prefix, last)
	if errors.Is(err, errNoStore) {
		return 0, false, err
	}
	if err != nil || x.wasReset(w, resets) {
		return 0, false, x.explainGap(w, lost, last)
	}
	seqno = max(seqno, stored)
	if seqno < covered.first && covered.first > lost+1 {
		return 0, false, x.explainGap(w, lost, covered.first-1)
	}
	return seqno, true, nil
}

// findLastInBuffers returns the newest posting of a key up to last that is in memory. final means
// that there is no newer one elsewhere.
func (w *watchedMap) findLastInBuffers(prefix []byte,
	last ledger.Seqno) (seqno ledger.Seqno, final bool) {
	for _, b := range slices.Concat(w.fresh, w.spilling) {
		p := b.postings[string(prefix)]
		if p == nil {
			continue
		}
		if found := p.lastUpTo(last); found > seqno {
			seqno, final = found, b.has(last)
		}
	}
	return seqno, final
}

// findLastInStore looks at two rows at most: the one that may contain last, and the one before.
func (x *Index) findLastInStore(table string, prefix []byte,
	last ledger.Seqno) (seqno ledger.Seqno, err error) {
	x.storeMu.RLock()
	defer x.storeMu.RUnlock()
	if x.base == nil {
		return 0, cmp.Or(x.openErr, errNoStore)
	}
	visit := func(row kv.Row) bool {
		if r, ok := parseRow(prefix, row); ok {
			seqno = r.lastUpTo(last)
		}
		return false
	}
	at := appendRowKey(nil, string(prefix), last)
	if err = x.base.ScanFrom(table, at, visit); err == nil && seqno == 0 {
		err = x.base.ScanSpan(table, kv.SpanScan{
			Span: kv.Span{From: prefix, To: at}, Reverse: true,
			Proceed: func() bool { return true },
		}, visit)
	}
	if err != nil {
		signal(x.wake) // Run makes it again
	}
	return seqno, err
}
