package history

import (
	"context"
	"io"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// slow returns entries when the test allows it.
type slow struct {
	Source
	asked, open chan struct{}
}

func (s slow) ReadEntry(seqno ledger.Seqno) ([]byte, error) {
	s.asked <- struct{}{}
	<-s.open
	return s.Source.ReadEntry(seqno)
}

// TestTheFirstAnswerIsThereSoon: a caller that waits gets it. One whose time is over is told "not
// yet", and finds the transaction later.
func TestTheFirstAnswerIsThereSoon(t *testing.T) {
	b := newBook(t, 3)
	c, _ := open1(t, b, 0)
	if tx, err := c.Soon(t.Context(), 1); err != nil || tx == nil || tx.ID.Seqno != 1 {
		t.Fatalf("%v, %v", tx, err)
	}
	fixture.Works(t, fixture.Err(c.Soon(t.Context(), 4711)), "what is not committed")

	gate := slow{b, make(chan struct{}, 100), make(chan struct{})}
	c, _ = open1(t, b, 0)
	c.cfg.Source = gate
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-gate.asked
		cancel()
	}()
	if tx, err := c.Soon(ctx, 1); tx != nil || err != nil {
		t.Errorf("the time was up, and yet %v, %v", tx, err)
	}
	close(gate.open)
	if tx, err := c.Soon(t.Context(), 1); err != nil || tx == nil {
		t.Errorf("the second request: %v, %v", tx, err)
	}
}

// The place of a request may be given to another one.
func TestWhoWaitsForWhatIsForgottenIsNotLeftWaiting(t *testing.T) {
	b := newBook(t, 3)
	gate := slow{b, make(chan struct{}, 100), make(chan struct{})}
	c, _ := open1(t, b, 0)
	c.cfg.Source = gate
	answered := make(chan error)
	go func() {
		_, err := c.Soon(t.Context(), 1)
		answered <- err
	}()
	<-gate.asked
	c.mu.Lock()
	c.drop(handle{number: 1})
	c.mu.Unlock()
	fixture.Works(t, <-answered)
	close(gate.open)
}

// unreadable fails once it is told to.
type unreadable struct{ open chan struct{} }

func (u unreadable) ReadEntry(ledger.Seqno) ([]byte, error) {
	<-u.open
	return nil, io.ErrUnexpectedEOF
}

// waiting is a context that tells when somebody begins to wait.
type waiting struct {
	context.Context
	begun chan<- struct{}
}

func (w waiting) Done() <-chan struct{} {
	w.begun <- struct{}{}
	return w.Context.Done()
}

// TestAllWhoWaitHearOfAFailure, not only who looks first: the others would be told to come
// back for what is not there.
func TestAllWhoWaitHearOfAFailure(t *testing.T) {
	c, _ := open1(t, newBook(t, 3), 0)
	file := unreadable{make(chan struct{})}
	c.cfg.Source = file
	const clients = 5
	begun, answered := make(chan struct{}), make(chan error)
	for range clients {
		go func() {
			_, err := c.Soon(waiting{t.Context(), begun}, 1)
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
	fixture.Works(t, fixture.Err(c.Get(1)), "the next request does not try again")
}

// watching records before each read how much the cache holds.
type watching struct {
	Source
	look func()
}

func (w watching) ReadEntry(s ledger.Seqno) ([]byte, error) {
	w.look()
	return w.Source.ReadEntry(s)
}

// Many long ranges, each of an allowed size, never hold more together than the cache may. All are
// answered.
func TestWhatIsUnderWayFitsTheLimit(t *testing.T) {
	const limit = 8 << 20
	b := newBookSigned(t, 2000, 100)
	c, _, _ := following(t, b, limit)
	most := 0
	c.cfg.Source = watching{b, func() {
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
		txs, err := getRange(t, c, h, 1, last-h)
		if err != nil || len(txs) != int(last-h) {
			t.Fatalf("%d: %d transactions, %v", h, len(txs), err)
		}
	}
	if most > limit {
		t.Errorf("%d bytes were held, the limit is %d", most, limit)
	}
}
