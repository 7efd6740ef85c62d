// Package proxy is the network between the nodes of a test. Each node publishes the address of a
// proxy in front of its node-to-node interface. So every byte between two nodes passes here, and
// can be held back or delayed, separately for each direction of each pair.
//
// Connections are encrypted, so they do not show from which node they come. The kernel does: the
// other end is a socket, which belongs to one of our processes. That needs Linux, but no privilege.
//
// A cut direction holds bytes back, like a network that loses every packet: neither end is
// notified. When it heals, the held bytes arrive, unless the connections were reset, as by a
// firewall that forgot them.
package proxy

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// Net is the network. Its user numbers the nodes.
type Net struct {
	mu        sync.Mutex // guards the fields below
	state     map[[2]int]*direction
	nodes     map[int]*node
	conns     map[*link]bool
	strangers []string
	apart     time.Duration
}

// node is one end.
type node struct {
	listener net.Listener
	target   func() (string, error) // the address on which the node really listens
	pid      func() int
}

// direction is the state of the path from one node to another.
type direction struct {
	cut    bool
	delay  time.Duration
	change chan struct{} // closed at the next change
	bytes  int64
}

// New makes a network without faults.
func New() *Net {
	return &Net{state: map[[2]int]*direction{}, nodes: map[int]*node{}, conns: map[*link]bool{}}
}

// Apart makes a network in which everything between two nodes is delayed by this time, one way.
func Apart(by time.Duration) *Net {
	n := New()
	n.apart = by
	return n
}

// host is the address of all proxies. It is not the nodes' own, so a proxy never gets the address
// of a dead node, which clients and other proxies may still dial.
const host = "127.0.0.2"

// Listen opens the proxy of a node and returns the address to publish. It calls target for each
// connection, because the node has not started yet. pid returns the id of its process.
func (n *Net) Listen(id int, target func() (string, error), pid func() int) (string, error) {
	l, err := net.Listen("tcp", host+":0")
	if err != nil {
		return "", err
	}
	n.mu.Lock()
	n.nodes[id] = &node{listener: l, target: target, pid: pid}
	n.mu.Unlock()
	go n.accept(id, l, target) // ends when the listener is closed
	return l.Addr().String(), nil
}

func (n *Net) accept(id int, l net.Listener, target func() (string, error)) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go n.serve(id, c.(*net.TCPConn), target) // ends with the connection
	}
}

// serve carries one connection.
func (n *Net) serve(to int, c *net.TCPConn, target func() (string, error)) {
	defer c.Close()
	from, ok := n.dialer(c)
	if !ok {
		return
	}
	if n.waitOpen(from, to) != nil { // not even the first packet arrives
		return
	}
	address, err := target()
	if err != nil {
		return
	}
	s, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer s.Close()
	l := &link{from: from, to: to, a: c, b: s.(*net.TCPConn), done: make(chan struct{})}
	n.mu.Lock()
	n.conns[l] = true
	n.mu.Unlock()
	var both sync.WaitGroup
	both.Go(func() { n.carry(l, l.a, l.b, from, to) })
	both.Go(func() { n.carry(l, l.b, l.a, to, from) })
	both.Wait()
	n.mu.Lock()
	delete(n.conns, l)
	n.mu.Unlock()
}

// dialer returns the node that opened a connection, if it still has it.
func (n *Net) dialer(c net.Conn) (int, bool) {
	pid := ownerOf(c, slices.Collect(maps.Keys(n.byProcess())))
	id, ok := n.byProcess()[pid]
	if !ok && pid != 0 {
		command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		n.mu.Lock()
		n.strangers = append(n.strangers, strings.ReplaceAll(string(command), "\x00", " "))
		n.mu.Unlock()
	}
	return id, ok
}

// byProcess returns the nodes that have started, by the ids of their processes.
func (n *Net) byProcess() map[int]int {
	n.mu.Lock()
	defer n.mu.Unlock()
	ids := map[int]int{}
	for id, node := range n.nodes {
		if pid := node.pid(); pid != 0 {
			ids[pid] = id
		}
	}
	return ids
}

// link is one connection between two nodes.
type link struct {
	from, to int
	a, b     *net.TCPConn // of the node that dialled, and of the one that listens
	once     sync.Once
	done     chan struct{} // closed by reset
}

// reset ends the connection like a lost one, without closing it properly.
func (l *link) reset() {
	l.once.Do(func() {
		close(l.done)
		for _, c := range []*net.TCPConn{l.a, l.b} {
			_ = c.SetLinger(0)
			_ = c.Close()
		}
	})
}

// piece is the data of one read.
type piece struct {
	bytes []byte
	due   time.Time
	end   error // of the stream, after the bytes
}

