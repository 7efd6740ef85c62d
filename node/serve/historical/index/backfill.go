// backfill.go reads the parts of the ledger that maps lack, and finds those that cannot be read.
// All of it runs in one goroutine.

package index

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
)

// maxPause bounds the pause after a step. One that takes so long has waited, and not computed.
const maxPause = time.Second

// runBackfill works with its share of a core until ctx ends.
func (x *Index) runBackfill(ctx context.Context) {
	share := time.Duration(min(x.cfg.CPUPercent, 100))
	for ctx.Err() == nil {
		started := time.Now()
		retried := x.retryUnreadable(ctx)
		read := x.backfillBatch(ctx)
		if retried || read {
			pause := min(time.Since(started)*(100-share)/share, maxPause)
			_ = retry.Sleep(ctx, pause) // the loop ends with ctx
			continue
		}
		var poll <-chan time.Time
		if x.commitLog.active.Load() {
			poll = time.After(x.retryStep)
		}
		select {
		case <-ctx.Done():
		case <-x.wakeBackfill:
		case <-poll:
		}
	}
}

// backfillBatch reads the next batch of the ledger, and reports whether there was one. Any entry of
// a batch can make it fail, so after a failure batches begin again with a single entry.
func (x *Index) backfillBatch(ctx context.Context) bool {
	gap, lagging := x.findNewestGap()
	if len(lagging) == 0 {
		return false
	}
	if x.observeLoss() {
		return true
	}
	batch := span{gap.first, min(gap.last, gap.first+x.batchSize-1)}
	err := x.indexBatch(batch, lagging)
	switch {
	case err == nil:
		x.batchSize = min(2*x.batchSize, batchEntries)
	case batch.first < batch.last:
		x.batchSize = 1
	default:
		x.passOver(ctx, gap)
	}
	return true
}

// observeLoss records what a recovery has lost, and reports whether that is news.
func (x *Index) observeLoss() bool {
	if x.cfg.LostThrough == nil {
		return false
	}
	lost := x.cfg.LostThrough()
	x.mu.Lock()
	defer x.mu.Unlock()
	before := x.mu.lost
	x.mu.lost = max(before, lost)
	return lost > before
}

// findNewestGap returns the newest part of the ledger that is still to be read, and the maps that
// lack it, by name. It returns none while postings wait for the store.
func (x *Index) findNewestGap() (newest span, lagging map[string]*watchedMap) {
	if !x.commitLog.active.Load() {
		return span{}, nil
	}
	end := x.cfg.Committed().Seqno
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.mu.freshBytes > x.spillAt {
		return span{}, nil
	}
	if logStart, ok := x.commitLog.firstSeqno(); ok {
		end = min(end, logStart-1)
	}
	for name, w := range x.mu.maps {
		settled := slices.Clone(w.covered)
		for _, u := range x.mu.unreadable {
			settled.add(u.span)
		}
		gaps := settled.gaps(span{x.mu.lost + 1, end})
		if len(gaps) == 0 {
			continue
		}
		switch gap := gaps[len(gaps)-1]; {
		case gap.first > newest.first:
			newest, lagging = gap, map[string]*watchedMap{name: w}
		case gap.first == newest.first:
			newest.last, lagging[name] = min(newest.last, gap.last), w
		}
	}
	if lagging == nil && x.storeError() == nil {
		x.mu.rebuilding = false
	}
	return newest, lagging
}

// indexBatch adds transactions from the start of a batch to some maps. Those before a failure
// count.
func (x *Index) indexBatch(batch span, maps map[string]*watchedMap) error {
	type keyWrite struct {
		seqno ledger.Seqno
		w     *watchedMap
		key   []byte
	}
	var writes []keyWrite
	read := span{batch.first, batch.first - 1}
	err := x.cfg.Read(batch.first, batch.last, batchBytes,
		func(s ledger.Seqno, ws ledger.WriteSet) {
			for i := range ws {
				w := maps[ws[i].Name]
				if w == nil {
					continue
				}
				for k := range ws[i].Writes {
					writes = append(writes, keyWrite{s, w, appendKey(nil, ws[i].Writes[k].Key)})
				}
				for _, key := range ws[i].Removes {
					writes = append(writes, keyWrite{s, w, appendKey(nil, key)})
				}
			}
			read.last = s
		})
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, w := range maps {
		x.mu.freshBytes += w.cover(read)
	}
	for _, r := range writes {
		x.mu.freshBytes += r.w.addPosting(r.seqno, r.key)
	}
	if x.mu.freshBytes > x.spillAt {
		signal(x.wake)
	}
	return err
}

