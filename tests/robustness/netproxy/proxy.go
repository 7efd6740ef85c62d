// Package netproxy is the network between the nodes of a test. Each node publishes the address of a
// proxy in front of its node-to-node interface. So every byte between two nodes passes here, and
// can be held back or delayed, separately for each direction of each pair.
//
// Connections are encrypted, so they do not show from which node they come. The kernel does: the
// other end is a socket, which belongs to one of our processes. That needs Linux, but no privilege.
//
// A cut direction holds bytes back, like a network that loses every packet: neither end is
// notified. When it heals, the held bytes arrive, unless the connections were reset, as by a
// firewall that forgot them.
package netproxy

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

	"concordat/tests/wan"
)

// Net is the network. Its user numbers the nodes.
type Net struct {
	mu             sync.Mutex // guards the fields below
	paths          map[[2]int]*pathState
	nodes          map[int]*nodeProxy
	conns          map[*proxiedConn]bool
	unknownDialers []string
	baseDelay      time.Duration
}

// nodeProxy is the listener in front of one node.
type nodeProxy struct {
	listener net.Listener
	dial     func() (net.Conn, error) // reaches the address on which the node really listens
	// One of these tells the node's connections from others.
	pid  func() int
	site *wan.Site
}

// pathState is the state of the path from one node to another.
type pathState struct {
	cut     bool
	delay   time.Duration
	changed chan struct{} // closed at the next change
	bytes   int64
}

// New makes a network without faults.
func New() *Net {
	return &Net{
		paths: map[[2]int]*pathState{}, nodes: map[int]*nodeProxy{}, conns: map[*proxiedConn]bool{},
	}
}

// NewWithLatency makes a network in which everything between two nodes is delayed by this time, one
// way.
func NewWithLatency(by time.Duration) *Net {
	n := New()
	n.baseDelay = by
	return n
}

// proxyHost is the address of all proxies. It is not the nodes' own, so a proxy never gets the
// address of a dead node, which clients and other proxies may still dial.
const proxyHost = "127.0.0.2"

// Listen opens the proxy of a node and returns the address to publish. It calls target for each
// connection, because the node has not started yet. pid returns the id of its process.
func (n *Net) Listen(id int, target func() (string, error), pid func() int) (string, error) {
	l, err := net.Listen("tcp", proxyHost+":0")
	if err != nil {
		return "", err
	}
	dial := func(address string) (net.Conn, error) { return net.Dial("tcp", address) }
	return n.add(id, &nodeProxy{listener: l, dial: targetDialer(dial, target), pid: pid}), nil
}

// ListenAt is Listen for a network in which the nodes are at sites. The proxy stands at the
// site, so each connection passes the links once, and comes from the address of its node.
func (n *Net) ListenAt(id int, target func() (string, error), site *wan.Site) (string, error) {
	l, err := site.Listen(firstProxyPort + id)
	if err != nil {
		return "", err
	}
	dial := targetDialer(site.Dial, target)
	return n.add(id, &nodeProxy{listener: l, dial: dial, site: site}), nil
}

// firstProxyPort is below the ports that the system hands out, so none is that of a dead node.
const firstProxyPort = 9000

func targetDialer(dial func(string) (net.Conn, error),
	target func() (string, error)) func() (net.Conn, error) {
	return func() (net.Conn, error) {
		address, err := target()
		if err != nil {
			return nil, err
		}
		return dial(address)
	}
}

// add returns the address of the new proxy.
func (n *Net) add(id int, p *nodeProxy) string {
	n.mu.Lock()
	n.nodes[id] = p
	n.mu.Unlock()
	go n.acceptLoop(id, p) // ends when the listener is closed
	return p.listener.Addr().String()
}

func (n *Net) acceptLoop(id int, p *nodeProxy) {
	for {
		c, err := p.listener.Accept()
		if err != nil {
			return
		}
		go n.proxyConn(id, c.(*net.TCPConn), p) // ends with the connection
	}
}

// proxyConn forwards one connection.
func (n *Net) proxyConn(to int, c *net.TCPConn, p *nodeProxy) {
	defer c.Close()
	identify := n.identifyDialer
	if p.site != nil {
		identify = n.identifySite
	}
	from, ok := identify(c)
	if !ok {
		return
	}
	if n.waitHealed(from, to) != nil { // not even the first packet arrives
		return
	}
	s, err := p.dial()
	if err != nil {
		return
	}
	defer s.Close()
	l := &proxiedConn{from: from, to: to, a: c, b: s.(*net.TCPConn), done: make(chan struct{})}
	n.mu.Lock()
	n.conns[l] = true
	n.mu.Unlock()
	var both sync.WaitGroup
	both.Go(func() { n.forwardStream(l, l.a, l.b, from, to) })
	both.Go(func() { n.forwardStream(l, l.b, l.a, to, from) })
	both.Wait()
	n.mu.Lock()
	delete(n.conns, l)
	n.mu.Unlock()
}

// identifyDialer returns the node that opened a connection, if it still has it.
func (n *Net) identifyDialer(c net.Conn) (int, bool) {
	pid := findPeerProcess(c, slices.Collect(maps.Keys(n.nodesByPID())))
	id, ok := n.nodesByPID()[pid]
	if !ok && pid != 0 {
		command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		n.mu.Lock()
		n.unknownDialers = append(n.unknownDialers, strings.ReplaceAll(string(command), "\x00",
			" "))
		n.mu.Unlock()
	}
	return id, ok
}

