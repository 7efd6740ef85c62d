package frontend

import (
	"fmt"
	"testing"

	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

var terse = &Style{
	Error: func(e *Error) (string, []byte) {
		switch e.Status {
		case 413:
			e.Status = 400
		case 418:
			return "", nil
		}
		return "text/terse", []byte(e.Code)
	},
	Headers: func(h Headers) {
		id, _ := h.Request("id")
		h.Set("id", fmt.Sprint(id, h.Status()))
	},
}

// sharedError is an error that a handler returns each time.
var sharedError = Errorf(413, "Shared", "large")

func terseEndpoints() []Endpoint {
	list := []Endpoint{
		{Verb: "POST", Path: "/t/{x}", Handler: func(c *Context) error {
			c.Tx().Map("m").Put([]byte("k"), nil)
			return nil
		}},
		{Verb: "GET", Path: "/closed", Auth: []Policy{fixedPolicy{challenge: "A", err: Deny("no")}}},
		{Verb: "GET", Path: "/shared", Handler: func(*Context) error { return sharedError }},
		{Verb: "GET", Path: "/usual", Handler: func(*Context) error { return Errorf(418, "U", "u") }},
	}
	for i := range list {
		list[i].Style = terse
	}
	return list
}

func TestAStyleCoversTheNodesOwnErrors(t *testing.T) {
	compiled := newWorld(t, func(c *Config) { c.addToApp(terseEndpoints()...) })
	voted := newWorld(t, nil)
	fixture.Contains(t, voted.send("GET", "/nothing", ""), `404 {"error":`)
	voted.app.routes = voted.app.routes.Over(NewRoutes("app", terseEndpoints()))
	for _, w := range []*world{compiled, voted} {
		send := func(method, target string, header ...string) string {
			return w.send(method, target, "", append(header, "id", "#")...)
		}
		fixture.Equal(t, send("POST", "/t/1"), "200 id=#200 x-ms-ccf-transaction-id=2.1")
		fixture.Equal(t, send("POST", "/t/1", headerWait, "committed;timeout=1ms"),
			"504 id=#504 x-ms-ccf-transaction-id=2.2 CommitTimeout")
		fixture.Equal(t, send("POST", "/t/1", headerWait, "?"), "400 id=#400 InvalidHeaderValue")
		fixture.Equal(t, send("PUT", "/app/t/1"), "405 allow=OPTIONS, POST id=#405 UnsupportedHttpVerb")
		fixture.Equal(t, send("GET", "/nothing"), "404 id=#404 ResourceNotFound")
		fixture.Equal(t, send("GET", "/closed"),
			"401 id=#401 www-authenticate=A InvalidAuthenticationInfo")
		fixture.Equal(t, send("GET", "/shared"), "400 id=#400 Shared")
		fixture.Equal(t, sharedError.Status, 413)
		fixture.Equal(t, w.call("GET", "/shared", "").Get(contentType), "text/terse")
		fixture.Equal(t, send("GET", "/usual"), `418 id=#418 {"error":{"code":"U","message":"u"}}`)

		// the paths of others
		fixture.Contains(t, send("PUT", "/js/1"), `405 allow=OPTIONS, GET {"error":`)
		fixture.Contains(t, send("POST", "/fail"), `404 {"error":`)
		fixture.Contains(t, send("GET", "/node/nothing"), `404 {"error":`)

		for target, want := range map[string]string{
			"/t/1": "400 id=400 RequestBodyTooLarge", "/js": "413 usual", "/gov/x": "413 usual",
		} {
			resp := &server.Response{Status: 413, Body: []byte("usual")}
			w.front.RefuseBody(&server.Request{Method: "POST", Target: target}, "large", resp)
			fixture.Equal(t, formatResponse(resp), want, target)
		}
		w.front.cfg.MaxUncommitted = 1
		fixture.Equal(t, send("POST", "/t/1"), "503 id=#503 retry-after=1 TooManyPendingTransactions")
	}
}

func TestAStyleCoversForwardedRequests(t *testing.T) {
	p := newPair(t, func(c *Config) {
		c.addToApp(terseEndpoints()...)
		c.Interfaces = map[string]*InterfaceRules{"main": {ForwardingTimeout: 2}}
	})
	p.hang = true
	fixture.Equal(t, p.sendInNewSession("POST", "/t/1", ""), "504 id=504 InternalError")

	p = newPair(t, func(c *Config) { c.addToApp(terseEndpoints()...) })
	p.at = newWorld(t, func(c *Config) { c.addToApp(terseEndpoints()...) })
	fixture.Equal(t, p.sendInNewSession("GET", "/shared", ""), "400 id=400 Shared")
}
