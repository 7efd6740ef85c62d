package index

import (
	"context"
	"fmt"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/kv"
)

// pollInterval is how often Await looks at the index. Commits do not announce themselves: that
// would cost each of them something.
const pollInterval = 10 * time.Millisecond

// Through returns the seqno up to which the index of a map is complete.
func (x *Index) Through(mapName string) (ledger.Seqno, error) {
	x.drainLog()
	x.mu.RLock()
	defer x.mu.RUnlock()
	w := x.mu.maps[mapName]
	if w == nil {
		return 0, fmt.Errorf("%s: %w", mapName, ErrNotWatched)
	}
	return w.through, nil
}

// Await returns when the index of a map is complete up to a seqno, the map is not watched, or ctx
// ends.
func (x *Index) Await(ctx context.Context, mapName string, seqno ledger.Seqno) {
	for {
		through, err := x.Through(mapName)
		if err != nil || through >= seqno || retry.Sleep(ctx, pollInterval) != nil {
			return
		}
	}
}

// FindLast returns the newest committed transaction up to last that wrote or removed a key, 0 if
// there is none. complete is false, and seqno 0, while the index does not reach last.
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
	complete, resets := w.through >= last, x.mu.resets
	for _, part := range []map[string]*postingList{w.fresh, w.spilling} { // the newest first
		if p := part[string(prefix)]; p != nil && complete && seqno == 0 {
			seqno = p.lastUpTo(last)
		}
	}
	x.mu.RUnlock()
	if !complete {
		x.wakeRun()
	}
	if !complete || seqno != 0 {
		return seqno, complete, nil
	}
	if seqno, err = x.findLastInStore(w.table, prefix, last); err != nil || x.wasReset(w, resets) {
		return 0, false, err
	}
	return seqno, true, nil
}

// findLastInStore looks at two rows at most: the one that may contain last, and the one before.
func (x *Index) findLastInStore(table string, prefix []byte,
	last ledger.Seqno) (seqno ledger.Seqno, err error) {
	x.storeMu.RLock()
	defer x.storeMu.RUnlock()
	if x.base == nil {
		return 0, errNoStore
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
		x.wakeRun() // Run makes it again
	}
	return seqno, err
}
