// names.go looks names up, and remembers their addresses.

package dial

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// lookupTimeout lets the resolver ask each of three name servers twice.
	lookupTimeout = 30 * time.Second
	// lookupDelay is what a sound name server may need. After it, an earlier answer is used.
	lookupDelay = 250 * time.Millisecond
	// freshFor is the time after a lookup in which no other begins.
	freshFor = time.Second

	maxNames, maxAddresses = 256, 32
)

// NameError means that a name could not be resolved.
type NameError struct {
	Host string
	Err  error
}

func (e *NameError) Error() string {
	cause := e.Err.Error()
	if dns, ok := errors.AsType[*net.DNSError](e.Err); ok {
		cause = dns.Err
	}
	if e.Timeout() {
		cause = "the name server does not answer"
	}
	return fmt.Sprintf("the name %q cannot be resolved (%s): check that name, and this machine's name servers", e.Host, cause)
}

// Unwrap returns the resolver's error, or that of the caller's context.
func (e *NameError) Unwrap() error { return e.Err }

// Timeout reports whether no answer came.
func (e *NameError) Timeout() bool {
	cause, ok := errors.AsType[net.Error](e.Err)
	return ok && cause.Timeout()
}

// resolver is net.Resolver.LookupNetIP.
type resolver func(ctx context.Context, network, host string) ([]netip.Addr, error)

// nameCache has the names that were dialled lately. It is safe for concurrent use.
type nameCache struct {
	resolve resolver

	mu    sync.Mutex
	names map[string]*name
}

var systemNames = &nameCache{resolve: net.DefaultResolver.LookupNetIP, names: map[string]*name{}}

// name is what is known of one host.
type name struct {
	host   string
	usedAt time.Time // guarded by nameCache.mu

	mu sync.Mutex
	lookupState
	endedAt time.Time // of the last lookup
	// failedAt is when an address and port last failed.
	failedAt map[endpoint]time.Time
}

type endpoint struct {
	addr netip.Addr
	port string
}

// lookupState is the result of the lookups so far.
type lookupState struct {
	addrs []netip.Addr // of the last answer that had some
	err   error        // of the last lookup
	// beganAt is when the running lookup began, and zero if none runs.
	beganAt time.Time
	changed chan struct{} // is closed at the next change
}

func (c *nameCache) find(host string) *name {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.names[host]
}

// refresh returns a name, for which a lookup runs or has just ended.
func (c *nameCache) refresh(host string) *name {
	n := c.findOrAdd(host)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.beganAt.IsZero() && time.Since(n.endedAt) >= freshFor {
		n.beganAt = time.Now()
		go n.lookUp(c.resolve)
	}
	return n
}

func (c *nameCache) findOrAdd(host string) *name {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.names[host]
	if n == nil {
		if len(c.names) >= maxNames {
			byUse := func(a, b *name) int { return a.usedAt.Compare(b.usedAt) }
			delete(c.names, slices.MinFunc(slices.Collect(maps.Values(c.names)), byUse).host)
		}
		n = &name{host: host, failedAt: map[endpoint]time.Time{}}
		n.changed, c.names[host] = make(chan struct{}), n
	}
	n.usedAt = time.Now()
	return n
}

// lookUp asks for the addresses of both families. The resolver waits for both answers, and some
// name servers drop the questions about one. So a slow lookup also asks for each family alone.
func (n *name) lookUp(resolve resolver) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	for _, family := range []string{"ip4", "ip6"} {
		defer time.AfterFunc(lookupDelay, func() {
			if addrs, err := resolve(ctx, family, n.host); err == nil {
				n.update(func() { n.setFamily(ctx, family, addrs) })
			}
		}).Stop()
	}
	addrs, err := resolve(ctx, "ip", n.host)
	cancel()
	n.update(func() {
		n.err, n.beganAt, n.endedAt = err, time.Time{}, time.Now()
		if err == nil {
			n.setAddresses(addrs)
		}
	})
}

func (n *name) update(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
	close(n.changed)
	n.changed = make(chan struct{})
}

// setFamily replaces the addresses of one family, unless the whole lookup has ended.
func (n *name) setFamily(lookup context.Context, family string, addrs []netip.Addr) {
	if lookup.Err() == nil {
		others := slices.DeleteFunc(slices.Clone(n.addrs), func(a netip.Addr) bool {
			return a.Is4() == (family == "ip4")
		})
		n.setAddresses(append(addrs, others...))
	}
}

// setAddresses lets the families take turns, so that a dead one delays the other only once.
func (n *name) setAddresses(addrs []netip.Addr) {
	var first, second []netip.Addr
	for _, a := range addrs {
		if a = a.Unmap(); len(first) == 0 || a.Is4() == first[0].Is4() {
			first = append(first, a)
		} else {
			second = append(second, a)
		}
	}
	n.addrs = nil
	for len(first) > 0 && len(n.addrs) < maxAddresses {
		if n.addrs, first = append(n.addrs, first[0]), first[1:]; len(second) > 0 {
			first, second = second, first
		}
	}
	maps.DeleteFunc(n.failedAt, func(e endpoint, _ time.Time) bool {
		return !slices.Contains(n.addrs, e.addr)
	})
}

// answer has the addresses in the order in which to try them for a port.
func (n *name) answer(port string) lookupState {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := n.lookupState
	s.addrs = slices.SortedStableFunc(slices.Values(s.addrs), func(a, b netip.Addr) int {
		return n.failedAt[endpoint{a, port}].Compare(n.failedAt[endpoint{b, port}])
	})
	return s
}

// awaitAddress reports whether the name has an address, once it has one or its lookup has ended.
func (n *name) awaitAddress(ctx context.Context) bool {
	for {
		known := n.answer("")
		if len(known.addrs) > 0 || known.beganAt.IsZero() {
			return len(known.addrs) > 0
		}
		select {
		case <-known.changed:
		case <-ctx.Done():
			return false
		}
	}
}

// recordFailure moves an address to the end of that order.
func (n *name) recordFailure(e endpoint) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.failedAt[e] = time.Now()
}