// identifySite returns the newest node at the site from which a connection comes.
func (n *Net) identifySite(c net.Conn) (int, bool) {
	from := c.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(n.nodes))) {
		if n.nodes[id].site.Addr == from {
			return id, true
		}
	}
	n.unknownDialers = append(n.unknownDialers, "a process at "+from.String())
	return 0, false
}

// nodesByPID returns the nodes that have started, by the ids of their processes.
func (n *Net) nodesByPID() map[int]int {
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

// proxiedConn is one connection between two nodes.
type proxiedConn struct {
	from, to int
	a, b     *net.TCPConn // of the node that dialled, and of the one that listens
	once     sync.Once
	done     chan struct{} // closed by reset
}

// reset ends the connection like a lost one, without closing it properly.
func (l *proxiedConn) reset() {
	l.once.Do(func() {
		close(l.done)
		for _, c := range []*net.TCPConn{l.a, l.b} {
			_ = c.SetLinger(0)
			_ = c.Close()
		}
	})
}

// delayedRead is the data of one read.
type delayedRead struct {
	bytes []byte
	due   time.Time
	end   error // of the stream, after the bytes
}

// maxQueuedReads is the number of reads on their way in one direction of a connection. More wait
// in the kernel.
const maxQueuedReads = 256

// forwardStream moves bytes in one direction. It continues reading while earlier bytes are delayed.
func (n *Net) forwardStream(l *proxiedConn, from, to *net.TCPConn, src, dst int) {
	queue := make(chan delayedRead, maxQueuedReads)
	go func() { // ends with the connection
		defer close(queue)
		for {
			b := make([]byte, 64<<10)
			k, err := from.Read(b)
			p := delayedRead{
				bytes: b[:k], due: time.Now().Add(n.pathSnapshot(src, dst).delay), end: err,
			}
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
		if !n.waitDeliverable(l, src, dst, p) {
			return
		}
		n.countBytes(src, dst, len(p.bytes))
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

// waitDeliverable waits until the data of a read is due and its direction is not cut. It returns
// false if the connection is gone.
func (n *Net) waitDeliverable(l *proxiedConn, src, dst int, p delayedRead) bool {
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
		d := n.pathSnapshot(src, dst)
		if !d.cut {
			return true
		}
		select {
		case <-d.changed:
		case <-l.done:
			return false
		}
	}
}

// dialTimeout bounds how long a connection waits for a cut to heal.
const dialTimeout = 2 * time.Minute

func (n *Net) waitHealed(src, dst int) error {
	timeout := time.NewTimer(dialTimeout)
	defer timeout.Stop()
	for {
		d := n.pathSnapshot(src, dst)
		if !d.cut {
			return nil
		}
		select {
		case <-d.changed:
		case <-timeout.C:
			return errors.New("the cut did not heal")
		}
	}
}

// pathSnapshot returns a copy of a direction's state.
func (n *Net) pathSnapshot(src, dst int) pathState {
	n.mu.Lock()
	defer n.mu.Unlock()
	return *n.pathLocked(src, dst)
}

// pathLocked returns a direction's state. The caller holds mu.
func (n *Net) pathLocked(src, dst int) *pathState {
	d := n.paths[[2]int{src, dst}]
	if d == nil {
		d = &pathState{delay: n.baseDelay, changed: make(chan struct{})}
		n.paths[[2]int{src, dst}] = d
	}
	return d
}

func (n *Net) updatePath(src, dst int, f func(*pathState)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	d := n.pathLocked(src, dst)
	f(d)
	close(d.changed)
	d.changed = make(chan struct{})
}

func (n *Net) countBytes(src, dst, bytes int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.pathLocked(src, dst).bytes += int64(bytes)
}

// Cut holds back everything from one node to another.
func (n *Net) Cut(src, dst int) { n.updatePath(src, dst, func(d *pathState) { d.cut = true }) }

// Delay delays everything from one node to another.
func (n *Net) Delay(src, dst int, by time.Duration) {
	n.updatePath(src, dst, func(d *pathState) { d.delay = by })
}

// HealAll ends all cuts and delays.
func (n *Net) HealAll() {
	n.mu.Lock()
	var pairs [][2]int
	for p, d := range n.paths {
		if d.cut || d.delay != 0 {
			pairs = append(pairs, p)
		}
	}
	n.mu.Unlock()
	for _, p := range pairs {
		n.updatePath(p[0], p[1], func(d *pathState) { d.cut, d.delay = false, 0 })
	}
}

// Reset ends all connections between two nodes.
func (n *Net) Reset(a, b int) {
	n.mu.Lock()
	var list []*proxiedConn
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
func (n *Net) Bytes(src, dst int) int64 { return n.pathSnapshot(src, dst).bytes }

// UnknownDialers returns the command lines of the processes that connected and are no nodes. There
// should be none, because no cut would stop them.
func (n *Net) UnknownDialers() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.unknownDialers)
}

// Close ends the network.
func (n *Net) Close() error {
	n.mu.Lock()
	var closers []io.Closer
	for _, x := range n.nodes {
		closers = append(closers, x.listener)
	}
	var list []*proxiedConn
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
