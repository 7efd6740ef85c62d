package server

import (
	"bytes"
	"net"
	"testing"

	"concordat/tests/fixture"
)

// writeCounter keeps what is written to it, and counts the calls.
type writeCounter struct {
	net.Conn
	got   []byte
	calls int
}

func (c *writeCounter) Write(p []byte) (int, error) {
	c.got, c.calls = append(c.got, p...), c.calls+1
	return len(p), nil
}

func TestTLSRecordsAreBatchedAndFlushed(t *testing.T) {
	const overhead = 22
	to := &writeCounter{}
	c := &batchingConn{Conn: to}
	for size, calls := range map[int]int{
		1: 1, recordBytes: 1, recordBytes + 1: 2, 3*recordBytes - 1: 1, batchBytes: 1,
		4*batchBytes + 5000: 5,
	} {
		var want []byte
		*to = writeCounter{}
		c.expectedBytes.Store(int64(size))
		for left := size; left > 0; left -= recordBytes {
			record := bytes.Repeat([]byte{byte(left >> 14)}, min(left, recordBytes)+overhead)
			fixture.Equal(t, fixture.Must(c.Write(record))(t), len(record))
			want = append(want, record...)
		}
		fixture.Equal(t, bytes.Equal(to.got, want), true, size)
		fixture.Equal(t, to.calls, calls, size)
	}
}
