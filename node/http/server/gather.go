package server

import (
	"net"
	"sync"
	"sync/atomic"
)

const (
	// recordBytes is the most that TLS sends at once.
	recordBytes = 16 << 10
	// gatherBytes is the size at which gathered records are sent.
	gatherBytes = 16 * recordBytes
)

// gatherBuffer has room for one more record, with its tag.
type gatherBuffer [gatherBytes + 2*recordBytes]byte

var gatherBuffers = sync.Pool{New: func() any { return new(gatherBuffer) }}

// gatherConn sends several TLS records in one system call. crypto/tls makes one for each, which
// costs more than the encryption.
type gatherConn struct {
	net.Conn
	// coming is the number of bytes that will be written next without a pause. Records are longer
	// than their content, so none stays here after them.
	coming atomic.Int64

	// Guarded by the lock that crypto/tls holds while it writes.
	buffer *gatherBuffer
	held   int
}

// Write implements net.Conn. p is at most one record, unless nothing is coming.
func (c *gatherConn) Write(p []byte) (int, error) {
	more := c.coming.Load() > 0 && c.coming.Add(-int64(len(p))) > 0
	if c.buffer == nil {
		if !more {
			return c.Conn.Write(p)
		}
		c.buffer = gatherBuffers.Get().(*gatherBuffer)
	}
	if c.held += copy(c.buffer[c.held:], p); more && c.held < gatherBytes {
		return len(p), nil
	}
	_, err := c.Conn.Write(c.buffer[:c.held])
	gatherBuffers.Put(c.buffer)
	if c.buffer, c.held = nil, 0; err != nil {
		return 0, err
	}
	return len(p), nil
}
