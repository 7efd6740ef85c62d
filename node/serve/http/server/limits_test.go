package server

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"concordat/tests/fixture"
)

// TestLimits checks each limit at its value and one above, with the default limits and with limits
// of its own.
func TestLimits(t *testing.T) {
	s, addr := serveOn(t, nodeInterface(), echo)
	small := &Interface{
		Name: "small", Authority: AuthorityNode,
		Limits: Limits{
			Body: Limit{1024, "1KB"}, Header: Limit{512, "512B"}, Headers: 16,
			Target: Limit{100, "100B"},
		},
	}
	smallAddr := listenOn(t, s, small)
	header := func(name, value string) string {
		return "GET / HTTP/1.1\r\n" + name + ": " + value + "\r\n\r\n"
	}
	many := func(n int, name func(int) string) string {
		var b strings.Builder
		b.WriteString("GET / HTTP/1.1\r\n")
		for i := range n {
			fmt.Fprintf(&b, "%s: v\r\n", name(i))
		}
		return b.String() + "\r\n"
	}
	distinct := func(i int) string { return fmt.Sprintf("x-h%d", i) }
	same := func(int) string { return "x-same" }

	chunks := func(n int) string {
		return fmt.Sprintf("POST / HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n%x\r\n%s\r\n1\r\nb\r\n0\r\n\r\n", n-1, strings.Repeat("a", n-1))
	}
	h := strings.Repeat("h", 16385)
	for _, tt := range []struct {
		name, addr, raw string
		status          int
		message         string
	}{
		{"body at limit", addr, post(1048576), 200, ""},
		{"body over", addr, post(1048577), 413, `{"error":{"code":"RequestBodyTooLarge","message":"HTTP request body is too large (max size allowed: 1MB)"}}`},
		{"chunked body at limit", addr, chunks(1048576), 200, ""},
		{"chunked body over", addr, chunks(1048577), 413, "(max size allowed: 1MB)"},
		{"name at limit", addr, header(h[1:], "v"), 200, ""},
		{"name over", addr, header(h, "v"), 431, "Header key for '" + h + "' is too large (max size allowed: 16KB)"},
		{"value at limit", addr, header("x-a", h[1:]), 200, ""},
		{"value over", addr, header("X-A", h), 431, "Header value for 'x-a' is too large (max size allowed: 16KB)"},
		{"name at limit without a value", addr, "GET / HTTP/1.1\r\n" + h[1:] + ":\r\nb: v\r\n\r\n", 200, ""},
		{"256 headers", addr, many(256, distinct), 200, ""},
		{"257 headers", addr, many(257, distinct), 431, `{"error":{"code":"RequestHeaderTooLarge","message":"Too many headers (max number allowed: 256)"}}`},
		{"300 times one header", addr, many(300, same), 200, ""},
		{"a target of 20000 bytes", addr, "GET /" + strings.Repeat("h", 20000) + " HTTP/1.1\r\n\r\n", 200, ""},
		{"small: body at limit", smallAddr, post(1024), 200, ""},
		{"small: body over", smallAddr, post(1025), 413, "(max size allowed: 1KB)"},
		{"small: value at limit", smallAddr, header("x-a", h[:512]), 200, ""},
		{"small: value over", smallAddr, header("x-a", h[:513]), 431, "(max size allowed: 512B)"},
		{"small: target at limit", smallAddr, "GET /?" + h[:98] + " HTTP/1.1\r\n\r\n", 200, ""},
		{"small: target over", smallAddr, "GET /?" + h[:99] + " HTTP/1.1\r\n\r\n", 414, "RequestTargetTooLong"},
		{"small: target without end", smallAddr, "GET /" + h[:200], 414, "(max size allowed: 100B)"},
		{"small: 16 headers", smallAddr, many(16, distinct), 200, ""},
		{"small: 17 headers", smallAddr, many(17, distinct), 431, "(max number allowed: 16)"},
		{"too many lines of one name", addr, many(maxHeaderLines+1, same), 431, "Request head is too large"},
		{"target without end", addr, "GET /" + strings.Repeat("h", maxTarget+1), 431, "Request target is too large"},
		{"empty lines without end", addr, strings.Repeat("\r\n", maxTarget), 431, "Request head is too large"},
		{"blanks before a target", addr, "GET " + strings.Repeat(" ", 2*maxTarget), 431, "Request head is too large"},
		{"blanks behind a target", addr, "GET /" + strings.Repeat(" ", 2*maxTarget), 431, "Request head is too large"},
		{"blanks before a value", addr, "GET / HTTP/1.1\r\na:" + strings.Repeat(" ", maxTarget), 431, "Request head is too large"},
	} {
		c := dial(t, tt.addr, nil)
		if _, err := io.WriteString(c.nc, tt.raw); err != nil && tt.status < 400 {
			t.Fatalf("%s: %v", tt.name, err)
		}
		a := c.read()
		if a.status != tt.status || !strings.Contains(a.body, tt.message) {
			t.Errorf("%s: %d %.200q, want %d %.200q", tt.name, a.status, a.body,
				tt.status, tt.message)
		}
		if tt.status >= 400 && !c.closed() {
			t.Errorf("%s: connection stays open", tt.name)
		}
	}
	m := s.Metrics().Interfaces
	fixture.Equal(t, m["main"].Errors, Errors{Parsing: 0, HeaderTooLarge: 9, BodyTooLarge: 2},
		"counters of main")
	fixture.Equal(t, m["small"].Errors, Errors{Parsing: 0, HeaderTooLarge: 4, BodyTooLarge: 1},
		"counters of small")
}

