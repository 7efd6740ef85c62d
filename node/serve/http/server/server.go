package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"concordat/node/host/outputs"
)

// Config has what a Server needs beside its interfaces.
type Config struct {
	Handler Handler
	// RefuseBody, when set, may change the response to a request whose body is too large.
	RefuseBody func(req *Request, message string, resp *Response)
	// OnFull, when set, is called for each session that is refused because an interface is full.
	OnFull func()
	// ForcesHybrid, when set, is asked at each handshake of an interface without Hybrid. If it
	// reports true, the interface acts as one with it.
	ForcesHybrid func() bool
	// DemandsTLS13, when set, is asked at each handshake. If it reports true, TLS 1.2 is refused:
	// that sends the client's certificate in the clear, and has no hybrid key exchange.
	DemandsTLS13 func() bool
	Log          *slog.Logger
}

// Server accepts connections of any number of interfaces and hands their requests to one Handler.
type Server struct {
	cfg    Config
	ctx    context.Context // ends with Close; handlers see it
	cancel context.CancelFunc
	wg     sync.WaitGroup // accept loops and connections

	certs             serverCerts
	notices           sync.Map // path → func() []byte
	streamIdleTimeout time.Duration

	brokenResponses, invalidResponses outputs.LineLimiter

	mu struct {
		sync.Mutex
		closed    bool
		listeners map[net.Listener]struct{}
		conns     map[net.Conn]struct{}
		peak      int // most sessions at one time
		ifaces    map[string]*Interface
	}
}

// NewServer makes a server without listeners.
func NewServer(cfg Config) *Server {
	s := &Server{cfg: cfg, streamIdleTimeout: streamIdleTimeout}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.mu.listeners = map[net.Listener]struct{}{}
	s.mu.conns = map[net.Conn]struct{}{}
	s.mu.ifaces = map[string]*Interface{}
	return s
}

func (s *Server) logger() *slog.Logger {
	if s.cfg.Log != nil {
		return s.cfg.Log
	}
	return slog.Default()
}

// SetServiceCertificate makes interfaces with authority Service answer. Later calls replace the
// certificate for new connections.
func (s *Server) SetServiceCertificate(c *tls.Certificate) { s.certs.service.Store(c) }

// SetNodeCertificate sets the self-signed certificate for interfaces with authority Node.
func (s *Server) SetNodeCertificate(c *tls.Certificate) { s.certs.node.Store(c) }

// Certificate returns the certificate that an interface shows now, nil for none.
func (s *Server) Certificate(i *Interface) *x509.Certificate {
	if c := s.certs.forAuthority(i.Authority); c != nil {
		return c.Leaf
	}
	return nil
}

// Serve accepts on ln until Close; it returns nil after Close.
func (s *Server) Serve(ln net.Listener, iface *Interface) error {
	if err := s.registerListener(ln, iface); err != nil {
		return err
	}
	defer s.wg.Done()
	defer s.removeListener(ln)
	base := s.tlsConfig(iface)
	var backoff acceptBackoff
	for {
		nc, err := ln.Accept()
		if s.ctx.Err() != nil {
			if nc != nil {
				nc.Close() // the server is closing
			}
			return nil
		}
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return fmt.Errorf("accepting on interface %q: %w", iface.Name, err)
			}
			s.logger().Warn("accepting a connection", "interface", iface.Name, "err", err)
			backoff.wait(s.ctx)
			continue
		}
		backoff.reset()
		s.admitConn(nc, iface, base)
	}
}

var errServerClosed = errors.New("server is closed")

func (s *Server) registerListener(ln net.Listener, iface *Interface) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		return errServerClosed
	}
	if old, ok := s.mu.ifaces[iface.Name]; ok && old != iface {
		return fmt.Errorf("interface %q is served already", iface.Name)
	}
	iface.initSlotPool()
	s.mu.ifaces[iface.Name] = iface
	s.mu.listeners[ln] = struct{}{}
	s.wg.Add(1)
	return nil
}

func (s *Server) removeListener(ln net.Listener) {
	s.mu.Lock()
	delete(s.mu.listeners, ln)
	s.mu.Unlock()
	ln.Close() // nothing to do about it
}

