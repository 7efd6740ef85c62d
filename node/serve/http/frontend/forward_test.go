package frontend

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger/refusal"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

type forwardingPair struct {
	*world
	at      *world // the primary
	carried int
	fail    error             // error of the channel, instead of a response
	answer  []byte            // answer of the primary, instead of its own
	hang    bool              // the primary never answers
	seen    *ForwardedRequest // the last one carried
}

func newPair(t *testing.T, change func(*Config)) *forwardingPair {
	p := &forwardingPair{at: newWorld(t, nil)}
	p.world = newWorld(t, func(c *Config) {
		c.Forwarder = p
		if change != nil {
			change(c)
		}
	})
	p.ledger.backup, p.world.primary = true, "10.0.0.1:8000"
	return p
}

func (p *forwardingPair) Forward(ctx context.Context, node string, raw []byte) ([]byte, error) {
	p.carried++
	if node != "node1" {
		return nil, fmt.Errorf("sent to %s", node)
	}
	var err error
	if p.seen, err = parseForwardedRequest(raw); err != nil {
		return nil, err
	}
	switch {
	case p.hang:
		<-ctx.Done()
		return nil, ctx.Err()
	case p.fail != nil:
		return nil, p.fail
	case p.answer != nil:
		return p.answer, nil
	}
	return p.at.front.Forwarded(ctx, raw)
}

func (p *forwardingPair) Ping(context.Context, string) error { return refusal.ErrNotSent }

func (p *forwardingPair) newSession() *server.Session {
	return server.NewSession(p.session.Interface, "", []byte{0x30})
}

// sendInNewSession asks in a new session.
func (p *forwardingPair) sendInNewSession(method, target, body string, header ...string) string {
	return p.sendOn(p.newSession(), method, target, body, header...)
}

func TestForwarding(t *testing.T) {
	p := newPair(t, nil)
	s := p.newSession()
	fixture.Equal(t, p.sendOn(s, "POST", "/app/put?a=%20b", "x", "x-a", "1", "x-b", ""),
		"200 x-ms-ccf-transaction-id=2.1 true", "a write")
	r := p.seen
	if r.Method != "POST" || r.Target != "/app/put?a=%20b" || string(r.Body) != "x" ||
		len(r.Peer) != 1 || r.View != 2 || r.Timeout != maxForwardingTimeout {
		t.Errorf("what travelled: %+v", r)
	}
	if len(r.Fields) != 2 || r.Fields[1] != (server.Field{Name: "x-b"}) {
		t.Errorf("headers that travelled: %+v", r.Fields)
	}
	// Reads of the same session go to the primary too. Those of other sessions stay here.
	if got := p.sendOn(s, "GET", "/app/get", ""); got != "200 x-ms-ccf-transaction-id=2.1 x" ||
		p.carried != 2 {
		t.Errorf("a read of the session that wrote: %s, %d carried", got, p.carried)
	}
	if got := p.sendInNewSession("GET", "/app/get", ""); got != "200" || p.carried != 2 {
		t.Errorf("a read of another session: %s, %d carried", got, p.carried)
	}
	// Some requests are never forwarded: endpoints that say so, unknown paths, wrong verbs.
	for _, tt := range [][3]string{
		{"GET", "/node/state", "200"}, {"GET", "/app/nope", "404"}, {"PUT", "/app/put", "405"}, {"OPTIONS", "/app/put", "204"},
	} {
		if got := p.sendOn(s, tt[0], tt[1], ""); !strings.HasPrefix(got, tt[2]) ||
			p.carried != 2 {
			t.Errorf("%s %s: %s, %d carried", tt[0], tt[1], got, p.carried)
		}
	}
	// Errors of the primary are returned unchanged.
	for _, tt := range [][2]string{
		{"/app/fail", `404 {"error":{"code":"ResourceNotFound","message":"no"}}`},
		{"/app/kept", `500 x-ms-ccf-transaction-id=2.2 {"error":{"code":"InternalError","message":"kept"}}`},
		{"/app/plain", `500 {"error":{"code":"InternalError","message":"what went wrong"}}`},
		{"/app/callback", `500 x-ms-ccf-transaction-id=2.3 {"error":{"code":"InternalError","message":"Failed to execute local commit handler func: callback"}}`},
	} {
		fixture.Equal(t, p.sendOn(s, "POST", tt[0], ""), tt[1], tt[0])
	}
}

