package historical

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
)

type countingSource struct {
	Source
	mu         sync.Mutex
	entries    []ledger.Seqno
	gate       chan struct{} // reads wait for it, if set
	running    int
	maxRunning int
}

func (c *countingSource) ReadEntry(s ledger.Seqno) ([]byte, error) {
	c.mu.Lock()
	c.entries = append(c.entries, s)
	c.running++
	c.maxRunning = max(c.maxRunning, c.running)
	gate := c.gate
	c.mu.Unlock()
	if gate != nil {
		<-gate
	}
	raw, err := c.Source.ReadEntry(s)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running--
	return raw, err
}

func (c *countingSource) read() []ledger.Seqno {
	c.mu.Lock()
	defer c.mu.Unlock()
	list := c.entries
	c.entries = nil
	return list
}

// newTrackingCache returns a cache that was told of every signature transaction, over a ledger with
// one after each so many entries.
func newTrackingCache(t testing.TB, b *memLedger, softLimit int) (*Cache, *countingSource, *clock) {
	t.Helper()
	c, now := newTestCache(t, b, softLimit)
	src := &countingSource{Source: b}
	c.cfg.Source = src
	for s := b.every + 1; s <= uint64(len(b.entries)); s += b.every + 1 {
		c.Signed(s)
	}
	return c, src, now
}

// TestAColdReadTouchesTwoEntries: it reads the transaction and the signature transaction over it,
// however many lie between. If the cache already has the signature, it reads one.
func TestAColdReadTouchesTwoEntries(t *testing.T) {
	b := newLedgerSignedEvery(t, 3000, 1000)
	c, src, _ := newTrackingCache(t, b, 0)
	for _, want := range []string{
		"1 [1 1001]", "1000 [1000]", "500 [500]", "1001 [1001]", "1002 [1002 2002]",
		"2002 [2002]", "3003 [3003]",
	} {
		var s ledger.Seqno
		fmt.Sscan(want, &s)
		tx := fixture.Must(awaitTx(t, c, s))(t, s)
		fixture.Equal(t, fmt.Sprint(s, " ", src.read()), want, "read")
		if r, err := tx.Receipt(); err != nil || r.Root() != tx.Cover.Node.Root {
			t.Errorf("the receipt of %d: %v", s, err)
		}
	}
	if _, err := awaitTx(t, c, 500); err != nil || len(src.read()) > 0 {
		t.Errorf("a hot read reads: %v", err)
	}
	if _, err := c.Fetch(t.Context(), 2500); err != nil ||
		fmt.Sprint(src.read()) != "[2500]" {
		t.Errorf("a fetch that waits: %v", err)
	}
}

// A commit wakes many clients that all want their receipts at once, and one signature covers all of
// them.
func TestConcurrentFetchesShareOneSignatureRead(t *testing.T) {
	b := newLedgerSignedEvery(t, 300, 100)
	c, src, _ := newTrackingCache(t, b, 0)
	var all sync.WaitGroup
	for s := ledger.Seqno(1); s <= 100; s++ {
		all.Go(func() {
			if tx, err := c.Fetch(t.Context(), s); err != nil || tx.Cover.Tree.To != 100 {
				t.Errorf("%d: %v", s, err)
			}
		})
	}
	all.Wait()
	if list := src.read(); len(list) != 101 {
		t.Errorf("for 100 transactions and one signature %d entries were read", len(list))
	}
	broken := b.entries[201]
	b.entries[201] = nil // the next signature transaction
	if _, err := c.Fetch(t.Context(), 150); err == nil {
		t.Error("a signature that cannot be read was")
	}
	b.entries[201] = broken
	fixture.NoError(t, fixture.Err(c.Fetch(t.Context(), 150)), "it can be read again")
}

// A node that knows the signature transactions only from some seqno on finds earlier ones by
// reading forward.
func TestAListThatBeginsLater(t *testing.T) {
	b := newLedgerSignedEvery(t, 30, 10)
	c, src, _ := newTrackingCache(t, b, 0)
	c.signatures = seqnoList{maxBlocks: maxSeqnoBlocks}
	c.Signed(33)
	if _, err := awaitTx(t, c, 8); err != nil || fmt.Sprint(src.read()) != "[8 33 9 10 11]" {
		t.Errorf("%v", err)
	}
}