// probe reads one entry.
func (x *Index) probe(ctx context.Context, seqno ledger.Seqno) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return x.cfg.Read(seqno, seqno, 1, func(ledger.Seqno, ledger.WriteSet) {})
}

// passOver marks the start of a gap as unreadable. It finds the end of that by probes at doubling
// distances, since only other nodes may know where the files end.
func (x *Index) passOver(ctx context.Context, gap span) {
	bad := gap.first
	if !x.hasRoomForHole() {
		bad = gap.last
	}
	for step := ledger.Seqno(1); bad < gap.last; step *= 2 {
		next := min(bad+step, gap.last)
		if x.probe(ctx, next) == nil {
			bad = x.findLastUnreadable(ctx, bad, next)
			break
		}
		bad = next
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.mu.unreadable = append(x.mu.unreadable, &unreadable{
		span: span{gap.first, bad}, retryAt: time.Now().Add(x.retryStep),
	})
}

func (x *Index) hasRoomForHole() bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return len(x.mu.unreadable) < maxHoles
}

// findLastUnreadable bisects between an unreadable entry and a later one that is readable.
func (x *Index) findLastUnreadable(ctx context.Context, bad, good ledger.Seqno) ledger.Seqno {
	for bad+1 < good {
		middle := bad + (good-bad)/2
		if x.probe(ctx, middle) == nil {
			good = middle
		} else {
			bad = middle
		}
	}
	return bad
}

// retryUnreadable tries a part again whose time has come, and reports whether there was one. What
// has become readable is a gap again.
func (x *Index) retryUnreadable(ctx context.Context) bool {
	u := x.takeDue()
	if u == nil {
		return false
	}
	cause := x.probe(ctx, u.first)
	last := u.last
	if cause != nil {
		last = x.probeInside(ctx, u.span)
	}
	counts := ctx.Err() == nil && (x.cfg.IsSealed == nil || !x.cfg.IsSealed())
	x.mu.Lock()
	defer x.mu.Unlock()
	u.last = last
	if !u.retryAt.IsZero() { // or Retry was called meanwhile
		u.retryAt = time.Now().Add(x.retryStep * time.Duration(min(u.failures+2, maxRetrySteps)))
	}
	switch {
	case cause == nil:
		x.mu.unreadable = slices.DeleteFunc(x.mu.unreadable, func(other *unreadable) bool {
			return other == u
		})
	case counts:
		u.failures++
		if u.failures%maxRetrySteps == graceRetries {
			x.cfg.Log.Warn("the index passes over transactions that cannot be read, and queries that need them fail: restore their ledger file",
				"first", u.first, "last", u.last, "err", cause)
		}
	}
	return true
}

// probeInside returns where a part ends now whose first entry is still unreadable. A probe at a
// random place finds, in time, the good files between two bad ones.
func (x *Index) probeInside(ctx context.Context, s span) (last ledger.Seqno) {
	if s.first == s.last || !x.hasRoomForHole() {
		return s.last
	}
	for _, seqno := range []ledger.Seqno{s.first + 1 + rand.N(s.last-s.first), s.last} {
		if x.probe(ctx, seqno) == nil {
			return x.findLastUnreadable(ctx, s.first, seqno)
		}
	}
	return s.last
}

// takeDue returns the unreadable part whose retry is most overdue, nil if none is due.
func (x *Index) takeDue() *unreadable {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.mu.maps) == 0 {
		x.mu.unreadable = nil
	}
	if len(x.mu.unreadable) == 0 {
		return nil
	}
	u := slices.MinFunc(x.mu.unreadable, func(a, b *unreadable) int {
		return a.retryAt.Compare(b.retryAt)
	})
	if time.Now().Before(u.retryAt) {
		return nil
	}
	u.retryAt = time.Now()
	return u
}
