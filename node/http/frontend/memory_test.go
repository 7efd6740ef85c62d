package frontend

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger/fixture"
	"concordat/node/budget"
	"concordat/node/http/server"
)

const mib = 1 << 20

// named admits the user of the header x-user.
type named struct{ fixed }

func (named) Authenticate(c *Context) (*Identity, error) {
	return &Identity{ID: c.Req.Get("x-user")}, nil
}

// hungry writes as many bytes as the query's "write" says, charges "script", and answers "answer".
func hungry(c *Context) error {
	size := func(name string) int {
		text, _ := c.Query.Lookup(name)
		n, _ := strconv.Atoi(text)
		return n * mib
	}
	if c.Endpoint.Mode == ReadWrite {
		c.Tx().Map("m").Put([]byte("k"), make([]byte, size("write")))
		c.SetApplyWrites(true)
	}
	c.ChargeScript(int64(size("script"))) // a script may ignore the refusal
	return c.Raw(200, "", make([]byte, size("answer")))
}

// within gives the application and governance such endpoints, and a budget of 8 MiB for each part.
func within(b **budget.Budget) func(*Config) {
	*b = budget.New(budget.Plan{
		Scripts: 8 * mib, Answers: 8 * mib, GovernanceAnswers: 8 * mib,
		Uncommitted: 8 * mib, Unflushed: 64 * mib,
	})
	return func(c *Config) {
		c.Budget = *b
		for i, a := range c.Actors {
			c.Actors[i].Endpoints = append(a.Endpoints,
				Endpoint{Verb: "POST", Path: "/hungry", Auth: []Policy{named{}}, Handler: hungry},
				Endpoint{Verb: "GET", Path: "/hungry", Mode: ReadOnly, Auth: []Policy{named{}}, Handler: hungry})
		}
	}
}

func budgeted(t *testing.T, test func(t *testing.T, w *world, b *budget.Budget)) {
	synctest.Test(t, func(t *testing.T) {
		var b *budget.Budget
		w := newWorld(t, within(&b))
		b.Watch(w.ledger.store)
		test(t, w, b)
	})
}

func (w *world) as(user, method, target string) *server.Response {
	return w.callOn(server.NewSession(w.session.Interface, "", nil), method, target, "", "x-user", user)
}

func noMemory(t *testing.T, r *server.Response) {
	t.Helper()
	fixture.Equal(t, r.Status, 503)
	fixture.Equal(t, r.Get("retry-after"), "1")
	fixture.Contains(t, r.Body, CodeInsufficientMemory)
}

func TestUnreadAnswersRefuseOnlyTheirCaller(t *testing.T) {
	budgeted(t, func(t *testing.T, w *world, b *budget.Budget) {
		unread := w.as("a", "POST", "/app/hungry?answer=5")
		began := time.Now()
		noMemory(t, w.as("a", "POST", "/app/hungry?answer=2"))
		fixture.Equal(t, time.Since(began), queueTimeout)
		fixture.Equal(t, w.ledger.Last().Seqno, 1, "the refused request wrote nothing")
		fixture.Equal(t, w.as("a", "POST", "/app/hungry").Status, 200, "a small answer")
		fixture.Equal(t, w.as("a", "POST", "/gov/hungry?answer=5").Status, 200, "governance")
		other := w.as("b", "POST", "/app/hungry?answer=2")
		fixture.Equal(t, other.Status, 200, "another caller")
		other.Lease.Release()

		time.AfterFunc(time.Second, unread.Lease.Release)
		queued := w.as("a", "POST", "/app/hungry?answer=2")
		fixture.Equal(t, len(queued.Body), 2*mib)
		fixture.Equal(t, w.ledger.Last().Seqno, 5, "the queued request wrote once")
		queued.Lease.Release()
		fixture.Equal(t, b.Answers.Usage().Used, 0)
	})
}

