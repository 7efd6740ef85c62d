package peer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"concordat/consensus/channel"
)

// A multiplexed connection (mux) carries many short calls at the same time, so that they share
// system calls. It begins with a call of KindMux. After that every message begins with the id of
// its call, u32 little endian:
//
//	wireRequest  number, kind, request        a call
//	wireRequest  number                       the caller has given up
//	wirePiece    number, a part of the answer
//	wireEnd      number, the rest of it
//	wireError    number, text
const callIDSize = 4

// maxMuxRequest is the largest request on a mux. Longer ones would delay the others.
const maxMuxRequest = 64 << 10

// muxConn is the calling side of a mux. One goroutine opens it and reads, one writes, until it
// ends. mu guards the fields after it.
//
//	opening -> open           negotiateMux succeeds; ready is closed
//	opening -> failed         dial or negotiation fails; ready is closed, and link stays nil
//	open -> draining          a call is cancelled, and no message came since it began
//	open, draining -> ended   an I/O error, the idle timeout, or the last draining call ends
//
// Invariant: only an open mux takes calls. Each call in pending gets one result, unless its caller
// gives up first.
type muxConn struct {
	slots chan struct{} // one for each running call
	ready chan struct{} // closed when the mux is open, or could not be opened
	link  *admittedConn // link and out are set when ready is closed, unless opening failed
	out   *muxWriter

	received atomic.Uint64 // number of received messages

	mu         sync.Mutex
	lastCallID uint32 // the last id that a call got
	pending    map[uint32]*pendingCall
	lastUsed   time.Time
	draining   bool  // the mux takes no new calls, and ends with the last running one
	err        error // why the mux has ended
}

// pendingCall is a call on a mux that waits for its response.
type pendingCall struct {
	response []byte // owned by the reading goroutine until done
	done     chan error
}

// CallUnary sends a request that has a single response, from a handler of Config.ServeUnary. Short
// requests share one connection.
func (m *Manager) CallUnary(ctx context.Context, a Address, k Kind,
	req []byte) (response []byte, err error) {
	if len(req) <= maxMuxRequest {
		p, release := m.acquirePool(a)
		t, err := m.ensureMux(ctx, p, a)
		release()
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNotSent, err)
		}
		if response, err = t.roundTrip(ctx, k, req); !errors.Is(err, errMuxEnded) {
			return response, err
		}
	}
	err = m.Call(ctx, a, k, req, func(piece []byte) error {
		response = append(response, piece...)
		return nil
	})
	return response, err
}

// ensureMux returns the mux to a node. If there is none, it opens one and waits until it is open.
func (m *Manager) ensureMux(ctx context.Context, p *connPool, a Address) (*muxConn, error) {
	p.mu.Lock()
	t := p.mux
	first := t == nil || t.unusableReason() != nil
	if first {
		t = &muxConn{
			slots: make(chan struct{}, m.limits.MuxCalls), ready: make(chan struct{}),
			pending: map[uint32]*pendingCall{}, lastUsed: time.Now(),
		}
		p.mux = t
	}
	p.mu.Unlock() // must come before goTracked, which takes the manager's lock
	if first && !m.goTracked(func() { t.dialAndRead(m, a) }) {
		t.failOpen(ErrClosed)
	}
	select {
	case <-t.ready:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if t.link != nil {
		return t, nil // if it has ended meanwhile, its method roundTrip returns errMuxEnded
	}
	return nil, t.unusableReason()
}

// dialAndRead opens the mux, and reads until it ends.
func (mc *muxConn) dialAndRead(m *Manager, a Address) {
	ctx, cancel := context.WithTimeout(m.ctx, m.dialTimeout(purposeCall)+m.limits.PingTimeout)
	l, err := m.dial(ctx, a, purposeCall)
	if err == nil {
		if err = l.negotiateMux(ctx); err != nil {
			m.closeConn(l)
		}
	}
	cancel()
	if err != nil {
		mc.failOpen(err)
		return
	}
	mc.link, mc.out = l, newMuxWriter(l.conn)
	close(mc.ready)
	if m.goTracked(mc.writeLoop) {
		mc.readLoop()
	} else {
		mc.closeWithError(ErrClosed)
	}
}

// failOpen ends a mux that could not be opened.
func (mc *muxConn) failOpen(err error) {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	mc.err = err
	close(mc.ready)
}

// negotiateMux asks the other node to use this connection as a mux.
func (l *admittedConn) negotiateMux(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() { _ = l.conn.Close() })()
	// a node that reads nothing for so long counts as gone
	l.conn.SetWriteTimeout(l.m.limits.PingTimeout)
	err := l.conn.Write(wireRequest, []byte{byte(KindMux)})
	if err == nil {
		err = l.conn.Flush()
	}
	if err != nil {
		return l.explainError(err)
	}
	kind, text, err := l.conn.Read()
	switch {
	case err != nil:
		return l.explainError(err)
	case kind == wireError:
		return &RemoteError{Text: strings.ToValidUTF8(string(text[:min(len(text), maxErrorText)]),
			"?")}
	case kind != wireEnd:
		return fmt.Errorf("a message of kind %#x when a connection began", kind)
	}
	return nil
}

