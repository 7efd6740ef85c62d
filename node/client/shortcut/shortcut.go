// Package shortcut lets a context tell the clients of package client how to reach an address
// without dialling it. Requests, redirections and the check of certificates still use the address.
package shortcut

import (
	"context"
	"net"
)

// Dialer returns a connection to the node at HOST:PORT, or nil if it knows no shorter way there.
type Dialer func(ctx context.Context, address string) net.Conn

type dialerKey struct{}

// With returns a context whose requests try a dialer first.
func With(ctx context.Context, d Dialer) context.Context {
	return context.WithValue(ctx, dialerKey{}, d)
}

// Dial calls the dialer of a context. Without one it returns nil.
func Dial(ctx context.Context, address string) net.Conn {
	if d, ok := ctx.Value(dialerKey{}).(Dialer); ok {
		return d(ctx, address)
	}
	return nil
}
