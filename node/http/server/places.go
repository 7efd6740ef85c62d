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
	Soft, Hard int // sessions: answered 503 above Soft, refused above Hard
	PerAddress int // sessions of one address, answered 503 above it
	Memory     int // bytes
	Reserve    int // bytes beyond Memory; one client gets half of them at most
	Patience   time.Duration
}

// resource is what is shared: sessions or memory.
type resource int

const (
	sessions resource = iota
	memory
	kinds
)

// defaultPatience is how long a session may wait when others want its place, unless limits say
// otherwise. For its first request it has a fifth of that, since clients send it as soon as they
// are connected.
const defaultPatience = 10 * time.Second

// pool shares an interface's sessions, and its memory for large requests, among the addresses of
// its clients.
//
// While places are free all clients get one, so all may come through one proxy. When none is free,
// a session that waits for its client loses its place to a new one. So an anonymous or slow client
// cannot keep others out. The method yields chooses the session.
type pool struct {
	lim   poolLimits
	epoch time.Time
	now   func() time.Time

	mu     sync.Mutex
	places map[*place]struct{}
	used   [kinds]int
	by     map[netip.Prefix]*[kinds]int // use of each address
	// byClient has the memory of each client.
	byClient map[clientID]int
	peak     int
}

// clientID is a TLS certificate's hash, or else an address.
type clientID struct {
	certificate [sha256.Size]byte
	from        netip.Prefix
}

// newPool makes a pool.
func newPool(lim poolLimits) *pool {
	return &pool{
		lim: lim, epoch: time.Now(), now: time.Now, places: map[*place]struct{}{},
		by: map[netip.Prefix]*[kinds]int{}, byClient: map[clientID]int{},
	}
}

// place belongs to one session. The goroutine of an HTTP/1.1 connection calls Wait, Send and
// Resume; those of HTTP/2 streams call Run, Answer and Done.
type place struct {
	pool  *pool
	from  netip.Prefix
	close func() error
	began time.Duration // since the pool's epoch, like all times here
	rank  atomic.Int32
	state atomic.Int64 // a time, shifted, and one of the states

	// The pool's lock guards the rest.
	client           clientID
	uses             [kinds]int
	running, sending int // streams
}

// States of a session. Only a waiting session ever loses its place, so no request is cut off while
// it runs.
const (
	running   = iota
	waiting   // for its client to send a whole request, since the last one was answered
	answering // for its client to take an answer, or for other nodes
	gone      // it lost its place
	stateBits = 2
)

// Ranks of sessions: the lowest loses its place first.
const (
	silent int32 = iota // has not sent a whole request
	heard
	known // its caller is registered with the service
)

// Enter takes a place for a new connection, nil when there is none. When over is true, the session
// must be answered 503 and closed. The last result counts the sessions that lost their places.
func (p *pool) Enter(from net.Addr, closer func() error) (entered *place, over bool, yielded int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now().Sub(p.epoch)
	entered = &place{pool: p, from: origin(from), close: closer, began: now}
	entered.client.from = entered.from
	entered.set(waiting, now)
	yielded = p.makeRoom(entered, sessions, 1, min(p.lim.Soft, p.lim.Hard))
	if p.used[sessions] >= p.lim.Hard {
		return nil, false, yielded
	}
	p.places[entered] = struct{}{}
	entered.use(sessions, 1)
	p.peak = max(p.peak, p.used[sessions])
	over = p.used[sessions] > p.lim.Soft || p.by[entered.from][sessions] > p.lim.PerAddress
	return entered, over, yielded
}

// origin returns the address of a client. With IPv6 it is the network of 64 bits, since each client
// has a whole one.
func origin(from net.Addr) netip.Prefix {
	tcp, ok := from.(*net.TCPAddr)
	if !ok {
		return netip.Prefix{}
	}
	ip := tcp.AddrPort().Addr().Unmap()
	// fails only without an address, and the zero prefix then stands for that
	prefix, _ := ip.Prefix(min(ip.BitLen(), 64))
	return prefix
}

// Sessions returns the number of open sessions, and the highest there has been.
func (p *pool) Sessions() (open, peak int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.used[sessions], p.peak
}

