// race.go connects to the first address of a name that answers.

package dial

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"concordat/ledger/base/silence"
)

const (
	// attemptDelay is the time that an address has before the next one is tried beside it.
	attemptDelay = 250 * time.Millisecond
	// movedDelay is how long a running lookup is waited for when all known addresses have failed.
	movedDelay = 3 * time.Second
	// checkInterval is that at which a race looks at its delays.
	checkInterval = 50 * time.Millisecond
)

// race is one call of DialContext for a name. Its goroutine owns it.
type race struct {
	name          *name
	network, port string
	connect       func(ctx context.Context, network, address string) (net.Conn, error)

	tried   map[netip.Addr]bool
	running []netip.Addr // in the order of their starts
	results chan attempt
	nextAt  time.Time // when the next address may be tried
	failure error     // the first one
}

type attempt struct {
	addr netip.Addr
	conn net.Conn
	err  error
}

func (r *race) run(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	check := time.NewTicker(checkInterval)
	defer check.Stop()
	for {
		known := r.name.answer(r.port)
		if hasEnded := r.advance(ctx, &known); hasEnded {
			return nil, r.explain(&known, &net.AddrError{Err: "it has no fitting address"})
		}
		select {
		case <-ctx.Done():
			r.recordFailures(r.running)
			return nil, r.explain(&known, context.Cause(ctx))
		case a := <-r.results:
			i := slices.Index(r.running, a.addr)
			if a.err == nil {
				r.recordFailures(r.running[:i]) // they had more time
				return r.watch(a, len(known.addrs)), nil
			}
			r.recordFailures(r.running[i : i+1])
			r.running = slices.Delete(r.running, i, i+1)
			r.failure, r.nextAt = cmp.Or(r.failure, a.err), time.Time{}
		case <-known.changed:
		case <-check.C:
		}
	}
}

// advance tries the next address if its time has come. It reports whether no hope is left.
func (r *race) advance(ctx context.Context, known *lookupState) (hasEnded bool) {
	i := slices.IndexFunc(known.addrs, func(a netip.Addr) bool {
		return !r.tried[a] && (a.Is4() || !strings.HasSuffix(r.network, "4"))
	})
	lookupAge := time.Since(known.beganAt) // is very long if none runs
	switch {
	case i >= 0 && lookupAge >= lookupDelay && !time.Now().Before(r.nextAt):
		r.start(ctx, known.addrs[i])
	case i >= 0 || len(r.running) > 0:
	case len(r.tried) > 0:
		return lookupAge >= movedDelay
	case known.beganAt.IsZero():
		return true
	default:
		silence.Progress(ctx) // lookupTimeout bounds this
	}
	return false
}

func (r *race) start(ctx context.Context, addr netip.Addr) {
	r.tried[addr], r.running = true, append(r.running, addr)
	r.nextAt = time.Now().Add(attemptDelay)
	go func() {
		conn, err := r.connect(ctx, r.network, net.JoinHostPort(addr.String(), r.port))
		select {
		case r.results <- attempt{addr, conn, err}:
		case <-ctx.Done():
			if err == nil {
				_ = conn.Close() // nothing was sent
			}
		}
	}()
}

func (r *race) recordFailures(addrs []netip.Addr) {
	for _, addr := range addrs {
		r.name.recordFailure(endpoint{addr, r.port})
	}
}

// explain returns the error of a race that has ended for a cause, if there is no better one.
func (r *race) explain(known *lookupState, cause error) error {
	switch {
	case errors.Is(cause, context.Canceled):
	case len(r.tried) == 0 || known.err != nil: // the addresses may be out of date
		cause = &NameError{r.name.host, cmp.Or(known.err, cause)}
	case r.failure != nil:
		return r.failure
	}
	return &net.OpError{Op: "dial", Net: r.network, Err: cause}
}

// watch counts a connection that ends without a byte from its server as a failure of its address.
// A load balancer may accept connections although it has no server.
func (r *race) watch(a attempt, addresses int) net.Conn {
	if addresses == 1 {
		return a.conn
	}
	return &watchedConn{Conn: a.conn, name: r.name, endpoint: endpoint{a.addr, r.port}}
}

type watchedConn struct {
	net.Conn
	name     *name
	endpoint endpoint
	hasRead  atomic.Bool
}

func (c *watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.hasRead.Store(true)
	}
	return n, err
}

func (c *watchedConn) Close() error {
	if !c.hasRead.Swap(true) {
		c.name.recordFailure(c.endpoint)
	}
	return c.Conn.Close()
}
