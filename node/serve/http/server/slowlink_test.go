package server

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/tests/fixture"
)

// thinConn carries so many bytes a second in each direction.
type thinConn struct {
	net.Conn
	bytesPerSecond int
}

func (c thinConn) pace(n int) {
	time.Sleep(time.Duration(n) * time.Second / time.Duration(c.bytesPerSecond))
}

func (c thinConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), recordBytes)])
	c.pace(n)
	return n, err
}

// Write lets the small frames of HTTP/2 pass at once: their writer holds a lock, and synctest
// cannot move its clock while another goroutine waits for that.
func (c thinConn) Write(p []byte) (int, error) {
	if len(p) > 1000 {
		defer c.pace(len(p))
	}
	return c.Conn.Write(p)
}

// overThinLink serves one connection, and returns the client's end of it.
func overThinLink(t *testing.T, isHTTP2 bool, bytesPerSecond, responseBytes int) net.Conn {
	s := NewServer(Config{Handler: func(_ context.Context, _ *Session, _ *Request, resp *Response) {
		resp.Body = make([]byte, responseBytes)
	}})
	ln := make(pipeListener, 1)
	ours, theirs := net.Pipe()
	ln <- theirs
	go s.Serve(ln, &Interface{Authority: AuthorityUnsecured, HTTP2: isHTTP2, Idle: DefaultIdle})
	t.Cleanup(func() {
		ours.Close()
		close(ln)
		s.Close()
		time.Sleep(time.Hour) // until the client's last pause has ended
	})
	return thinConn{ours, bytesPerSecond}
}

// emptyPools drops the channels that package http2 reuses, since none may enter or leave a bubble.
// A sync.Pool forgets its content in two collections.
func emptyPools() {
	runtime.GC()
	runtime.GC()
}

func TestTransfersNeedARateAndNoTotalTime(t *testing.T) {
	const responseBytes = 16 << 20
	for _, c := range []struct {
		isHTTP2                      bool
		bytesPerSecond, requestBytes int
		whole                        bool
	}{
		{false, 10_000, 1e6, true}, {true, 50_000, 0, true},
		{false, 5_000, 0, false}, {true, 1_000, 0, false},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			emptyPools()
			defer emptyPools()
			synctest.Test(t, func(t *testing.T) {
				nc := overThinLink(t, c.isHTTP2, c.bytesPerSecond, responseBytes)
				transport := &http.Transport{
					DialContext: func(context.Context, string, string) (net.Conn, error) {
						return nc, nil
					},
				}
				if c.isHTTP2 {
					transport.Protocols = new(http.Protocols)
					transport.Protocols.SetUnencryptedHTTP2(true)
				}
				body := strings.NewReader(strings.Repeat("x", c.requestBytes))
				request := fixture.Must(http.NewRequest("POST", "http://node.test/", body))(t)
				response := fixture.Must(transport.RoundTrip(request))(t)
				defer response.Body.Close()
				n, _ := io.Copy(io.Discard, response.Body)
				fixture.Equal(t, response.StatusCode, http.StatusOK)
				fixture.Equal(t, n == responseBytes, c.whole, n)
			})
		})
	}
}
