package server

import (
	"errors"
	"io"
)

// memoryClaim is the part of the interface's memory that one request takes, beside the few KB that
// a connection or a stream always has.
type memoryClaim struct {
	slot     *sessionSlot
	reserved int
}

const minBodyAlloc = 512 // first allocation for a body of unknown length

var errNoMemory = errors.New("no memory for the request")

func (m *memoryClaim) reserve(n int) error {
	if !m.slot.reserveMemory(n) {
		return errNoMemory
	}
	m.reserved += n
	return nil
}

func (m *memoryClaim) release() {
	if m.reserved > 0 {
		m.slot.releaseMemory(m.reserved)
		m.reserved = 0
	}
}

// growBody makes space in a body for need bytes, and doubles it, but never beyond most. Small
// bodies claim nothing.
func (m *memoryClaim) growBody(body []byte, need, limit int) ([]byte, error) {
	size := min(limit, max(2*cap(body), len(body)+need))
	if more := size - max(cap(body), readBufferSize); more > 0 {
		if err := m.reserve(more); err != nil {
			return nil, err
		}
	}
	grown := make([]byte, len(body), size)
	copy(grown, body)
	return grown, nil
}

// readAll reads a body of announced length, or of -1, until it ends or has most bytes.
func (m *memoryClaim) readAll(r io.Reader, length, limit int) (body []byte, err error) {
	need := min(max(length, 0)+1, initialBodyAlloc) // one more, to see the end
	for length != 0 && len(body) < limit {
		if len(body) == cap(body) {
			if body, err = m.growBody(body, max(need, minBodyAlloc), limit); err != nil {
				return nil, err
			}
		}
		n, err := r.Read(body[len(body):cap(body)])
		body = body[:len(body)+n]
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, err
		}
	}
	return body, nil
}

// readBody takes n bytes. Memory grows with the bytes that arrive, not with the announced length.
func (c *conn) readBody(n int) (err error) {
	have := min(n, c.w-c.r)
	var body []byte
	if have == n {
		body = make([]byte, 0, n)
	} else if body, err = c.claim.growBody(nil, max(have, initialBodyAlloc), n); err != nil {
		return err
	}
	body = append(body, c.buf[c.r:c.r+have]...)
	c.r += have
	for len(body) < n {
		if len(body) == cap(body) {
			if body, err = c.claim.growBody(body, 1, n); err != nil {
				return err
			}
		}
		got, err := c.flushAndRead(body[len(body):cap(body)])
		if err != nil {
			return err
		}
		body = body[:len(body)+got]
	}
	c.req.Body = body
	return nil
}

// reserveBuffer claims the part of the buffer above what any connection may have.
func (c *conn) reserveBuffer(size int) error {
	extra := max(size-largeRead, 0)
	if more := extra - c.bufferReserved; more > 0 && !c.claim.slot.reserveMemory(more) {
		return errNoMemory
	} else if more < 0 {
		c.claim.slot.releaseMemory(-more)
	}
	c.bufferReserved = extra
	return nil
}

// Chunked request bodies. Each part is parsed from c.buf[c.r:c.w]; a part that is not complete is
// parsed again when more input has arrived.

const (
	maxChunkLine   = 4096 // size line with extensions, and each trailer line
	maxTrailers    = 64
	maxChunkDigits = 15
)

func (c *conn) readChunked() (*requestFault, error) {
	var body []byte
	limit := c.lim.bodyLimit(&c.req)
	for {
		n, f, err := c.readChunkSize()
		if f != nil || err != nil {
			return f, err
		}
		if n == 0 {
			break
		}
		if n > int64(limit.Bytes-len(body)) {
			return bodyTooLarge(limit), nil
		}
		if body, err = c.readChunkData(body, int(n), limit.Bytes); err != nil {
			return nil, err
		}
		if f, err = c.readChunkEnd(); f != nil || err != nil {
			return f, err
		}
	}
	c.req.Body = body
	return c.skipTrailers()
}