// The node that received the request checks the features of its interface. The primary sees no
// interface.
func TestForwardedFeatures(t *testing.T) {
	for feature, want := range map[string]string{
		"SnapshotCreate": `200 {"ok":true}`, "SnapshotRead": "404",
	} {
		p := newPair(t, func(c *Config) {
			c.Interfaces = map[string]*InterfaceRules{"main": {Features: []string{feature}}}
		})
		if got := p.sendInNewSession("POST", "/node/make", ""); got != want ||
			(p.carried == 1) != (want != "404") {
			t.Errorf("%s: %s, %d carried; want %s", feature, got, p.carried, want)
		}
	}
}

func TestForwardingFails(t *testing.T) {
	p := newPair(t, func(c *Config) {
		c.Interfaces = map[string]*InterfaceRules{"main": {
			ForwardingTimeout: 20 * time.Millisecond, Accepted: []string{"/app/.*"},
		}}
	})
	check := func(what, want string) {
		t.Helper()
		fixture.Equal(t, p.sendInNewSession("POST", "/app/put", "x"), want, what)
	}
	const internal = `503 {"error":{"code":"InternalError","message":`
	p.fail = fmt.Errorf("dialling: %w", refusal.ErrNotSent)
	check("channel", internal+`"Unable to establish channel to forward to primary."}}`)
	p.fail = errors.New("reset")
	check("broken channel",
		internal+`"The channel to the primary broke before its answer came: the request may have been executed."}}`)
	p.fail = refusal.ErrTooLargeToForward
	check("too large",
		`413 {"error":{"code":"RequestBodyTooLarge","message":"the request is too large to be forwarded: send it to the primary"}}`)
	p.fail, p.hang = nil, true
	check("timeout",
		"504 Request was forwarded to node node1, but no response was received after 20ms")
	p.hang, p.answer = false, []byte{1}
	check("nonsense",
		internal+`"The primary's answer cannot be read: forwarded message: it ends early"}}`)
	bad := ForwardedResponse{
		Status: 200, Length: -1, Fields: []server.Field{{Name: "x-a", Value: "1\r\nx-b: 2"}},
	}
	p.answer, _ = bad.Marshal()
	check("split",
		internal+`"The primary's answer cannot be relayed: response header \"x-a\" has a control character in its value"}}`)
	p.answer, p.at.ledger.backup = nil, true
	check("no primary there",
		`503 {"error":{"code":"RequestAlreadyForwarded","message":"RPC was already forwarded."}}`)
	p.at.ledger.backup, p.world.primary = false, ""
	carried := p.carried
	check("no primary known", internal+`"RPC could not be forwarded to unknown primary."}}`)
	if p.carried != carried {
		t.Error("a request went to nobody")
	}
	fixture.Equal(t, p.sendInNewSession("POST", "/node/decode", "{}"),
		"503", "an endpoint that the interface does not accept")
	// A session whose request could not be forwarded reads here.
	s := p.newSession()
	p.callOn(s, "POST", "/app/put", "x")
	fixture.Equal(t, p.sendOn(s, "GET", "/app/get", ""),
		"200", "reading after a failed write")
}

func TestFailedForwardsShareOneWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		p := newPair(t, func(c *Config) { c.Log = slog.New(slog.NewTextHandler(&log, nil)) })
		p.fail = refusal.ErrNotSent
		for range 10 {
			p.sendInNewSession("POST", "/app/put", "x")
		}
		fixture.Equal(t, strings.Count(log.String(), "WARN"), 1, log.String())
		time.Sleep(time.Minute)
		p.sendInNewSession("POST", "/app/put", "x")
		fixture.Equal(t, strings.Count(log.String(), "WARN"), 2, log.String())
		fixture.Contains(t, log.String(), "not_logged=9")
	})
}

