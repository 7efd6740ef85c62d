package peer

import (
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
)

// exchange is the serving side of a trunk. It has a goroutine for each call that ran at the same
// time, up to Limits.Short, and one that writes. The reading goroutine notes new calls and those
// that were given up. So these messages keep their order, and do not wait for a free goroutine.
type exchange struct {
	ctx      context.Context
	m        *Manager
	link     *link
	out      *outbox
	requests <-chan []byte
	workers  atomic.Int32
	idle     atomic.Int32

	mu      sync.Mutex
	running map[uint32]call
}

// call is a call whose caller still waits.
type call struct {
	ctx    context.Context
	cancel context.CancelFunc
}

// serveTrunk accepts a trunk, and answers its calls until the connection ends.
func (m *Manager) serveTrunk(ctx context.Context, l *link, requests <-chan []byte) {
	x := &exchange{
		ctx: ctx, m: m, link: l, out: newOutbox(l.conn), requests: requests,
		running: map[uint32]call{},
	}
	defer x.out.end()
	l.exchange.Store(x)
	if l.conn.Write(wireEnd, nil) != nil || l.conn.Flush() != nil {
		return
	}
	write := func() {
		if err := x.out.run(); err != nil {
			_ = l.conn.Close() // this ends the requests, too
		}
	}
	if m.start(write) {
		x.workers.Add(1)
		x.work()
	}
}

// enter notes a new call, or ends one whose caller has given up. It reports whether the message
// needs an answer.
func (x *exchange) enter(message []byte) (answer bool) {
	number := binary.LittleEndian.Uint32(message)
	if len(message) == numberSize {
		x.leave(number)
		x.out.drop(number)
		return false
	}
	ctx, cancel := context.WithCancel(x.ctx)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.running[number] = call{ctx, cancel}
	return true
}

func (x *exchange) leave(number uint32) {
	x.mu.Lock()
	c, ok := x.running[number]
	delete(x.running, number)
	x.mu.Unlock()
	if ok {
		c.cancel()
	}
}

func (x *exchange) work() {
	x.idle.Add(1)
	for req := range x.requests {
		if x.idle.Add(-1) == 0 && int(x.workers.Load()) < x.m.limits.Short {
			x.workers.Add(1)
			x.m.start(x.work)
		}
		x.answer(binary.LittleEndian.Uint32(req), Kind(req[numberSize]), req[numberSize+1:])
		x.idle.Add(1)
	}
}

// answer runs the handler of one call.
func (x *exchange) answer(number uint32, k Kind, req []byte) {
	x.mu.Lock()
	c, ok := x.running[number]
	x.mu.Unlock()
	if !ok { // the caller has given up
		return
	}
	defer x.leave(number)
	text, err := x.m.whole(c.ctx, x.link, k, req)
	switch {
	case c.ctx.Err() != nil: // the caller gave up, or this node stops: this is no answer
	case err != nil:
		x.out.put(letter{kind: wireError, number: number, payload: []byte(cut(err.Error()))})
	default:
		x.out.deliver(c.ctx, letter{kind: wireEnd, number: number, payload: text})
	}
}
