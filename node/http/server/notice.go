package server

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/textproto"
	"time"
)

// plaintextNotice is the one response of a Service interface that has no certificate yet.
type plaintextNotice struct {
	requestPrefix string // how the request for it begins
	json          func() []byte
}

// maxNoticeRequest is the most bytes that are read of that request.
const maxNoticeRequest = 1 << 10

// SetNotice makes Service interfaces answer GET of one path until they have a certificate. They do
// so without TLS, and without the handler, so the response must be public and proves nothing.
func (s *Server) SetNotice(path string, json func() []byte) {
	s.notice.Store(&plaintextNotice{"GET " + path + " ", json})
}

// serveNotice answers a request for the notice. Any other client only sees the connection end.
func (s *Server) serveNotice(nc net.Conn) {
	n := s.notice.Load()
	if n == nil || nc.SetDeadline(time.Now().Add(handshakeTimeout)) != nil {
		return
	}
	in := bufio.NewReader(io.LimitReader(nc, maxNoticeRequest))
	if begin, _ := in.Peek(len(n.requestPrefix)); string(begin) != n.requestPrefix {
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
	body := n.json()
	_, _ = fmt.Fprintf(nc, "HTTP/1.0 200 OK\r\ncontent-type: application/json\r\ncontent-length: %d\r\n\r\n%s", len(body), body)
}
