package frontend

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger/kv"
	"concordat/node/host/budget"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// contended is a world whose requests name their steps. Its clock is that of synctest, so runs
// overlap in the same way on every machine.
type contended struct {
	*world
	runs    atomic.Int64
	clients sync.WaitGroup
}

// withContention runs a test, and checks that the queue keeps nothing afterwards.
func withContention(t *testing.T, test func(*testing.T, *contended)) {
	synctest.Test(t, func(t *testing.T) {
		w := &contended{}
		w.world = newWorld(t, func(c *Config) {
			e := Endpoint{Verb: "POST", Path: "/do", Handler: w.runSteps}
			c.addToApp(e)
			c.Actors[1].Endpoints = append(c.Actors[1].Endpoints, e)
		})
		test(t, w)
		w.clients.Wait()
		time.Sleep(3 * tickInterval)
		q := &w.front.queue
		q.mu.Lock()
		defer q.mu.Unlock()
		if !q.isEmpty() || q.ticking || len(q.guesses)+len(q.misses)+len(q.turns.byResource) > 0 {
			t.Errorf("left in the queue: %+v, %v", q.turns, q.guesses)
		}
	})
}

// runSteps takes the words of the body as steps, and responds with the number of the run.
func (w *contended) runSteps(c *Context) error {
	w.runs.Add(1)
	m := c.Tx().Map("m")
	for step := range strings.FieldsSeq(string(c.Req.Body)) {
		switch verb, key, _ := strings.Cut(step, ":"); verb {
		case "add":
			v, _ := m.Get([]byte(key))
			m.Put([]byte(key), append(v[:len(v):len(v)], 'x'))
		case "get":
			m.Get([]byte(key))
		case "another": // a key that no run before has read
			m.Get(fmt.Append(nil, key, c.Attempt))
		case "put":
			m.Put([]byte(key), nil)
		case "last", "append":
			n := 0
			m.Range(kv.Range{Prefix: []byte(key + "/"), Limit: 1, Reverse: true},
				func(_, v []byte) bool { n = len(v); return true })
			if verb == "append" {
				m.Put(fmt.Appendf(nil, "%s/%05d", key, n), make([]byte, n+1))
			}
		case "size":
			m.Size()
		case "work":
			time.Sleep(fixture.Must(time.ParseDuration(key))(w.t))
		}
	}
	return c.Raw(200, "text/plain", fmt.Append(nil, c.Attempt))
}

func (w *contended) do(ctx context.Context, path, steps string) *server.Response {
	return w.handle(ctx, server.NewSession(w.session.Interface, "", nil),
		&server.Request{Method: "POST", Target: path, Proto: "HTTP/1.1", Body: []byte(steps)})
}

// start sends a request, and returns after a millisecond.
func (w *contended) start(ctx context.Context, steps string) <-chan *server.Response {
	response := make(chan *server.Response, 1)
	w.clients.Go(func() { response <- w.do(ctx, "/app/do", steps) })
	time.Sleep(time.Millisecond)
	return response
}

// repeat starts a client that sends n requests, each of which must succeed.
func (w *contended) repeat(n int, steps func() string) {
	w.clients.Go(func() {
		for range n {
			if r := w.do(context.Background(), "/app/do", steps()); r.Status != 200 {
				w.t.Error(formatResponse(r))
			}
		}
	})
}

func (w *contended) count(key string) int {
	tx := w.ledger.Begin()
	defer tx.Release()
	v, _ := tx.Map("m").Get([]byte(key))
	return len(v)
}

// holdTurn starts a request that has the turn on "k" from now on, for a run of the given length.
func (w *contended) holdTurn(length time.Duration) {
	w.start(context.Background(), "add:k work:"+length.String())
	w.do(context.Background(), "/app/do", "put:k")
	time.Sleep(length)
}

func (w *contended) countTickets() int {
	w.front.queue.mu.Lock()
	defer w.front.queue.mu.Unlock()
	return len(w.front.queue.turns.tickets)
}

