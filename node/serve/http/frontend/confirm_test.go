package frontend

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/ledger/refusal"
	"concordat/tests/fixture"
)

const shortWait = "committed;timeout=1ms"

// claim writes its body unless the key has a value.
func claim(c *Context) error {
	if v, taken := c.Tx().Map("m").Get([]byte("k")); taken {
		return c.Raw(409, "", v)
	}
	c.Tx().Map("m").Put([]byte("k"), c.Req.Body)
	return c.Raw(201, "", nil)
}

func addClaims(c *Config) {
	for path, e := range map[string]Endpoint{
		"/claim":     {Idempotency: &Idempotency{}},
		"/declared":  {After: AfterCommit},
		"/finished":  {Finish: func(*Context, ledger.TxID) error { return nil }},
		"/local":     {Forwarding: ForwardNever},
		"/forbidden": {Authorize: func(*Context) error { return Errorf(403, "No", "no") }},
		"/full":      {Authorize: func(*Context) error { return refusal.ErrDiskFull }},
		"/panic":     {Authorize: func(*Context) error { panic("a defect") }},
	} {
		e.Verb, e.Path, e.Handler = "POST", path, claim
		c.addToApp(e)
	}
	c.Actors[1].Endpoints = []Endpoint{{Verb: "POST", Path: "/claim", NeedsRoot: true, Handler: claim}}
}

func claimPair(t *testing.T) *forwardingPair {
	p := newPair(t, addClaims)
	p.at = newWorld(t, addClaims)
	return p
}

func noQuorum(context.Context) (ledger.Seqno, error) { return 0, errors.New("no quorum") }

func TestEveryAnswerWaitsForWhatItRead(t *testing.T) {
	for _, c := range []struct {
		method, path, key string
		status            int
	}{
		{"POST", "/claim", "new", 409}, {"POST", "/claim", "used", 422}, {"POST", "/gov/claim", "", 409},
		{"POST", "/fail", "", 404}, {"POST", "/plain", "", 500}, {"POST", "/panic", "", 500},
		{"POST", "/dropped", "", 200}, {"POST", "/forbidden", "", 403}, {"GET", "/auth", "", 401},
		{"GET", "/get", "", 200}, {"HEAD", "/get", "", 200}, {"GET", "/nope", "", 404},
		{"GET", "/claim", "", 405},
	} {
		p := claimPair(t)
		primary := p.at.ledger
		p.ledger.committed, p.session.Forwards = 1, true
		nodes := []*world{p.at}
		if c.method == "POST" || c.path == "/get" {
			nodes = append(nodes, p.world)
		}
		expect := func(when string, status int, header ...string) {
			t.Helper()
			for _, w := range nodes {
				r := w.callOn(p.session, c.method, c.path, "b", append(header, keyHeader, c.key)...)
				fixture.Equal(t, r.Status, status, c, when, w.ledger.backup)
			}
		}
		p.at.callOn(p.session, "POST", "/claim", "a", keyHeader, "used")
		expect("without a wait", c.status)
		expect("uncommitted", 503, headerWait, shortWait)
		primary.commitAll()
		expect("committed", c.status, headerWait, "committed")
		primary.index = noQuorum
		expect("perhaps stale", 503, headerWait, "committed")
	}
}

func TestAnEndpointsWaitCoversItsRefusals(t *testing.T) {
	for _, path := range []string{"/declared", "/finished"} {
		p := claimPair(t)
		p.at.call("POST", "/claim", "a")
		commitContinuously(t, p.at)
		fixture.Equal(t, p.send("POST", path, "b"), "409 a")
		fixture.Equal(t, p.at.ledger.Committed().Seqno, 1, path)
		p.at.ledger.index = noQuorum
		fixture.Contains(t, p.send("POST", path, "b"), CodeReadNotConfirmed)
	}
}

