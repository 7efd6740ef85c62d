package client

import (
	"context"
	"crypto/tls"
	"net/http/httptrace"
	"slices"
	"time"
)

// sendUnlessSilent is followRedirects for a node after which others can be tried. It waits only
// connectTimeout for a connection.
func (c *Client) sendUnlessSilent(ctx context.Context, base string, r *request) (a *Answer,
	sent bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(connectTimeout, func() { cancel(errSilent) })
	defer timer.Stop()
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { timer.Stop() }}
	return c.followRedirects(httptrace.WithClientTrace(ctx, trace), base, r)
}

// hasSlowHandshake reports whether a connection may wait for a person who types a PIN.
func (c *Client) hasSlowHandshake() bool {
	identities := c.transport.TLSClientConfig.Certificates
	return slices.ContainsFunc(identities, func(id tls.Certificate) bool {
		_, isInVault := id.PrivateKey.(vaultKey)
		return isInVault
	})
}