// The primary applies no interface rules to a forwarded request, and does not redirect it.
func TestForwardedRules(t *testing.T) {
	p := newPair(t, nil)
	p.at = newWorld(t, func(c *Config) {
		c.Interfaces = map[string]*InterfaceRules{"": {
			Accepted: []string{}, ToPrimary: &Redirection{},
		}}
	})
	if got := p.sendInNewSession("POST", "/app/put", "x"); !strings.HasPrefix(got, "503") {
		// so that the next check can fail
		t.Errorf("rules of an interface without a name apply: %s", got)
	}
	p.at = newWorld(t, func(c *Config) {
		c.Interfaces = map[string]*InterfaceRules{"main": {Accepted: []string{}}}
	})
	fixture.Equal(t, p.sendInNewSession("POST", "/app/put", "x"),
		"200 x-ms-ccf-transaction-id=2.1 true")
}

func TestForwardedSessionConsistency(t *testing.T) {
	p := newPair(t, nil)
	s := p.newSession()
	p.callOn(s, "POST", "/app/put", "x")
	p.at.ledger.view = 3 // the primary learns of the view first
	if got := p.sendOn(s, "POST", "/app/put", "x"); !strings.HasPrefix(got,
		`500 close {"error":{"code":"SessionConsistencyLost"`) ||
		!strings.Contains(got, "Started in view 2, now in view 3. Closing session.") {
		t.Errorf("the primary is in a newer view: %s", got)
	}
	if p.at.ledger.Last().Seqno != 1 {
		t.Error("a write was kept although the session ended")
	}
	p.at.ledger.view = 2
	s = p.newSession()
	p.callOn(s, "POST", "/app/put", "x")
	p.ledger.view = 3 // the backup learns of the view first
	carried := p.carried
	if got := p.sendOn(s, "POST", "/app/put", "x"); !strings.Contains(got,
		"SessionConsistencyLost") || p.carried != carried {
		t.Errorf("the backup is in a newer view: %s", got)
	}
	// There is no primary: the session gets no view, and nothing is lost.
	s = p.newSession()
	p.ledger.view, p.world.primary = 0, ""
	p.callOn(s, "GET", "/app/get", "")
	p.ledger.view, p.at.ledger.view, p.world.primary = 4, 4, "p"
	if got := p.sendOn(s, "POST", "/app/put", "x"); !strings.HasPrefix(got, "200") ||
		s.View != 4 {
		t.Errorf("a session from between two views: %s, view %d", got, s.View)
	}
	p.ledger.view = 0
	fixture.Equal(t, p.sendOn(s, "GET", "/node/state", ""), `200 {"ok":true}`,
		"a pinned session while nobody leads")
}

// The node of the client waits for commit. The primary holds nothing meanwhile, and is told that a
// client waits, so it signs at once.
func TestForwardedWait(t *testing.T) {
	p := newPair(t, nil)
	if got := p.sendInNewSession("POST", "/app/put", "x", headerWait,
		"committed;timeout=10ms"); !strings.HasPrefix(got, "504 x-ms-ccf-transaction-id=2.1 ") {
		t.Errorf("got %s", got)
	}
	if !p.at.ledger.options.Awaited {
		t.Error("the primary does not know that a client waits for commit")
	}
	p.ledger.committed = 2
	fixture.Equal(t, p.sendInNewSession("POST", "/app/put", "x", headerWait, "committed"),
		"200 x-ms-ccf-transaction-id=2.2 true")
	if p.callOn(p.newSession(), "POST", "/app/put", "x"); p.at.ledger.options.Awaited {
		t.Error("the primary believes that a client waits which does not")
	}
}