// pieces is the number of pieces on their way in one direction of a connection. More wait in the
// kernel.
const pieces = 256

// carry moves bytes in one direction. It continues reading while earlier bytes are delayed.
func (n *Net) carry(l *link, from, to *net.TCPConn, src, dst int) {
	queue := make(chan piece, pieces)
	go func() { // ends with the connection
		defer close(queue)
		for {
			b := make([]byte, 64<<10)
			k, err := from.Read(b)
			p := piece{bytes: b[:k], due: time.Now().Add(n.of(src, dst).delay), end: err}
			select {
			case queue <- p:
			case <-l.done:
				return
			}
			if err != nil {
				return
			}
		}
	}()
	for p := range queue {
		if !n.pass(l, src, dst, p) {
			return
		}
		n.count(src, dst, len(p.bytes))
		if _, err := to.Write(p.bytes); err != nil {
			l.reset()
			return
		}
		switch {
		case errors.Is(p.end, io.EOF):
			_ = to.CloseWrite()
			return
		case p.end != nil:
			l.reset()
			return
		}
	}
}

// pass waits until a piece may continue. It returns false if the connection is gone.
func (n *Net) pass(l *link, src, dst int, p piece) bool {
	if wait := time.Until(p.due); wait > 0 {
		t := time.NewTimer(wait)
		defer t.Stop()
		select {
		case <-t.C:
		case <-l.done:
			return false
		}
	}
	for {
		d := n.of(src, dst)
		if !d.cut {
			return true
		}
		select {
		case <-d.change:
		case <-l.done:
			return false
		}
	}
}

// dialPatience bounds how long a connection waits for a cut to heal.
const dialPatience = 2 * time.Minute

func (n *Net) waitOpen(src, dst int) error {
	late := time.NewTimer(dialPatience)
	defer late.Stop()
	for {
		d := n.of(src, dst)
		if !d.cut {
			return nil
		}
		select {
		case <-d.change:
		case <-late.C:
			return errors.New("the cut did not heal")
		}
	}
}

// of returns a copy of a direction's state.
func (n *Net) of(src, dst int) direction {
	n.mu.Lock()
	defer n.mu.Unlock()
	return *n.at(src, dst)
}

// at returns a direction's state. The caller holds mu.
func (n *Net) at(src, dst int) *direction {
	d := n.state[[2]int{src, dst}]
	if d == nil {
		d = &direction{delay: n.apart, change: make(chan struct{})}
		n.state[[2]int{src, dst}] = d
	}
	return d
}

func (n *Net) set(src, dst int, f func(*direction)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	d := n.at(src, dst)
	f(d)
	close(d.change)
	d.change = make(chan struct{})
}

func (n *Net) count(src, dst, bytes int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.at(src, dst).bytes += int64(bytes)
}

// Cut holds back everything from one node to another.
func (n *Net) Cut(src, dst int) { n.set(src, dst, func(d *direction) { d.cut = true }) }

// Delay delays everything from one node to another.
func (n *Net) Delay(src, dst int, by time.Duration) {
	n.set(src, dst, func(d *direction) { d.delay = by })
}

// HealAll ends all cuts and delays.
func (n *Net) HealAll() {
	n.mu.Lock()
	var pairs [][2]int
	for p, d := range n.state {
		if d.cut || d.delay != 0 {
			pairs = append(pairs, p)
		}
	}
	n.mu.Unlock()
	for _, p := range pairs {
		n.set(p[0], p[1], func(d *direction) { d.cut, d.delay = false, 0 })
	}
}

// Reset ends all connections between two nodes.
func (n *Net) Reset(a, b int) {
	n.mu.Lock()
	var list []*link
	for l := range n.conns {
		if l.from == a && l.to == b || l.from == b && l.to == a {
			list = append(list, l)
		}
	}
	n.mu.Unlock()
	for _, l := range list {
		l.reset()
	}
}

// Bytes returns the number of bytes that passed from one node to another.
func (n *Net) Bytes(src, dst int) int64 { return n.of(src, dst).bytes }

// Strangers returns the command lines of the processes that connected and are no nodes. There
// should be none, because no cut would stop them.
func (n *Net) Strangers() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.strangers)
}

// Close ends the network.
func (n *Net) Close() error {
	n.mu.Lock()
	var closers []io.Closer
	for _, x := range n.nodes {
		closers = append(closers, x.listener)
	}
	var list []*link
	for l := range n.conns {
		list = append(list, l)
	}
	n.mu.Unlock()
	var errs []error
	for _, c := range closers {
		errs = append(errs, c.Close())
	}
	for _, l := range list {
		l.reset()
	}
	n.HealAll()
	return errors.Join(errs...)
}