// unusableReason returns why the mux takes no new calls, nil if it does.
func (mc *muxConn) unusableReason() error {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	if mc.err == nil && mc.draining {
		return errMuxEnded
	}
	return mc.err
}

// errMuxEnded is returned for a mux that ended before it took the call.
var errMuxEnded = errors.New("the connection has ended")

// roundTrip sends a request and waits for its response.
func (mc *muxConn) roundTrip(ctx context.Context, k Kind, req []byte) ([]byte, error) {
	select {
	case mc.slots <- struct{}{}:
		defer func() { <-mc.slots }()
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ErrNotSent, context.Cause(ctx))
	}
	c := &pendingCall{done: make(chan error, 1)}
	callID, ok := mc.addCall(c)
	if !ok {
		return nil, errMuxEnded
	}
	received := mc.received.Load()
	mc.link.m.counts.made.Add(1)
	mc.out.enqueue(muxMessage{
		kind: wireRequest, callID: callID,
		payload: append(append(make([]byte, 0, 1+len(req)), byte(k)), req...),
	})
	select {
	case err := <-c.done:
		return c.response, err
	case <-ctx.Done():
		// this path may drop everything, and a new connection work
		if mc.received.Load() == received {
			mc.startDraining()
		}
		mc.out.enqueue(muxMessage{kind: wireRequest, callID: callID})
		mc.removeCall(callID)
		return nil, fmt.Errorf("%w: %w", ErrInterrupted, context.Cause(ctx))
	}
}

func (mc *muxConn) addCall(c *pendingCall) (callID uint32, ok bool) {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	if mc.err != nil || mc.draining {
		return 0, false
	}
	// ids repeat after 1<<32 calls
	for mc.lastCallID++; mc.pending[mc.lastCallID] != nil; mc.lastCallID++ {
	}
	mc.pending[mc.lastCallID], mc.lastUsed = c, time.Now()
	return mc.lastCallID, true
}

// removeCall ends a call and returns it, nil if the caller has given up.
func (mc *muxConn) removeCall(callID uint32) *pendingCall {
	mc.mu.Lock()
	c := mc.pending[callID]
	delete(mc.pending, callID)
	over := mc.draining && len(mc.pending) == 0
	mc.mu.Unlock()
	if over {
		mc.closeWithError(errUnused)
	}
	return c
}

func (mc *muxConn) startDraining() {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	mc.draining = true
}

func (mc *muxConn) writeLoop() {
	if err := mc.out.writeLoop(); err != nil {
		mc.closeWithError(err)
	}
}

func (mc *muxConn) readLoop() {
	for {
		kind, message, err := mc.link.conn.Read()
		if err == nil && mc.link.dropIfAborted() {
			err = errPeerClosed
		}
		if err == nil {
			mc.received.Add(1)
			err = mc.dispatchResponse(kind, message)
		}
		if err != nil {
			mc.closeWithError(err)
			return
		}
	}
}

// dispatchResponse passes a message to its call. An error ends the connection.
func (mc *muxConn) dispatchResponse(kind byte, message []byte) error {
	if len(message) < callIDSize || kind != wirePiece && kind != wireEnd && kind != wireError {
		mc.link.m.metrics.Drop(channel.ReasonMalformed)
		return fmt.Errorf("a message of kind %#x and %d bytes in answer to calls",
			kind, len(message))
	}
	callID, rest := binary.LittleEndian.Uint32(message), message[callIDSize:]
	if kind == wirePiece {
		mc.mu.Lock()
		defer mc.mu.Unlock()
		if c := mc.pending[callID]; c != nil { // until done, only this goroutine uses the response
			c.response = append(c.response, rest...)
		}
		return nil
	}
	c := mc.removeCall(callID)
	switch {
	case c == nil: // the caller has given up
	case kind == wireError:
		c.done <- &RemoteError{Text: strings.ToValidUTF8(string(rest[:min(len(rest),
			maxErrorText)]), "?")}
	case c.response == nil:
		c.response = rest
		c.done <- nil
	default:
		c.response = append(c.response, rest...)
		c.done <- nil
	}
	return nil
}

// closeWithError closes an open mux. It is unknown whether the other node carried out the running
// calls.
func (mc *muxConn) closeWithError(err error) {
	mc.mu.Lock()
	if mc.err == nil {
		mc.err = mc.link.explainError(err)
	}
	lost := mc.pending
	mc.pending = nil
	mc.mu.Unlock()
	mc.out.close()
	mc.link.m.closeConn(mc.link)
	for _, c := range lost {
		c.done <- fmt.Errorf("%w: %w", ErrInterrupted, mc.err)
	}
}

// isIdleSince reports whether the mux has had no calls since a time.
func (mc *muxConn) isIdleSince(since time.Time) bool {
	select {
	case <-mc.ready:
	default:
		return false
	}
	mc.mu.Lock()
	defer mc.mu.Unlock()
	return len(mc.pending) == 0 && mc.lastUsed.Before(since)
}
