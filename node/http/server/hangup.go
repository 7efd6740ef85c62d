package server

import (
	"context"
	"errors"
	"os"
	"time"
)

// hangupDelay is how long a handler works before its connection is watched. Quick ones pay only
// for a timer.
const hangupDelay = 100 * time.Millisecond

// UntilHangup returns a context that also ends when the client closes its side of an HTTP/1.1
// connection, as that of an HTTP/2 stream always does. A client that has sent its next request is
// taken to be waiting. The handler must call stop before it returns or calls UntilHangup again.
func (s *Session) UntilHangup(ctx context.Context) (_ context.Context, stop func()) {
	c := s.conn
	if c == nil || c.r < c.w {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	w := &hangupWatch{conn: c, hungUp: cancel, done: make(chan struct{})}
	timer := time.AfterFunc(hangupDelay, w.read)
	return ctx, func() {
		cancel()
		if !timer.Stop() {
			w.interrupt()
		}
	}
}

// hangupWatch reads from a connection while its goroutine is in the handler.
type hangupWatch struct {
	conn   *conn
	hungUp func()
	done   chan struct{}
	first  [1]byte // of the next request
	n      int
}

func (w *hangupWatch) read() {
	defer close(w.done)
	var err error
	w.n, err = w.conn.nc.Read(w.first[:])
	if w.n == 0 && err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		w.hungUp()
	}
}

// interrupt ends the read, and gives the connection what it got. Setting a deadline fails only if
// the connection is closed, which ends the read too.
func (w *hangupWatch) interrupt() {
	c := w.conn
	c.nc.SetReadDeadline(time.Unix(1, 0))
	<-w.done
	c.nc.SetReadDeadline(time.Time{})
	c.readArmed = time.Time{}
	if w.n == 0 {
		return
	}
	if c.w == len(c.buf) { // the request may still point into it
		c.buf, c.r, c.w, c.block = make([]byte, len(c.buf)), 0, 0, 0
	}
	c.buf[c.w] = w.first[0]
	c.w++
}
