package frontend

import (
	"testing"
	"time"

	"concordat/js-apps/events"
	"concordat/ledger/answer"
	"concordat/tests/fixture"
)

// An emitter can work out the cursor of its own event before that is committed.
func TestOnlyACommittedEventWithAnOriginIsServedAlone(t *testing.T) {
	w := new(eventWorld)
	e := Endpoint{
		Verb: "GET", Path: "/events", Mode: ReadOnly, Auth: []Policy{w},
		Handler:   func(*Context) error { return nil },
		ProvenApp: func(*Context) answer.App { return answer.App{} },
	}
	e.ServeEvents()
	w.world = newWorld(t, func(c *Config) { c.addToApp(e) })
	w.emit("a", "1")
	tx := w.ledger.Begin()
	fixture.Check(t, events.Emit(tx, "a", []byte("2"), time.UnixMilli(5), time.Hour))
	fixture.Check(t, events.RecordOrigin(tx, "a", answer.App{}))
	id := fixture.Must(w.ledger.Submit(tx, SubmitOptions{}))(t)
	tx = w.ledger.Begin()
	defer tx.Release()
	page := fixture.Must(events.Read(tx, "a", nil, id.Seqno))(t)
	ask := func(i int) string {
		return formatResponse(w.call("GET", "/events?event="+page.Events[i].Cursor.String(), "",
			"account", "a"))
	}
	fixture.Contains(t, ask(0), "400 ", "emitted before")
	fixture.Contains(t, ask(1), "503 ", "committed")
}
