package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/node/tools/develop/load"
	"concordat/tests/bench/hardware"
	"concordat/tests/bench/peers"
)

// scenario is a service with the rows that are measured on it.
type scenario struct {
	name    string
	options serviceOptions
	prepare func(*benchService) error // once the service is open; nil for nothing
	rows    []benchRow
}

// benchRow is one benchmarked path: a kind of request, or any other figure.
type benchRow struct {
	name        string
	shapes      []peers.Shape // how load is sent; the gate uses the first
	request     func(conn, i int) []byte
	atBackup    bool // sent to a backup
	awaitCommit bool // the clock stops only when everything is committed
	// dial opens special connections; nil for ordinary ones.
	dial func(c *serverProcess, r benchRow, n int) (load.Caller, error)
	// figure measures something else than load.
	figure   func(*benchService) (measureFunc, error)
	unit     string  // of what is counted; "" is CPU time
	maxRatio float64 // now ÷ before; 0 is maxCPURatio
}

// measureFunc takes one measurement.
type measureFunc func(length time.Duration) (float64, error)

// Units.
const (
	unitCPU          = "µs CPU"
	unitElapsed      = "µs"
	unitP99          = "µs, 99th percentile"
	unitSnapshotSize = "× the snapshot's size"
)

// valueSize is the size of every written value, keySpace the number of keys.
const (
	valueSize = peers.ValueSize
	keySpace  = peers.KeySpace
)

var (
	manyConns = peers.Connections(64)
	pipelined = peers.Shape{Connections: 8, Depth: 32}
)

// isSelected reports whether the name of a system begins like one in the list.
func isSelected(name, list string) bool {
	return slices.ContainsFunc(strings.Split(list, ","), func(prefix string) bool {
		return strings.HasPrefix(name, prefix)
	})
}

// filterRows keeps the rows whose names begin so, or all if the scenario's name does.
func (p scenario) filterRows(prefix string) scenario {
	if isSelected(p.name, prefix) {
		return p
	}
	var rows []benchRow
	for _, r := range p.rows {
		if strings.HasPrefix(r.name, prefix) {
			rows = append(rows, r)
		}
	}
	p.rows = rows
	return p
}

func (p scenario) startPrepared() (*benchService, error) {
	s, err := startService(p.options)
	if err == nil && p.prepare != nil {
		if err = p.prepare(s); err != nil {
			_ = s.stop()
		}
	}
	return s, err
}

// asPeer makes a scenario measurable like another system. With a number of nodes, it has so many.
func (p scenario) asPeer() peers.Peer {
	return peers.Peer{Name: p.name, Start: func(nodes int) (*peers.Target, error) {
		if nodes > 0 {
			p.options.nodes = nodes
		}
		s, err := p.startPrepared()
		if err != nil {
			return nil, err
		}
		t := &peers.Target{Servers: s.pids(), Stop: func() { _ = s.stop() }}
		for _, r := range p.rows {
			t.Operations = append(t.Operations, r.asOperation(s))
		}
		return t, nil
	}}
}

func (r benchRow) asOperation(s *benchService) peers.Operation {
	c := s.nodes[0]
	if r.atBackup {
		c = s.nodes[len(s.nodes)-1]
	}
	op := peers.Operation{
		Name: r.name, Shapes: r.shapes, Dial: c.requestDialer(r.request),
		Unit: r.unit,
	}
	if r.dial != nil {
		op.Dial = func(n int) (load.Caller, error) { return r.dial(c, r, n) }
	}
	if r.awaitCommit {
		op.WaitCommitted = s.nodes[0].waitCommitted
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

// callerPool holds the open connections for a row.
type callerPool struct {
	callers []load.Caller
	depth   int
}

func (s *benchService) connectCallers(r benchRow) (*callerPool, error) {
	list, err := peers.Connect(r.asOperation(s), r.shapes[0].Connections)
	c := &callerPool{list, r.shapes[0].Depth}
	if err != nil {
		c.closeAll()
	}
	return c, err
}

func (c *callerPool) runClosedLoop(length time.Duration) (load.Sample, error) {
	return load.ClosedLoop(c.callers, c.depth, length)
}

func (c *callerPool) closeAll() {
	for _, x := range c.callers {
		x.Close()
	}
}

// prepareRow prepares one row. The figure of a request is what it costs all nodes, or the time it
// takes.
func (s *benchService) prepareRow(r benchRow) (f measureFunc, done func(), err error) {
	if r.figure != nil {
		f, err = r.figure(s)
		return f, func() {}, err
	}
	c, err := s.connectCallers(r)
	if err != nil {
		return nil, nil, err
	}
	f = func(length time.Duration) (float64, error) {
		before := hardware.CPU(s.pids()...)
		sample, err := c.runClosedLoop(length)
		used := hardware.CPU(s.pids()...) - before
		switch r.unit {
		case unitElapsed:
			used = sample.Took
		case unitP99:
			return sample.Percentile(99), err
		}
		return float64(used.Microseconds()) / float64(max(len(sample.Times), 1)), err
	}
	_, err = f(time.Second) // fills caches and pools
	return f, c.closeAll, err
}

func postRequest(path, body, contentType string) []byte {
	return fmt.Appendf(nil,
		"POST %s HTTP/1.1\r\nhost: bench\r\ncontent-type: %s\r\ncontent-length: %d\r\n\r\n%s", path,
		contentType, len(body), body)
}

// callRequests calls an endpoint of the large application.
func callRequests(name string) func(conn, i int) []byte {
	return func(int, int) []byte { return getRequest("/app/" + name) }
}

func getRequest(path string) []byte {
	return fmt.Appendf(nil, "GET %s HTTP/1.1\r\nhost: bench\r\n\r\n", path)
}

// writeRequests writes values of one size, with a header.
func writeRequests(path string, size int, header string) func(conn, i int) []byte {
	value := strings.Repeat("v", size)
	return func(n, i int) []byte {
		return fmt.Appendf(nil,
			"POST %s%d HTTP/1.1\r\nhost: bench\r\n%scontent-length: %d\r\n\r\n%s", path,
			peers.Key(n, i), header, size, value)
	}
}

// readRequests reads one value, with a header.
func readRequests(header string) func(conn, i int) []byte {
	text := []byte("GET /app/bench/0 HTTP/1.1\r\nhost: bench\r\n" + header + "\r\n")
	return func(int, int) []byte { return text }
}

// logWriteRequests writes, and logReadRequests reads, by the logging app below a path.
func logWriteRequests(path string) func(conn, i int) []byte {
	return func(n, i int) []byte {
		return postRequest(path+"/log/private", fmt.Sprintf(`{"id":%d,"msg":"%s"}`, peers.Key(n, i), benchValue),
			"application/json")
	}
}

func logReadRequests(path string) func(conn, i int) []byte {
	return func(int, int) []byte { return getRequest(path + "/log/private?id=0") }
}

// scatteredRequests requests keys all over a state of this size.
func scatteredRequests(keys int, request func(key int) []byte) func(conn, i int) []byte {
	return func(conn, i int) []byte { return request(scatter(conn*7919+i, keys)) }
}

// scatter maps consecutive numbers to keys that are far apart.
func scatter(n, keys int) int {
	const stride = 2_654_435_761 // a prime, so that every key has its turn
	return n * stride % keys
}

var benchValue = strings.Repeat("v", valueSize)

func readKeyRequest(key int) []byte { return getRequest(fmt.Sprintf("/app/bench/%d", key)) }

func writeKeyRequest(key int) []byte {
	return postRequest(fmt.Sprintf("/app/bench/%d", key), benchValue, "text/plain")
}
