package peer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"concordat/consensus/channel"
	"concordat/ledger/base/silence"
)

// connPool holds the call connections to one node. It counts those in use, and keeps idle ones for
// a while. Each call has a connection to itself. So a slow call does not delay others, and a caller
// gives up by closing the connection.
type connPool struct {
	slots chan struct{} // one for each call that runs
	users int           // calls that run or wait; guarded by the manager's lock

	// mu is taken under the manager's lock. So its holder closes no connection, which takes that.
	mu   sync.Mutex
	idle []*callConn // the most recently used last
	mux  *muxConn    // of short calls; nil before the first
}

// callConn is the calling side of a connection. One goroutine reads from it until it ends.
type callConn struct {
	link     *admittedConn
	results  chan readResult // not read while the connection is idle
	closed   chan struct{}
	close    func()
	lastUsed time.Time
}

type readResult struct {
	kind    byte
	payload []byte
	err     error
}

func (m *Manager) dialCallConn(ctx context.Context, a Address) (*callConn, error) {
	l, err := m.dial(ctx, a, purposeCall)
	if err != nil {
		return nil, err
	}
	l.conn.SetWriteTimeout(callStallTimeout)
	c := &callConn{link: l, results: make(chan readResult), closed: make(chan struct{})}
	c.close = sync.OnceFunc(func() {
		close(c.closed)
		m.closeConn(l)
	})
	if !m.goTracked(c.readLoop) {
		c.close()
		return nil, ErrClosed
	}
	return c, nil
}

func (c *callConn) readLoop() {
	for {
		var r readResult
		r.kind, r.payload, r.err = c.link.conn.Read()
		select {
		case c.results <- r:
		case <-c.closed:
			return
		case <-c.link.m.ctx.Done():
			c.close()
			return
		}
		if r.err != nil {
			return
		}
	}
}

// isStale reports whether something happened to an idle connection.
func (c *callConn) isStale() bool {
	select {
	case <-c.results:
		return true
	default:
		return c.link.abortReason.Load() != 0
	}
}

// acquirePool finds the pool of a node. Call release when the call has ended.
func (m *Manager) acquirePool(a Address) (p *connPool, release func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	key := a.NodeID + "@" + a.Address
	if p = m.pools[key]; p == nil {
		p = &connPool{slots: make(chan struct{}, m.limits.Calls)}
		m.pools[key] = p
	}
	p.users++
	return p, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		p.users--
	}
}

// acquireSlot waits until one more call to a node may run. release must be called when it has
// ended.
func (m *Manager) acquireSlot(ctx context.Context,
	a Address) (p *connPool, release func(), err error) {
	p, releasePool := m.acquirePool(a)
	select {
	case p.slots <- struct{}{}:
		release = func() { <-p.slots; releasePool() }
	case <-ctx.Done():
		releasePool()
		return nil, nil, fmt.Errorf("%w: %w", ErrNotSent, context.Cause(ctx))
	case <-m.ctx.Done():
		release = releasePool
	}
	if m.ctx.Err() != nil {
		release()
		return nil, nil, fmt.Errorf("%w: %w", ErrNotSent, ErrClosed)
	}
	return p, release, nil
}

// takeIdle takes an idle connection that still works; nil when there is none.
func (p *connPool) takeIdle() *callConn {
	for {
		c := p.popIdle()
		if c == nil || !c.isStale() {
			return c
		}
		c.close()
	}
}

func (p *connPool) popIdle() (c *callConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.idle); n > 0 {
		c, p.idle = p.idle[n-1], p.idle[:n-1]
	}
	return c
}

func (p *connPool) putIdle(c *callConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.lastUsed = time.Now()
	p.idle = append(p.idle, c)
}

// expireIdle removes the connections that were not used since before. It reports whether none is
// left.
func (p *connPool) expireIdle(before time.Time) (expired []func(), empty bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.mux; t != nil && t.isIdleSince(before) {
		p.mux = nil
		if t.link != nil {
			expired = append(expired, func() { t.closeWithError(errUnused) })
		}
	}
	n := 0
	for n < len(p.idle) && p.idle[n].lastUsed.Before(before) {
		n++
	}
	for _, c := range p.idle[:n] {
		expired = append(expired, c.close)
	}
	p.idle = append([]*callConn(nil), p.idle[n:]...)
	return expired, len(p.idle) == 0 && p.mux == nil
}

