package server

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// runDialogue sends parts one after another, each when the expected text has arrived. It returns
// all that the server sent until it closed.
func runDialogue(t *testing.T, addr string, steps ...string) string {
	t.Helper()
	c := dial(t, addr, nil)
	var said strings.Builder
	for i, step := range steps {
		if i%2 == 0 {
			c.send(step)
			continue
		}
		got := make([]byte, len(step))
		n, err := io.ReadFull(c.r, got)
		said.Write(got[:n])
		if err != nil || string(got) != step {
			t.Fatalf("the server said %q (%v), want %q", said.String(), err, step)
		}
	}
	// to the end, as clients do that ask for the connection to be closed
	rest := fixture.Must(io.ReadAll(c.r))(t)
	said.Write(rest)
	return said.String()
}

func plainHandler(_ context.Context, _ *Session, req *Request, resp *Response) {
	resp.Body = append([]byte(req.Method+" "+req.Target+" "+req.Get("host")+" "), req.Body...)
	if req.Target == "/later" {
		resp.Later = func(r *Response) { r.Reset() } // like a wait for commit that fails
	}
}

// The server closes after the response when the client asks for it, or speaks HTTP/1.0 without
// keep-alive.
func TestConnectionEnds(t *testing.T) {
	_, addr := serveOn(t, nodeInterface(), plainHandler)
	const answer = "HTTP/1.1 200 OK\r\ncontent-length: 8\r\n\r\nGET /a  "
	for raw, want := range map[string]string{
		"GET /a HTTP/1.1\r\nconnection: close\r\n\r\n":                                 answer,
		"GET /a HTTP/1.1\r\nConnection: TE , Close\r\n\r\nGET /never HTTP/1.1\r\n\r\n": answer,
		"GET /a HTTP/1.1\r\nconnection: te\r\nconnection: close\r\n\r\n":               answer,
		"GET /a HTTP/1.0\r\n\r\n":                                                      answer,
		"GET /a HTTP/1.1\r\n\r\nGET /a HTTP/1.0\r\nconnection: keep-alive, close\r\n\r\n": answer +
			answer,
		"GET /later HTTP/1.1\r\nconnection: close\r\n\r\nGET /never HTTP/1.1\r\n\r\n": "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n",
		"HEAD /a HTTP/1.1\r\nconnection: close\r\n\r\n":                               "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n",
		"POST /a HTTP/1.1\r\nconnection: close\r\ncontent-length: 2\r\n\r\nab":        "HTTP/1.1 200 OK\r\ncontent-length: 11\r\n\r\nPOST /a  ab",
	} {
		fixture.Equal(t, runDialogue(t, addr, raw), want, raw)
	}
}

// TestExpectContinue: a client that waits before it sends a body is told at once to go on, or gets
// the error.
func TestExpectContinue(t *testing.T) {
	iface := nodeInterface()
	iface.Limits.Body = Limit{Bytes: 8, Text: "8B"}
	_, addr := serveOn(t, iface, plainHandler)
	const (
		head = "POST /a HTTP/1.1\r\nconnection: close\r\n"
		goOn = "HTTP/1.1 100 Continue\r\n\r\n"
		done = "HTTP/1.1 200 OK\r\ncontent-length: 11\r\n\r\nPOST /a  ab"
	)
	for _, tt := range []struct {
		steps []string
		want  string
	}{
		{[]string{head + "Expect: 100-Continue\r\ncontent-length: 2\r\n\r\n", goOn, "ab"}, goOn + done},
		{[]string{head + "expect: 100-continue\r\ntransfer-encoding: chunked\r\n\r\n", goOn, "2\r\nab\r\n0\r\n\r\n"}, goOn + done},
		{[]string{"GET /b HTTP/1.1\r\n\r\n" + head +
			"expect: 100-continue\r\ncontent-length: 2\r\n\r\n",
			"HTTP/1.1 200 OK\r\ncontent-length: 8\r\n\r\nGET /b  " + goOn, "ab"},
			"HTTP/1.1 200 OK\r\ncontent-length: 8\r\n\r\nGET /b  " + goOn + done},
		// it did not wait
		{[]string{head + "expect: 100-continue\r\ncontent-length: 2\r\n\r\nab"}, done},
		{[]string{head + "expect: 100-continue\r\n\r\n"}, "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nPOST /a  "},
		// HTTP/1.0 knows no 100
		{[]string{"POST /a HTTP/1.0\r\nexpect: 100-continue\r\ncontent-length: 2\r\n\r\n", "", "ab"}, done},
		{[]string{head + "expect:\r\ncontent-length: 2\r\n\r\n", "", "ab"}, done},
	} {
		fixture.Equal(t, runDialogue(t, addr, tt.steps...), tt.want, tt.steps)
	}
	for raw, want := range map[string]string{ // without the body
		head + "expect: 100-continue\r\ncontent-length: 9\r\n\r\n": "HTTP/1.1 413 Payload Too Large\r\n",
		head + "expect: 200-maybe\r\ncontent-length: 2\r\n\r\n":    "HTTP/1.1 417 Expectation Failed\r\n",
		head + "transfer-encoding: gzip, chunked\r\n\r\n":          "HTTP/1.1 501 Not Implemented\r\n",
	} {
		if got := runDialogue(t, addr, raw); !strings.HasPrefix(got, want) ||
			!strings.Contains(got, `{"error":{"code":"`) {
			t.Errorf("%q: %q, want %q", raw, got, want)
		}
	}
}

