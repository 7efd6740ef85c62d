package server

import (
	"io"
	"net"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestAnInterfaceWithoutCertificateAnswersOnlyItsNotice(t *testing.T) {
	s := NewServer(Config{})
	defer s.Close()
	s.SetNotice("/notice", func() []byte { return []byte("{}") })
	for request, answered := range map[string]bool{
		"GET /notice HTTP/1.1\r\nhost: a\r\n\r\n":                                 true,
		"GET /notices HTTP/1.1\r\nhost: a\r\n\r\n":                                false,
		"\x16\x03\x01" + strings.Repeat("\x00", 100):                              false,
		"GET /notice HTTP/1.1\r\n" + strings.Repeat("a: b\r\n", maxNoticeRequest): false,
	} {
		client, nc := net.Pipe()
		go func() { _, _ = io.WriteString(client, request) }()
		go func() {
			defer nc.Close()
			if _, _, ok := s.handshakeTLS(nc, &Interface{Authority: AuthorityService}, nil); ok {
				t.Error("the connection goes on to the handler")
			}
		}()
		answer := string(fixture.Must(io.ReadAll(client))(t))
		fixture.Equal(t, answer != "", answered, request)
		fixture.Equal(t, strings.HasSuffix(answer, "length: 2\r\n\r\n{}"), answered, answer)
	}
}
