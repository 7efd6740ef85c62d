package frontend

import (
	"bufio"
	"context"
	"hash/maphash"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/node/host/budget"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

const mib = 1 << 20

// headerUserPolicy admits the user of the header x-user.
type headerUserPolicy struct{ fixedPolicy }

func (headerUserPolicy) Authenticate(c *Context) (*Identity, error) {
	return &Identity{ID: c.Req.Get("x-user")}, nil
}

// allocatingHandler writes as many bytes as the query's "write" says, charges "script", and answers
// "answer".
func allocatingHandler(c *Context) error {
	size := func(name string) int {
		text, _ := c.Query.Lookup(name)
		n, _ := strconv.Atoi(text)
		return n * mib
	}
	if c.Endpoint.Mode == ReadWrite {
		c.Tx().Map("m").Put([]byte("k"), make([]byte, size("write")))
	}
	if size("script") > 0 {
		c.SetApplyWrites(true)
	}
	c.ChargeScript(int64(size("script"))) // a script may ignore the refusal
	return c.Raw(200, "", make([]byte, size("answer")))
}

// withBudget gives the application and governance such endpoints, and a budget of 8 MiB for each
// part.
func withBudget(b **budget.Budget) func(*Config) {
	*b = budget.New(budget.Plan{
		Scripts: 8 * mib, Responses: 8 * mib, GovernanceResponses: 8 * mib,
		Uncommitted: 8 * mib, Unflushed: 64 * mib,
	})
	return func(c *Config) {
		c.Budget = *b
		for i, a := range c.Actors {
			c.Actors[i].Endpoints = append(a.Endpoints,
				Endpoint{Verb: "POST", Path: "/hungry", Auth: []Policy{
					headerUserPolicy{},
				}, Handler: allocatingHandler},
				Endpoint{Verb: "GET", Path: "/hungry", Mode: ReadOnly, Auth: []Policy{headerUserPolicy{}}, Handler: allocatingHandler})
		}
	}
}

func runWithBudget(t *testing.T, test func(t *testing.T, w *world, b *budget.Budget)) {
	synctest.Test(t, func(t *testing.T) {
		var b *budget.Budget
		w := newWorld(t, withBudget(&b))
		b.Watch(w.ledger.store)
		test(t, w, b)
	})
}

func (w *world) callAs(user, method, target string) *server.Response {
	return w.callOn(server.NewSession(w.session.Interface, "", nil), method, target, "", "x-user", user)
}

func expectNoMemory(t *testing.T, r *server.Response) {
	t.Helper()
	fixture.Equal(t, r.Status, 503)
	fixture.Equal(t, r.Get("retry-after"), "1")
	fixture.Contains(t, r.Body, CodeInsufficientMemory)
}

func TestUnreadAnswersRefuseOnlyTheirCaller(t *testing.T) {
	runWithBudget(t, func(t *testing.T, w *world, b *budget.Budget) {
		unread := w.callAs("a", "POST", "/app/hungry?answer=5")
		began := time.Now()
		expectNoMemory(t, w.callAs("a", "POST", "/app/hungry?answer=2"))
		fixture.Equal(t, time.Since(began), queueTimeout)
		fixture.Equal(t, w.ledger.Last().Seqno, 1, "the refused request wrote nothing")
		fixture.Equal(t, w.callAs("a", "POST", "/app/hungry").Status, 200, "a small answer")
		fixture.Equal(t, w.callAs("a", "POST", "/gov/hungry?answer=5").Status, 200, "governance")
		other := w.callAs("b", "POST", "/app/hungry?answer=2")
		fixture.Equal(t, other.Status, 200, "another caller")
		other.Lease.Release()

		time.AfterFunc(time.Second, unread.Lease.Release)
		queued := w.callAs("a", "POST", "/app/hungry?answer=2")
		fixture.Equal(t, len(queued.Body), 2*mib)
		fixture.Equal(t, w.ledger.Last().Seqno, 5, "the queued request wrote once")
		queued.Lease.Release()
		fixture.Equal(t, b.Responses.Usage().Used, 0)
	})
}

func TestARunThatLackedMemoryCommitsNothing(t *testing.T) {
	runWithBudget(t, func(t *testing.T, w *world, b *budget.Budget) {
		other := b.Scripts.Lease(0)
		other.Grow(6 * mib)
		expectNoMemory(t, w.callAs("a", "POST", "/app/hungry?script=3"))
		other.Release()
		r := w.callAs("a", "POST", "/app/hungry?script=17")
		fixture.Equal(t, r.Status, 500, "a script that can never fit")
		fixture.Contains(t, r.Body, "more than the 16 MiB")
		fixture.Equal(t, w.ledger.Last().Seqno, 0)
		fixture.Equal(t, w.callAs("a", "POST", "/app/hungry?script=8").Status, 200)
		fixture.Equal(t, b.Scripts.Usage().Used, 0)
		fixture.Equal(t, w.ledger.store.Stats().ActiveTransactions, 0)
	})
}

func TestWritesWaitForCommit(t *testing.T) {
	runWithBudget(t, func(t *testing.T, w *world, _ *budget.Budget) {
		for range 3 { // two fill the free half, and one is its caller's part of the other
			fixture.Equal(t, w.callAs("a", "POST", "/app/hungry?write=2").Status, 200)
		}
		expectNoMemory(t, w.callAs("a", "POST", "/app/hungry?write=2"))
		fixture.Equal(t, w.callAs("b", "POST", "/app/hungry?write=1").Status, 200, "another caller")
		fixture.Equal(t, w.callAs("a", "POST", "/gov/hungry?write=9").Status, 200, "governance")
		time.AfterFunc(time.Second, w.ledger.commitAll)
		fixture.Equal(t, w.callAs("a", "POST", "/app/hungry?write=2").Status, 200, "after commit")
	})
}

func TestABackupSaysThatItDroppedTheAnswerOfAWrite(t *testing.T) {
	var b *budget.Budget
	p := newPair(t, withBudget(&b))
	p.at = newWorld(t, withBudget(new(*budget.Budget)))
	fixture.Equal(t, len(p.callAs("a", "POST", "/app/hungry?answer=5").Body), 5*mib)
	r := p.callAs("a", "POST", "/app/hungry?answer=5")
	fixture.Equal(t, r.Status, 500)
	fixture.Equal(t, r.Get("retry-after"), "")
	fixture.Equal(t, r.Get(headerTxID), "2.2")
	fixture.Contains(t, r.Body, "executed the request at 2.2")
}

func TestAForwardedAnswerCountsUntilItsCallEnds(t *testing.T) {
	runWithBudget(t, func(t *testing.T, w *world, b *budget.Budget) {
		request := ForwardedRequest{Timeout: time.Second, Method: "GET", Target: "/app/hungry?answer=1"}
		call, end := context.WithCancel(t.Context())
		fixture.Must(w.front.Forwarded(call, fixture.Must(request.Marshal())(t)))(t)
		synctest.Wait()
		fixture.Equal(t, b.Responses.Usage().Used >= mib, true)
		end()
		synctest.Wait()
		fixture.Equal(t, b.Responses.Usage().Used, 0)
	})
}

func TestALargeErrorIsChargedToo(t *testing.T) {
	runWithBudget(t, func(t *testing.T, w *world, b *budget.Budget) {
		path := "/app/" + strings.Repeat("x", 4*mib)
		fixture.Equal(t, w.callAs("", "GET", path).Status, 404)
		expectNoMemory(t, w.callAs("", "GET", path))
	})
}

func TestTokensOfOneSubjectAreOneCaller(t *testing.T) {
	caller := func(token JWT) budget.Caller {
		c := &Context{Session: &server.Session{}, Caller: &Identity{JWT: &token}}
		c.Session.Recognise()
		return c.budgetCaller()
	}
	alice := caller(JWT{KeyIssuer: "a", Subject: "alice"})
	fixture.Equal(t, caller(JWT{KeyIssuer: "a", Subject: "alice", Payload: []byte("{}")}), alice)
	fixture.Equal(t, caller(JWT{KeyIssuer: "a", Subject: "bob"}) == alice, false)
	fixture.Equal(t, caller(JWT{KeyIssuer: "b", Subject: "alice"}) == alice, false)
}

// Two registered users come from one address, as behind a load balancer.
func TestUnreadAnswersOnABackupRefuseOnlyTheirCaller(t *testing.T) {
	p := newPair(t, withBudget(new(*budget.Budget)))
	p.at = newWorld(t, withBudget(new(*budget.Budget)))
	as := func(user, target string) *server.Response {
		s := server.NewSession(p.session.Interface, "", []byte("certificate of "+user))
		return p.callOn(s, "POST", target, "", "x-user", user)
	}
	fixture.Equal(t, len(as("a", "/app/hungry?answer=5").Body), 5*mib)
	if r := as("b", "/app/hungry?answer=2"); r.Status != 200 {
		t.Errorf("another caller, whom a primary answers: %s", formatResponse(r))
	}
}

// Twice the script's size does not fit beside its caller's other script, but its size does.
func TestAQueuedScriptRunsOnceItFits(t *testing.T) {
	runWithBudget(t, func(t *testing.T, w *world, b *budget.Budget) {
		own := b.Scripts.Lease(budget.Caller(maphash.String(callerSeed, "a")))
		own.Grow(mib)
		other := b.Scripts.Lease(0)
		other.Grow(5 * mib)
		time.AfterFunc(10*time.Millisecond, other.Release)
		queued := w.callAs("a", "POST", "/app/hungry?script=3")
		fixture.Equal(t, w.callAs("a", "POST", "/app/hungry?script=3").Status, 200,
			"without a queue")
		fixture.Equal(t, queued.Status, 200, "there was room after 10 ms:", formatResponse(queued))
	})
}

// The first answer waits for commit, and is sent only after the second handler has returned.
func TestAPipelinedRequestDoesNotWaitForItsOwnConnection(t *testing.T) {
	w := newWorld(t, func(c *Config) {
		withBudget(new(*budget.Budget))(c)
		c.addToApp(Endpoint{
			Verb: "POST", Path: "/first", Auth: []Policy{headerUserPolicy{}}, After: AfterCommit,
			Handler: func(c *Context) error {
				c.Tx().Map("m").Put([]byte("k"), nil)
				return c.Raw(200, "", make([]byte, 20<<10))
			},
		})
	})
	w.ledger.committed = 1 // it commits at once
	s := server.NewServer(server.Config{Handler: w.front.Handle, Log: fixture.Quiet})
	defer s.Close()
	ln := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	go s.Serve(ln, &server.Interface{Name: "main", Authority: server.AuthorityUnsecured})
	conn := fixture.Must(net.Dial("tcp", ln.Addr().String()))(t)
	defer conn.Close()
	in := bufio.NewReader(conn)
	status := func() int {
		r := fixture.Must(http.ReadResponse(in, nil))(t)
		fixture.Must(io.Copy(io.Discard, r.Body))(t)
		return r.StatusCode
	}
	const (
		rest   = " HTTP/1.1\r\nhost: a\r\nx-user: a\r\n\r\n"
		first  = "POST /app/first" + rest
		second = "GET /app/hungry?answer=6" + rest
	)
	fixture.Must(io.WriteString(conn, second))(t)
	fixture.Equal(t, status(), 200, "alone")
	fixture.Must(io.WriteString(conn, first+second))(t)
	fixture.Equal(t, status(), 200, "the first")
	fixture.Equal(t, status(), 200, "the second, on an idle node")
}

// growingHandler charges as a script does: a MiB at a time, with some work between.
func growingHandler(c *Context) error {
	text, _ := c.Query.Lookup("to")
	to, _ := strconv.Atoi(text)
	for size := 1; size <= to && c.ChargeScript(int64(size*mib)); size++ {
		time.Sleep(time.Millisecond)
	}
	return c.JSON(true)
}

// A caller that has any lease is not granted a large one. Its wait must not stop the others.
func TestACallerAtItsOwnLimitDoesNotHoldUpOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(budget.Plan{
			Scripts: 192 * mib, Responses: mib, Uncommitted: mib, Unflushed: mib,
		})
		w := newWorld(t, func(c *Config) {
			c.Budget = b
			c.addToApp(Endpoint{
				Verb: "GET", Path: "/grow", Mode: NoTx, Auth: []Policy{headerUserPolicy{}},
				Handler: growingHandler,
			})
		})
		fixture.Equal(t, w.callAs("b", "GET", "/app/grow?to=60").Status, 200, "alone")

		small := b.Scripts.Lease(1)
		small.Grow(3 * mib)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { // one request after the other, each of which waits in vain
			for ctx.Err() == nil {
				large := b.Scripts.Lease(1)
				wait, cancel := context.WithTimeout(ctx, queueTimeout)
				large.Await(wait, 144*mib)
				cancel()
			}
		}()
		time.Sleep(100 * time.Millisecond)
		if r := w.callAs("b", "GET", "/app/grow?to=60"); r.Status != 200 {
			t.Errorf("with %d of 192 MiB in use: %s", b.Scripts.Usage().Used/mib, formatResponse(r))
		}
	})
}

// Members have made an endpoint write, and the backup has not applied that yet.
func TestABackupThatLagsDoesNotDenyAWrite(t *testing.T) {
	with := func(mode Mode) func(*Config) {
		return func(c *Config) {
			withBudget(new(*budget.Budget))(c)
			c.addToApp(Endpoint{
				Verb: "POST", Path: "/report", Mode: mode, Forwarding: ForwardAlways,
				Auth: []Policy{headerUserPolicy{}}, Handler: allocatingHandler,
			})
		}
	}
	p := newPair(t, with(ReadOnly))
	p.at = newWorld(t, with(ReadWrite))
	fixture.Equal(t, p.callAs("a", "POST", "/app/report?answer=5").Status, 200)
	r := p.callAs("a", "POST", "/app/report?answer=5")
	if last := p.at.ledger.Last(); r.Status == 503 && last.Seqno == 2 {
		t.Errorf("the primary recorded %v, and the backup says: %s", last, formatResponse(r))
	}
}
