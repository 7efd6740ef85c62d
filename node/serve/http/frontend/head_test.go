package frontend

import (
	"io"
	"net"
	"regexp"
	"strings"
	"testing"

	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

// serve runs a frontend on a plain socket. It returns a function that sends bytes and returns all
// bytes of the response, until the connection closes.
func serve(t *testing.T, iface *server.Interface, h server.Handler) func(raw string) string {
	t.Helper()
	ln := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	iface.Name, iface.Authority = "main", server.AuthorityUnsecured
	s, done := server.NewServer(server.Config{Handler: h}), make(chan error, 1)
	go func() { done <- s.Serve(ln, iface) }()
	t.Cleanup(func() {
		s.Close() // never fails
		fixture.NoError(t, <-done)
	})
	return func(raw string) string {
		t.Helper()
		c := fixture.Must(net.Dial("tcp", ln.Addr().String()))(t)
		defer c.Close()
		fixture.Must(io.WriteString(c, raw))(t)
		return string(fixture.Must(io.ReadAll(c))(t))
	}
}

// withHeads adds endpoints that write on GET, and one for HEAD alone.
func withHeads(cfg *Config) {
	read := func(c *Context) error {
		c.Tx().Map("log").Put([]byte("reads"), []byte("one more"))
		return c.Raw(200, "text/plain", []byte("secret"))
	}
	cfg.addToApp(
		Endpoint{Verb: "GET", Path: "/logged", Handler: read},
		Endpoint{Verb: "PUT", Path: "/logged", Handler: read},
		Endpoint{Verb: "GET", Path: "/own", Handler: read},
		Endpoint{Verb: "HEAD", Path: "/own", Handler: func(c *Context) error {
			return c.Raw(200, "x/"+c.Req.Method, nil)
		}},
		Endpoint{Verb: "GET", Path: "/method", Handler: func(c *Context) error {
			return c.Raw(200, "text/plain", []byte(c.Req.Method))
		}},
	)
}

// Each endpoint for GET also answers HEAD, with the same head and no body.
func TestHead(t *testing.T) {
	w := newWorld(t, withHeads)
	w.call("POST", "/app/put", "value")
	ask := serve(t, &server.Interface{}, w.front.Handle)
	length := regexp.MustCompile(`content-length: (\d+)`)
	for _, target := range []string{
		"/node/state", "/node/null", "/gov/root", "/app/get", "/get", "/js/1", "/app/auth",
		"/app/nope", "/app/method", "/node/nodes/1",
	} {
		request := " " + target + " HTTP/1.1\r\nconnection: close\r\n\r\n"
		get := ask("GET" + request)
		head, body, _ := strings.Cut(get, "\r\n\r\n")
		fixture.Equal(t, ask("HEAD"+request), head+"\r\n\r\n", target, "GET", get, "HEAD")
		fixture.Equal(t, length.FindStringSubmatch(head) == nil, body == "", target, get)
	}
	if got := ask("HEAD /own HTTP/1.1\r\nconnection: close\r\n\r\n"); !strings.Contains(got,
		"x/HEAD") {
		t.Errorf("an endpoint for HEAD was not asked: %q", got)
	}
}

// TestHeadWritesNothing: HEAD never writes. Where GET writes, HEAD is refused, since the write may
// be a record of who read.
func TestHeadWritesNothing(t *testing.T) {
	w := newWorld(t, withHeads)
	const refused = `405 allow=OPTIONS, GET, PUT {"error":{"code":"UnsupportedHttpVerb","message":"GET /app/logged writes, and HEAD may not: send GET."}}`
	fixture.Equal(t, w.send("HEAD", "/app/logged", ""), refused)
	if last := w.ledger.Last(); last.Seqno != 0 {
		t.Errorf("HEAD wrote transaction %s", last)
	}
	if got := w.send("GET", "/app/logged", ""); !strings.HasPrefix(got, "200 ") {
		t.Errorf("GET: %s", got)
	}
}

// TestHeadIsForwarded: it arrives as HEAD, since the primary too decides whether anything may be
// written.
func TestHeadIsForwarded(t *testing.T) {
	w := newWorld(t, withHeads)
	raw := fixture.Must((&ForwardedRequest{
		Timeout: 1e9, Method: "HEAD", Target: "/app/logged",
	}).Marshal())(t)
	out := fixture.Must(w.front.Forwarded(t.Context(), raw))(t)
	if a, err := ParseForwardedResponse(out); err != nil || a.Status != 405 {
		t.Errorf("%+v %v", a, err)
	}
	c := &Context{Session: w.session, Req: &server.Request{Method: "HEAD", Target: "/app/logged"}}
	c.rewriteHeadAsGet()
	fixture.Equal(t, c.buildForwardedRequest(1).Method, "HEAD", "forwarded as")
}
