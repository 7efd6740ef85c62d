package server

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"strings"
	"time"
)

// maxNoticeRequest is the most bytes that are read of the request for a notice.
const maxNoticeRequest = 1 << 10

// SetNotice makes Service interfaces answer GET of a path until they have a certificate. They do
// so without TLS, and without the handler, so the response must be public and proves nothing.
func (s *Server) SetNotice(path string, json func() []byte) {
	s.notices.Store(path, json)
}

// serveNotice answers a request for a notice. Any other client only sees the connection end.
func (s *Server) serveNotice(nc net.Conn) {
	hasNotice := false
	for range s.notices.Range {
		hasNotice = true
	}
	if !hasNotice || nc.SetDeadline(time.Now().Add(handshakeTimeout)) != nil {
		return
	}
	in := bufio.NewReader(io.LimitReader(nc, maxNoticeRequest))
	const verb = "GET "
	if begin, _ := in.Peek(len(verb)); string(begin) != verb { // a TLS client sends no line
		return
	}
	line, _ := in.ReadString('\n')
	path, _, _ := strings.Cut(strings.TrimPrefix(line, verb), " ")
	json, ok := s.notices.Load(path)
	if !ok {
		return
	}
	// Closing a connection with unread bytes resets it, and the client may lose the response.
	for lines := textproto.NewReader(in); ; {
		if line, err := lines.ReadLine(); err != nil {
			return
		} else if line == "" {
			break
		}
	}
	body := json.(func() []byte)()
	_, _ = fmt.Fprintf(nc, "HTTP/1.0 200 OK\r\ncontent-type: application/json\r\ncontent-length: %d\r\n\r\n%s", len(body), body)
}
