package load

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
)

// HTTP is one connection with just enough of HTTP/1.1 to cost less than any server that it
// measures.
type HTTP struct {
	net.Conn
	// Next returns the next complete request. Only Send needs it.
	Next func() []byte
	// Check checks responses with a status of 2xx. Nil accepts them all.
	Check func(*Response) error
	// CaptureHeader names a header whose value each response captures.
	CaptureHeader string

	r   *bufio.Reader
	out []byte
}

// Response is one response. It is valid until the next one is read.
type Response struct {
	Status   int
	Captured []byte // value of the header that CaptureHeader names
	Body     []byte
}

// NewHTTP uses a connection for HTTP.
func NewHTTP(c net.Conn) *HTTP { return &HTTP{Conn: c, r: bufio.NewReaderSize(c, 64<<10)} }

// Send implements Caller.
func (h *HTTP) Send() error {
	h.out = append(h.out, h.Next()...)
	return nil
}

// Flush implements Caller.
func (h *HTTP) Flush() error {
	_, err := h.Write(h.out)
	h.out = h.out[:0]
	return err
}

// Receive implements Caller. It reports 503 as refused.
func (h *HTTP) Receive() (refused bool, err error) {
	a, err := h.ReadResponse()
	switch {
	case err != nil:
		return false, err
	case a.Status == http.StatusServiceUnavailable:
		return true, nil
	case a.Status/100 != 2:
		return false, fmt.Errorf("the server answered %d: %.200q", a.Status, a.Body)
	case h.Check != nil:
		return false, h.Check(a)
	}
	return false, nil
}

// ReadResponse reads one response.
func (h *HTTP) ReadResponse() (*Response, error) {
	line, err := h.r.ReadSlice('\n')
	if err != nil {
		return nil, err
	}
	if len(line) < 12 {
		return nil, fmt.Errorf("status line %q", line)
	}
	a := &Response{}
	if a.Status, err = strconv.Atoi(string(line[9:12])); err != nil {
		return nil, err
	}
	length, err := h.readHeaders(a)
	if err != nil {
		return nil, err
	}
	a.Body = make([]byte, length)
	_, err = io.ReadFull(h.r, a.Body)
	return a, err
}

// readHeaders reads the headers and returns the length of the body.
func (h *HTTP) readHeaders(a *Response) (length int, err error) {
	for {
		line, err := h.r.ReadSlice('\n')
		if err != nil {
			return 0, err
		}
		line = bytes.TrimRight(line, "\r\n")
		if len(line) == 0 {
			return length, nil
		}
		name, value, _ := bytes.Cut(line, []byte(": "))
		switch {
		case len(name) == len("content-length") && bytes.EqualFold(name, []byte("content-length")):
			if length, err = strconv.Atoi(string(value)); err != nil {
				return 0, err
			}
		case len(name) == len("transfer-encoding") &&
			bytes.EqualFold(name, []byte("transfer-encoding")):
			return 0, errors.New("the answer has no length")
		case h.CaptureHeader != "" && len(name) == len(h.CaptureHeader) &&
			bytes.EqualFold(name, []byte(h.CaptureHeader)):
			a.Captured = bytes.Clone(value)
		}
	}
}