// Compares the list with the signature transactions themselves, as far as it reaches back.
func TestTheListOfSignatures(t *testing.T) {
	l := seqnoList{maxBlocks: 4}
	var all []ledger.Seqno
	s := ledger.Seqno(0)
	for i := range 5000 {
		s += 1 + uint64(i*i%700)
		all = append(all, s)
		l.append(s)
		l.append(s - 1) // known already
	}
	next := 0
	for s := ledger.Seqno(0); s <= all[len(all)-1]+5; s++ {
		for next < len(all) && all[next] < s {
			next++
		}
		got, ok := l.atOrAfter(s)
		known := next < len(all) && s >= l.from
		if ok != known || ok && got != all[next] {
			t.Fatalf("%d: %d, %v; want %v from %d on", s, got, ok, known, l.from)
		}
	}
	if len(l.blocks) > 4 || l.from == 0 {
		t.Errorf("%d blocks from %d", len(l.blocks), l.from)
	}
}

// Rolled-back entries and the signature over them have authentic tags and match each other. But
// consensus knows another view for their seqnos.
func TestRolledBackEntriesAreNotServed(t *testing.T) {
	b := newLedger(t, 9)
	c, _, _ := newTrackingCache(t, b, 0)
	c.cfg.ViewAt = func(s ledger.Seqno) (ledger.View, bool) {
		if s >= 5 {
			return view + 1, true
		}
		return view, true
	}
	fixture.NoError(t, fixture.Err(c.Fetch(t.Context(), 4)), "before the election")
	for s := ledger.Seqno(5); s <= 8; s++ {
		if tx, err := awaitTx(t, c, s); !errors.Is(err, ErrDamaged) {
			t.Errorf("%d: %v, %v", s, tx, err)
		}
	}
	if tx, err := c.Range(1, 3, 6, time.Minute); tx != nil || err != nil {
		t.Errorf("%v, %v", tx, err)
	}
}

// TestManyRequestsFewGoroutines: and a long range does not delay other requests.
func TestManyRequestsFewGoroutines(t *testing.T) {
	b := newLedgerSignedEvery(t, 5000, 100)
	c, src, _ := newTrackingCache(t, b, 0)
	src.gate = make(chan struct{})
	last := uint64(len(b.entries))
	for h := range uint64(8) {
		fixture.Must(c.Range(h, 1, last, time.Hour))(t)
	}
	for s := uint64(1); s <= 500; s++ {
		fixture.Must(c.Get(s))(t)
	}
	close(src.gate)
	single, err := awaitTx(t, c, 500)
	if err != nil || single == nil {
		t.Fatal(err)
	}
	for h := range uint64(8) {
		txs, err := awaitRange(t, c, h, 1, last)
		if err != nil || len(txs) != int(last) {
			t.Errorf("%d: %d transactions, %v", h, len(txs), err)
		}
	}
	if src.maxRunning > maxFetches {
		t.Errorf("%d reads at once, the limit is %d", src.maxRunning, maxFetches)
	}
}

// A single transaction is answered long before a long range that was requested first.
func TestRequestsAreServedRoundRobin(t *testing.T) {
	b := newLedgerSignedEvery(t, 20*sliceEntries, 100)
	c, src, _ := newTrackingCache(t, b, 0)
	src.gate = make(chan struct{}, 1)
	for h := range uint64(maxFetches) {
		fixture.Must(c.Range(h, 1, uint64(len(b.entries)), time.Hour))(t)
	}
	fixture.Must(c.Get(9))(t)
	served := false
	for reads := 0; !served; reads++ {
		if reads > 4*maxFetches*sliceEntries {
			t.Fatal("a single transaction waits for whole ranges")
		}
		src.gate <- struct{}{}
		c.mu.Lock()
		served = c.mu.handles[requestKey{number: 9}].done
		c.mu.Unlock()
	}
	close(src.gate)
	for h := range uint64(maxFetches) {
		c.Drop(h)
	}
}