// readChunkSize parses "HEX[;extensions]\r\n".
func (c *conn) readChunkSize() (int64, *requestFault, error) {
	for {
		n, used, f := parseChunkSize(c.buf[c.r:c.w])
		if f != nil {
			return 0, f, nil
		}
		if used > 0 {
			c.r += used
			return n, nil, nil
		}
		if err := c.fillBuffer(); err != nil {
			return 0, nil, err
		}
	}
}

// parseChunkSize returns the bytes used, 0 when the line is not complete.
func parseChunkSize(b []byte) (n int64, used int, f *requestFault) {
	const badSize = "Invalid character in chunk size"
	i := 0
	for ; i < len(b) && charClass[b[i]]&classHex != 0; i++ {
		if i >= maxChunkDigits {
			return 0, 0, parseFault(hpeChunk, "Chunk size overflow", i)
		}
		n = n<<4 | int64(hexValue(b[i]))
	}
	if i >= len(b) {
		return 0, 0, nil
	}
	if i == 0 {
		return 0, 0, parseFault(hpeChunk, badSize, i)
	}
	switch b[i] {
	case '\r':
	case '\n':
		return 0, 0, parseFault(hpeCR, "Missing expected CR after chunk size", i+1)
	case ';':
		for i < len(b) && b[i] != '\r' {
			if charClass[b[i]]&classValue == 0 || i > maxChunkLine {
				return 0, 0, parseFault(hpeStrict, "Invalid character in chunk extensions", i)
			}
			i++
		}
	default:
		return 0, 0, parseFault(hpeChunk, badSize, i)
	}
	if i+1 >= len(b) {
		return 0, 0, nil
	}
	if b[i+1] != '\n' {
		return 0, 0, parseFault(hpeStrict, "Expected LF after chunk size", i+1)
	}
	return n, i + 2, nil
}

func hexValue(c byte) byte {
	switch {
	case c <= '9':
		return c - '0'
	case c <= 'F':
		return c - 'A' + 10
	}
	return c - 'a' + 10
}

func (c *conn) readChunkData(body []byte, n, limit int) ([]byte, error) {
	for n > 0 {
		if c.r == c.w {
			if err := c.fillBuffer(); err != nil {
				return nil, err
			}
		}
		take := min(n, c.w-c.r)
		if len(body)+take > cap(body) {
			var err error
			if body, err = c.claim.growBody(body, take, limit); err != nil {
				return nil, err
			}
		}
		body = append(body, c.buf[c.r:c.r+take]...)
		c.r += take
		n -= take
	}
	return body, nil
}

func (c *conn) readChunkEnd() (*requestFault, error) {
	for i := range 2 {
		if c.r == c.w {
			if err := c.fillBuffer(); err != nil {
				return nil, err
			}
		}
		if c.buf[c.r] != "\r\n"[i] {
			return parseFault(hpeStrict, "Expected LF after chunk data", 0), nil
		}
		c.r++
	}
	return nil, nil
}

// skipTrailers checks and drops the header lines after the last chunk.
func (c *conn) skipTrailers() (*requestFault, error) {
	for lines := 0; ; {
		used, f := parseTrailer(c.buf[c.r:c.w])
		switch {
		case f != nil:
			return f, nil
		case used == 2:
			c.r += used
			return nil, nil
		case used > 0:
			c.r += used
			if lines++; lines > maxTrailers {
				return tooManyHeaders(&c.lim), nil
			}
			continue
		}
		if err := c.fillBuffer(); err != nil {
			return nil, err
		}
	}
}

func parseTrailer(b []byte) (int, *requestFault) {
	i := 0
	for i < len(b) && b[i] != '\r' {
		if charClass[b[i]]&classValue == 0 || i > maxChunkLine {
			return 0, parseFault(hpeToken, "Invalid header token", i)
		}
		i++
	}
	if i+1 >= len(b) {
		return 0, nil
	}
	if b[i+1] != '\n' {
		return 0, parseFault(hpeLF, "Missing expected LF after header value", i+1)
	}
	return i + 2, nil
}