func TestForwardedGarbage(t *testing.T) {
	w := newWorld(t, nil)
	if _, err := w.front.Forwarded(t.Context(),
		[]byte("GET / HTTP/1.1\r\n\r\n")); err == nil {
		t.Error("what is no forwarded request was taken")
	}
}

// A request waits for another change of the nodes, but not for ever.
func TestReconfiguring(t *testing.T) {
	w := newWorld(t, nil)
	w.ledger.refuse = refusal.ErrReconfiguring
	runs := 0
	w.ledger.submitted = func() {
		if runs++; runs == 4 {
			w.ledger.refuse = nil
		}
	}
	if got := w.send("POST", "/app/put", "x"); got != "200 x-ms-ccf-transaction-id=2.1 true" ||
		runs != 4 {
		t.Errorf("after %d runs: %s", runs, got)
	}
	// a node that has just started may catch up in this time
	stall := fmt.Errorf("%w: 2 of 3 nodes are dead", refusal.ErrWouldStall)
	runs, w.ledger.refuse = 0, stall
	if got := w.send("POST", "/app/put", "x"); got != "200 x-ms-ccf-transaction-id=2.2 true" ||
		runs != 4 {
		t.Errorf("after %d runs: %s", runs, got)
	}
	w.ledger.refuse, w.ledger.submitted = stall, nil
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	put := &server.Request{Method: "POST", Target: "/app/put", Proto: "HTTP/1.1"}
	resp := w.handle(ctx, w.session, put)
	refused := `503 retry-after=5 {"error":{"code":"ReconfigurationRefused","message":"Nothing of this request was recorded: ` +
		`this change would stop the service: 2 of 3 nodes are dead. Then send it again."}}`
	fixture.Equal(t, formatResponse(resp), refused)
	w.ledger.refuse = refusal.ErrReconfiguring
	begun := time.Now()
	want := `503 retry-after=1 {"error":{"code":"ReconfigurationInProgress","message":"Another change of the service's nodes is under way. Nothing of this request was recorded: send it again."}}`
	fixture.Equal(t, w.send("POST", "/app/put", "x"), want)
	if d := time.Since(begun); d < maxTotalBackoff/2 || d > 5*maxTotalBackoff {
		t.Errorf("it took %s", d)
	}
	resp = w.handle(ctx, w.session, put)
	fixture.Equal(t, formatResponse(resp), want, "a node that stops")
}

// busyPrimary answers after a time, and stops answering pings at another.
type busyPrimary struct {
	work        time.Duration
	silentAfter time.Time
}

func (b busyPrimary) Forward(ctx context.Context, _ string, _ []byte) ([]byte, error) {
	select {
	case <-time.After(b.work):
		return (&ForwardedResponse{Status: 204, Length: -1}).Marshal()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (b busyPrimary) Ping(ctx context.Context, _ string) error {
	if time.Now().After(b.silentAfter) {
		<-ctx.Done()
	}
	return ctx.Err()
}

func TestTheForwardingTimeoutBoundsSilenceAndNotWork(t *testing.T) {
	const timedOut = "504 Request was forwarded to node node1, but no response was received after "
	for _, tt := range []struct {
		work, alive time.Duration
		want        string
		after       time.Duration
	}{
		{3500 * time.Millisecond, time.Hour, "204", 3500 * time.Millisecond},
		{9 * time.Minute, time.Hour, "204", 9 * time.Minute},
		{2900 * time.Millisecond, 0, "204", 2900 * time.Millisecond},
		{time.Hour, 0, timedOut + "3000ms", 3 * time.Second},
		{time.Hour, 5 * time.Second, timedOut + "7500ms", 7500 * time.Millisecond},
		{time.Hour, time.Hour, timedOut + "600000ms", maxForwardingTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			p := newPair(t, func(c *Config) {
				c.Forwarder = busyPrimary{tt.work, start.Add(tt.alive)}
			})
			fixture.Equal(t, p.sendInNewSession("POST", "/app/put", "x"), tt.want, tt)
			fixture.Equal(t, time.Since(start), tt.after, tt)
		})
	}
}
