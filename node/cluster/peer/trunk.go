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

// A trunk is a connection that many short calls use at the same time, so that they share system
// calls. It begins with a call of KindTrunk. Nodes of older releases refuse that, and get a
// connection for each call. After that every message begins with the number of its call, u32 little
// endian:
//
//	wireRequest  number, kind, request        a call
//	wireRequest  number                       the caller has given up
//	wirePiece    number, a part of the answer
//	wireEnd      number, the rest of it
//	wireError    number, text
const numberSize = 4

// maxShort is the largest request on a trunk. Longer ones would delay the others.
const maxShort = 64 << 10

// trunk is the calling side. One goroutine opens it and reads, one writes, until it ends.
type trunk struct {
	places chan struct{} // one for each running call
	ready  chan struct{} // closed when the trunk is open, or could not be opened
	link   *link         // link and out are set when ready is closed, unless opening failed
	out    *outbox

	signs atomic.Uint64 // number of received messages

	mu      sync.Mutex
	last    uint32 // the last number that a call got
	open    map[uint32]*ask
	used    time.Time
	doubted bool  // the trunk takes no new calls, and ends with the last running one
	err     error // why the trunk has ended
}

// ask is one call.
type ask struct {
	answer []byte // owned by the reading goroutine until done
	done   chan error
}

// Ask sends a request whose answer comes whole, from Config.Answer. Short requests share one
// connection.
func (m *Manager) Ask(ctx context.Context, a Address, k Kind,
	req []byte) (answer []byte, err error) {
	if len(req) <= maxShort {
		p, leave := m.enter(a)
		t, err := m.trunk(ctx, p, a)
		leave()
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNotSent, err)
		}
		if t != nil {
			if answer, err = t.ask(ctx, k, req); !errors.Is(err, errOver) {
				return answer, err
			}
		}
	}
	err = m.Call(ctx, a, k, req, func(piece []byte) error {
		answer = append(answer, piece...)
		return nil
	})
	return answer, err
}

// trunk returns the trunk to a node. If there is none, it opens one and waits until it is open. For
// a node of an older release, it returns nil without an error. Such a node is asked again once the
// pool has forgotten its answer.
func (m *Manager) trunk(ctx context.Context, p *pool, a Address) (*trunk, error) {
	var refused *RemoteError
	p.mu.Lock()
	t := p.trunk
	first := t == nil || t.failure() != nil && !errors.As(t.failure(), &refused)
	if first {
		t = &trunk{
			places: make(chan struct{}, m.limits.Short), ready: make(chan struct{}),
			open: map[uint32]*ask{}, used: time.Now(),
		}
		p.trunk = t
	}
	p.mu.Unlock() // must come before start, which takes the manager's lock
	if first && !m.start(func() { t.run(m, a) }) {
		t.fail(ErrClosed)
	}
	select {
	case <-t.ready:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if t.link != nil {
		return t, nil // if it has ended meanwhile, its method ask returns errOver
	}
	err := t.failure()
	if errors.As(err, &refused) {
		return nil, nil
	}
	return nil, err
}

// run opens the trunk, and reads until it ends.
func (t *trunk) run(m *Manager, a Address) {
	ctx, cancel := context.WithTimeout(m.ctx, m.limits.Dial+m.limits.PingTimeout)
	l, err := m.dial(ctx, a, purposeCall)
	if err == nil {
		if err = l.agree(ctx); err != nil {
			m.abandon(l)
		}
	}
	cancel()
	if err != nil {
		t.fail(err)
		return
	}
	t.link, t.out = l, newOutbox(l.conn)
	close(t.ready)
	if m.start(t.write) {
		t.read()
	} else {
		t.end(ErrClosed)
	}
}

// fail ends a trunk that could not be opened.
func (t *trunk) fail(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.err = err
	close(t.ready)
}

// agree asks the other node to use this connection as a trunk.
func (l *link) agree(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() { _ = l.conn.Close() })()
	l.conn.SetStall(l.m.limits.PingTimeout) // a node that reads nothing for so long counts as gone
	err := l.conn.Write(wireRequest, []byte{byte(KindTrunk)})
	if err == nil {
		err = l.conn.Flush()
	}
	if err != nil {
		return l.err(err)
	}
	kind, text, err := l.conn.Read()
	switch {
	case err != nil:
		return l.err(err)
	case kind == wireError:
		return &RemoteError{Text: strings.ToValidUTF8(string(text[:min(len(text), maxErrorText)]),
			"?")}
	case kind != wireEnd:
		return fmt.Errorf("a message of kind %#x when a connection began", kind)
	}
	return nil
}