var errUnused = errors.New("nobody used the connection")

// closeIdleConns closes idle call connections and forgets nodes that are not called any more.
func (m *Manager) closeIdleConns(now time.Time) {
	var expired []func()
	m.mu.Lock()
	for key, p := range m.pools {
		old, empty := p.expireIdle(now.Add(-m.limits.CallIdle))
		expired = append(expired, old...)
		if empty && p.users == 0 {
			delete(m.pools, key)
		}
	}
	m.mu.Unlock()
	for _, end := range expired {
		end()
	}
}

// Call sends a request to another node and passes each piece of the response to f, in order, on the
// caller's goroutine. f may keep the piece. Call works without SetPeers. An error of f ends the
// call and is returned. When ctx ends, the connection is closed and the handler at the other node
// is cancelled. A timer of package silence in ctx learns of each step of the dial, and of the bytes
// of the response as they arrive.
//
// Errors: *RemoteError if the other node answered with an error; ErrNotSent if the request did not
// get there; ErrInterrupted if that is unknown.
func (m *Manager) Call(ctx context.Context, a Address, k Kind, req []byte,
	f func(piece []byte) error) error {
	if len(req) > m.limits.MaxRequest {
		return fmt.Errorf("a request of %d bytes to another node, at most %d", len(req),
			m.limits.MaxRequest)
	}
	p, release, err := m.acquireSlot(ctx, a)
	if err != nil {
		return err
	}
	defer release()
	c := p.takeIdle()
	if c == nil {
		if c, err = m.dialCallConn(ctx, a); err != nil {
			return fmt.Errorf("%w: %w", ErrNotSent, err)
		}
	}
	m.counts.made.Add(1)
	stop := context.AfterFunc(ctx, func() { _ = c.link.conn.Close() })
	err = c.roundTrip(ctx, k, req, f)
	var answered *RemoteError
	if stop() && (err == nil || errors.As(err, &answered)) {
		p.putIdle(c)
		return err
	}
	c.close()
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w: %w", err, context.Cause(ctx))
	}
	return err
}

// CallOnce is Call on a new connection, which it closes. So it shows that the node can be dialled
// now. The response is cut to the length of an error's text.
func (m *Manager) CallOnce(ctx context.Context, a Address, k Kind,
	req []byte) (response []byte, err error) {
	c, err := m.dialCallConn(ctx, a)
	if err != nil {
		return nil, err
	}
	defer c.close()
	defer context.AfterFunc(ctx, c.close)()
	m.counts.made.Add(1)
	err = c.roundTrip(ctx, k, req, func(piece []byte) error {
		response = append(response, piece[:min(len(piece), maxErrorText-len(response))]...)
		return nil
	})
	return response, err
}

// roundTrip sends a request and reads its response to the end.
func (c *callConn) roundTrip(ctx context.Context, k Kind, req []byte, f func([]byte) error) error {
	c.link.conn.OnReceive(func(n int) { silence.Received(ctx, n) })
	defer c.link.conn.OnReceive(nil)
	message := append(make([]byte, 0, 1+len(req)), byte(k))
	err := c.link.conn.Write(wireRequest, append(message, req...))
	if err == nil {
		err = c.link.conn.Flush()
	}
	if err != nil { // the last bytes were not sent, so the other node lacks the whole request
		return fmt.Errorf("%w: %w", ErrNotSent, c.link.explainError(err))
	}
	for {
		r, err := c.nextMessage()
		if err != nil {
			return fmt.Errorf("%w: %w", ErrInterrupted, c.link.explainError(err))
		}
		switch r.kind {
		case wirePiece:
			if err := f(r.payload); err != nil {
				return err
			}
		case wireEnd:
			return nil
		case wireError:
			return &RemoteError{Text: strings.ToValidUTF8(string(r.payload[:min(len(r.payload),
				maxErrorText)]), "?")}
		default:
			c.link.m.metrics.Drop(channel.ReasonMalformed)
			return fmt.Errorf("%w: a message of kind %#x in a response", ErrInterrupted, r.kind)
		}
	}
}

func (c *callConn) nextMessage() (readResult, error) {
	select {
	case r := <-c.results:
		if r.err == nil && c.link.dropIfAborted() {
			return r, errPeerClosed
		}
		return r, r.err
	case <-c.closed:
		return readResult{}, errPeerClosed
	case <-c.link.m.ctx.Done():
		return readResult{}, ErrClosed
	}
}
