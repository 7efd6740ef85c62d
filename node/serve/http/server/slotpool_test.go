package server

import (
	"net"
	"sync"
	"testing"
	"time"

	"concordat/tests/fixture"
)

type poolFixture struct {
	*slotPool
	t    *testing.T
	time time.Time
	gone map[*sessionSlot]bool
}

func newPoolFixture(t *testing.T, lim poolLimits) *poolFixture {
	if lim.PerAddress == 0 {
		lim.PerAddress = lim.Soft
	}
	lim.EvictionTimeout = evictionTimeout
	h := &poolFixture{slotPool: newSlotPool(lim), t: t, gone: map[*sessionSlot]bool{}}
	h.time = h.epoch
	h.now = func() time.Time { return h.time }
	return h
}

// enter opens a session from an address. It returns nil when the session is refused or answered
// 503.
func (h *poolFixture) enter(from string) (entered *sessionSlot) {
	h.t.Helper()
	var made *sessionSlot
	made, overCap, _ := h.acquireSlot(tcpAddr(from), func() error {
		h.gone[made] = true
		return nil
	})
	if made != nil && overCap {
		made.release()
		return nil
	}
	return made
}

func (h *poolFixture) fill(n int, from string, as func(*sessionSlot)) (all []*sessionSlot) {
	h.t.Helper()
	for range n {
		p := h.enter(from)
		if p == nil {
			h.t.Fatalf("no place for one of %d sessions from %s", n, from)
		}
		if as != nil {
			as(p)
		}
		all = append(all, p)
	}
	return all
}

// asRegistered puts a session between two requests of a user.
func asRegistered(p *sessionSlot) {
	p.resumeRunning()
	p.markRequestReceived()
	p.markRegistered()
	p.markReading(p.pool.now())
}

// asAnonymous puts it between two requests of an anonymous client.
func asAnonymous(p *sessionSlot) {
	p.resumeRunning()
	p.markRequestReceived()
	p.markReading(p.pool.now())
}

const (
	evictionTimeout     = defaultEvictionTimeout
	firstRequestTimeout = evictionTimeout / 5
)

const crowd, other, proxy = "10.0.0.1", "10.0.0.2", "10.0.0.3"

// When all slots are taken, which session is evicted for which.
func TestWhichSessionIsEvicted(t *testing.T) {
	running := func(p *sessionSlot) { p.resumeRunning() }
	sending := func(p *sessionSlot) {
		asAnonymous(p)
		p.resumeRunning()
		p.markResponding(p.pool.now())
	}
	for _, tt := range []struct {
		name  string
		as    func(*sessionSlot)
		after time.Duration
		from  string
		enter bool
	}{
		{"silent clients, at once, for another address", nil, 0, other, true},
		{"silent clients, at once, for their own", nil, time.Second, crowd, false},
		{"silent clients, soon, for their own", nil, firstRequestTimeout, crowd, true},
		{"anonymous clients, for another address", asAnonymous, 0, other, true},
		{"anonymous clients, soon, for their own", asAnonymous, firstRequestTimeout, crowd, false},
		{"anonymous clients, later, for their own", asAnonymous, evictionTimeout, crowd, true},
		{"clients that do not take answers, soon", sending, firstRequestTimeout, other, false},
		{"clients that do not take answers, later", sending, evictionTimeout, other, true},
		{"requests that run", running, time.Hour, other, false},
		{"known callers that were active just now", asRegistered, firstRequestTimeout, other, false},
		{"known callers that do nothing, for another address", asRegistered, evictionTimeout, other, true},
		{"known callers that do nothing, for their own", asRegistered, evictionTimeout, crowd, false},
	} {
		h := newPoolFixture(t, poolLimits{Soft: 10, Hard: 12})
		h.fill(10, crowd, tt.as)
		h.time = h.time.Add(tt.after)
		if got := h.enter(tt.from) != nil; got != tt.enter || len(h.gone) > 1 ||
			(len(h.gone) == 1) != tt.enter {
			t.Errorf("%s: entered %v, %d made room", tt.name, got, len(h.gone))
		}
	}
}