// failure returns why the trunk takes no new calls, nil if it does.
func (t *trunk) failure() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err == nil && t.doubted {
		return errOver
	}
	return t.err
}

// errOver is returned for a trunk that ended before it took the call.
var errOver = errors.New("the connection has ended")

// ask sends a request and waits for its answer.
func (t *trunk) ask(ctx context.Context, k Kind, req []byte) ([]byte, error) {
	select {
	case t.places <- struct{}{}:
		defer func() { <-t.places }()
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ErrNotSent, context.Cause(ctx))
	}
	c := &ask{done: make(chan error, 1)}
	number, ok := t.begin(c)
	if !ok {
		return nil, errOver
	}
	signs := t.signs.Load()
	t.link.m.counts.made.Add(1)
	t.out.put(letter{
		kind: wireRequest, number: number,
		payload: append(append(make([]byte, 0, 1+len(req)), byte(k)), req...),
	})
	select {
	case err := <-c.done:
		return c.answer, err
	case <-ctx.Done():
		if t.signs.Load() == signs { // this path may drop everything, and a new connection work
			t.doubt()
		}
		t.out.put(letter{kind: wireRequest, number: number})
		t.take(number)
		return nil, fmt.Errorf("%w: %w", ErrInterrupted, context.Cause(ctx))
	}
}

func (t *trunk) begin(c *ask) (number uint32, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err != nil || t.doubted {
		return 0, false
	}
	for t.last++; t.open[t.last] != nil; t.last++ { // numbers repeat after 1<<32 calls
	}
	t.open[t.last], t.used = c, time.Now()
	return t.last, true
}

// take ends a call and returns it, nil if the caller has given up.
func (t *trunk) take(number uint32) *ask {
	t.mu.Lock()
	c := t.open[number]
	delete(t.open, number)
	over := t.doubted && len(t.open) == 0
	t.mu.Unlock()
	if over {
		t.end(errUnused)
	}
	return c
}

func (t *trunk) doubt() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.doubted = true
}

func (t *trunk) write() {
	if err := t.out.run(); err != nil {
		t.end(err)
	}
}

func (t *trunk) read() {
	for {
		kind, message, err := t.link.conn.Read()
		if err == nil && t.link.dropped() {
			err = errHungUp
		}
		if err == nil {
			t.signs.Add(1)
			err = t.heard(kind, message)
		}
		if err != nil {
			t.end(err)
			return
		}
	}
}

// heard passes a message to its call. An error ends the connection.
func (t *trunk) heard(kind byte, message []byte) error {
	if len(message) < numberSize || kind != wirePiece && kind != wireEnd && kind != wireError {
		t.link.m.metrics.Drop(channel.ReasonMalformed)
		return fmt.Errorf("a message of kind %#x and %d bytes in answer to calls",
			kind, len(message))
	}
	number, rest := binary.LittleEndian.Uint32(message), message[numberSize:]
	if kind == wirePiece {
		t.mu.Lock()
		defer t.mu.Unlock()
		if c := t.open[number]; c != nil { // until done, only this goroutine uses the answer
			c.answer = append(c.answer, rest...)
		}
		return nil
	}
	c := t.take(number)
	switch {
	case c == nil: // the caller has given up
	case kind == wireError:
		c.done <- &RemoteError{Text: strings.ToValidUTF8(string(rest[:min(len(rest),
			maxErrorText)]), "?")}
	case c.answer == nil:
		c.answer = rest
		c.done <- nil
	default:
		c.answer = append(c.answer, rest...)
		c.done <- nil
	}
	return nil
}

// end closes an open trunk. It is unknown whether the other node carried out the running calls.
func (t *trunk) end(err error) {
	t.mu.Lock()
	if t.err == nil {
		t.err = t.link.err(err)
	}
	lost := t.open
	t.open = nil
	t.mu.Unlock()
	t.out.end()
	t.link.m.abandon(t.link)
	for _, c := range lost {
		c.done <- fmt.Errorf("%w: %w", ErrInterrupted, t.err)
	}
}

// unused reports whether the trunk has had no calls since a time.
func (t *trunk) unused(since time.Time) bool {
	select {
	case <-t.ready:
	default:
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.open) == 0 && t.used.Before(since)
}
