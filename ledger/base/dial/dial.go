// Package dial makes the network connections of nodes, followers and commands. The client library
// does not import it, so that other programs get no cache of names.
//
// A name is resolved in the background, under a deadline of its own. So a caller that gives up
// finds the answer at its next attempt. The last answer stays in use while lookups fail or take
// long. Its addresses race as in RFC 8305, and those that have failed begin last.
//
// Goroutines: one for each attempt to connect, and up to three for each name that is looked up.
// The latter may outlive the call by lookupTimeout.
package dial

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"time"
)

const defaultTimeout = 30 * time.Second

// Dialer has the settings of connections. The zero value is ready.
type Dialer struct {
	// Timeout bounds the attempt at one address, without the lookup. 0 means 30 seconds.
	Timeout   time.Duration
	KeepAlive net.KeepAliveConfig

	// Tests replace these. nil stands for the system's.
	names   *nameCache
	connect func(ctx context.Context, network, address string) (net.Conn, error)
}

// Context is Dialer.DialContext with the default settings.
func Context(ctx context.Context, network, address string) (net.Conn, error) {
	return Dialer{}.DialContext(ctx, network, address)
}

// DialContext connects to HOST:PORT, as that of net.Dialer does. The wait for a name server does
// not count for the timers of package silence. Each error is a *net.OpError.
func (d Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if d.connect == nil {
		timeout := cmp.Or(d.Timeout, defaultTimeout)
		plain := net.Dialer{Timeout: timeout, KeepAliveConfig: d.KeepAlive}
		d.connect = plain.DialContext
	}
	host, port := splitName(address)
	if host == "" {
		return d.connect(ctx, network, address)
	}
	r := &race{
		name: cmp.Or(d.names, systemNames).refresh(host), network: network, port: port,
		connect: d.connect, tried: map[netip.Addr]bool{}, results: make(chan attempt),
	}
	return r.run(ctx)
}

// Dial is DialContext without a context.
func (d Dialer) Dial(network, address string) (net.Conn, error) {
	return d.DialContext(context.Background(), network, address)
}

// splitName returns no host unless an address has one that must be looked up.
func splitName(address string) (host, port string) {
	host, port, _ = net.SplitHostPort(address) // package net reports a malformed address
	if _, err := netip.ParseAddr(host); err == nil {
		return "", port
	}
	return strings.ToLower(host), port
}

// NewTransport returns a transport with the settings of http.DefaultTransport, which include the
// proxies of the environment.
func NewTransport() *http.Transport {
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: Context, ForceAttemptHTTP2: true,
		MaxIdleConns: 100, IdleConnTimeout: 90 * time.Second,
		TLSHandshakeTimeout: 10 * time.Second, ExpectContinueTimeout: time.Second,
	}
}

// Lookup returns the addresses that the name server has for a host now.
func Lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}

// Unresolved says why the host of an address has no known IP address. It returns nil if it has one,
// or if its first lookup is still under way.
func Unresolved(address string) error {
	host, _ := splitName(address)
	if n := systemNames.find(host); n != nil {
		if a := n.answer(""); len(a.addrs) == 0 && a.err != nil {
			return &NameError{host, a.err}
		}
	}
	return nil
}

// Await returns when one of the hosts of some URLs has an address, or none can get one. A command
// calls it before a deadline that is too short for a slow name server.
func Await(ctx context.Context, urls ...string) {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	for _, text := range urls {
		u, err := url.Parse(strings.TrimSpace(text))
		if err != nil {
			continue // its client reports that
		}
		if proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: u}); proxy != nil {
			continue // which resolves the name
		}
		all.Go(func() {
			host, _ := splitName(net.JoinHostPort(u.Hostname(), "0"))
			if host == "" || systemNames.refresh(host).awaitAddress(ctx) {
				// The others ask the same name server, and should not need much longer.
				time.AfterFunc(lookupDelay, cancel)
			}
		})
	}
	all.Wait()
	cancel()
}