// Idle sessions of known callers are evicted until other addresses have half, never more.
func TestOneAddressLeavesHalf(t *testing.T) {
	h := newPoolFixture(t, poolLimits{Soft: 10, Hard: 12})
	h.fill(10, proxy, asRegistered)
	h.time = h.time.Add(time.Hour)
	h.fill(5, other, asRegistered)
	if h.enter(other) != nil || h.byAddr[clientPrefix(tcpAddr(proxy))][resourceSessions] != 5 {
		t.Errorf("%d sessions made room", len(h.gone))
	}
}

// An address that brings all clients gets all slots. No session is evicted before they are
// full.
func TestSingleProxyMayUseAllSlots(t *testing.T) {
	h := newPoolFixture(t, poolLimits{Soft: 1000, Hard: 1010, Memory: 1 << 30})
	for _, p := range h.fill(1000, "127.0.0.1", asRegistered) {
		if !p.reserveMemory(1 << 20) {
			t.Fatal("a client of the proxy gets no memory")
		}
	}
	if open, peak := h.sessionCounts(); open != 1000 || peak != 1000 || len(h.gone) > 0 {
		t.Errorf("%d open, %d made room", open, len(h.gone))
	}
}

// Silent sessions go first, then anonymous ones, then known ones. Within a rank, the one that has
// waited longest goes first.
func TestLowestRankIsEvictedFirst(t *testing.T) {
	h := newPoolFixture(t, poolLimits{Soft: 4, Hard: 4})
	wait := func(as func(*sessionSlot)) *sessionSlot {
		h.time = h.time.Add(time.Second)
		return h.fill(1, crowd, as)[0]
	}
	order := []*sessionSlot{nil, nil, nil, wait(asRegistered)}
	order[2], order[0], order[1] = wait(asAnonymous), wait(nil), wait(nil)
	h.time = h.time.Add(time.Hour)
	for i, next := range order[:3] {
		if h.fill(1, other, asRegistered); !h.gone[next] || len(h.gone) != i+1 {
			t.Fatalf("%d made room, not the one whose turn it was", len(h.gone))
		}
	}
}

// All sessions above the soft cap are evicted, so that the new one is served, not answered
// 503.
func TestAFullHardCapIsCleared(t *testing.T) {
	h := newPoolFixture(t, poolLimits{Soft: 10, Hard: 15})
	for range 20 {
		h.acquireSlot(tcpAddr(crowd), func() error { return nil })
	}
	if open, _ := h.sessionCounts(); open != 15 {
		t.Fatalf("%d open", open)
	}
	if h.enter(other) == nil {
		t.Error("nobody made room")
	}
	if open, _ := h.sessionCounts(); open != 10 {
		t.Errorf("%d open", open)
	}
	low := newPoolFixture(t, poolLimits{Soft: 1000, Hard: 5})
	low.fill(5, crowd, nil)
	if low.enter(other) == nil {
		t.Error("nobody made room below a hard cap that is lower than the soft one")
	}
}

// The operator's bound holds even while slots are free.
func TestPerAddress(t *testing.T) {
	h := newPoolFixture(t, poolLimits{Soft: 10, Hard: 12, PerAddress: 3})
	h.fill(3, crowd, asRegistered)
	if h.enter(crowd) != nil || h.enter(other) == nil {
		t.Error("the bound does not hold for this address alone")
	}
	h.fill(3, "2001:db8::1", nil)
	if h.enter("2001:db8::2:0:0:1") != nil || h.enter("2001:db8:0:1::1") == nil {
		t.Error("one network of 64 bits is one address")
	}
}

// Unfinished requests of the address with the most memory lose it. A session that lost its memory
// does not return it twice.
func TestMemory(t *testing.T) {
	h := newPoolFixture(t, poolLimits{Soft: 10, Hard: 12, Memory: 100})
	hogs := h.fill(4, crowd, nil)
	for _, p := range hogs {
		if !p.reserveMemory(25) {
			t.Fatal("no memory although there is some")
		}
	}
	late := h.fill(1, crowd, nil)[0]
	if late.reserveMemory(1) {
		t.Error("more memory than there is")
	}
	one := h.fill(1, other, nil)[0]
	if !one.reserveMemory(30) || len(h.gone) != 2 || h.used[resourceMemory] != 80 {
		t.Fatalf("%d made room, %d bytes are taken", len(h.gone), h.used[resourceMemory])
	}
	for _, p := range hogs {
		p.releaseMemory(25)
		if h.gone[p] && (p.resumeRunning() || p.reserveMemory(1)) {
			t.Error("a session that made room goes on")
		}
		p.release()
	}
	one.release()
	late.release()
	if h.used != [numResources]int{} || len(h.byAddr) > 0 || len(h.slots) > 0 {
		t.Errorf("left behind: %v %v", h.used, h.byAddr)
	}
}

