// Package admission bounds the time that requests wait for the links between the nodes, and shares
// those links fairly. A Gate admits as many bytes as have lately passed in about a second. Further
// requests queue, and their callers take turns by bytes. The primary has a gate for writes that
// wait for their commit, and each backup has one for the requests that it forwards.
//
// Goroutines: none. A request waits on its own.
package admission

import (
	"context"
	"sync"
	"time"

	"concordat/ledger"
	"concordat/node/host/budget"
)

// Gate admits requests to one backlog. It is safe for concurrent use.
type Gate struct {
	started time.Time

	mu          sync.Mutex
	backlog     backlog
	uncommitted []heldWrite
	committed   ledger.TxID
}

// heldWrite is the share of a write that waits for its commit.
type heldWrite struct {
	id    ledger.TxID
	share share
}

// NewGate returns a gate that lets at most maxRequests through its queue at once.
func NewGate(maxRequests int) *Gate {
	return &Gate{started: time.Now(), backlog: backlog{
		maxRequests: maxRequests, express: map[budget.Caller]int{},
		callers: map[budget.Caller]*callerQueue{}, nextTurns: map[budget.Caller]uint64{},
	}}
}

// Permit is one request's part of a backlog; the zero value is none. It ends with Release, Passed
// or HoldUntil, and is used by one goroutine at a time.
type Permit struct {
	gate  *Gate
	share share
}

// Size returns the admitted bytes, 0 for no permit.
func (p *Permit) Size() int { return p.share.size }

// TryAdmit admits size bytes if there is room and no request waits.
func (g *Gate) TryAdmit(size int) (Permit, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.forgetIdleTime()
	return g.permit(g.backlog.tryAdd(size))
}

// TryAdmitFor is TryAdmit, and also admits a small request of a caller who has few others.
func (g *Gate) TryAdmitFor(caller budget.Caller, size int) (Permit, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.forgetIdleTime()
	return g.permit(g.backlog.tryAddFor(caller, size))
}

// TryAdmitVote admits size bytes before all that wait, unless the caller has many such under way.
func (g *Gate) TryAdmitVote(caller budget.Caller, size int) (Permit, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.forgetIdleTime()
	return g.permit(g.backlog.tryAddVote(caller, size))
}

// Await admits size bytes in the caller's turn. It returns false if ctx ends first.
func (g *Gate) Await(ctx context.Context, caller budget.Caller, size int) (Permit, bool) {
	w := &waiter{caller: caller, size: size, admitted: make(chan struct{})}
	g.mu.Lock()
	g.forgetIdleTime()
	g.backlog.enqueue(w)
	g.backlog.admitWaiters()
	g.mu.Unlock()
	select {
	case <-w.admitted:
	case <-ctx.Done():
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-w.admitted:
		return Permit{g, share{size: size}}, true
	default:
		g.backlog.cancel(w)
		g.backlog.admitWaiters()
		return Permit{}, false
	}
}

func (g *Gate) permit(s share, ok bool) (Permit, bool) {
	if !ok {
		return Permit{}, false
	}
	return Permit{g, s}, true
}

// forgetIdleTime lets the rate decay over a time without a backlog. The caller holds mu.
func (g *Gate) forgetIdleTime() {
	if g.backlog.requests == 0 {
		g.backlog.measure(0, time.Since(g.started))
	}
}

// Release ends the permit of a request whose bytes did not pass. It does nothing without a permit.
func (p *Permit) Release() { p.end(false) }

// Passed ends the permit of a request whose bytes have passed.
func (p *Permit) Passed() { p.end(true) }

func (p *Permit) end(passed bool) {
	g := p.gate
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if passed {
		g.backlog.measure(p.share.size, time.Since(g.started))
	}
	g.backlog.remove(p.share)
	g.backlog.admitWaiters()
	*p = Permit{}
}

// HoldUntil hands the permit over to a sequenced write, until Gate.Committed decides about that.
func (p *Permit) HoldUntil(id ledger.TxID) {
	g := p.gate
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.uncommitted = append(g.uncommitted, heldWrite{id, p.share})
	*p = Permit{}
	if g.isDecided(id) { // the commit came first
		g.releaseDecided()
	}
}

// Committed reports a new commit point. It does not block.
func (g *Gate) Committed(id ledger.TxID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.committed = id
	g.releaseDecided()
}

// isDecided reports whether a write is committed, or never will be.
func (g *Gate) isDecided(id ledger.TxID) bool {
	return id.Seqno <= g.committed.Seqno || id.View < g.committed.View
}

// releaseDecided ends the permits of the writes that are decided. The caller holds mu.
func (g *Gate) releaseDecided() {
	passed, left := 0, g.uncommitted[:0]
	for _, w := range g.uncommitted {
		if !g.isDecided(w.id) {
			left = append(left, w)
			continue
		}
		g.backlog.remove(w.share)
		if w.id.View == g.committed.View {
			passed += w.share.size
		}
	}
	if len(left) < len(g.uncommitted) {
		g.uncommitted = left
		g.backlog.measure(passed, time.Since(g.started))
		g.backlog.admitWaiters()
	}
}
