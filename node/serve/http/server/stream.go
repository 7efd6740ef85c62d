package server

import (
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"time"
)

// errShortBody ends a connection whose response broke off: the client still expects bytes of the
// announced length.
var errShortBody = errors.New("a response ended before its announced length")

// streamBody sends a body that is not in memory.
func (c *conn) streamBody(resp *Response) error {
	if resp.Length() == UnknownLength {
		return resp.Stream(flushingWriter{c})
	}
	w := &bodyWriter{c: c, remaining: resp.Length()}
	err := resp.Stream(w)
	if err == nil && w.remaining > 0 {
		err = errShortBody
	}
	if err != nil && w.connErr == nil { // otherwise the client is gone
		if n, ok := c.srv.brokenResponses.Allow(); ok {
			c.srv.logger().Warn("a response broke off", "interface", c.iface.Name, "err", err,
				"not_logged", n)
		}
		_ = c.flushOutput() // earlier responses; the connection ends either way
	}
	return err
}

// flushingWriter writes a body of unknown length to a connection.
type flushingWriter struct{ c *conn }

// Write implements io.Writer.
func (w flushingWriter) Write(p []byte) (int, error) {
	w.c.out = append(w.c.out, p...)
	if err := w.c.flushOutput(); err != nil {
		return 0, err
	}
	return len(p), nil
}

// bodyWriter writes a body of known length to a connection.
type bodyWriter struct {
	c         *conn
	remaining int64
	connErr   error // of the connection
}

// Write implements io.Writer. Small parts wait in the output, as responses do.
func (w *bodyWriter) Write(p []byte) (int, error) {
	if int64(len(p)) > w.remaining {
		return 0, errors.New("a response is longer than announced")
	}
	if w.connErr == nil {
		w.connErr = w.c.writeBodyPart(p)
	}
	if w.connErr != nil {
		return 0, w.connErr
	}
	w.remaining -= int64(len(p))
	return len(p), nil
}

func (c *conn) writeBodyPart(p []byte) error {
	if len(c.out)+len(p) <= recordBytes {
		c.out = append(c.out, p...)
		return nil
	}
	if tc, ok := c.nc.(*tls.Conn); ok {
		if hc, ok := tc.NetConn().(*helloConn); ok {
			hc.expectedBytes.Store(int64(len(c.out) + len(p)))
		}
	}
	err := c.flushOutput()
	if err == nil {
		_, err = c.writeToSocket(p)
	}
	return err
}

// streamHTTP2 does the same for an HTTP/2 stream, which is reset when the body breaks off.
func streamHTTP2(to *http2BodyWriter, resp *Response) {
	to.flushes = resp.Length() == UnknownLength
	if err := resp.Stream(to); err != nil || !to.flushes && to.n != resp.Length() {
		panic(http.ErrAbortHandler) // the library's way to say it
	}
}

type http2BodyWriter struct {
	streamDeadline
	n       int64
	flushes bool
}

func (c *http2BodyWriter) Write(p []byte) (int, error) {
	n, err := writeInPieces(p, c.writePiece)
	c.n += int64(n)
	if err == nil && c.flushes {
		err = http.NewResponseController(c.w).Flush()
	}
	return n, err
}

// streamDeadline is the deadline of an HTTP/2 stream, which is extended whenever bytes are
// transferred.
type streamDeadline struct {
	w       http.ResponseWriter
	slot    *sessionSlot
	timeout time.Duration
	setAt   time.Time
}

func (m *streamDeadline) extendDeadline() error {
	now := time.Now()
	if now.Sub(m.setAt) < min(deadlineResetInterval, m.timeout/8) {
		return nil
	}
	m.setAt = now
	m.slot.recordProgress(now)
	// it ends the stream in both directions
	return http.NewResponseController(m.w).SetWriteDeadline(now.Add(m.timeout))
}

func (m *streamDeadline) writePiece(p []byte) (int, error) {
	if err := m.extendDeadline(); err != nil {
		return 0, err
	}
	return m.w.Write(p)
}

// deadlineBody is a request body whose reads extend the stream's deadline.
type deadlineBody struct {
	io.ReadCloser
	streamDeadline
}

func (b *deadlineBody) Read(p []byte) (int, error) {
	if err := b.extendDeadline(); err != nil {
		return 0, err
	}
	return b.ReadCloser.Read(p)
}
