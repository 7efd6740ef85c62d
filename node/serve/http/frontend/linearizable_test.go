package frontend

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

func TestLinearizableRead(t *testing.T) {
	w := newWorld(t, nil)
	w.app.install()
	w.call("POST", "/app/put", "a")
	w.ledger.commitAll()
	asked := 0
	w.ledger.index = func(context.Context) (ledger.Seqno, error) {
		if asked++; asked == 1 { // other transactions arrive during the barrier
			w.call("POST", "/app/put", "b")
			w.ledger.commitAll()
		}
		return w.ledger.Committed().Seqno, nil
	}
	const honoured = "200 x-concordat-read=linearizable x-ms-ccf-transaction-id="
	if got := w.send("GET", "/app/get", "", headerRead,
		readLinearizable); got != honoured+"2.2 ab" || asked != 1 {
		t.Errorf("asked %d times: %s", asked, got)
	}
	w.ledger.backup = true
	if got := w.send("GET", "/app/get", "", headerRead,
		readLinearizable+"; timeout=3s"); got != honoured+"2.2 ab" || asked != 2 {
		t.Errorf("on a backup: %s", got)
	}
	w.ledger.backup = false
	if got := w.send("GET", "/app/get", ""); got != "200 x-ms-ccf-transaction-id=2.2 ab" ||
		asked != 2 {
		t.Errorf("without the header: %s", got)
	}
	// Refusals are linearizable too: they depend on state that is as fresh.
	if got := w.send("GET", "/app/auth", "", headerRead, readLinearizable); !strings.HasPrefix(got,
		"401 x-concordat-read=linearizable ") {
		t.Errorf("a refusal: %s", got)
	}
	if got := w.send("GET", "/app/nope", "", headerRead, readLinearizable); strings.Contains(got,
		"linearizable") ||
		!strings.HasPrefix(got, "404") {
		t.Errorf("an unknown path: %s", got)
	}
	// Endpoints that may write refuse the header.
	want := `400 {"error":{"code":"InvalidHeaderValue","message":"x-concordat-read: linearizable is for endpoints that cannot write, and POST /app/put may write: ` +
		`leave the header out, or declare the endpoint readonly."}}`
	if got := w.send("POST", "/app/put", "c", headerRead, readLinearizable); got != want ||
		w.ledger.Last().Seqno != 2 {
		t.Errorf("a write: %s", got)
	}
	for _, value := range []string{
		"", "Linearizable", "linearizable;", "linearizable;timeout=0s", "linearizable;timeout=61s",
		"linearizable,", "serializable",
	} {
		r := w.call("GET", "/app/get", "", headerRead, value)
		if ok := value == "linearizable;"; (r.Status == 200) != ok || !ok && r.Status != 400 {
			t.Errorf("%q: %s", value, formatResponse(r))
		}
	}
}

// The response waits until the state it saw is committed, and the read runs again when that state
// was rolled back.
func TestLinearizableReadHolds(t *testing.T) {
	w := newWorld(t, nil)
	w.app.install()
	w.call("POST", "/app/put", "a")
	w.ledger.commitAll()
	w.call("POST", "/app/put", "b")
	answered := make(chan string, 1)
	read := func() {
		s := server.NewSession(w.session.Interface, "", nil)
		answered <- w.sendOn(s, "GET", "/app/get", "", headerRead, readLinearizable)
	}
	w.ledger.waiting = make(chan ledger.TxID)
	go read()
	fixture.Equal(t, <-w.ledger.waiting, ledger.TxID{View: 2, Seqno: 2}, "waits for")
	select {
	case got := <-answered:
		t.Fatalf("answered before commit: %s", got)
	default:
	}
	w.ledger.commitAll()
	fixture.Equal(t, <-answered, "200 x-concordat-read=linearizable x-ms-ccf-transaction-id=2.2 ab")

	w.ledger.waiting = nil
	w.call("POST", "/app/put", "c")
	w.ledger.waiting = make(chan ledger.TxID)
	go read()
	<-w.ledger.waiting
	w.ledger.rollback(2) // the session began with this read, so it begins again
	fixture.Equal(t, <-w.ledger.waiting, ledger.TxID{View: 2, Seqno: 2}, "the second run waits for")
	fixture.Equal(t, <-answered, "200 x-concordat-read=linearizable x-ms-ccf-transaction-id=2.2 ab",
		"after a rollback")
}

func TestLinearizableReadUnavailable(t *testing.T) { synctest.Test(t, testReadUnavailable) }

func testReadUnavailable(t *testing.T) {
	w := newWorld(t, nil)
	w.app.install()
	w.call("POST", "/app/put", "a")
	want := `503 retry-after=1 {"error":{"code":"ReadNotConfirmed","message":"The service did not confirm within 10ms that this read is up to date: ` +
		`there may be no primary just now, or no quorum. Send it again."}}`
	w.ledger.index = func(ctx context.Context) (ledger.Seqno, error) {
		<-ctx.Done()
		return 0, ctx.Err()
	}
	target := "/app/get"
	check := func(what string) {
		t.Helper()
		begun := time.Now()
		fixture.Equal(t, w.send("GET", target, "", headerRead, readLinearizable+";timeout=10ms"),
			want, what)
		if d := time.Since(begun); d > time.Second {
			t.Errorf("%s took %s", what, d)
		}
	}
	check("nobody leads")
	w.ledger.index = nil
	check("never committed")
	w.ledger.index = func(context.Context) (ledger.Seqno, error) { return 0, errors.New("stopped") }
	check("stopped")
	w.joined, target = false, "/node/null"
	check("no ledger yet")
}

// TestLinearizableReadForwarded: the read follows its session to the primary, which does the work.
func TestLinearizableReadForwarded(t *testing.T) {
	p := newPair(t, nil)
	p.app.install()
	p.at.app.install()
	s := p.newSession()
	p.callOn(s, "POST", "/app/put", "x")
	p.at.ledger.commitAll()
	asked := 0
	p.at.ledger.index = func(context.Context) (ledger.Seqno, error) { asked++; return 1, nil }
	if got := p.sendOn(s, "GET", "/app/get", "", headerRead,
		readLinearizable); got != "200 x-concordat-read=linearizable x-ms-ccf-transaction-id=2.1 x" || asked != 1 {
		t.Errorf("asked %d times: %s", asked, got)
	}
}
