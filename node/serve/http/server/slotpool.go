package server

import (
	"crypto/sha256"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

// poolLimits are those of an interface.
type poolLimits struct {
	Soft, Hard      int // sessions: answered 503 above Soft, refused above Hard
	PerAddress      int // sessions of one address, answered 503 above it
	Memory          int // bytes
	Reserve         int // bytes beyond Memory; one client gets half of them at most
	EvictionTimeout time.Duration
}

// resourceKind is what is shared: sessions or memory.
type resourceKind int

const (
	resourceSessions resourceKind = iota
	resourceMemory
	numResources
)

// defaultEvictionTimeout is how long a session may wait before it can be evicted for another,
// unless limits say otherwise. For its first request it has a fifth of that, since clients send it
// as soon as they are connected.
const defaultEvictionTimeout = 10 * time.Second

// slotPool shares an interface's sessions, and its memory for large requests, among the addresses
// of its clients.
//
// While slots are free all clients get one, so all may come through one proxy. When none is free,
// a session that waits for its client is evicted for a new one. So an anonymous or slow client
// cannot keep others out. pickVictim chooses the session.
type slotPool struct {
	lim   poolLimits
	epoch time.Time
	now   func() time.Time

	mu     sync.Mutex
	slots  map[*sessionSlot]struct{}
	used   [numResources]int
	byAddr map[netip.Prefix]*[numResources]int // use of each address
	// byClient has the memory of each client.
	byClient map[clientID]int
	peak     int
	parked   int // sessions with a parked request
}

// clientID is a TLS certificate's hash, or else an address.
type clientID struct {
	certificate [sha256.Size]byte
	addr        netip.Prefix
}

// newSlotPool returns an empty pool, whose epoch is now.
func newSlotPool(lim poolLimits) *slotPool {
	return &slotPool{
		lim: lim, epoch: time.Now(), now: time.Now, slots: map[*sessionSlot]struct{}{},
		byAddr: map[netip.Prefix]*[numResources]int{}, byClient: map[clientID]int{},
	}
}

// sessionSlot is one session's share of a slotPool. The goroutine of an HTTP/1.1 connection calls
// markReading, markResponding and resumeRunning; those of HTTP/2 streams call startStream,
// startStreamResponse, resumeStream and Done.
type sessionSlot struct {
	pool     *slotPool
	addr     netip.Prefix
	close    func() error
	openedAt time.Duration // since the pool's epoch, like all times here
	rank     atomic.Int32
	state    atomic.Int64 // a time, shifted, and one of the states

	// The pool's lock guards the rest.
	client                         clientID
	usage                          [numResources]int
	runningStreams, sendingStreams int
	parked                         int // requests, see Session.Park
}

// States of a sessionSlot. A new one is in stateReading.
//
//	reading, responding → running      resumeRunning; the first stream that runs
//	running → reading                  markReading; no stream runs or sends
//	running → responding               markResponding; streams send, and none runs
//	reading ↔ responding               no stream runs, and the first sends or the last is done
//	reading, responding → evicted      evictUntilFits, which also closes the connection
//
// Invariant: a running session is evicted only if it is parked, so no work is cut off. Eviction
// swaps the state word atomically under the pool's lock. An HTTP/1.1 session resumes by the same
// compare-and-swap, and HTTP/2 streams change the word under that lock, so only one side wins.
const (
	stateRunning    = iota
	stateReading    // waits for a whole request, since the last one was answered
	stateResponding // waits for its client to take a response, or for other nodes
	stateEvicted    // the pool took its slot and closed its connection
	stateBits       = 2
)

// Ranks of sessions: the lowest is evicted first.
const (
	rankSilent int32 = iota // has not sent a whole request
	rankAnonymous
	rankRegistered // its caller is registered with the service
)

// acquireSlot takes a slot for a new connection, nil when there is none. When overCap is true, the
// session must be answered 503 and closed. The last result counts the evicted sessions.
func (p *slotPool) acquireSlot(from net.Addr,
	closer func() error) (slot *sessionSlot, overCap bool, evicted int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now().Sub(p.epoch)
	slot = &sessionSlot{pool: p, addr: clientPrefix(from), close: closer, openedAt: now}
	slot.client.addr = slot.addr
	slot.setState(stateReading, now)
	evicted = p.evictUntilFits(slot, resourceSessions, 1, min(p.lim.Soft, p.lim.Hard))
	if p.used[resourceSessions] >= p.lim.Hard {
		return nil, false, evicted
	}
	p.slots[slot] = struct{}{}
	slot.addUsage(resourceSessions, 1)
	p.peak = max(p.peak, p.used[resourceSessions])
	overCap = p.used[resourceSessions] > p.lim.Soft || p.byAddr[slot.addr][resourceSessions] >
		p.lim.PerAddress
	return slot, overCap, evicted
}

// clientPrefix returns the address of a client. With IPv6 it is the network of 64 bits, since each
// client has a whole one.
func clientPrefix(from net.Addr) netip.Prefix {
	tcp, ok := from.(*net.TCPAddr)
	if !ok {
		return netip.Prefix{}
	}
	ip := tcp.AddrPort().Addr().Unmap()
	// fails only without an address, and the zero prefix then stands for that
	prefix, _ := ip.Prefix(min(ip.BitLen(), 64))
	return prefix
}

// sessionCounts returns the number of open sessions, and the highest there has been.
func (p *slotPool) sessionCounts() (open, peak int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.used[resourceSessions], p.peak
}

// isFull reports whether all clients are over the cap, and not only those of one address.
func (p *slotPool) isFull() bool {
	open, _ := p.sessionCounts()
	return open > p.lim.Soft
}

// evictUntilFits evicts other sessions until n more fit below the limit, or none is evictable.
func (p *slotPool) evictUntilFits(requester *sessionSlot, w resourceKind,
	n, limit int) (evicted int) {
	for p.used[w]+n > limit {
		victim, state := p.pickVictim(requester, w, n, limit)
		if victim == nil {
			return evicted
		}
		if victim.state.CompareAndSwap(state, stateEvicted) { // otherwise it has just resumed
			victim.releaseLocked()
			_ = victim.close() // its goroutine ends either way
			evicted++
		}
	}
	return evicted
}

// pickVictim finds the session to evict: among those of the lowest rank, the one that
// has waited longest.
func (p *slotPool) pickVictim(requester *sessionSlot, w resourceKind,
	n, limit int) (victim *sessionSlot, state int64) {
	now := p.now().Sub(p.epoch)
	var rank int32
	for other := range p.slots {
		s, r := other.state.Load(), other.rank.Load()
		if other == requester || other.usage[w] == 0 ||
			!p.isEvictable(other, s, requester, w, n, limit, now) {
			continue
		}
		if victim == nil || r < rank || r == rank && s>>stateBits < state>>stateBits {
			victim, state, rank = other, s, r
		}
	}
	return victim, state
}

// isEvictable reports whether a session may be evicted. One whose caller is unknown may when
// its address has more than that of the new one, or when it has waited for long. One whose caller
// is known may only when it is idle and its address has more than half of everything.
func (p *slotPool) isEvictable(candidate *sessionSlot, state int64, requester *sessionSlot,
	w resourceKind, n, limit int, now time.Duration) bool {
	kind, rank := state&(1<<stateBits-1), candidate.rank.Load()
	idle := now-time.Duration(state>>stateBits) >= p.lim.EvictionTimeout
	switch {
	case w == resourceSessions && p.parked > limit/2 && candidate.isParkedLocked():
		return true
	case kind == stateRunning:
		return false
	case rank == rankRegistered:
		return kind == stateReading && idle && candidate.addr != requester.addr &&
			p.byAddr[candidate.addr][w] > limit/2
	case kind == stateResponding:
		return idle
	case rank == rankSilent && w == resourceSessions && now-candidate.openedAt >=
		p.lim.EvictionTimeout/5:
		return true
	}
	return now-candidate.openedAt >= p.lim.EvictionTimeout || p.byAddr[candidate.addr][w] >
		p.usedByAddr(requester.addr, w)+n
}

func (p *slotPool) usedByAddr(from netip.Prefix, w resourceKind) int {
	if u := p.byAddr[from]; u != nil {
		return u[w]
	}
	return 0
}

// release returns the session's slot and memory to the pool.
func (p *sessionSlot) release() {
	p.pool.mu.Lock()
	defer p.pool.mu.Unlock()
	p.releaseLocked()
}

func (p *sessionSlot) releaseLocked() {
	delete(p.pool.slots, p)
	p.setParkedLocked(0)
	for w, n := range p.usage {
		p.addUsage(resourceKind(w), -n)
	}
}

// addUsage adds n, which may be negative, to the counts.
func (p *sessionSlot) addUsage(w resourceKind, n int) {
	if n == 0 {
		return
	}
	by := p.pool.byAddr[p.addr]
	if by == nil {
		by = new([numResources]int)
		p.pool.byAddr[p.addr] = by
	}
	p.usage[w] += n
	p.pool.used[w] += n
	if by[w] += n; *by == [numResources]int{} {
		delete(p.pool.byAddr, p.addr)
	}
	if w == resourceMemory {
		if p.pool.byClient[p.client] += n; p.pool.byClient[p.client] == 0 {
			delete(p.pool.byClient, p.client)
		}
	}
}

// setClientCert names the session's client by its certificate, before the session takes memory.
func (p *sessionSlot) setClientCert(certificate []byte) {
	c := clientID{certificate: sha256.Sum256(certificate)}
	p.pool.mu.Lock()
	defer p.pool.mu.Unlock()
	p.client = c
}

// reserveMemory reserves n bytes of memory, evicting other sessions if necessary. It reports
// success.
func (p *sessionSlot) reserveMemory(n int) bool {
	p.pool.mu.Lock()
	defer p.pool.mu.Unlock()
	p.pool.evictUntilFits(p, resourceMemory, n, p.pool.lim.Memory)
	limit := p.pool.lim.Memory
	if reserve := p.pool.lim.Reserve; p.pool.byClient[p.client]+n <= reserve/2 {
		limit += reserve
	}
	if p.usage[resourceSessions] == 0 || p.pool.used[resourceMemory]+n > limit {
		return false
	}
	p.addUsage(resourceMemory, n)
	return true
}

// releaseMemory returns n bytes of memory to the pool.
func (p *sessionSlot) releaseMemory(n int) {
	p.pool.mu.Lock()
	defer p.pool.mu.Unlock()
	if p.usage[resourceSessions] > 0 { // otherwise all was returned at its eviction
		p.addUsage(resourceMemory, -n)
	}
}