func TestAReadWithFinishNeedsNoQuorum(t *testing.T) {
	w := newWorld(t, func(c *Config) {
		addClaims(c)
		c.addToApp(Endpoint{Verb: "GET", Path: "/holder", Mode: ReadOnly, Handler: claim,
			Finish: func(*Context, ledger.TxID) error { return nil }})
	})
	w.call("POST", "/claim", "a")
	w.ledger.index = noQuorum
	fixture.Equal(t, w.send("GET", "/holder", ""), "409 a")
}

func TestARefusalRunsAgainAfterARollback(t *testing.T) {
	w := newWorld(t, addClaims)
	w.call("POST", "/claim", "a")
	w.session.View, w.ledger.waiting = 0, make(chan ledger.TxID)
	go func() {
		<-w.ledger.waiting
		w.ledger.rollback(0)
		<-w.ledger.waiting
		w.ledger.commitAll()
	}()
	fixture.Equal(t, w.send("POST", "/declared", "b"), "201 x-ms-ccf-transaction-id=3.1")
}

// writeDuringBarrier makes each barrier commit a value in a view.
func (l *testLedger) writeDuringBarrier(view ledger.View, value string) {
	l.index = func(context.Context) (ledger.Seqno, error) {
		l.view = view
		tx := l.Begin()
		tx.Map("m").Put([]byte("k"), []byte(value))
		id, err := l.Submit(tx, SubmitOptions{})
		l.commitAll()
		return id.Seqno, err
	}
}

func TestOnlyAStaleRefusalRunsAgain(t *testing.T) {
	for name, c := range map[string]struct {
		view   ledger.View
		backup bool
		want   string
	}{
		"the primary stays": {2, false, "409 old"},
		"it was deposed":    {3, false, "409 new"},
		"a backup lags":     {2, true, "409 new"},
	} {
		w := newWorld(t, addClaims)
		w.call("POST", "/claim", "old")
		w.ledger.commitAll()
		w.session.View, w.ledger.backup = 0, c.backup
		w.ledger.writeDuringBarrier(c.view, "new")
		fixture.Equal(t, w.send("POST", "/local", "", headerWait, "committed"), c.want, name)
	}
}

func TestAReplayIsConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := claimPair(t)
		p.call("POST", "/claim", "a", keyHeader, "k")
		repeat := func() string {
			return p.send("POST", "/claim", "a", keyHeader, "k", headerWait, "committed;timeout=1s")
		}
		began := time.Now()
		fixture.Contains(t, repeat(), "504 x-ms-ccf-transaction-id=2.1 ")
		fixture.Equal(t, time.Since(began), time.Second, "only one of the nodes waits")
		p.at.ledger.commitAll()
		p.ledger.committed = 1
		fixture.Equal(t, repeat(), "201 idempotent-replayed=true x-ms-ccf-transaction-id=2.1")
		p.at.call("POST", "/put", "b") // it might be the caller's role
		fixture.Contains(t, repeat(), CodeReadNotConfirmed)
	})
}

func TestWhatNeedsNoConfirmation(t *testing.T) {
	p := claimPair(t)
	p.ledger.index, p.at.ledger.index = noQuorum, noQuorum
	commitContinuously(t, p.at)
	wait := []string{headerWait, "committed"}
	fixture.Equal(t, p.at.call("POST", "/claim", "a", wait...).Status, 201)
	fixture.Equal(t, p.at.call("GET", "/node/state", "", wait...).Status, 200)
	fixture.Contains(t, p.at.send("POST", "/full", "", wait...), CodeInsufficientStorage)
	p.at.session.View = 1
	fixture.Contains(t, p.at.send("POST", "/claim", "", wait...), CodeSessionConsistencyLost)
	p.fail = errors.New("broken")
	fixture.Contains(t, p.send("POST", "/claim", "", wait...), "may have been executed")
	p.front.rules["main"] = fixture.Must(compileRules("main",
		&InterfaceRules{ToPrimary: &Redirection{}}))(t)
	fixture.Equal(t, p.call("POST", "/claim", "", wait...).Status, 307)
}

