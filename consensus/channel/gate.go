package channel

import (
	"net"
	"sync"
)

// HandshakeLimiter bounds the running handshakes of a listener: in all, and for each host, so that
// one address cannot take every slot.
type HandshakeLimiter struct {
	maxTotal, maxPerHost int

	mu           sync.Mutex
	active       int
	activeByHost map[string]int
}

// NewHandshakeLimiter makes a limiter with maxTotal slots, at most maxPerHost of them for one host.
func NewHandshakeLimiter(maxTotal, maxPerHost int) *HandshakeLimiter {
	return &HandshakeLimiter{
		maxTotal: maxTotal, maxPerHost: maxPerHost, activeByHost: map[string]int{},
	}
}

// TryAcquire takes a slot for a connection from this address. If ok, call release when the
// handshake has ended.
func (g *HandshakeLimiter) TryAcquire(from net.Addr) (release func(), ok bool) {
	host, _, err := net.SplitHostPort(from.String())
	if err != nil {
		host = from.String()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.active >= g.maxTotal || g.activeByHost[host] >= g.maxPerHost {
		return nil, false
	}
	g.active++
	g.activeByHost[host]++
	return sync.OnceFunc(func() { g.releaseSlot(host) }), true
}

func (g *HandshakeLimiter) releaseSlot(host string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.active--
	if g.activeByHost[host]--; g.activeByHost[host] <= 0 {
		delete(g.activeByHost, host)
	}
}
