package historical

import (
	"runtime"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// batchSource returns each entry as a part of a larger buffer, as the log of consensus does.
type batchSource struct{ Source }

func (b batchSource) ReadEntry(s ledger.Seqno) ([]byte, error) {
	raw, err := b.Source.ReadEntry(s)
	return append(make([]byte, 0, 64<<10), raw...)[:len(raw):len(raw)], err
}

func liveHeap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // the second one empties the pools
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func tinyRows(int) ledger.WriteSet {
	m := ledger.MapWrites{Name: "records"}
	for i := range byte(200) {
		m.Writes = append(m.Writes, ledger.Write{Key: []byte{0, i}})
		m.Removes = append(m.Removes, []byte{1, i})
	}
	return ledger.WriteSet{m}
}

func TestTheCacheCountsTheHeapThatItHolds(t *testing.T) {
	for name, c := range map[string]struct {
		signedEvery int
		writes      func(int) ledger.WriteSet
		inBatches   bool
	}{
		"a signature after each transaction":    {1, oneRow, false},
		"many transactions under one signature": {200, oneRow, false},
		"transactions of many tiny rows":        {3, tinyRows, false},
		"entries within larger buffers":         {3, oneRow, true},
	} {
		b := buildLedgerOf(t, 600, 0, c.signedEvery, c.writes)
		cache, now := newTestCache(t, b, 0)
		if c.inBatches {
			cache.cfg.Source = batchSource{b}
		}
		for s := range ledger.Seqno(len(b.entries)) {
			fixture.Must(cache.Soon(t.Context(), s+1))(t)
		}
		now.advance(singleExpiry + time.Second)
		cache.mu.Lock()
		counted, full := cache.mu.bytes, liveHeap()
		cache.dropExpired(now.Now())
		held := full - liveHeap()
		fixture.Equal(t, cache.mu.bytes, 0, name)
		cache.mu.Unlock()
		if counted < held*9/10 || counted > held*3/2 {
			t.Errorf("%s: the cache counts %d bytes, and holds %d", name, counted, held)
		}
	}
}

func TestFourRangesFitWhateverTheirOverhead(t *testing.T) {
	b := buildLedgerOf(t, 200, 0, 50, tinyRows)
	c, now := newTestCache(t, b, 0)
	fixture.Must(awaitRange(t, c, 0, 1, 200))(t)
	c.mu.Lock()
	c.cfg.SoftLimit = maxFetches * (c.mu.done[0].txBytes + c.mu.done[0].signatureBytes)
	c.mu.Unlock()
	for handle := range uint64(maxFetches + 1) {
		now.advance(time.Second)
		fixture.Must(awaitRange(t, c, handle, 1, 200))(t)
	}
	for handle := range uint64(maxFetches + 1) {
		fixture.Equal(t, c.Drop(handle), handle > 0, "whether the cache has the range", handle)
	}
}