// TestAbandonedRequestsStopFetching: the fetch ends when its request was dropped or has expired.
func TestAbandonedRequestsStopFetching(t *testing.T) {
	b := newLedgerSignedEvery(t, 4000, 100)
	c, src, now := newTrackingCache(t, b, 0)
	src.gate = make(chan struct{})
	for h := range uint64(2) {
		fixture.Must(c.Range(h, 1, uint64(len(b.entries)), time.Minute))(t)
	}
	c.Drop(0)
	now.advance(2 * time.Minute)
	close(src.gate)
	_, err := pollUntilReady(t, func() (int, bool, error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		return 0, c.mu.workers == 0, nil
	})
	if n := len(src.read()); err != nil || n > 2*(sliceEntries+2) {
		t.Errorf("%d entries were read for nobody, %v", n, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.bytes != 0 || len(c.mu.handles) != 0 || len(c.mu.covers) != 0 {
		t.Errorf("%d bytes, %d handles, %d signatures are kept", c.mu.bytes,
			len(c.mu.handles), len(c.mu.covers))
	}
}

// TestSignaturesAreCachedOnce: they are shared, and counted in the limit.
func TestSignaturesAreCachedOnce(t *testing.T) {
	b := newLedgerSignedEvery(t, 2000, 1000)
	c, _, now := newTrackingCache(t, b, 0)
	for s := uint64(1); s <= 200; s++ {
		fixture.Must(awaitTx(t, c, s))(t)
	}
	c.mu.Lock()
	if n := len(c.mu.covers); n != 1 || c.mu.covers[1001].refs != 200 || c.mu.bytes < 3*32*1000 {
		t.Errorf("%d signatures, %d bytes", n, c.mu.bytes)
	}
	c.mu.Unlock()
	now.advance(2 * singleExpiry)
	c.Drop(1)
	fixture.Must(c.Get(1500))(t)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.covers[1001] != nil {
		t.Error("a signature is kept for nobody")
	}
}

// A range may not take more than its share. Its handle returns this error until it is removed.
func TestARangeIsBoundInBytes(t *testing.T) {
	b := newLedgerSignedEvery(t, 2000, 100)
	c, _, _ := newTrackingCache(t, b, 400_000)
	for range 2 {
		_, err := awaitRange(t, c, 1, 1, 2000)
		fixture.Fails(t, err, "historical_cache_soft_limit")
	}
	c.mu.Lock()
	fixture.Equal(t, c.mu.bytes, 0, "bytes are kept of it")
	c.mu.Unlock()
	txs, err := awaitRange(t, c, 1, 1, 50)
	if err != nil || len(txs) != 50 {
		t.Errorf("a smaller one: %d, %v", len(txs), err)
	}
}

// runSource returns several entries at once, as ledger files do.
type runSource struct{ *memLedger }

func (r runSource) ReadRun(first, last ledger.Seqno, maxBytes int) (raw []byte,
	to ledger.Seqno, err error) {
	for s := first; s <= last; s++ {
		one, err := r.ReadEntry(s)
		if err != nil {
			return nil, 0, err
		}
		if len(raw) > 0 && len(raw)+len(one) > maxBytes {
			break
		}
		raw, to = append(raw, one...), s
	}
	return raw, to, nil
}

// Flips bytes of a run.
func TestRunsAreCheckedLikeEntries(t *testing.T) {
	b := newLedger(t, 9)
	r := Reader{Source: runSource{b}, Secrets: &b.secrets, ViewAt: b.ViewAt}
	txs, err := r.OpenRun(2, 9, 1<<20)
	if err != nil || len(txs) != 8 || txs[0].ID.Seqno != 2 ||
		txs[2].ID.Seqno != 4 || !txs[2].IsSig {
		t.Fatalf("%d, %v", len(txs), err)
	}
	if txs, err = r.OpenRun(2, 9, 1); err != nil || len(txs) != 1 {
		t.Errorf("at least one: %d, %v", len(txs), err)
	}
	good := bytes.Clone(b.entries[5])
	leaf := fixture.Must(ledger.ParseEntry(good))(t).Leaf()
	for i := range good {
		b.entries[5][i] ^= 0x10
		txs, err := r.OpenRun(4, 9, 1<<20)
		if err == nil && txs[2].Entry.Leaf() != leaf && i >= ledger.HeaderSize {
			t.Errorf("byte %d changed and nobody notices", i)
		}
		b.entries[5][i] ^= 0x10
	}
}

// Measures what a read of cached history adds to a request.
func BenchmarkBegin(b *testing.B) {
	t := &Transaction{
		ID: ledger.TxID{View: 2, Seqno: 9},
		Writes: ledger.WriteSet{{Name: "m", Writes: []ledger.Write{{
			Key: []byte("k"), Value: []byte("v"),
		}}}},
	}
	b.ReportAllocs()
	for b.Loop() {
		tx := fixture.Must(t.Begin())(b)
		if _, ok := tx.Map("m").Get([]byte("k")); !ok {
			b.Fatal("not there")
		}
		tx.Release()
	}
}

// Measures reading a transaction and the signature transaction over it, by the number of
// transactions under one signature.
func BenchmarkCold(b *testing.B) {
	for _, signed := range []int{10, 1000, 5000} {
		b.Run(fmt.Sprintf("%d under a signature", signed), func(b *testing.B) {
			book := buildLedger(b, 10_000, 0, signed)
			c, _, now := newTrackingCache(b, book, 0)
			for i := 0; b.Loop(); i++ {
				now.advance(2 * singleExpiry)
				s := 1 + uint64(i*7919)%9_000
				for {
					tx := fixture.Must(c.Get(s))(b)
					if tx != nil {
						break
					}
					time.Sleep(10 * time.Microsecond)
				}
			}
		})
	}
}