// worldWith has a committed value, and a handler at POST /it.
func worldWith(t *testing.T, handler func(*world, *Context) error) (w *world) {
	w = newWorld(t, func(c *Config) {
		c.addToApp(Endpoint{Verb: "POST", Path: "/it", Handler: func(c *Context) error {
			return handler(w, c)
		}})
	})
	w.call("POST", "/put", "a")
	w.ledger.commitAll()
	w.session.View = 0
	return w
}

type heldLock struct{ released bool }

func (l *heldLock) Done() { l.released = true }

func TestAWaitingRefusalHoldsNobodyUp(t *testing.T) {
	lock, free := &heldLock{}, false
	w := worldWith(t, func(w *world, c *Context) error {
		if c.Attempt == 1 { // a conflict gives it a turn
			c.Tx().Map("m").Has([]byte("k"))
			c.Tx().Map("m").Put([]byte("k"), nil)
			w.call("POST", "/put", "b")
			w.ledger.commitAll()
			return nil
		}
		fixture.Equal(t, w.front.queue.isEmpty(), false)
		c.Kept = lock
		return claim(c)
	})
	w.ledger.index = func(context.Context) (ledger.Seqno, error) {
		free = lock.released && w.front.queue.isEmpty()
		return 0, nil
	}
	fixture.Equal(t, w.send("POST", "/it", "", headerWait, "committed"), "409 ab")
	fixture.Equal(t, free, true)
}

func TestASeparateTransactionIsConfirmed(t *testing.T) {
	w := worldWith(t, func(w *world, c *Context) error {
		w.call("POST", "/put", "b")
		c.SeparateTx().Release()
		return nil
	})
	fixture.Contains(t, w.send("POST", "/it", "", headerWait, shortWait), CodeReadNotConfirmed)
}

func TestAStaleRunCallsOnLocalCommitOnce(t *testing.T) {
	calls := 0
	w := worldWith(t, func(_ *world, c *Context) error {
		c.OnLocalCommit(func(ledger.TxID) error { calls++; return nil })
		return nil
	})
	w.ledger.writeDuringBarrier(3, "new")
	fixture.Contains(t, w.send("POST", "/it", "", headerWait, "committed"), CodeReadNotConfirmed)
	fixture.Equal(t, calls, 1)
}

func TestARepeatWithoutAStoredResponseTimesOutLikeItsWrite(t *testing.T) {
	w := newKeyedWorld(t)
	send := func() string {
		return w.send("POST", "/once/large", "x", keyHeader, "k", headerWait, shortWait)
	}
	first := send()
	fixture.Contains(t, first, "504 x-ms-ccf-transaction-id=2.1 ")
	fixture.Equal(t, send(), first)
	w.ledger.commitAll()
	fixture.Contains(t, send(), "409 x-concordat-first-status=200 x-ms-ccf-transaction-id=2.1 ", CodeResponseNotStored)
}

func TestAStaleRefusalRunsAgainDespiteAnUnusedCallback(t *testing.T) {
	w := worldWith(t, func(_ *world, c *Context) error {
		c.OnLocalCommit(func(ledger.TxID) error { return errors.New("called for a refusal") })
		return claim(c)
	})
	w.ledger.writeDuringBarrier(3, "new")
	fixture.Equal(t, w.send("POST", "/it", "", headerWait, "committed"), "409 new")
}

func TestARunWhoseCallbackWasCalledIsNotDenied(t *testing.T) {
	for status, wantCalled := range map[int]bool{200: true, 409: false} {
		called := false
		w := worldWith(t, func(_ *world, c *Context) error {
			c.OnLocalCommit(func(ledger.TxID) error { called = true; return nil })
			return c.Raw(status, "", nil)
		})
		w.ledger.index = noQuorum
		r := w.call("POST", "/it", "", headerWait, "committed")
		fixture.Contains(t, formatResponse(r), CodeReadNotConfirmed)
		fixture.Equal(t, called, wantCalled, status)
		fixture.Equal(t, r.NotExecuted, !called, status)
	}
}
