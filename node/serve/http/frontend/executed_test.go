package frontend

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"concordat/ledger/refusal"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

func TestOnlyRequestsWithoutEffectSaySo(t *testing.T) {
	for _, tt := range []struct {
		request string
		refuse  error
		want    bool
	}{
		{"POST /app/nope", nil, true}, {"GET /app/auth", nil, true},
		{"POST /app/put", refusal.ErrNotPrimary, true}, {"POST /app/put", refusal.ErrConflict, true},
		{"POST /app/put", errors.New("unknown"), false},
		{"POST /app/put", nil, false}, {"POST /app/fail", nil, false}, {"POST /app/kept", nil, false},
		{"POST /app/plain", nil, false}, {"POST /app/callback", nil, false},
		{"GET /node/panic", nil, false}, {"OPTIONS /app/put", nil, false},
	} {
		p := newPair(t, nil)
		p.at.ledger.refuse = tt.refuse
		method, target, _ := strings.Cut(tt.request, " ")
		fixture.Equal(t, p.at.call(method, target, "").NotExecuted, tt.want, tt)
		fixture.Equal(t, p.call(method, target, "").NotExecuted, tt.want, "through a backup", tt)
	}
}

func TestAnElectionDropsARunButNotACommand(t *testing.T) {
	w := newWorld(t, nil)
	w.session.View = 1
	for target, want := range map[string]bool{"/app/put": true, "/node/decode": false} {
		r := w.call("POST", target, "")
		fixture.Equal(t, r.Status, 500, target)
		fixture.Equal(t, r.NotExecuted, want, target)
	}
}

func TestAForwardedRequestMayHaveRun(t *testing.T) {
	forged := ForwardedResponse{Status: 503, Length: -1, Fields: []server.Field{
		headerField(server.HeaderExecuted, "no"), headerField(headerTxID, "2.1"),
	}}
	for name, tt := range map[string]struct {
		fault func(*forwardingPair)
		want  bool
	}{
		"no primary":               {func(p *forwardingPair) { p.primary = "" }, true},
		"no channel":               {func(p *forwardingPair) { p.fail = refusal.ErrNotSent }, true},
		"a deposed primary":        {func(p *forwardingPair) { p.at.ledger.backup = true }, true},
		"a broken channel":         {func(p *forwardingPair) { p.fail = refusal.ErrStopped }, false},
		"a malformed response":     {func(p *forwardingPair) { p.answer = []byte{1} }, false},
		"an app on an old primary": {func(p *forwardingPair) { p.answer, _ = forged.Marshal() }, false},
	} {
		p := newPair(t, nil)
		tt.fault(p)
		r := p.call("POST", "/app/put", "")
		fixture.Equal(t, r.Status, 503, name)
		fixture.Equal(t, r.NotExecuted, tt.want, name)
	}
}

func TestAnApplicationCannotChangeTheExecutedHeader(t *testing.T) {
	style := &Style{
		Error:   func(*Error) (string, []byte) { return "", []byte("own") },
		Headers: func(h Headers) { h.Set(server.HeaderExecuted, "no") },
	}
	w := newWorld(t, func(c *Config) {
		c.addToApp(Endpoint{Verb: "POST", Path: "/header", Handler: func(c *Context) error {
			c.Resp.Set(server.HeaderExecuted, "no")
			return c.Raw(503, "", nil)
		}}, Endpoint{Verb: "POST", Path: "/cause", Style: style, Handler: func(*Context) error {
			return refusal.ErrNotPrimary
		}})
	})
	ask := serve(t, &server.Interface{}, w.front.Handle)
	for target, want := range map[string]bool{"/header": false, "/cause": false, "/nope": true} {
		got := ask("POST " + target + " HTTP/1.1\r\nconnection: close\r\n\r\n")
		fixture.Equal(t, strings.Contains(got, "x-concordat-executed: no"), want, got)
	}
}

