package server

import (
	"errors"
	"io"
)

// claim is the part of the interface's memory that one request takes, beside the few KB that a
// connection or a stream always has.
type claim struct {
	place *place
	held  int
}

const leastBody = 512 // first allocation for a body of unknown length

var errFull = errors.New("no memory for the request")

func (m *claim) take(n int) error {
	if !m.place.Take(n) {
		return errFull
	}
	m.held += n
	return nil
}

func (m *claim) release() {
	if m.held > 0 {
		m.place.Give(m.held)
		m.held = 0
	}
}

// extend makes space in a body for need bytes, and doubles it, but never beyond most. Small bodies
// claim nothing.
func (m *claim) extend(body []byte, need, most int) ([]byte, error) {
	size := min(most, max(2*cap(body), len(body)+need))
	if more := size - max(cap(body), readBufferSize); more > 0 {
		if err := m.take(more); err != nil {
			return nil, err
		}
	}
	grown := make([]byte, len(body), size)
	copy(grown, body)
	return grown, nil
}

// readAll reads a body of announced length, or of -1, until it ends or has most bytes.
func (m *claim) readAll(r io.Reader, length, most int) (body []byte, err error) {
	need := min(max(length, 0)+1, initialBody) // one more, to see the end
	for length != 0 && len(body) < most {
		if len(body) == cap(body) {
			if body, err = m.extend(body, max(need, leastBody), most); err != nil {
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
	} else if body, err = c.claim.extend(nil, max(have, initialBody), n); err != nil {
		return err
	}
	body = append(body, c.buf[c.r:c.r+have]...)
	c.r += have
	for len(body) < n {
		if len(body) == cap(body) {
			if body, err = c.claim.extend(body, 1, n); err != nil {
				return err
			}
		}
		got, err := c.input(body[len(body):cap(body)])
		if err != nil {
			return err
		}
		body = body[:len(body)+got]
	}
	c.req.Body = body
	return nil
}

// claimBuffer claims the part of the buffer above what any connection may have.
func (c *conn) claimBuffer(size int) error {
	extra := max(size-largeRead, 0)
	if more := extra - c.extra; more > 0 && !c.claim.place.Take(more) {
		return errFull
	} else if more < 0 {
		c.claim.place.Give(-more)
	}
	c.extra = extra
	return nil
}

// Chunked request bodies. Each part is parsed from c.buf[c.r:c.w]; a part that is not complete is
// parsed again when more input has arrived.

const (
	maxChunkLine   = 4096 // size line with extensions, and each trailer line
	maxTrailers    = 64
	maxChunkDigits = 15
)

func (c *conn) readChunked() (*fault, error) {
	var body []byte
	for {
		n, f, err := c.chunkSize()
		if f != nil || err != nil {
			return f, err
		}
		if n == 0 {
			break
		}
		if n > int64(c.lim.Body.Bytes-len(body)) {
			return bodyTooLarge(&c.lim), nil
		}
		if body, err = c.chunkData(body, int(n)); err != nil {
			return nil, err
		}
		if f, err = c.chunkEnd(); f != nil || err != nil {
			return f, err
		}
	}
	c.req.Body = body
	return c.trailers()
}

// chunkSize parses "HEX[;extensions]\r\n".
func (c *conn) chunkSize() (int64, *fault, error) {
	for {
		n, used, f := parseChunkSize(c.buf[c.r:c.w])
		if f != nil {
			return 0, f, nil
		}
		if used > 0 {
			c.r += used
			return n, nil, nil
		}
		if err := c.fill(); err != nil {
			return 0, nil, err
		}
	}
}

// parseChunkSize returns the bytes used, 0 when the line is not complete.
func parseChunkSize(b []byte) (n int64, used int, f *fault) {
	const badSize = "Invalid character in chunk size"
	i := 0
	for ; i < len(b) && class[b[i]]&classHex != 0; i++ {
		if i >= maxChunkDigits {
			return 0, 0, bad(hpeChunk, "Chunk size overflow", i)
		}
		n = n<<4 | int64(hexValue(b[i]))
	}
	if i >= len(b) {
		return 0, 0, nil
	}
	if i == 0 {
		return 0, 0, bad(hpeChunk, badSize, i)
	}
	switch b[i] {
	case '\r':
	case '\n':
		return 0, 0, bad(hpeCR, "Missing expected CR after chunk size", i+1)
	case ';':
		for i < len(b) && b[i] != '\r' {
			if class[b[i]]&classValue == 0 || i > maxChunkLine {
				return 0, 0, bad(hpeStrict, "Invalid character in chunk extensions", i)
			}
			i++
		}
	default:
		return 0, 0, bad(hpeChunk, badSize, i)
	}
	if i+1 >= len(b) {
		return 0, 0, nil
	}
	if b[i+1] != '\n' {
		return 0, 0, bad(hpeStrict, "Expected LF after chunk size", i+1)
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

func (c *conn) chunkData(body []byte, n int) ([]byte, error) {
	for n > 0 {
		if c.r == c.w {
			if err := c.fill(); err != nil {
				return nil, err
			}
		}
		take := min(n, c.w-c.r)
		if len(body)+take > cap(body) {
			var err error
			if body, err = c.claim.extend(body, take, c.lim.Body.Bytes); err != nil {
				return nil, err
			}
		}
		body = append(body, c.buf[c.r:c.r+take]...)
		c.r += take
		n -= take
	}
	return body, nil
}

func (c *conn) chunkEnd() (*fault, error) {
	for i := range 2 {
		if c.r == c.w {
			if err := c.fill(); err != nil {
				return nil, err
			}
		}
		if c.buf[c.r] != "\r\n"[i] {
			return bad(hpeStrict, "Expected LF after chunk data", 0), nil
		}
		c.r++
	}
	return nil, nil
}

// trailers checks and drops the header lines after the last chunk.
func (c *conn) trailers() (*fault, error) {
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
		if err := c.fill(); err != nil {
			return nil, err
		}
	}
}

func parseTrailer(b []byte) (int, *fault) {
	i := 0
	for i < len(b) && b[i] != '\r' {
		if class[b[i]]&classValue == 0 || i > maxChunkLine {
			return 0, bad(hpeToken, "Invalid header token", i)
		}
		i++
	}
	if i+1 >= len(b) {
		return 0, nil
	}
	if b[i+1] != '\n' {
		return 0, bad(hpeLF, "Missing expected LF after header value", i+1)
	}
	return i + 2, nil
}
