package server

import (
	"net"
	"sync"
	"sync/atomic"
)

const (
	// recordBytes is the most that TLS sends at once.
	recordBytes = 16 << 10
	// batchBytes is the size at which batched records are sent.
	batchBytes = 16 * recordBytes
)

// batchBuffer has space for one more record, with its tag.
type batchBuffer [batchBytes + 2*recordBytes]byte

var batchBuffers = sync.Pool{New: func() any { return new(batchBuffer) }}

// batchingConn sends several TLS records in one system call. crypto/tls makes one for each, which
// costs more than the encryption.
type batchingConn struct {
	net.Conn
	// expectedBytes is the number of bytes that will be written next without a pause. Records are
	// longer than their content, so none stays here after them.
	expectedBytes atomic.Int64

	// Guarded by the lock that crypto/tls holds while it writes.
	buffer   *batchBuffer
	buffered int
}

// Write implements net.Conn. p is at most one record, unless expectedBytes is used up.
func (c *batchingConn) Write(p []byte) (int, error) {
	more := c.expectedBytes.Load() > 0 && c.expectedBytes.Add(-int64(len(p))) > 0
	if c.buffer == nil {
		if !more {
			return c.Conn.Write(p)
		}
		c.buffer = batchBuffers.Get().(*batchBuffer)
	}
	if c.buffered += copy(c.buffer[c.buffered:], p); more && c.buffered < batchBytes {
		return len(p), nil
	}
	_, err := c.Conn.Write(c.buffer[:c.buffered])
	batchBuffers.Put(c.buffer)
	if c.buffer, c.buffered = nil, 0; err != nil {
		return 0, err
	}
	return len(p), nil
}