// 64 clients send 20 requests each. All succeed, no update is lost, and few runs are dropped.
func TestWritersTakeTurns(t *testing.T) {
	const clients, each = 64, 20
	for _, tt := range []struct {
		name    string
		steps   func(client int, r *rand.Rand) string
		maxRuns float64 // for each request
	}{
		{"own keys", func(n int, _ *rand.Rand) string { return fmt.Sprint("add:", n) }, 1},
		{"one key", func(int, *rand.Rand) string { return "add:k" }, 1.1},
		{"two keys in either order", func(n int, _ *rand.Rand) string {
			return [2]string{"add:k add:l", "add:l add:k"}[n%2]
		}, 1.1},
		{"a whole map", func(n int, _ *rand.Rand) string { return fmt.Sprint("size put:", n) }, 1.1},
		{"one list", func(int, *rand.Rand) string { return "append:list" }, 1.1},
		{"own lists", func(n int, _ *rand.Rand) string { return fmt.Sprint("append:", n) }, 1},
		{"one list among others", func(n int, _ *rand.Rand) string {
			return fmt.Sprint("append:", max(n, 7))
		}, 1.2},
		{"one of four keys", func(n int, _ *rand.Rand) string { return fmt.Sprint("add:", n%4) }, 2.2},
		{"two of five keys", func(_ int, r *rand.Rand) string {
			return fmt.Sprint("add:", r.IntN(5), " add:", r.IntN(5))
		}, 3},
		{"readers, writers and whole maps", func(_ int, r *rand.Rand) string {
			return [4]string{"add:k", "get:k put:a", "put:b", "size get:b put:c"}[r.IntN(4)]
		}, 3},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withContention(t, func(t *testing.T, w *contended) {
				var added atomic.Int64
				for n := range clients {
					r := rand.New(rand.NewPCG(1, uint64(n)))
					w.repeat(each, func() string {
						steps := tt.steps(n, r)
						added.Add(int64(strings.Count(steps, "add:k")))
						return steps + " work:3ms"
					})
				}
				w.clients.Wait()
				fixture.Equal(t, w.count("k"), int(added.Load()), "updates")
				runs := float64(w.runs.Load()) / (clients * each)
				if runs > tt.maxRuns {
					t.Errorf("%.2f runs for each request", runs)
				}
			})
		})
	}
}

// Quick writers, who read nothing and so never conflict, cannot starve a slow request.
func TestASlowRequestIsNotOvertaken(t *testing.T) {
	for steps, runs := range map[string]string{
		"add:k work:20ms":              "2",
		"last:l put:a work:20ms":       "2",
		"size put:a work:20ms":         "2",
		"another:k put:a work:20ms":    "4", // then it claims the map
		"add:k work:1500ms":            "3", // its first turn is too short
		"get:k1 get:k put:a work:20ms": "2",
	} {
		withContention(t, func(t *testing.T, w *contended) {
			for _, key := range []string{"k", "k1", "k2", "k3", "k4", "l/1"} {
				w.repeat(400, func() string { return "work:7ms put:" + key })
			}
			r := w.do(t.Context(), "/app/do", steps)
			fixture.Equal(t, fmt.Sprint(r.Status, " ", string(r.Body)), "200 "+runs, steps)
		})
	}
}

// After a deployment all running requests conflict over what they only read. They do not queue
// behind each other.
func TestReadersShareATurn(t *testing.T) {
	withContention(t, func(t *testing.T, w *contended) {
		for n := range 10 {
			w.repeat(1, func() string { return fmt.Sprint("get:k work:10ms put:", n) })
		}
		synctest.Wait()
		w.do(t.Context(), "/app/do", "put:k")
		time.Sleep(11 * time.Millisecond)
		fixture.Equal(t, w.runs.Load(), 21, "runs that have begun")
	})
}

func TestATurnDelaysNeitherOtherKeysNorGovernance(t *testing.T) {
	withContention(t, func(t *testing.T, w *contended) {
		w.holdTurn(500 * time.Millisecond)
		for path, steps := range map[string]string{"/app/do": "get:k add:l", "/gov/do": "add:k"} {
			fixture.Equal(t, string(w.do(t.Context(), path, steps).Body), "1", path)
		}
		fixture.Equal(t, w.countTickets(), 1, "the holder still runs")
	})
}

// A waiter has no snapshot, and ends its wait while the holder still runs.
func TestWaitingEnds(t *testing.T) {
	const notReplicated = "TransactionReplicationFailed"
	for name, tt := range map[string]struct {
		end   func(w *contended, cancel func())
		ticks time.Duration
		want  string
	}{
		"cancellation": {func(_ *contended, cancel func()) { cancel() }, 0, notReplicated},
		"an election": {func(w *contended, _ func()) {
			w.ledger.rollback(w.ledger.Last().Seqno)
		}, 1, "200"},
		"the end of the turn": {func(*contended, func()) {}, turnTicks + 1, "200"},
	} {
		withContention(t, func(t *testing.T, w *contended) {
			w.holdTurn(time.Minute)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			response := w.start(ctx, "add:k")
			fixture.Equal(t, w.countTickets(), 2, name)
			fixture.Equal(t, w.ledger.store.Stats().ActiveTransactions, 1, "snapshots")
			tt.end(w, cancel)
			time.Sleep(tt.ticks * tickInterval)
			synctest.Wait()
			if n := w.countTickets(); n > 1 {
				t.Errorf("%d tickets after %s", n, name)
			}
			if got := formatResponse(<-response); !strings.Contains(got, tt.want) {
				t.Errorf("after %s: %s", name, got)
			}
		})
	}
}