// Expects the response although the announced body never comes.
func TestBodyLimitBeforeBody(t *testing.T) {
	_, addr := serveOn(t, nodeInterface(), echo)
	c := send(t, addr, "POST / HTTP/1.1\r\ncontent-length: 9223372036854775807\r\n\r\n")
	fixture.Equal(t, c.read().status, 413, "status")
}

func TestSessionCaps(t *testing.T) {
	s, addr := serveOn(t, nodeInterface(), echo)
	caps := &Interface{
		Name: "caps", Authority: AuthorityNode, Limits: Limits{SoftCap: 2, HardCap: 3},
		evictionTimeout: time.Hour,
	}
	capsAddr := listenOn(t, s, caps)
	var open []*client
	for range 2 {
		c := send(t, capsAddr, get)
		if a := c.read(); a.status != 200 {
			t.Fatalf("session under the cap: %d", a.status)
		}
		open = append(open, c)
	}
	third := dial(t, capsAddr, nil) // answered before it has sent anything
	a := third.read()
	if want := `{"error":{"code":"SessionCapExhausted","message":"Service is currently busy and unable to serve new connections"}}`; a.status != 503 || a.body != want {
		t.Errorf("over the soft cap: %d %s", a.status, a.body)
	}
	if !third.closed() {
		t.Error("session over the soft cap stays open")
	}
	waitForSessions(t, s, "caps", 2)

	idle, err := net.Dial("tcp", capsAddr) // a connection without a handshake counts
	fixture.Check(t, err)
	defer idle.Close()
	waitForSessions(t, s, "caps", 3)
	if nc, err := tls.Dial("tcp", capsAddr, &tls.Config{InsecureSkipVerify: true}); err == nil {
		nc.Close()
		t.Error("a session over the hard cap got its handshake")
	}
	m := s.Metrics().Interfaces["caps"]
	fixture.Equal(t, m, InterfaceMetrics{Active: 3, Peak: 3, Soft: 2, Hard: 3, Refused: 3},
		"metrics")
	idle.Close()
	open[0].nc.Close()
	waitForSessions(t, s, "caps", 1)
	again := send(t, capsAddr, get)
	fixture.Equal(t, again.read().status, 200, "after a session closed")
	other := send(t, addr, get)
	fixture.Equal(t, other.read().status, 200, "caps leak to another interface")
}

