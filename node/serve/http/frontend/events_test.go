package frontend

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/js-apps/events"
	"concordat/ledger"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// eventWorld serves events to callers who name their own account.
type eventWorld struct {
	*world
	fixedPolicy
	revoked atomic.Bool
	runs    atomic.Int64
}

func (w *eventWorld) Authenticate(c *Context) (*Identity, error) {
	w.runs.Add(1)
	if w.revoked.Load() {
		return nil, Deny("revoked")
	}
	return &Identity{Account: c.Req.Get("account")}, nil
}

func withEvents(t *testing.T, test func(t *testing.T, w *eventWorld)) {
	synctest.Test(t, func(t *testing.T) {
		w := new(eventWorld)
		e := Endpoint{
			Verb: "GET", Path: "/events", Mode: ReadOnly, Auth: []Policy{w},
			Handler: func(*Context) error { return nil },
		}
		e.ServeEvents()
		w.world = newWorld(t, func(c *Config) { c.addToApp(e) })
		w.front.RegisterEventHooks(w.ledger.store)
		test(t, w)
	})
}

func (w *eventWorld) emit(account, value string) {
	tx := w.ledger.Begin()
	fixture.Check(w.t, events.Emit(tx, account, []byte(value), time.UnixMilli(5), time.Hour))
	fixture.Must(w.ledger.Submit(tx, SubmitOptions{}))(w.t)
}

// read starts a request, and returns what its client has got whenever all is still.
func (w *eventWorld) read(account, query, accept string) func() string {
	var got bytes.Buffer
	go func() {
		resp := w.handle(w.t.Context(), server.NewSession(w.session.Interface, "", nil),
			&server.Request{Method: "GET", Target: "/events?" + query, Fields: []server.Field{
				headerField("account", account), headerField("accept", accept),
			}})
		defer releaseLease(resp)
		fmt.Fprintf(&got, "%d %s", resp.Status, resp.Body)
		if resp.Stream != nil {
			fixture.NoError(w.t, resp.Stream(&got))
		}
	}()
	synctest.Wait()
	return func() string {
		synctest.Wait()
		return got.String()
	}
}

func TestOnlyCommittedEventsAreSeen(t *testing.T) {
	withEvents(t, func(t *testing.T, w *eventWorld) {
		w.emit("a", `"rolled back"`)
		poll, stream := w.read("a", "wait=60", ""), w.read("a", "", eventStreamType)
		fixture.Contains(t, w.read("a", "", "")(), `"events":[]`)
		w.ledger.rollback(0)
		w.emit("a", "7")
		fixture.Equal(t, poll(), "")
		w.ledger.commitAll()
		cursor := strings.Split(poll(), `"`)[3]
		event := `{"cursor":"` + cursor + `","time":5,"value":7}`
		fixture.Equal(t, poll(), `200 {"cursor":"`+cursor+`","events":[`+event+`]}`)
		fixture.Contains(t, stream(), "\n\nid: "+cursor+"\ndata: "+event+"\n\n")
		fixture.Equal(t, strings.Count(stream(), "data:"), 1)
	})
}

func TestAnEventThatIsRolledBackDuringTheReadIsNotSeen(t *testing.T) {
	withEvents(t, func(t *testing.T, w *eventWorld) {
		w.emit("a", "1")
		c := &Context{Frontend: w.front, reader: &eventReader{account: "a"}}
		defer c.Tx().Release()
		w.ledger.rollback(0)
		w.emit("b", "2")
		w.ledger.commitAll()
		fixture.Fails(t, c.readEvents(), errStaleSnapshot)
	})
}

func TestANodeThatLagsCallsNoCursorLost(t *testing.T) {
	var after string
	withEvents(t, func(t *testing.T, w *eventWorld) {
		w.emit("a", "1")
		w.ledger.commitAll()
		after = "after=" + strings.Split(w.read("a", "", "")(), `"`)[3]
	})
	withEvents(t, func(t *testing.T, w *eventWorld) {
		w.ledger.backup = true
		fixture.Contains(t, w.read("a", after, "")(), "410 ", CodeEventCursorLost)
		w.ledger.index = func(context.Context) (ledger.Seqno, error) {
			w.emit("a", "1")
			w.emit("a", "2")
			w.ledger.commitAll()
			return 2, nil
		}
		fixture.Contains(t, w.read("a", after, "")(), "200 ", `"value":2`)
	})
}

func TestAWaitForEventsEnds(t *testing.T) {
	for status, change := range map[string]func(*eventWorld){
		"401": func(w *eventWorld) { w.revoked.Store(true) },
		"404": func(w *eventWorld) { w.app.install("GET /events") },
		"503": func(w *eventWorld) { w.ledger.view = 0 },
	} {
		withEvents(t, func(t *testing.T, w *eventWorld) {
			poll, stream := w.read("a", "wait=60", ""), w.read("a", "", eventStreamType)
			w.front.mailboxes.mu.Lock() // orders the change before the next poll
			change(w)
			w.front.mailboxes.mu.Unlock()
			time.Sleep(heartbeatInterval)
			fixture.Contains(t, poll(), status+` {"error"`)
			fixture.Contains(t, stream(), "event: end\ndata: {\"status\":"+status+"}\n\n")
			fixture.Equal(t, len(w.front.mailboxes.watched), 0)
		})
	}
}

func TestWaitingReadersOfEventsAreBoundedAndIdle(t *testing.T) {
	withEvents(t, func(t *testing.T, w *eventWorld) {
		var last func() string
		for i := range maxEventReaders {
			if i == maxAccountReaders {
				fixture.Contains(t, w.read("0", "wait=1", "")(), CodeTooManyEventReaders)
			}
			last = w.read(fmt.Sprint(i/maxAccountReaders), "wait=1", "")
		}
		fixture.Contains(t, w.read("new", "wait=1", "")(), "503 ", CodeTooManyEventReaders)
		fixture.Equal(t, w.ledger.store.Stats().ActiveTransactions, 0)
		runs := w.runs.Load()
		w.emit("new", "1")
		w.ledger.commitAll()
		synctest.Wait()
		fixture.Equal(t, w.runs.Load(), runs, "the event of another account wakes nobody")
		time.Sleep(time.Second)
		fixture.Contains(t, last(), "200 ", `"events":[]`)
		fixture.Equal(t, w.front.mailboxes.readers, 0)
	})
}

func TestBadRequestsForEvents(t *testing.T) {
	withEvents(t, func(t *testing.T, w *eventWorld) {
		for _, query := range []string{"wait=61", "wait=-1", "wait=1s", "after=2.5"} {
			fixture.Contains(t, w.read("a", query, "")(), "400 ")
		}
		fixture.Contains(t, w.read("", "", "")(), "403 ")
		fixture.Contains(t, w.read("a", "wait=1", strings.Repeat("x", maxReaderHead))(), "431 ")
	})
}

func TestAWaitingReaderKeepsNoParsedQuery(t *testing.T) {
	liveBytes := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	withEvents(t, func(t *testing.T, w *eventWorld) {
		const readers = 50
		query := "wait=60" + strings.Repeat("&a", maxReaderHead/3)
		for _, accept := range []string{"", eventStreamType} {
			before := liveBytes()
			for range readers {
				w.read("a", query, accept)
			}
			if each := (liveBytes() - before) / readers; each > 4*maxReaderHead {
				t.Errorf("a reader that accepts %q keeps %d bytes", accept, each)
			}
		}
		fixture.Equal(t, w.front.mailboxes.readers, 2*readers)
	})
}
