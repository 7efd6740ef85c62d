package server

import (
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"time"
)

// errStream ends a connection whose response broke off: the client still expects bytes of the
// announced length.
var errStream = errors.New("a response ended before its announced length")

// stream sends a body that is not in memory. The client has as much time for each block as
// otherwise for a whole answer.
func (c *conn) stream(resp *Response) error {
	w := &bodyWriter{c: c, left: resp.Length()}
	err := resp.Stream(w)
	if err == nil && w.left > 0 {
		err = errStream
	}
	if err != nil && w.broken == nil { // otherwise the client is gone
		c.srv.log().Warn("a response broke off", "interface", c.iface.Name, "err", err)
		_ = c.flushNow() // earlier answers; the connection ends either way
	}
	return err
}

// bodyWriter writes a body of known length to a connection.
type bodyWriter struct {
	c      *conn
	left   int64
	broken error // of the connection
}

// Write implements io.Writer. Small parts wait in the output, as answers do.
func (w *bodyWriter) Write(p []byte) (int, error) {
	if int64(len(p)) > w.left {
		return 0, errors.New("a response is longer than announced")
	}
	if w.broken == nil {
		w.broken = w.c.sendPart(p)
	}
	if w.broken != nil {
		return 0, w.broken
	}
	w.left -= int64(len(p))
	return len(p), nil
}

func (c *conn) sendPart(p []byte) error {
	if len(c.out)+len(p) <= recordBytes {
		c.out = append(c.out, p...)
		return nil
	}
	if tc, ok := c.nc.(*tls.Conn); ok {
		if hc, ok := tc.NetConn().(*helloConn); ok {
			hc.coming.Store(int64(len(c.out) + len(p)))
		}
	}
	err := c.flushNow()
	if err == nil {
		_, err = c.send(p)
	}
	return err
}

// streamHTTP2 does the same for an HTTP/2 stream, which is reset when the body breaks off.
func streamHTTP2(to *countWriter, resp *Response) {
	if err := resp.Stream(to); err != nil || to.n != resp.Length() {
		panic(http.ErrAbortHandler) // the library's way to say it
	}
}

type countWriter struct {
	moving
	n int64
}

func (c *countWriter) Write(p []byte) (int, error) {
	if err := c.goOn(); err != nil {
		return 0, err
	}
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}

// moving is an HTTP/2 stream whose deadlines start again whenever bytes move.
type moving struct {
	w     http.ResponseWriter
	place *place
	time  time.Duration
	armed time.Time
}

func (m *moving) goOn() error {
	now := time.Now()
	if now.Sub(m.armed) < min(rearmEvery, m.time/8) {
		return nil
	}
	m.armed = now
	m.place.Move(now)
	// it ends the stream in both directions
	return http.NewResponseController(m.w).SetWriteDeadline(now.Add(m.time))
}

// movingBody is the body of a request.
type movingBody struct {
	io.ReadCloser
	moving
}

func (b *movingBody) Read(p []byte) (int, error) {
	if err := b.goOn(); err != nil {
		return 0, err
	}
	return b.ReadCloser.Read(p)
}