// stoppable is a ledger that can stop while requests run.
type stoppable struct {
	*testLedger
	stopped atomic.Bool
}

func (l *stoppable) CanReplicate() bool { return !l.stopped.Load() }

func TestWaitingEndsWithTheNode(t *testing.T) {
	withContention(t, func(t *testing.T, w *contended) {
		l := &stoppable{testLedger: w.ledger}
		w.front.cfg.Ledger = func() Ledger { return l }
		w.holdTurn(time.Minute)
		w.start(t.Context(), "add:k")
		fixture.Equal(t, w.countTickets(), 2)
		l.stopped.Store(true)
		time.Sleep(tickInterval)
		fixture.Equal(t, w.countTickets(), 0)
	})
}

// A request that was queued on a wrong guess does not wait for all that are ahead of it.
func TestAWrongGuessDelaysForOneTurnAtMost(t *testing.T) {
	withContention(t, func(t *testing.T, w *contended) {
		for range 30 { // one after another, so that each finds the queue of those before it
			w.start(t.Context(), "add:k work:500ms")
		}
		time.Sleep(600 * time.Millisecond)
		before := w.countTickets()
		response := w.start(t.Context(), "add:l")
		fixture.Equal(t, w.countTickets(), before+1, "it is queued")
		fixture.Equal(t, string((<-response).Body), "1", "runs")
		if done := w.count("k"); done > 4 {
			t.Errorf("it has waited for %d requests", done)
		}
	})
}

// Three banks each have a counter behind one endpoint.
func TestEachClientsHotKeyIsGuessed(t *testing.T) {
	const connections, each = 48, 40
	withContention(t, func(t *testing.T, w *contended) {
		for n := range connections {
			bank := fmt.Sprint(n % 3)
			session := server.NewSession(w.session.Interface, "", []byte(bank))
			w.clients.Go(func() {
				for range each {
					w.handle(t.Context(), session, &server.Request{
						Method: "POST", Target: "/app/do", Proto: "HTTP/1.1",
						Body: []byte("add:" + bank + " work:3ms"),
					})
				}
			})
		}
		w.clients.Wait()
		fixture.Equal(t, w.count("0")+w.count("1")+w.count("2"), connections*each, "updates")
		if runs := float64(w.runs.Load()) / (connections * each); runs > 1.1 {
			t.Errorf("%.2f runs for each request", runs)
		}
	})
}

// Clients that wait for the commit come back together, when the queue has run empty.
func TestAGuessOutlastsAnEmptyQueue(t *testing.T) {
	const clients, commits = 32, 20
	withContention(t, func(t *testing.T, w *contended) {
		for range commits {
			for n := range clients {
				w.repeat(1, func() string { return fmt.Sprintf("add:k work:%dus", 1000+n) })
			}
			w.clients.Wait()
			time.Sleep(5 * time.Millisecond)
		}
		fixture.Equal(t, w.count("k"), clients*commits, "updates")
		if runs := float64(w.runs.Load()) / (clients * commits); runs > 1.1 {
			t.Errorf("%.2f runs for each request", runs)
		}
	})
}

// Bank a sends most requests, so its counter is the guess about all of them.
func TestAWrongGuessIsNotFollowedTwice(t *testing.T) {
	withContention(t, func(t *testing.T, w *contended) {
		send := func(bank, steps string) {
			session := server.NewSession(w.session.Interface, "", []byte(bank))
			copy(session.ForwardedFor[:], bank)
			w.callOn(session, "POST", "/app/do", steps)
		}
		for round := range 3 {
			var bank sync.WaitGroup
			for range 4 {
				bank.Go(func() {
					for range 20 {
						send("a", "add:a work:1ms")
					}
				})
			}
			bank.Wait()
			w.clients.Go(func() { send("rival", "add:r work:40ms") })
			time.Sleep(time.Millisecond)
			began := time.Now()
			send("a", "add:a")
			fixture.Equal(t, time.Since(began) > 0, round == 0, "the bank has waited", round)
			w.clients.Wait()
		}
	})
}

// namedUsers admits the requests that have the header x-user.
type namedUsers struct{ fixedPolicy }

func (namedUsers) Authenticate(c *Context) (*Identity, error) {
	if c.Req.Get("x-user") == "" {
		return nil, Deny("no user")
	}
	return &Identity{ID: "a"}, nil
}

