package frontend

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/ledger/refusal"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// withProtocol gives the application a protocol below /v2, and an endpoint of its own there.
func withProtocol(offered *bool) func(*Config) {
	write := func(c *Context) error {
		c.Tx().Map("public:p").Put([]byte("k"), nil)
		c.Resp.Set("later", c.Query.Raw)
		return c.Raw(200, "text/plain", []byte("guest"))
	}
	p := &Protocol{
		Prefix: "/v2", Offered: func(*Context) bool { return *offered },
		Error:   func(message string) []byte { return []byte("plain: " + message) },
		Waits:   func(r *server.Response) bool { return r.Get("later") == "" },
		Enclose: func(r *server.Response, receipt []byte) { r.Body = append(r.Body, receipt...) },
		Endpoints: []Endpoint{
			{Verb: "POST", Path: "/v2/{name}", Handler: write, After: AfterCommitReceipt, Slow: 7 * time.Minute},
			{Verb: "GET", Path: "/v2", Handler: write, Auth: []Policy{fixedPolicy{name: "p", err: Deny("no")}}},
		},
	}
	return func(c *Config) {
		c.Actors[2].Protocol = p
		c.addToApp(Endpoint{
			Verb: "POST", Path: "/v2/own", Handler: func(*Context) error { return Errorf(400, "X", "own") },
		})
		c.Receipts = fakeReceipts(func(ledger.TxID, ReceiptFormat) ([]byte, error) {
			return []byte("+receipt"), nil
		})
		c.Interfaces = map[string]*InterfaceRules{"main": {ForwardingTimeout: time.Minute}}
	}
}

func TestAProtocolHasItsOwnErrorsAndYieldsToTheActor(t *testing.T) {
	offered := true
	w := newWorld(t, withProtocol(&offered))
	commitContinuously(t, w)
	w.app.install("POST /v2/js")
	for request, want := range map[string]string{
		"POST /app/v2/m":       "guest+receipt",
		"POST /v2/m?later":     "guest",
		"POST /app/v2/js":      "/app/v2/js",
		"POST /app/v2/own":     `{"error":{"code":"X","message":"own"}}`,
		"GET /app/v2":          "plain: Invalid authentication credentials. p: no.",
		"GET /app/v2/m":        "plain: Allowed methods for '/v2/m' are: OPTIONS, POST.",
		"GET /app/v2/m/config": "plain: Unknown path: /v2/m/config.",
		"GET /app/v2x":         `{"error":{"code":"ResourceNotFound","message":"Unknown path: /v2x."}}`,
	} {
		method, target, _ := strings.Cut(request, " ")
		fixture.Equal(t, string(w.call(method, target, "").Body), want, request)
	}
	if got := w.call("POST", "/app/v2/m", "", headerWait, "?").Body; !strings.HasPrefix(string(got),
		"plain: Invalid value") {
		t.Errorf("an error before the endpoint is known: %s", got)
	}
	for target, want := range map[string]string{"/app/v2/m": "plain: large", "/app/v2/js": "", "/": ""} {
		got := w.front.ErrorBody(&server.Request{Method: "POST", Target: target}, "large")
		fixture.Equal(t, string(got), want, target)
	}

	offered = false
	without := newWorld(t, nil)
	for _, method := range []string{"GET", "POST", "OPTIONS", "HEAD"} {
		fixture.Equal(t, w.send(method, "/app/v2/m", ""), without.send(method, "/app/v2/m", ""))
	}
}

func TestABackupWaitsAsTheAnswerOfAProtocolSays(t *testing.T) {
	offered := true
	p := newPair(t, withProtocol(&offered))
	p.at = newWorld(t, withProtocol(&offered))
	fixture.Equal(t, string(p.call("POST", "/app/v2/m?later", "").Body), "guest")
	fixture.Equal(t, p.seen.Timeout, maxForwardingTimeout+7*time.Minute,
		"with the time of the endpoint")
	req := &server.Request{Method: "POST", Target: "/app/v2/m"}
	var resp server.Response
	resp.Reset()
	if p.front.Handle(t.Context(), p.newSession(), req, &resp); resp.Later == nil ||
		p.carried != 2 {
		t.Errorf("%d were forwarded, and the second does not wait: %s", p.carried,
			formatResponse(&resp))
	}
}

// limitedForwarder is a channel to a primary that has few slots, as a real one. Requests to the
// protocol keep theirs until they are given up.
type limitedForwarder struct{ slots chan struct{} }

// Ping implements Forwarder.
func (limitedForwarder) Ping(context.Context, string) error { return nil }

// Forward implements Forwarder.
func (n limitedForwarder) Forward(ctx context.Context, _ string, raw []byte) ([]byte, error) {
	select {
	case n.slots <- struct{}{}:
		defer func() { <-n.slots }()
	case <-ctx.Done():
		return nil, refusal.ErrNotSent
	}
	if bytes.Contains(raw, []byte("/v2/")) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return (&ForwardedResponse{Status: 204, Length: -1}).Marshal()
}

func TestSlowForwardsLeaveSlotsForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		offered, channel := true, limitedForwarder{make(chan struct{}, 64)}
		p := newPair(t, func(c *Config) {
			withProtocol(&offered)(c)
			c.Forwarder = channel
		})
		statuses := make(chan int, 100)
		for range cap(statuses) {
			go func() { statuses <- p.callOn(p.newSession(), "POST", "/app/v2/m", "").Status }()
			synctest.Wait()
		}
		fixture.Equal(t, p.callOn(p.newSession(), "POST", "/app/put", "").Status, 204)
		count := map[int]int{}
		for range cap(statuses) {
			count[<-statuses]++
		}
		fixture.Equal(t, count[504], 32, "those that were sent")
		fixture.Equal(t, count[503], 68, "those that were not")
		fixture.Equal(t, p.callOn(p.newSession(), "POST", "/app/v2/m", "").Status, 504,
			"the next one")
	})
}
