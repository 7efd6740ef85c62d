package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// dialFrom connects to the server from another loopback address, as another client.
func dialFrom(t *testing.T, ip, addr string) (*client, error) {
	t.Helper()
	d := tls.Dialer{NetDialer: &net.Dialer{
		LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}, Timeout: 10 * time.Second,
	}, Config: &tls.Config{InsecureSkipVerify: true}}
	nc, err := d.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	return newClient(t, nc), nil
}

func post(n int) string {
	return fmt.Sprintf("POST / HTTP/1.1\r\ncontent-length: %d\r\n\r\n%s", n, strings.Repeat("a", n))
}

// Sessions that send nothing, or half a request, do not keep others out. Sessions that are answered
// stay.
func TestOneAddressCannotTakeAllSlots(t *testing.T) {
	s, addr := serveOn(t, &Interface{
		Name: "caps", Authority: AuthorityNode, Limits: Limits{SoftCap: 20, HardCap: 22},
	}, echo)
	honest := fixture.Must(dialFrom(t, "127.0.0.2", addr))(t)
	honest.send(get)
	honest.read()
	for i := range 21 {
		nc := fixture.Must(net.Dial("tcp", addr))(t)
		defer nc.Close()
		if i%2 == 0 {
			// ends with the connection
			go tls.Client(nc, &tls.Config{InsecureSkipVerify: true}).Write([]byte("GET / HT"))
		}
	}
	waitForSessions(t, s, "caps", 22)
	late := fixture.Must(dialFrom(t, "127.0.0.3", addr))(t, "kept out by silent sessions")
	for _, c := range []*client{late, honest} {
		c.send(get)
		if a := c.read(); a.status != 200 {
			t.Errorf("%s: %d %s", c.nc.LocalAddr(), a.status, a.body)
		}
	}
}

// TestUnfinishedRequestsHaveABudget: above it a large request is refused with the reason. Small
// requests, and those of other addresses, are served.
func TestUnfinishedRequestsHaveABudget(t *testing.T) {
	_, addr := serveOn(t, &Interface{
		Name: "small", Authority: AuthorityNode, Limits: Limits{Unfinished: 3 << 20},
	}, echo)
	whole := post(1 << 20)
	for range 3 { // each sends all but its last byte
		send(t, addr, whole[:len(whole)-1])
	}
	var refused testResponse
	fixture.Eventually(t, "the server has read the input of the others", func() bool {
		c := dial(t, addr, nil)
		_, _ = io.WriteString(c.nc, whole) // it may be refused before its end
		refused = c.read()
		return refused.status != 200
	})
	if refused.status != 503 || refused.header["retry-after"] != "1" ||
		!strings.Contains(refused.body,
			`"TooManyUnfinishedRequests","message":"This interface holds as many`) {
		t.Errorf("beyond the budget: %d %v %.300s", refused.status, refused.header, refused.body)
	}
	small := send(t, addr, post(2000))
	if a := small.read(); a.status != 200 {
		t.Errorf("a small request: %d %.300s", a.status, a.body)
	}
	other := fixture.Must(dialFrom(t, "127.0.0.2", addr))(t)
	other.send(whole)
	if a := other.read(); a.status != 200 {
		t.Errorf("from another address: %d %.300s", a.status, a.body)
	}
}

// A connection that had a large request and stays open frees the memory for others.
func TestAnsweredRequestsHoldNothing(t *testing.T) {
	_, addr := serveOn(t, &Interface{
		Name: "small", Authority: AuthorityNode, Limits: Limits{Unfinished: 5 << 20 / 2},
	}, echo)
	chunked := "POST / HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n" +
		strings.Repeat("10000\r\n"+strings.Repeat("a", 1<<16)+"\r\n", 16) + "0\r\n\r\n"
	for name, raw := range map[string]string{
		"a body": post(1 << 20), "a chunked body": chunked,
		"a target": "GET /" + strings.Repeat("a", 600_000) + " HTTP/1.1\r\n\r\n",
	} {
		for i := range 8 {
			c := send(t, addr, raw)
			if a := c.read(); a.status != 200 {
				t.Fatalf("%s, connection %d: %d %.300s", name, i, a.status, a.body)
			}
		}
	}
}