// Clients send a whole address to a server that they take for a proxy. Only its path counts.
func TestTargetWithHost(t *testing.T) {
	_, addr := serveOn(t, nodeInterface(), plainHandler)
	for line, want := range map[string]string{
		"GET https://a.example:8000/x/y?q=1#f": "GET /x/y?q=1#f a.example:8000 ",
		"GET https://user:pw@a.example":        "GET / a.example ",
		"GET http://a.example?q=/":             "GET /?q=/ a.example ",
		"GET /x?to=http://c.example/":          "GET /x?to=http://c.example/ b.example ",
		"OPTIONS *":                            "OPTIONS * b.example ",
		"CONNECT c.example:443":                "CONNECT c.example:443 b.example ",
	} {
		c := send(t, addr, line+" HTTP/1.1\r\nhost: b.example\r\n\r\n")
		fixture.Equal(t, c.read().body, want, line)
	}
}

// A request that names two hosts may have passed a proxy as one for the other.
func TestHosts(t *testing.T) {
	_, addr := serveOn(t, nodeInterface(), plainHandler)
	for raw, want := range map[string]int{
		"GET / HTTP/1.1\r\n\r\n":                               200, // health checkers send it
		"GET / HTTP/1.1\r\nhost:\r\n\r\n":                      200,
		"GET / HTTP/1.1\r\nhost: a\r\nx: 1\r\nHost: b\r\n\r\n": 400,
		"GET / HTTP/1.1\r\nhost:\r\nhost: b\r\n\r\n":           400,
	} {
		c := send(t, addr, raw)
		if a := c.read(); a.status != want ||
			want == 400 && !strings.Contains(a.body, "Duplicate Host") {
			t.Errorf("%q: %d %q, want %d", raw, a.status, a.body, want)
		}
	}
}

// The rules that package frontend tests over HTTP/1.1 hold for streams too.
func TestCORSOverHTTP2(t *testing.T) {
	iface := &Interface{
		Name: "h2", Authority: AuthorityNode, HTTP2: true,
		CORS: &CORS{Origins: []string{"https://shop.example"}},
	}
	iface.Limits.Body = Limit{Bytes: 8, Text: "8B"}
	_, addr := serveOn(t, iface, plainHandler)
	for body, want := range map[string]int{"small": 200, "too large": 413} {
		for origin, allowed := range map[string]string{
			"https://shop.example": "https://shop.example", "https://evil.example": "",
		} {
			req := fixture.Must(http.NewRequest(http.MethodPost, "https://"+addr+"/",
				strings.NewReader(body)))(t)
			req.Header.Set("origin", origin)
			resp := fixture.Must(http2Client().Do(req))(t)
			resp.Body.Close()
			if resp.StatusCode != want || resp.Header.Get(headerAllowOrigin) != allowed ||
				resp.Header.Get("vary") != "origin" {
				t.Errorf("%s from %s: %d %v", body, origin, resp.StatusCode, resp.Header)
			}
		}
	}
}