// makeRoom takes places from others until n more fit below the limit, or no session can lose its
// own.
func (p *pool) makeRoom(to *place, w resource, n, limit int) (yielded int) {
	for p.used[w]+n > limit {
		one, state := p.yields(to, w, n, limit)
		if one == nil {
			return yielded
		}
		if one.state.CompareAndSwap(state, gone) { // otherwise it has just gone on
			one.leave()
			_ = one.close() // its goroutine ends either way
			yielded++
		}
	}
	return yielded
}

// yields finds the session that loses its place: among those of the lowest rank, the one that has
// waited longest.
func (p *pool) yields(to *place, w resource, n, limit int) (one *place, state int64) {
	now := p.now().Sub(p.epoch)
	var rank int32
	for other := range p.places {
		s, r := other.state.Load(), other.rank.Load()
		if other == to || other.uses[w] == 0 || !p.mayYield(other, s, to, w, n, limit, now) {
			continue
		}
		if one == nil || r < rank || r == rank && s>>stateBits < state>>stateBits {
			one, state, rank = other, s, r
		}
	}
	return one, state
}

// mayYield reports whether a session may lose its place. One whose caller is unknown may when its
// address has more than that of the new one, or when it has waited for long. One whose caller is
// known may only when it is idle and its address has more than half of everything.
func (p *pool) mayYield(one *place, state int64, to *place, w resource, n, limit int,
	now time.Duration) bool {
	kind, rank := state&(1<<stateBits-1), one.rank.Load()
	idle := now-time.Duration(state>>stateBits) >= p.lim.Patience
	switch {
	case kind == running:
		return false
	case rank == known:
		return kind == waiting && idle && one.from != to.from && p.by[one.from][w] > limit/2
	case kind == answering:
		return idle
	case rank == silent && w == sessions && now-one.began >= p.lim.Patience/5:
		return true
	}
	return now-one.began >= p.lim.Patience || p.by[one.from][w] > p.usedBy(to.from, w)+n
}

func (p *pool) usedBy(from netip.Prefix, w resource) int {
	if u := p.by[from]; u != nil {
		return u[w]
	}
	return 0
}

// Leave gives back all that the session has.
func (p *place) Leave() {
	p.pool.mu.Lock()
	defer p.pool.mu.Unlock()
	p.leave()
}

func (p *place) leave() {
	delete(p.pool.places, p)
	for w, n := range p.uses {
		p.use(resource(w), -n)
	}
}

// use adds n, which may be negative, to the counts.
func (p *place) use(w resource, n int) {
	if n == 0 {
		return
	}
	by := p.pool.by[p.from]
	if by == nil {
		by = new([kinds]int)
		p.pool.by[p.from] = by
	}
	p.uses[w] += n
	p.pool.used[w] += n
	if by[w] += n; *by == [kinds]int{} {
		delete(p.pool.by, p.from)
	}
	if w == memory {
		if p.pool.byClient[p.client] += n; p.pool.byClient[p.client] == 0 {
			delete(p.pool.byClient, p.client)
		}
	}
}

// Identify names the session's client by its certificate, before the session takes memory.
func (p *place) Identify(certificate []byte) {
	c := clientID{certificate: sha256.Sum256(certificate)}
	p.pool.mu.Lock()
	defer p.pool.mu.Unlock()
	p.client = c
}

// Take asks for n bytes of memory.
func (p *place) Take(n int) bool {
	p.pool.mu.Lock()
	defer p.pool.mu.Unlock()
	p.pool.makeRoom(p, memory, n, p.pool.lim.Memory)
	limit := p.pool.lim.Memory
	if reserve := p.pool.lim.Reserve; p.pool.byClient[p.client]+n <= reserve/2 {
		limit += reserve
	}
	if p.uses[sessions] == 0 || p.pool.used[memory]+n > limit {
		return false
	}
	p.use(memory, n)
	return true
}

// Give returns n bytes.
func (p *place) Give(n int) {
	p.pool.mu.Lock()
	defer p.pool.mu.Unlock()
	if p.uses[sessions] > 0 { // otherwise all was returned when it lost its place
		p.use(memory, -n)
	}
}