// The limit is for all headers together, not for each alone.
func TestHeadsAreBounded(t *testing.T) {
	_, addr := serveOn(t, nodeInterface(), echo)
	head := func(n, size int) string {
		var b strings.Builder
		b.WriteString("GET / HTTP/1.1\r\n")
		for i := range n {
			fmt.Fprintf(&b, "h%d: %s\r\n", i, strings.Repeat("x", size))
		}
		return b.String() + "\r\n"
	}
	for _, tt := range []struct{ n, size, status int }{
		{8, 16000, 200}, {250, 1000, 200}, {255, 16000, 431},
	} {
		c := dial(t, addr, nil)
		_, _ = io.WriteString(c.nc, head(tt.n, tt.size)) // it may be refused before its end
		if a := c.read(); a.status != tt.status {
			t.Errorf("%d headers of %d bytes: %d %.200s", tt.n, tt.size, a.status, a.body)
		}
	}
}

// slowBody returns all but its last byte at once, and the last one when the test says so.
type slowBody struct {
	left int
	done <-chan struct{}
}

func (b *slowBody) Read(p []byte) (int, error) {
	if b.left == 1 {
		<-b.done
		return 0, io.EOF
	}
	n := min(len(p), b.left-1)
	b.left -= n
	return n, nil
}

// The many streams of one HTTP/2 session share one budget, and give all of it back.
func TestStreamsShareTheBudget(t *testing.T) {
	const streams, budget = 40, 8 << 20
	_, addr := serveOn(t, &Interface{
		Name: "h2", Authority: AuthorityNode, HTTP2: true, Limits: Limits{Unfinished: budget},
	}, func(context.Context, *Session, *Request, *Response) {})
	client := http2Client()
	send := func(body io.Reader) int {
		req, err := http.NewRequest("POST", "https://"+addr+"/", body)
		if err != nil {
			t.Error(err)
			return 0
		}
		resp, err := client.Do(req)
		if err != nil {
			t.Error(err)
			return 0
		}
		_, _ = io.Copy(io.Discard, resp.Body) // only the status matters
		resp.Body.Close()
		return resp.StatusCode
	}
	if got := send(strings.NewReader("x")); got != 200 { // one connection for all that follows
		t.Fatal(got)
	}
	done, early := make(chan struct{}), make(chan int, streams)
	var all sync.WaitGroup
	for range streams {
		all.Go(func() { early <- send(&slowBody{DefaultMaxBody, done}) })
	}
	for range streams - budget/DefaultMaxBody { // those whose last byte is missing have no response
		fixture.Equal(t, <-early, 503, "beyond the budget")
	}
	close(done)
	all.Wait()
	for range 3 {
		fixture.Equal(t, send(strings.NewReader(strings.Repeat("a", DefaultMaxBody))),
			200, "afterwards")
	}
}

// Anonymous requests that wait for other nodes do not keep other clients out. Those nodes may be
// dead. Their handlers end.
func TestWaitingForOthersIsNotRunning(t *testing.T) {
	for name, http2 := range map[string]bool{"HTTP/1.1": false, "HTTP/2": true} {
		var ended atomic.Int64
		iface := &Interface{
			Name: "one", Authority: AuthorityNode, HTTP2: http2,
			Limits: Limits{SoftCap: 1, HardCap: 2}, evictionTimeout: time.Millisecond,
		}
		began := make(chan struct{}, 1)
		_, addr := serveOn(t, iface, func(ctx context.Context, s *Session,
			req *Request, resp *Response) {
			if req.Target == "/quick" {
				return
			}
			began <- struct{}{}
			s.Away()
			<-ctx.Done()
			if !s.Back() {
				ended.Add(1)
			}
		})
		ask := func(path string) (int, error) {
			client := http.Client{Transport: &http.Transport{
				TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: http2,
			}}
			defer client.CloseIdleConnections()
			r, err := client.Get("https://" + addr + path)
			if err != nil {
				return 0, err
			}
			defer r.Body.Close()
			return r.StatusCode, nil
		}
		go ask("/wait") // its connection is closed
		<-began
		time.Sleep(5 * time.Millisecond) // beyond the eviction timeout
		if status, err := ask("/quick"); status != 200 {
			t.Errorf("%s: kept out by a request that waits: %d %v", name, status, err)
		}
		fixture.Eventually(t, "the handler ends", func() bool { return ended.Load() == 1 })
	}
}

