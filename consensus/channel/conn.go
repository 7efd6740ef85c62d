package channel

import (
	"bufio"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// Conn is an established connection: both sides have sent their proofs and this side has admitted
// the other. One goroutine may read while another writes. Any goroutine may call Close,
// SetMaxMessage and SetReadDeadline.
type Conn struct {
	remote   *Remote
	tls      *tls.Conn
	buffered *bufferedConn
	in       frameReader
	out      frameWriter
	metrics  *Metrics
	limits   Limits
}

// Remote returns the other side. It must not be changed.
func (c *Conn) Remote() *Remote { return c.remote }

// SetMaxMessage bounds the messages that are read from now on, and the frames accordingly.
func (c *Conn) SetMaxMessage(message int) {
	message = min(message, c.limits.MaxMessage)
	c.in.setLimits(min(message+totalSize, c.limits.MaxFrame), message)
}

// Read returns the next message. Its payload belongs to the caller. A *Fault is a fault of the
// other side, and has been counted. After any error the connection cannot be used.
func (c *Conn) Read() (kind byte, payload []byte, err error) {
	kind, payload, err = c.in.readMessage()
	if err == nil && kind > MaxKind {
		err = faultf(ReasonMalformed, "a message of the reserved kind %#x", kind)
	}
	var f *Fault
	if errors.As(err, &f) {
		c.metrics.Drop(f.Reason)
	}
	return kind, payload, err
}

// Write appends a message of a kind from 1 to MaxKind; Flush sends it. Long
// messages are sent as they are appended.
func (c *Conn) Write(kind byte, payload []byte) error {
	if kind == 0 || kind > MaxKind || len(payload) > c.limits.MaxMessage {
		return errors.New("channel: a message of a reserved kind or above the limit was to be sent")
	}
	return c.out.writeMessage(kind, payload)
}

// Flush sends all appended messages.
func (c *Conn) Flush() error {
	if err := c.out.flush(); err != nil {
		return err
	}
	return c.buffered.flush()
}

// SetReadDeadline sets the deadline of all later reads; zero for none.
func (c *Conn) SetReadDeadline(t time.Time) error { return c.buffered.SetReadDeadline(t) }

// OnReceive makes the reading goroutine call f with the number of bytes whenever some arrive, also
// in the middle of a message. A nil f ends that. Any goroutine may call it.
func (c *Conn) OnReceive(f func(n int)) { c.buffered.onReceive.Store(&f) }

// SetWriteTimeout sets how long the other side may take no bytes.
func (c *Conn) SetWriteTimeout(d time.Duration) {
	c.buffered.mu.Lock()
	defer c.buffered.mu.Unlock()
	c.buffered.writeTimeout = d
}

// Close ends the connection at once, even during a read or write.
func (c *Conn) Close() error { return c.buffered.Conn.Close() }

// bufferedConn is between TLS and the network. It writes many records at once and reads many at
// once, while TLS alone would write each record of 16 KiB separately.
type bufferedConn struct {
	net.Conn
	in           *bufio.Reader
	writeTimeout time.Duration
	onReceive    atomic.Pointer[func(n int)]

	mu        sync.Mutex // TLS may answer a key update from the reading goroutine
	buffering bool
	pending   []byte
}

const (
	readBuffer  = 32 << 10
	writeBuffer = 128 << 10
	// writeAttempts is the number of attempts in a row without progress after which a write fails.
	writeAttempts = 4
)

func newBufferedConn(nc net.Conn, writeTimeout time.Duration) *bufferedConn {
	return &bufferedConn{
		Conn: nc, in: bufio.NewReaderSize(nc, readBuffer), writeTimeout: writeTimeout,
	}
}

// Read implements net.Conn.
func (b *bufferedConn) Read(p []byte) (int, error) {
	n, err := b.in.Read(p)
	if f := b.onReceive.Load(); f != nil && *f != nil {
		(*f)(n)
	}
	return n, err
}

// Write implements net.Conn. After the handshake it only collects.
func (b *bufferedConn) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.buffering {
		return b.Conn.Write(p)
	}
	b.pending = append(b.pending, p...)
	if len(b.pending) >= writeBuffer {
		if err := b.flushLocked(); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func (b *bufferedConn) flush() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.flushLocked()
}

// flushLocked writes the collected bytes. It fails only if the other side takes none for the write
// timeout. The kernel wakes a writer only when a third of its buffer is free, which on a thin link
// can take longer than that. So a write that waits is begun anew several times.
func (b *bufferedConn) flushLocked() error {
	rest := b.pending
	b.pending = b.pending[:0]
	for idle := 0; len(rest) > 0; {
		deadline := time.Now().Add(b.writeTimeout / writeAttempts)
		if err := b.Conn.SetWriteDeadline(deadline); err != nil {
			return err
		}
		n, err := b.Conn.Write(rest)
		if rest, idle = rest[n:], idle+1; n > 0 {
			idle = 0
		}
		if err != nil && (idle == writeAttempts || !errors.Is(err, os.ErrDeadlineExceeded)) {
			return err
		}
	}
	return nil
}

// finishHandshake ends the handshake and starts to collect writes.
func (b *bufferedConn) finishHandshake() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.buffering = true
	return b.Conn.SetDeadline(time.Time{})
}