func TestIdleTimeout(t *testing.T) {
	s, addr := serveOn(t, &Interface{
		Name: "idle", Authority: AuthorityNode, Idle: 500 * time.Millisecond,
	}, echo)
	c := send(t, addr, get)
	if a := c.read(); a.status != 200 {
		t.Fatalf("status %d", a.status)
	}
	if !c.closed() {
		t.Error("idle connection stays open")
	}
	silent, err := net.Dial("tcp", addr) // never starts its handshake
	fixture.Check(t, err)
	defer silent.Close()
	fixture.Check(t, silent.SetReadDeadline(time.Now().Add(10*time.Second)))
	fixture.Equal(t, fixture.Err(silent.Read(make([]byte, 1))), io.EOF, "silent connection")
	waitForSessions(t, s, "", 0)
}

// Each further byte costs one look at that byte.
func TestALongLineIsReadOnce(t *testing.T) {
	var h headParser
	h.reset()
	lim := Limits{}.withDefaults()
	line := []byte("GET /" + strings.Repeat("h", 2*longLineBytes))
	if done, f := h.parse(line, &lim); done || f != nil {
		t.Fatal(done, f)
	}
	line[5] = 1 // would be refused if it were read again
	if done, f := h.parse(append(line, 'h'), &lim); done || f != nil {
		t.Error("the line is read again for one more byte")
	}
	if _, f := h.parse(append(line, " HTTP/1.1\r\n"...), &lim); f == nil {
		t.Error("its end changes nothing")
	}
}

// After an unfinished answer, the bytes of later answers are limited.
func TestDeferredResponsesAreBounded(t *testing.T) {
	const size, many = 256 << 10, 200
	var made, madeBeforeWait atomic.Int64
	_, addr := serveOn(t, nodeInterface(),
		func(_ context.Context, _ *Session, req *Request, resp *Response) {
			if req.Target == "/late" {
				resp.Later = func(*Response) { madeBeforeWait.Store(made.Load()) }
				return
			}
			made.Add(1)
			resp.Body = make([]byte, size)
		})
	c := send(t, addr, "GET /late HTTP/1.1\r\n\r\n"+strings.Repeat("GET / HTTP/1.1\r\n\r\n", many))
	for i := range 1 + many {
		if a := c.read(); a.status != 200 || i > 0 && len(a.body) != size {
			t.Fatalf("%d: %d with %d bytes", i, a.status, len(a.body))
		}
	}
	// The connection runs no request while it waits in Later, so this is the most that it held.
	if held := madeBeforeWait.Load() * size; held == 0 || held > maxDeferredBytes+size {
		t.Errorf("%d bytes were held, want some, and at most %d", held, maxDeferredBytes+size)
	}
}

// A response that ends the connection does so also after one that waits. The client assumes that
// later requests did not run, and sends them again elsewhere.
func TestNothingRunsAfterTheEnd(t *testing.T) {
	for _, first := range []string{"/", "/late"} {
		var after atomic.Int64
		_, addr := serveOn(t, nodeInterface(),
			func(_ context.Context, _ *Session, req *Request, resp *Response) {
				switch req.Target {
				case "/late":
					resp.Later = func(*Response) {}
				case "/end":
					resp.Close = true
				case "/after":
					after.Add(1)
				}
			})
		c := send(t, addr, "GET "+first+
			" HTTP/1.1\r\n\r\nGET /end HTTP/1.1\r\n\r\nPOST /after HTTP/1.1\r\ncontent-length: 0\r\n\r\n")
		for range 2 {
			c.read()
		}
		if !c.closed() || after.Load() > 0 {
			t.Errorf("behind %s: %d requests were carried out after the end", first, after.Load())
		}
	}
}

func TestOnlyTheNamedPathsTakeLargerBodies(t *testing.T) {
	limits := Limits{Body: Limit{10, "10B"}, BodyByPath: map[string]Limit{
		"/large": {20, "20B"}, "/a/*:b": {30, "30B"},
	}}
	for line, want := range map[string]int{
		"POST /large": 20, "POST /large?a=b": 20, "POST /a/x:b": 30, "POST /a/../x:b": 10,
		"PUT /large": 10, "POST /large/": 10, "POST /large/../app": 10, "POST /app?/large": 10,
	} {
		method, target, _ := strings.Cut(line, " ")
		got := limits.bodyLimit(&Request{Method: method, Target: target})
		fixture.Equal(t, got.Bytes, want, line)
	}
}