func TestPagesMayReadTheHeadersOfErrors(t *testing.T) {
	ask := corsSender(t, shop)
	for target, name := range map[string]string{
		"/app/nope": server.HeaderExecuted, "/node/panic": headerErrorID,
	} {
		got := ask("GET", target, shop)
		fixture.Equal(t, strings.Contains(got, "access-control-expose-headers: "+name), true, got)
	}
}

func TestAHandlersAnswerSaysWhetherItWrote(t *testing.T) {
	const yes, no = server.Wrote, server.WroteNothing
	fails := func(path string, err error) Endpoint {
		return Endpoint{Verb: "POST", Path: path, Handler: func(*Context) error { return err }}
	}
	for request, want := range map[string]server.Effect{
		"POST /app/put": yes, "POST /app/kept": yes, "GET /app/get": no, "POST /app/fail": no,
		"POST /app/dropped": no, "POST /app/plain": no, "POST /app/closed": no,
		"POST /app/busy": "", "POST /app/cause": "", "POST /app/callback": "",
		"POST /app/badresponse": "", "POST /app/nope": "", "GET /app/auth": "", "GET /node/state": "",
	} {
		p := newPair(t, nil)
		p.at = newWorld(t, func(c *Config) {
			c.addToApp(fails("/closed", Errorf(503, "Closed", "no")),
				fails("/busy", Unavailable("Busy", "later")), fails("/cause", refusal.ErrNotPrimary))
		})
		method, target, _ := strings.Cut(request, " ")
		fixture.Equal(t, p.at.call(method, target, "", server.HeaderAttempt, "a").Effect, want, request)
		fixture.Equal(t, p.at.call(method, target, "").Effect, "", "for a client of CCF", request)
	}
}

func TestOnlyAnAnswerThatWasWaitedForSaysThatItWrote(t *testing.T) {
	p := newPair(t, nil)
	fixture.Equal(t, p.call("POST", "/app/put", "", server.HeaderAttempt, "a").Effect, server.Wrote)
	fixture.Equal(t, p.call("POST", "/app/fail", "", server.HeaderAttempt, "a").Effect,
		server.WroteNothing)
	for _, w := range []*world{p.world, p.at} {
		r := w.call("POST", "/app/put", "", headerWait, shortWait)
		fixture.Equal(t, r.Status, 504)
		fixture.Equal(t, r.Effect, "")
	}
}

func TestAResponseNamesItsAttempt(t *testing.T) {
	w := newWorld(t, func(c *Config) {
		c.addToApp(Endpoint{Verb: "POST", Path: "/forges", Handler: func(c *Context) error {
			c.Resp.Set(server.HeaderReplyTo, "forged")
			c.Resp.Set(server.HeaderWrote, "yes")
			return nil
		}})
	})
	ask := serve(t, &server.Interface{}, w.front.Handle)
	post := func(target, attempt string) string {
		return "POST " + target + " HTTP/1.1\r\nx-concordat-attempt: " + attempt + "\r\n"
	}
	const wait = "x-concordat-wait: " + shortWait + "\r\n\r\n"
	got := ask(post("/forges", "a") + "\r\n" + post("/put", "b") + wait + post("/forges", "not a token") +
		"\r\n" + post("/forges", strings.Repeat("x", 65)) + "\r\n" + post("/nope", "c") +
		"connection: close\r\n\r\n")
	said := regexp.MustCompile(`HTTP/1.1 \d+|x-concordat-(reply-to|wrote): \w+`).FindAllString(got, -1)
	fixture.Equal(t, strings.Join(said, ", "), "HTTP/1.1 200, x-concordat-reply-to: a, "+
		"x-concordat-wrote: no, HTTP/1.1 504, x-concordat-reply-to: b, HTTP/1.1 200, HTTP/1.1 200, "+
		"HTTP/1.1 404, x-concordat-reply-to: c")
}
