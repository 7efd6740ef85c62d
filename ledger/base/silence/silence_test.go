package silence

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"concordat/tests/fixture"
)

const timeout = 10 * time.Second

func TestWhenATimerEnds(t *testing.T) {
	every := func(n int, interval time.Duration, f func()) {
		for range n {
			time.Sleep(interval)
			f()
		}
	}
	for name, c := range map[string]struct {
		act  func(ctx context.Context, timer *Timer)
		want time.Duration
	}{
		"nothing happens": {func(context.Context, *Timer) {}, timeout},
		"steps": {func(ctx context.Context, _ *Timer) {
			every(100, 9*time.Second, func() { Progress(ctx) })
		}, 900*time.Second + timeout},
		"a thin link": {func(_ context.Context, timer *Timer) {
			every(100, 8*time.Second, func() { timer.Received(16 << 10) })
		}, 800*time.Second + timeout},
		"a trickle": {func(_ context.Context, timer *Timer) {
			go every(3, 3*time.Second, func() { timer.Received(1) })
		}, timeout + 3*(time.Second/MinBytesPerSecond)},
		"bytes in buffers": {func(_ context.Context, timer *Timer) {
			every(32, 0, func() { timer.Sent(32 << 10) })
		}, 32*time.Second + timeout},
		"more bytes than buffers hold": {func(_ context.Context, timer *Timer) {
			every(100, 0, func() { timer.Sent(1 << 20) })
		}, 128*time.Second + timeout},
		"a response shows that the bytes have left": {func(_ context.Context, timer *Timer) {
			timer.Sent(1 << 20)
			every(1, 20*time.Second, timer.Progress)
		}, 20*time.Second + timeout},
		"an inner timer": {func(ctx context.Context, _ *Timer) {
			_, inner := WithTimeout(ctx, time.Hour)
			defer inner.Stop()
			every(2, 9*time.Second, inner.Progress)
		}, 18*time.Second + timeout},
		"a muted poll": {func(ctx context.Context, _ *Timer) {
			_, inner := WithTimeout(Mute(ctx), time.Hour)
			defer inner.Stop()
			every(1, 9*time.Second, inner.Progress)
			Progress(Mute(ctx))
		}, timeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				ctx, timer := WithTimeout(t.Context(), timeout)
				defer timer.Stop()
				c.act(ctx, timer)
				<-ctx.Done()
				fixture.Equal(t, time.Since(start), c.want)
				fixture.Equal(t, errors.Is(context.Cause(ctx), context.DeadlineExceeded), true)
			})
		})
	}
}

// pipeListener hands out the far ends of the pipes that dial makes.
type pipeListener struct {
	net.Listener
	conns chan net.Conn
}

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, open := <-l.conns; open {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error { close(l.conns); return nil }

func (l pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	l.conns <- far
	return near, nil
}

// inBothProtocols runs a test with a client of the handler, over HTTP/1.1 and over HTTP/2.
func inBothProtocols(t *testing.T, handler http.HandlerFunc, test func(*testing.T, *http.Client)) {
	for _, http2 := range []bool{false, true} {
		t.Run("http2="+strconv.FormatBool(http2), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var protocols http.Protocols
				protocols.SetHTTP1(!http2)
				protocols.SetUnencryptedHTTP2(http2)
				l := pipeListener{conns: make(chan net.Conn)}
				server := &http.Server{Handler: handler, Protocols: &protocols}
				go server.Serve(l)
				defer server.Close()
				base := &http.Transport{DialContext: l.dial, Protocols: &protocols}
				test(t, &http.Client{Transport: &Transport{Base: base, Timeout: timeout}})
			})
		})
	}
}

const pieceBytes = 64 << 10

func TestSlowTransfersGoOnInBothDirections(t *testing.T) {
	inBothProtocols(t, func(w http.ResponseWriter, r *http.Request) {
		var pieces int
		for ; ; pieces++ {
			if _, err := io.CopyN(io.Discard, r.Body, pieceBytes); err != nil {
				break
			}
			time.Sleep(time.Second)
		}
		for range pieces {
			w.Write(make([]byte, pieceBytes))
			time.Sleep(time.Second)
		}
	}, func(t *testing.T, c *http.Client) {
		ctx, outer := WithTimeout(t.Context(), timeout)
		defer outer.Stop()
		body := bytes.NewReader(make([]byte, 200*pieceBytes))
		r := fixture.Must(http.NewRequestWithContext(ctx, "POST", "http://node.test", body))(t)
		response := fixture.Must(c.Do(r))(t)
		defer response.Body.Close()
		fixture.Equal(t, fixture.Must(io.Copy(io.Discard, response.Body))(t), body.Size())
	})
}

func TestSilenceEndsARequest(t *testing.T) {
	inBothProtocols(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/body" {
			w.(http.Flusher).Flush()
		}
		<-r.Context().Done()
	}, func(t *testing.T, c *http.Client) {
		start := time.Now()
		_, err := c.Get("http://node.test/head")
		_, silent := errors.AsType[*Error](err)
		fixture.Equal(t, silent, true)
		fixture.Equal(t, time.Since(start), timeout)

		response := fixture.Must(c.Get("http://node.test/body"))(t)
		defer response.Body.Close()
		time.Sleep(time.Hour) // the caller's own time is not the peer's silence
		start = time.Now()
		_, err = response.Body.Read(make([]byte, 1))
		_, silent = errors.AsType[*Error](err)
		fixture.Equal(t, silent, true)
		fixture.Equal(t, time.Since(start), timeout)
	})
}