func TestAStrangerWaitsForNoTurn(t *testing.T) {
	withContention(t, func(t *testing.T, w *contended) {
		w.app.routes = NewRoutes("app", []Endpoint{
			{Verb: "POST", Path: "/user", Auth: []Policy{namedUsers{}}, Handler: w.runSteps},
		})
		send := func(steps string, headers ...string) int {
			session := server.NewSession(w.session.Interface, "", nil)
			return w.callOn(session, "POST", "/app/user", steps, headers...).Status
		}
		for range 4 {
			w.clients.Go(func() {
				for range 20 {
					send("add:k work:1ms", "x-user", "a")
				}
			})
		}
		w.clients.Wait()
		w.clients.Go(func() { send("add:k work:400ms", "x-user", "a") })
		time.Sleep(time.Millisecond)
		fixture.Equal(t, w.countTickets(), 1, "the user has the turn")
		began := time.Now()
		fixture.Equal(t, send(""), 401)
		fixture.Equal(t, time.Since(began), 0)
	})
}

func TestManyClientsKeepNoGuessOut(t *testing.T) {
	var gs guesses
	for n := range 2 * maxGuesses {
		key := guessKey{client: fmt.Sprint(n)}
		gs.propose([]guessKey{key}, []kv.Claim{{Access: kv.Reads | kv.Writes}})
		if gs[key] == nil || len(gs) > maxGuesses {
			t.Fatalf("client %d has the guess %v, among %d", n, gs[key], len(gs))
		}
	}
}

// Consensus learns of a queue from those who are in it, and from no other request.
func TestATurnReportsTheQueueBehindIt(t *testing.T) {
	withContention(t, func(t *testing.T, w *contended) {
		queued := func() int {
			w.ledger.mu.Lock()
			defer w.ledger.mu.Unlock()
			return w.ledger.options.Queued
		}
		w.holdTurn(100 * time.Millisecond)
		for range 5 {
			w.start(t.Context(), "add:k work:10ms")
		}
		time.Sleep(20 * time.Millisecond)
		w.do(t.Context(), "/app/do", "put:other")
		fixture.Equal(t, queued(), 0)
		time.Sleep(80 * time.Millisecond)
		fixture.Equal(t, queued(), 5)
	})
}

// Requests that no longer write do not keep each other in the queue.
func TestGuessesAreGivenUp(t *testing.T) {
	withContention(t, func(t *testing.T, w *contended) {
		var steps atomic.Value
		steps.Store("add:k work:3ms")
		for range 16 {
			w.repeat(200, func() string { return steps.Load().(string) })
		}
		time.Sleep(100 * time.Millisecond)
		steps.Store("get:k work:3ms")
		time.Sleep(200 * time.Millisecond)
		fixture.Equal(t, w.countTickets(), 0)
	})
}

// In any order of events, no two turns clash, and a ticket waits only for one that runs or is
// older.
func TestTurnsAtRandom(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var q turnQueues
	tickets := make([]*ticket, 8)
	for step := range 20_000 {
		k := r.IntN(len(tickets))
		switch one := tickets[k]; {
		case one == nil:
			tickets[k] = newTicket()
			tickets[k].caller = budget.Caller(r.IntN(3))
		case r.IntN(3) == 0:
			q.leave(one)
			tickets[k] = nil
		case r.IntN(8) == 0:
			for range turnTicks / 2 {
				q.tick()
			}
		case one.state != ticketWaiting && one.state != ticketHeld:
			if one.arrival != 0 {
				fixture.Equal(t, len(one.wake), 1, "wakes")
				<-one.wake
			}
			one.guessed = r.IntN(4) == 0
			q.enter(one, []kv.Claim{
				{Resource: kv.Resource(r.IntN(4)), Access: kv.Access(1 + r.IntN(3))},
			})
		}
		for a := range q.tickets {
			if a.state == ticketHeld {
				queued := slices.ContainsFunc(q.byResource[a.heldFor], func(e queueEntry) bool {
					return e.ticket.caller == a.caller
				})
				fixture.Equal(t, queued, true, "a ticket of its caller will release it", step)
				continue
			}
			blocked := false
			for b := range q.tickets {
				blocked = blocked || a != b && b.state != ticketHeld && claimsClash(a, b) &&
					(b.state == ticketRunning || a.state == ticketWaiting && b.number < a.number)
			}
			if blocked != (a.state == ticketWaiting) {
				t.Fatalf("step %d: %+v, blocked: %v", step, a, blocked)
			}
		}
	}
}

func claimsClash(a, b *ticket) bool {
	for _, x := range a.claims {
		for _, y := range b.claims {
			if x.Resource == y.Resource && x.Access.Clashes(y.Access) {
				return true
			}
		}
	}
	return false
}
