package historical

import (
	"context"
	"io"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// gatedSource returns entries when the test allows it.
type gatedSource struct {
	Source
	started, release chan struct{}
}

func (s gatedSource) ReadEntry(seqno ledger.Seqno) ([]byte, error) {
	s.started <- struct{}{}
	<-s.release
	return s.Source.ReadEntry(seqno)
}

// TestSoonWaitsForTheFetch: a caller that waits gets it. One whose time is over is told "not
// yet", and finds the transaction later.
func TestSoonWaitsForTheFetch(t *testing.T) {
	b := newLedger(t, 3)
	c, _ := newTestCache(t, b, 0)
	if tx, err := c.Soon(t.Context(), 1); err != nil || tx == nil || tx.ID.Seqno != 1 {
		t.Fatalf("%v, %v", tx, err)
	}
	fixture.NoError(t, fixture.Err(c.Soon(t.Context(), 4711)), "what is not committed")

	gate := gatedSource{b, make(chan struct{}, 100), make(chan struct{})}
	c, _ = newTestCache(t, b, 0)
	c.cfg.Source = gate
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-gate.started
		cancel()
	}()
	if tx, err := c.Soon(ctx, 1); tx != nil || err != nil {
		t.Errorf("the time was up, and yet %v, %v", tx, err)
	}
	close(gate.release)
	if tx, err := c.Soon(t.Context(), 1); err != nil || tx == nil {
		t.Errorf("the second request: %v, %v", tx, err)
	}
}

// Another request may take the handle of this one.
func TestDroppingARequestWakesItsWaiters(t *testing.T) {
	b := newLedger(t, 3)
	gate := gatedSource{b, make(chan struct{}, 100), make(chan struct{})}
	c, _ := newTestCache(t, b, 0)
	c.cfg.Source = gate
	answered := make(chan error)
	go func() {
		_, err := c.Soon(t.Context(), 1)
		answered <- err
	}()
	<-gate.started
	c.mu.Lock()
	c.dropRequest(requestKey{number: 1})
	c.mu.Unlock()
	fixture.NoError(t, <-answered)
	close(gate.release)
}

// failingSource fails once it is told to.
type failingSource struct{ open chan struct{} }

func (u failingSource) ReadEntry(ledger.Seqno) ([]byte, error) {
	<-u.open
	return nil, io.ErrUnexpectedEOF
}

// signallingContext is a context that tells when somebody begins to wait.
type signallingContext struct {
	context.Context
	begun chan<- struct{}
}

func (w signallingContext) Done() <-chan struct{} {
	w.begun <- struct{}{}
	return w.Context.Done()
}

// TestAllWaitersGetTheFetchError, not only the first one: the others would be told to come
// back for what is not there.
func TestAllWaitersGetTheFetchError(t *testing.T) {
	c, _ := newTestCache(t, newLedger(t, 3), 0)
	file := failingSource{make(chan struct{})}
	c.cfg.Source = file
	const clients = 5
	begun, answered := make(chan struct{}), make(chan error)
	for range clients {
		go func() {
			_, err := c.Soon(signallingContext{t.Context(), begun}, 1)
			answered <- err
		}()
	}
	for range clients {
		<-begun
	}
	close(file.open)
	for range clients {
		fixture.Fails(t, <-answered, io.ErrUnexpectedEOF, "somebody who waited")
	}
	fixture.NoError(t, fixture.Err(c.Get(1)), "the next request does not try again")
}

// observingSource records before each read how much the cache holds.
type observingSource struct {
	Source
	observe func()
}

func (w observingSource) ReadEntry(s ledger.Seqno) ([]byte, error) {
	w.observe()
	return w.Source.ReadEntry(s)
}

// sizeOfRange returns what a cache counts for all entries of a ledger, with their overhead.
func sizeOfRange(t *testing.T, b *memLedger) int {
	c, _, _ := newTrackingCache(t, b, 0)
	fixture.Must(awaitRange(t, c, 0, 1, uint64(len(b.entries))))(t)
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.bytes
}

// Many long ranges, each of which fills its share, never hold more together than the cache may. All
// are answered.
func TestUnfinishedRangesFitTheSoftLimit(t *testing.T) {
	b := newLedgerSignedEvery(t, 2000, 100)
	limit := maxFetches * sizeOfRange(t, b)
	c, _, _ := newTrackingCache(t, b, limit)
	most := 0
	c.cfg.Source = observingSource{b, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		most = max(most, c.mu.bytes)
	}}
	last := uint64(len(b.entries))
	const many = 40
	for h := range uint64(many) {
		fixture.Must(c.Range(h, 1, last-h, time.Hour))(t)
	}
	for h := range uint64(many) {
		txs, err := awaitRange(t, c, h, 1, last-h)
		if err != nil || len(txs) != int(last-h) {
			t.Fatalf("%d: %d transactions, %v", h, len(txs), err)
		}
	}
	if most > limit {
		t.Errorf("%d bytes were held, the limit is %d", most, limit)
	}
}
