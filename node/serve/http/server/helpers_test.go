package server

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// serveOn starts a server with one interface and returns its address.
func serveOn(t testing.TB, iface *Interface, h Handler) (*Server, string) {
	t.Helper()
	s := NewServer(Config{Handler: h, Log: fixture.Quiet})
	s.SetNodeCertificate(new(pki.Host(t, "node", nil).TLS()))
	return s, listenOn(t, s, iface)
}

func listenOn(t testing.TB, s *Server, iface *Interface) string {
	t.Helper()
	ln := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	done := make(chan error, 1)
	go func() { done <- s.Serve(ln, iface) }()
	t.Cleanup(func() {
		s.Close() // never fails
		// A test that ends at once may close the server before Serve has begun.
		if err := <-done; !errors.Is(err, errServerClosed) {
			fixture.NoError(t, err, "Serve")
		}
	})
	return ln.Addr().String()
}

// client is a raw connection: tests choose exactly which bytes it sends.
type client struct {
	t  testing.TB
	nc net.Conn
	r  *bufio.Reader
}

func dial(t testing.TB, addr string, cfg *tls.Config) *client {
	t.Helper()
	if cfg == nil {
		cfg = &tls.Config{}
	}
	cfg.InsecureSkipVerify = true
	nc := fixture.Must(tls.Dial("tcp", addr, cfg))(t)
	return newClient(t, nc)
}

func newClient(t testing.TB, nc net.Conn) *client {
	t.Cleanup(func() { nc.Close() })
	fixture.Check(t, nc.SetDeadline(time.Now().Add(30*time.Second)))
	return &client{t: t, nc: nc, r: bufio.NewReader(nc)}
}

func (c *client) send(raw string) {
	c.t.Helper()
	fixture.Must(io.WriteString(c.nc, raw))(c.t)
}

const get = "GET / HTTP/1.1\r\n\r\n"

// send sends bytes on a new connection.
func send(t testing.TB, addr, raw string) *client {
	t.Helper()
	c := dial(t, addr, nil)
	c.send(raw)
	return c
}

// waitForSessions waits until an interface has so many sessions. "" is the whole server.
func waitForSessions(t *testing.T, s *Server, iface string, n int) {
	t.Helper()
	fixture.Eventually(t, fmt.Sprint(n, " sessions"), func() bool {
		if iface == "" {
			return int(s.Metrics().Active) == n
		}
		return int(s.Metrics().Interfaces[iface].Active) == n
	})
}

type testResponse struct {
	status int
	header map[string]string
	names  []string
	body   string
}

// read parses one response strictly: header names in lower case and sorted, exactly one
// content-length.
func (c *client) read() testResponse {
	c.t.Helper()
	return c.readResponse(false)
}

// readResponse reads no body if the request was HEAD.
func (c *client) readResponse(head bool) testResponse {
	c.t.Helper()
	return fixture.Must(c.tryRead(head))(c.t)
}

func (c *client) tryRead(head bool) (testResponse, error) {
	line, err := c.r.ReadString('\n')
	if err != nil {
		return testResponse{}, err
	}
	line = strings.TrimSuffix(line, "\r\n")
	a := testResponse{header: map[string]string{}}
	proto, rest, _ := strings.Cut(line, " ")
	code, _, _ := strings.Cut(rest, " ")
	if proto != "HTTP/1.1" {
		c.t.Fatalf("status line %q", line)
	}
	if a.status, err = strconv.Atoi(code); err != nil {
		return a, err
	}
	for {
		line, err := c.r.ReadString('\n')
		if err != nil {
			return a, err
		}
		if line == "\r\n" {
			break
		}
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\r\n"), ": ")
		a.header[name] = value
		a.names = append(a.names, name)
	}
	if head {
		return a, nil
	}
	n, err := strconv.Atoi(a.header["content-length"])
	if err != nil {
		return a, err
	}
	body := make([]byte, n)
	_, err = io.ReadFull(c.r, body)
	a.body = string(body)
	return a, err
}

// closed reports whether the server ended the connection.
func (c *client) closed() bool {
	fixture.Check(c.t, c.nc.SetReadDeadline(time.Now().Add(5*time.Second)))
	_, err := c.r.ReadByte()
	return err == io.EOF
}

func echo(_ context.Context, s *Session, req *Request, resp *Response) {
	type pair struct{ N, V string }
	var fields []pair
	for _, f := range req.Fields {
		fields = append(fields, pair{f.Name, f.Value})
	}
	b, err := json.Marshal(struct {
		Method, Target, Body, Peer string
		Fields                     []pair
	}{req.Method, req.Target, string(req.Body), s.PeerID(), fields})
	if err != nil {
		panic(err)
	}
	resp.Set("content-type", "application/json")
	resp.Body = b
}

func nodeInterface() *Interface {
	return &Interface{Name: "main", Authority: AuthorityNode, Idle: DefaultIdle}
}

// newTestSession makes a session without a connection.
func newTestSession(iface *Interface) *Session {
	iface.initSlotPool()
	s := NewSession(iface, "", nil)
	s.slot, _, _ = iface.slots.acquireSlot(nil, func() error { return nil })
	return s
}