func TestARunThatLackedMemoryCommitsNothing(t *testing.T) {
	budgeted(t, func(t *testing.T, w *world, b *budget.Budget) {
		other := b.Scripts.Lease(0)
		other.Grow(6 * mib)
		noMemory(t, w.as("a", "POST", "/app/hungry?script=3"))
		other.Release()
		r := w.as("a", "POST", "/app/hungry?script=9")
		fixture.Equal(t, r.Status, 500, "a script that can never fit")
		fixture.Contains(t, r.Body, "more than the 8 MiB")
		fixture.Equal(t, w.ledger.Last().Seqno, 0)
		fixture.Equal(t, w.as("a", "POST", "/app/hungry?script=8").Status, 200)
		fixture.Equal(t, b.Scripts.Usage().Used, 0)
		fixture.Equal(t, w.ledger.store.Stats().ActiveTransactions, 0)
	})
}

func TestWritesWaitForCommit(t *testing.T) {
	budgeted(t, func(t *testing.T, w *world, _ *budget.Budget) {
		for range 3 { // two fill the free half, and one is its caller's part of the other
			fixture.Equal(t, w.as("a", "POST", "/app/hungry?write=2").Status, 200)
		}
		noMemory(t, w.as("a", "POST", "/app/hungry?write=2"))
		fixture.Equal(t, w.as("b", "POST", "/app/hungry?write=1").Status, 200, "another caller")
		fixture.Equal(t, w.as("a", "POST", "/gov/hungry?write=9").Status, 200, "governance")
		time.AfterFunc(time.Second, w.ledger.commitAll)
		fixture.Equal(t, w.as("a", "POST", "/app/hungry?write=2").Status, 200, "after commit")
	})
}

func TestABackupSaysThatItDroppedTheAnswerOfAWrite(t *testing.T) {
	var b *budget.Budget
	p := newPair(t, within(&b))
	p.at = newWorld(t, within(new(*budget.Budget)))
	fixture.Equal(t, len(p.as("a", "POST", "/app/hungry?answer=5").Body), 5*mib)
	r := p.as("a", "POST", "/app/hungry?answer=5")
	fixture.Equal(t, r.Status, 500)
	fixture.Equal(t, r.Get("retry-after"), "")
	fixture.Equal(t, r.Get(headerTxID), "2.2")
	fixture.Contains(t, r.Body, "executed the request at 2.2")
}

func TestAForwardedAnswerCountsUntilItsCallEnds(t *testing.T) {
	budgeted(t, func(t *testing.T, w *world, b *budget.Budget) {
		request := ForwardedRequest{Budget: time.Second, Method: "GET", Target: "/app/hungry?answer=1"}
		call, end := context.WithCancel(t.Context())
		fixture.Must(w.front.Forwarded(call, fixture.Must(request.Marshal())(t)))(t)
		synctest.Wait()
		fixture.Equal(t, b.Answers.Usage().Used >= mib, true)
		end()
		synctest.Wait()
		fixture.Equal(t, b.Answers.Usage().Used, 0)
	})
}

func TestALargeErrorIsChargedToo(t *testing.T) {
	budgeted(t, func(t *testing.T, w *world, b *budget.Budget) {
		path := "/app/" + strings.Repeat("x", 4*mib)
		fixture.Equal(t, w.as("", "GET", path).Status, 404)
		noMemory(t, w.as("", "GET", path))
	})
}

func TestTokensOfOneSubjectAreOneCaller(t *testing.T) {
	caller := func(payload string) budget.Caller {
		token := &JWT{Payload: []byte(payload)}
		c := &Context{Session: &server.Session{}, Caller: &Identity{JWT: token}}
		c.Session.Recognise()
		return c.budgetCaller()
	}
	alice := caller(`{"exp":1,"sub":"alice"}`)
	fixture.Equal(t, caller(`{"exp":2,"sub":"alice"}`), alice)
	fixture.Equal(t, caller(`{"exp":1,"sub":"bob"}`) == alice, false)
}
