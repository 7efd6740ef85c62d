// Package peers compares this system with others that store data: with the same load, values,
// connections and machine, in turns. The meaning of a response differs between them: RESULTS.md
// says how.
package peers

import (
	"crypto/tls"
	"fmt"
	"net"
	"time"

	"concordat/node/tools/develop/load"
)

// Sizes of written data, as everywhere in this benchmark.
const (
	ValueSize = 256
	KeySpace  = 10_000
)

// Key spreads connections over the keys, so that conflicts are rare.
func Key(conn, i int) int { return (conn*7919 + i) % KeySpace }

// Shape says how load is sent: the number of connections, and of open requests on each. With a
// rate, so many requests a second are sent, whatever the responses are.
type Shape struct{ Connections, Depth, Rate int }

// Connections returns shapes with these numbers of connections and one open request on each.
func Connections(connections ...int) (list []Shape) {
	for _, n := range connections {
		list = append(list, Shape{Connections: n, Depth: 1})
	}
	return list
}

func (s Shape) String() string {
	if s.Rate > 0 {
		return fmt.Sprintf("%d, %d a second", s.Connections, s.Rate)
	}
	if s.Depth > 1 {
		return fmt.Sprintf("%d × %d", s.Connections, s.Depth)
	}
	return fmt.Sprint(s.Connections)
}

// Operation is one kind of request that a system answers.
type Operation struct {
	Name   string
	Shapes []Shape
	// Dial opens the connection with this number.
	Dial func(n int) (load.Caller, error)
	// WaitCommitted, unless nil, waits until all that was answered is as safe as the system makes
	// it. Its time counts, so that no work can be delayed until after the measurement.
	WaitCommitted func() error
	// Figure, unless nil, measures something else than load, in Unit.
	Figure func(length time.Duration) (float64, error)
	Unit   string
}

// Target is a running system.
type Target struct {
	Servers    []int // processes
	Helpers    []int // processes of the client
	Operations []Operation
	Stop       func()
}

// Peer is a system that can be started with a number of nodes. A nil target without an error means
// that it does not support that number.
type Peer struct {
	Name  string
	Start func(nodes int) (*Target, error)
}

// Only returns the system with one of its operations, in these shapes.
func (p Peer) Only(operation string, shapes []Shape) Peer {
	return Peer{p.Name, func(nodes int) (*Target, error) {
		t, err := p.Start(nodes)
		if err != nil || t == nil {
			return t, err
		}
		for _, op := range t.Operations {
			if op.Name == operation {
				op.Shapes = shapes
				t.Operations = []Operation{op}
				return t, nil
			}
		}
		t.Stop()
		return nil, fmt.Errorf("%s has no operation %q", p.Name, operation)
	}}
}

// connTimeout bounds all use of one connection, so that a server that hangs ends the run.
const connTimeout = 2 * time.Minute

// dialServer opens a connection; without a configuration it has no TLS.
func dialServer(address string, conf *tls.Config) (net.Conn, error) {
	return dialServerWith(dialTCP, address, conf)
}

func dialTCP(address string) (net.Conn, error) {
	return net.DialTimeout("tcp", address, 10*time.Second)
}

func dialServerWith(dial func(string) (net.Conn, error), address string,
	conf *tls.Config) (net.Conn, error) {
	c, err := dial(address)
	if err != nil {
		return nil, err
	}
	if err := c.SetDeadline(time.Now().Add(connTimeout)); err != nil || conf == nil {
		return c, err
	}
	t := tls.Client(c, conf)
	if err := t.Handshake(); err != nil {
		c.Close()
		return nil, err
	}
	return t, nil
}

// postRequest returns an HTTP/1.1 request.
func postRequest(path, body string) []byte {
	return fmt.Appendf(nil,
		"POST %s HTTP/1.1\r\nhost: bench\r\ncontent-type: application/json\r\ncontent-length: %d\r\n\r\n%s", path, len(body), body)
}
