package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/node/tools/load"
	"concordat/tests/bench/machine"
	"concordat/tests/bench/peers"
)

// place is a service with the rows that are measured on it.
type place struct {
	name    string
	setting setting
	prepare func(*service) error // once the service is open; nil for nothing
	rows    []row
}

// row is one benchmarked path: a kind of request, or any other figure.
type row struct {
	name    string
	promise peers.Promise
	shapes  []peers.Shape // how load is sent; the gate uses the first
	request func(conn, i int) []byte
	backup  bool // sent to a backup
	settled bool // the clock stops only when everything is committed
	// dial opens special connections; nil for ordinary ones.
	dial func(c *child, r row, n int) (load.Caller, error)
	// figure measures something else than load.
	figure func(*service) (figure, error)
	unit   string  // of what is counted; "" is CPU time
	aim    string  // for the figure
	limit  float64 // now ÷ before; 0 is gateLimit
}

// figure takes one measurement.
type figure func(length time.Duration) (float64, error)

// Units.
const (
	cpuTime = "µs CPU"
	elapsed = "µs"
	tail    = "µs, 99th percentile"
	sizes   = "× the snapshot's size"
)

// valueSize is the size of every written value, keySpace the number of keys.
const (
	valueSize = peers.ValueSize
	keySpace  = peers.KeySpace
)

var (
	many  = peers.Connections(64)
	piped = peers.Shape{Connections: 8, Depth: 32}
)

// selected reports whether the name of a system begins like one in the list.
func selected(name, list string) bool {
	return slices.ContainsFunc(strings.Split(list, ","), func(prefix string) bool {
		return strings.HasPrefix(name, prefix)
	})
}

// only keeps the rows whose names begin so, or all if that of the place does.
func (p place) only(prefix string) place {
	if selected(p.name, prefix) {
		return p
	}
	var rows []row
	for _, r := range p.rows {
		if strings.HasPrefix(r.name, prefix) {
			rows = append(rows, r)
		}
	}
	p.rows = rows
	return p
}

func (p place) start() (*service, error) {
	s, err := startService(p.setting)
	if err == nil && p.prepare != nil {
		if err = p.prepare(s); err != nil {
			_ = s.stop()
		}
	}
	return s, err
}

// peer makes a place measurable like another system. With a number of nodes, it has so many.
func (p place) peer() peers.Peer {
	return peers.Peer{Name: p.name, Start: func(nodes int) (*peers.Target, error) {
		if nodes > 0 {
			p.setting.nodes = nodes
		}
		s, err := p.start()
		if err != nil {
			return nil, err
		}
		t := &peers.Target{Servers: s.pids(), Stop: func() { _ = s.stop() }}
		for _, r := range p.rows {
			t.Operations = append(t.Operations, r.operation(s))
		}
		return t, nil
	}}
}

func (r row) operation(s *service) peers.Operation {
	c := s.nodes[0]
	if r.backup {
		c = s.nodes[len(s.nodes)-1]
	}
	op := peers.Operation{
		Name: r.name, Promise: r.promise, Shapes: r.shapes, Dial: c.caller(r.request),
		Unit: r.unit, Aim: r.aim,
	}
	if r.dial != nil {
		op.Dial = func(n int) (load.Caller, error) { return r.dial(c, r, n) }
	}
	if r.settled {
		op.Settle = s.nodes[0].settle
	}
	if r.figure != nil {
		op.Shapes, op.Figure = peers.Connections(0), func(length time.Duration) (float64, error) {
			f, err := r.figure(s)
			if err != nil {
				return 0, err
			}
			return f(length)
		}
	}
	return op
}

// crew is the open connections for a row.
type crew struct {
	list  []load.Caller
	depth int
}

func (s *service) crew(r row) (*crew, error) {
	list, err := peers.Connect(r.operation(s), r.shapes[0].Connections)
	c := &crew{list, r.shapes[0].Depth}
	if err != nil {
		c.leave()
	}
	return c, err
}

func (c *crew) run(length time.Duration) (load.Sample, error) {
	return load.Closed(c.list, c.depth, length)
}

func (c *crew) leave() {
	for _, x := range c.list {
		x.Close()
	}
}

// open prepares one row. The figure of a request is what it costs all nodes, or the time it takes.
func (s *service) open(r row) (f figure, done func(), err error) {
	if r.figure != nil {
		f, err = r.figure(s)
		return f, func() {}, err
	}
	c, err := s.crew(r)
	if err != nil {
		return nil, nil, err
	}
	f = func(length time.Duration) (float64, error) {
		before := machine.CPU(s.pids()...)
		seen, err := c.run(length)
		used := machine.CPU(s.pids()...) - before
		switch r.unit {
		case elapsed:
			used = seen.Took
		case tail:
			return seen.Percentile(99), err
		}
		return float64(used.Microseconds()) / float64(max(len(seen.Times), 1)), err
	}
	_, err = f(time.Second) // fills caches and pools
	return f, c.leave, err
}

func post(path, body, contentType string) []byte {
	return fmt.Appendf(nil,
		"POST %s HTTP/1.1\r\nhost: bench\r\ncontent-type: %s\r\ncontent-length: %d\r\n\r\n%s", path,
		contentType, len(body), body)
}

// calling calls an endpoint of the large application.
func calling(name string) func(conn, i int) []byte {
	return func(int, int) []byte { return get("/app/" + name) }
}

func get(path string) []byte {
	return fmt.Appendf(nil, "GET %s HTTP/1.1\r\nhost: bench\r\n\r\n", path)
}

// writeTo writes values of one size, with a header.
func writeTo(path string, size int, header string) func(conn, i int) []byte {
	value := strings.Repeat("v", size)
	return func(n, i int) []byte {
		return fmt.Appendf(nil,
			"POST %s%d HTTP/1.1\r\nhost: bench\r\n%scontent-length: %d\r\n\r\n%s", path,
			peers.Key(n, i), header, size, value)
	}
}

// reading reads one value, with a header.
func reading(header string) func(conn, i int) []byte {
	text := []byte("GET /app/bench/0 HTTP/1.1\r\nhost: bench\r\n" + header + "\r\n")
	return func(int, int) []byte { return text }
}

// logTo writes, and readLog reads, by the logging app below a path.
func logTo(path string) func(conn, i int) []byte {
	return func(n, i int) []byte {
		return post(path+"/log/private", fmt.Sprintf(`{"id":%d,"msg":"%s"}`, peers.Key(n, i), value),
			"application/json")
	}
}

func readLog(path string) func(conn, i int) []byte {
	return func(int, int) []byte { return get(path + "/log/private?id=0") }
}

// anywhere requests keys all over a state of this size.
func anywhere(keys int, request func(key int) []byte) func(conn, i int) []byte {
	const stride = 2_654_435_761 // not a multiple of 2 or 5, so that every key is requested
	return func(conn, i int) []byte { return request((conn*7919 + i) * stride % keys) }
}

var value = strings.Repeat("v", valueSize)

func readKey(key int) []byte { return get(fmt.Sprintf("/app/bench/%d", key)) }

func writeKey(key int) []byte {
	return post(fmt.Sprintf("/app/bench/%d", key), value, "text/plain")
}