// A session with several streams runs while one of them does.
func TestStreams(t *testing.T) {
	h := newPoolFixture(t, poolLimits{Soft: 1, Hard: 1})
	p := h.fill(1, crowd, nil)[0]
	p.startStream()
	p.startStream()
	p.startStreamResponse()
	h.time = h.time.Add(time.Hour)
	if h.enter(other) != nil {
		t.Error("a session yields although a request runs")
	}
	p.startStreamResponse()
	p.Done()
	if h.enter(other) != nil {
		t.Error("a session yields while its client takes an answer")
	}
	p.Done()
	if h.enter(other) == nil || p.startStream() {
		t.Error("a session keeps its place, or runs without one")
	}
}

// A session that resumes while others want its slot is either evicted or runs, never both.
func TestRunningSessionIsNeverEvicted(t *testing.T) {
	pool := newSlotPool(poolLimits{
		Soft: 1, Hard: 1, PerAddress: 1, EvictionTimeout: evictionTimeout,
	})
	for range 2000 {
		p, _, _ := pool.acquireSlot(tcpAddr(crowd), func() error { return nil })
		p.markReading(time.Now().Add(-time.Hour))
		p.openedAt = -time.Hour
		var took *sessionSlot
		var ran bool
		var both sync.WaitGroup
		both.Go(func() {
			took, _, _ = pool.acquireSlot(tcpAddr(crowd), func() error { return nil })
		})
		both.Go(func() { ran = p.resumeRunning() })
		both.Wait()
		if ran == (took != nil) {
			t.Fatalf("ran %v, made room %v", ran, took != nil)
		}
		p.release()
		if took != nil {
			took.release()
		}
	}
}

// An HTTP/2 body may take longer than the eviction timeout. While bytes move, its session is not
// idle, whether a user sends the body or an anonymous client reads it.
func TestStreamProgressDelaysEviction(t *testing.T) {
	for name, as := range map[string]func(*sessionSlot){
		"sent by a user":       asRegistered,
		"read by a stranger":   func(p *sessionSlot) { p.startStream(); p.startStreamResponse() },
		"sent by a stranger":   asAnonymous,
		"a user who is silent": asRegistered,
	} {
		h := newPoolFixture(t, poolLimits{Soft: 2, Hard: 2})
		all := h.fill(2, proxy, as)
		for range 3 {
			h.time = h.time.Add(evictionTimeout / 2)
			for _, p := range all {
				if name != "a user who is silent" {
					p.recordProgress(h.time)
				}
			}
		}
		yields := name == "sent by a stranger" || name == "a user who is silent"
		fixture.Equal(t, h.enter(other) != nil, yields, name, "it makes room")
	}
}

func tcpAddr(ip string) net.Addr { return &net.TCPAddr{IP: net.ParseIP(ip), Port: 1} }

func TestTheReserveIsForClientsThatHaveLittle(t *testing.T) {
	h := newPoolFixture(t, poolLimits{Soft: 10, Hard: 10, Memory: 60, Reserve: 20})
	of := func(certificate string) *sessionSlot {
		p := h.enter("10.0.0.1")
		p.setClientCert([]byte(certificate))
		p.markRegistered()
		return p
	}
	first, second, other := of("a"), of("a"), of("b")
	fixture.Equal(t, first.reserveMemory(60), true)
	fixture.Equal(t, second.reserveMemory(1), false, "the same client")
	fixture.Equal(t, other.reserveMemory(10), true, "another client")
	fixture.Equal(t, other.reserveMemory(1), false, "more than half of the reserve")
	first.release()
	other.release()
	fixture.Equal(t, len(h.byClient), 0, "clients that are remembered")
}