// admitConn applies the session caps and starts the connection's goroutine.
func (s *Server) admitConn(nc net.Conn, iface *Interface, base *tls.Config) {
	ctx, cancel := context.WithCancel(s.ctx)
	slot, overCap, evicted := iface.slots.acquireSlot(nc.RemoteAddr(), func() error {
		cancel()
		return nc.Close()
	})
	if evicted > 0 {
		if _, ok := iface.fullWarnings.Allow(); ok {
			s.logger().Warn("the interface is full: sessions that wait for their clients make room for new ones", "interface", iface.Name)
		}
	}
	if slot == nil || overCap {
		iface.counters.refused.Add(1)
		if s.cfg.OnFull != nil && (slot == nil || iface.slots.isFull()) {
			s.cfg.OnFull()
		}
	}
	if slot == nil {
		cancel()
		nc.Close() // refused
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		cancel()
		nc.Close() // the server is closing
		slot.release()
		return
	}
	s.mu.conns[nc] = struct{}{}
	s.mu.peak = max(s.mu.peak, len(s.mu.conns))
	s.wg.Add(1)
	go func() {
		defer s.wg.Done()
		defer cancel()
		s.serveConn(ctx, nc, iface, base, slot, overCap)
	}()
}

func (s *Server) serveConn(ctx context.Context, nc net.Conn, iface *Interface, base *tls.Config,
	slot *sessionSlot, overCap bool) {
	defer func() {
		nc.Close() // nothing to do about it
		slot.release()
		s.mu.Lock()
		delete(s.mu.conns, nc)
		s.mu.Unlock()
	}()
	secure, chain, ok := s.handshakeTLS(nc, iface, base)
	if !ok {
		return
	}
	sess := NewSession(iface, nc.RemoteAddr().String(), nil)
	sess.slot = slot
	if len(chain) > 0 {
		sess.PeerDER, sess.PeerIssuers = chain[0], chain[1:]
		slot.setClientCert(sess.PeerDER)
	}
	if iface.HTTP2 {
		s.serveHTTP2(ctx, secure, sess, overCap)
		return
	}
	c := newConn(s, secure, sess)
	if overCap {
		c.rejectOverCap()
		return
	}
	c.serveRequests(ctx)
}

// Metrics counts sessions and refused requests per interface.
func (s *Server) Metrics() Metrics {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := Metrics{
		Active: int64(len(s.mu.conns)), Peak: int64(s.mu.peak),
		Interfaces: make(map[string]InterfaceMetrics, len(s.mu.ifaces)),
	}
	for name, i := range s.mu.ifaces {
		m.Interfaces[name] = i.snapshotMetrics()
	}
	return m
}

// Close stops accepting, closes every connection and waits for their goroutines.
func (s *Server) Close() error {
	s.cancel()
	s.mu.Lock()
	s.mu.closed = true
	for ln := range s.mu.listeners {
		ln.Close() // Serve returns either way
	}
	for nc := range s.mu.conns {
		nc.Close() // its goroutine ends either way
	}
	s.mu.Unlock()
	s.wg.Wait()
	return nil
}

// acceptBackoff slows an accept loop down while the process is out of file descriptors.
type acceptBackoff struct {
	delay time.Duration
}

const maxBackoff = time.Second

func (b *acceptBackoff) reset() { b.delay = 0 }

func (b *acceptBackoff) wait(ctx context.Context) {
	b.delay = min(max(2*b.delay, 5*time.Millisecond), maxBackoff)
	t := time.NewTimer(b.delay)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	}
}

func newConn(s *Server, nc net.Conn, sess *Session) *conn {
	sess.conn = &conn{
		srv: s, iface: sess.Interface, nc: nc, sess: sess, lim: sess.Interface.Limits,
		claim: memoryClaim{slot: sess.slot},
		buf:   make([]byte, readBufferSize), out: make([]byte, 0, writeBufferSize),
		betweenRequests: true,
	}
	return sess.conn
}

// rejectOverCap answers a session over the soft cap without reading a request.
func (c *conn) rejectOverCap() {
	setODataError(&c.resp, 503, "SessionCapExhausted", busyText)
	c.resp.NotExecuted = true
	c.resp.SetExecutedHeader()
	c.resp.announceClose()
	c.out = appendResponse(c.out, &c.resp, false)
	c.lingerAndClose()
}

const busyText = "Service is currently busy and unable to serve new connections"

// serverCerts are swapped while connections are being accepted.
type serverCerts struct {
	service, node atomic.Pointer[tls.Certificate]
}

func (c *serverCerts) forAuthority(a Authority) *tls.Certificate {
	switch a {
	case AuthorityService:
		return c.service.Load()
	case AuthorityNode:
		return c.node.Load()
	}
	return nil
}
