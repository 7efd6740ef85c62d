// Package connection opens the connections of package client, with Go's own dialler. Concordat's
// commands put the dialler of nodes in its place, which has a cache of names for the whole process.
package connection

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"time"
)

const connectTimeout = 30 * time.Second

// Dialer connects to HOST:PORT. Its methods are those that a SOCKS client asks for.
type Dialer func(ctx context.Context, network, address string) (net.Conn, error)

// DialContext calls d.
func (d Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return d(ctx, network, address)
}

// Dial calls d without a context.
func (d Dialer) Dial(network, address string) (net.Conn, error) {
	return d(context.Background(), network, address)
}

var chosen atomic.Pointer[Dialer]

// Use chooses the dialler for all later connections of the process.
func Use(d Dialer) { chosen.Store(&d) }

// Open connects to HOST:PORT.
func Open(ctx context.Context, network, address string) (net.Conn, error) {
	if d := chosen.Load(); d != nil {
		return d.DialContext(ctx, network, address)
	}
	return (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, network, address)
}

// OpenTLS connects to HOST:PORT, and shakes hands.
func OpenTLS(ctx context.Context, conf *tls.Config, address string) (*tls.Conn, error) {
	conn, err := Open(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	host, _, _ := net.SplitHostPort(address) // it was dialled
	return Handshake(ctx, conn, conf, cmp.Or(conf.ServerName, host))
}

// Handshake secures a connection to a host, and closes it if that fails.
func Handshake(ctx context.Context, conn net.Conn, conf *tls.Config,
	host string) (*tls.Conn, error) {
	conf = conf.Clone()
	conf.ServerName = host
	secured := tls.Client(conn, conf)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close() // the handshake's error is the cause
		return nil, err
	}
	return secured, nil
}
