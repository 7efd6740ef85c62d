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
	w := &hangupWatcher{conn: c, onHangup: cancel, done: make(chan struct{})}
	timer := time.AfterFunc(hangupDelay, w.watchForHangup)
	return ctx, func() {
		cancel()
		if !timer.Stop() {
			w.interruptRead()
		}
	}
}

// hangupWatcher reads from a connection while its goroutine is in the handler.
type hangupWatcher struct {
	conn      *conn
	onHangup  func()
	done      chan struct{}
	firstByte [1]byte // of the next request
	n         int
}

func (w *hangupWatcher) watchForHangup() {
	defer close(w.done)
	var err error
	w.n, err = w.conn.nc.Read(w.firstByte[:])
	if w.n == 0 && err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		w.onHangup()
	}
}

// interruptRead ends the read, and gives the connection what it got. Setting a deadline fails only
// if the connection is closed, which ends the read too.
func (w *hangupWatcher) interruptRead() {
	c := w.conn
	c.nc.SetReadDeadline(time.Unix(1, 0))
	<-w.done
	c.nc.SetReadDeadline(time.Time{})
	c.readDeadlineSetAt = time.Time{}
	if w.n == 0 {
		return
	}
	if c.w == len(c.buf) { // the request may still point into it
		c.buf, c.r, c.w, c.lastReadStart = make([]byte, len(c.buf)), 0, 0, 0
	}
	c.buf[c.w] = w.firstByte[0]
	c.w++
}