// blockWriter returns a function that writes n bytes in several blocks.
func blockWriter(n int) func(io.Writer) error {
	return func(w io.Writer) error {
		block := bytes.Repeat([]byte("0123456789abcdef"), 1024)
		for n > 0 {
			k, err := w.Write(block[:min(n, len(block))])
			if n -= k; err != nil {
				return err
			}
		}
		return nil
	}
}

func streamHandler(_ context.Context, _ *Session, req *Request, resp *Response) {
	const size = 3 << 20
	resp.SetLength(size)
	switch req.Target {
	case "/short":
		resp.Stream = blockWriter(size - 1)
	case "/long":
		resp.Stream = blockWriter(size + 1)
	case "/fails":
		resp.Stream = func(io.Writer) error { return errors.New("no file") }
	case "/unknown":
		*resp = Response{Status: 200, Stream: blockWriter(5)}
	default:
		resp.Stream = blockWriter(size)
	}
}

func TestStreamedBodies(t *testing.T) {
	_, addr := serveOn(t, nodeInterface(), streamHandler)
	c := send(t, addr,
		"GET /a HTTP/1.1\r\n\r\nHEAD /a HTTP/1.1\r\n\r\nGET /unknown HTTP/1.1\r\n\r\nGET /b HTTP/1.1\r\n\r\n")
	for i, want := range []int{3 << 20, 0, -1, 3 << 20} {
		a := c.readResponse(i == 1)
		if want >= 0 && len(a.body) != want ||
			want < 0 && !strings.Contains(a.body, "streamed body without a length") {
			t.Errorf("answer %d: %d bytes: %.100s", i, len(a.body), a.body)
		}
	}
	for _, target := range []string{"/short", "/long", "/fails"} {
		c := send(t, addr, "GET "+target+" HTTP/1.1\r\n\r\n")
		a, err := c.tryRead(false)
		if target == "/long" && err == nil && len(a.body) == 3<<20 {
			_, err = c.tryRead(false) // the announced bytes, and nothing after them
		}
		if err == nil {
			t.Errorf("%s: the connection gave a whole answer of %d bytes", target, len(a.body))
		}
	}
}

func TestRepeatedFailuresOfResponsesShareOneLine(t *testing.T) {
	var log strings.Builder
	s := NewServer(Config{
		Log: slog.New(slog.NewTextHandler(&log, nil)),
		Handler: func(ctx context.Context, sess *Session, req *Request, resp *Response) {
			if streamHandler(ctx, sess, req, resp); req.Target == "/invalid" {
				resp.Set("x-a", "1\r\n")
			}
		},
	})
	s.SetNodeCertificate(new(pki.Host(t, "node", nil).TLS()))
	addr := listenOn(t, s, nodeInterface())
	for range 3 {
		_, err := send(t, addr, "GET /fails HTTP/1.1\r\n\r\n").tryRead(false)
		fixture.Fails(t, err, fixture.AnyError)
		send(t, addr, "GET /invalid HTTP/1.1\r\n\r\n").readResponse(false)
	}
	s.Close() // it waits for the connections, which write the log
	for _, line := range []string{"a response broke off", "an invalid response"} {
		fixture.Equal(t, strings.Count(log.String(), line), 1, log.String())
	}
}

func TestStreamedBodiesOverHTTP2(t *testing.T) {
	iface := nodeInterface()
	iface.HTTP2 = true
	_, addr := serveOn(t, iface, streamHandler)
	only2 := new(http.Protocols)
	only2.SetHTTP2(true)
	client := &http.Client{Transport: &http.Transport{
		Protocols: only2, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}}
	for target, whole := range map[string]bool{"/a": true, "/short": false, "/fails": false} {
		resp, err := client.Get("https://" + addr + target)
		if err != nil {
			if whole {
				t.Errorf("%s: %v", target, err)
			}
			continue
		}
		b, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		fixture.Equal(t, whole, err == nil && len(b) == 3<<20, target, len(b), "bytes", err)
	}
}
