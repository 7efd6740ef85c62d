package frontend

import (
	"slices"

	"concordat/node/serve/http/server"
)

// ChainPolicy is a Policy that may read the certificates which a client sent after its own.
type ChainPolicy interface {
	// NeedsChain reports whether they must travel with a forwarded request. It is false while the
	// primary may be of a release before 0.5.0, which takes them for a part of the first.
	NeedsChain(*Context) bool
}

// NeedsChain reports whether one of some policies is a ChainPolicy that does.
func (c *Context) NeedsChain(policies []Policy) bool {
	return slices.ContainsFunc(policies, func(p Policy) bool {
		chained, ok := p.(ChainPolicy)
		return ok && chained.NeedsChain(c)
	})
}

// chainMark begins a list of certificates, each with its length. No certificate begins with it.
const chainMark = 0

// peerToForward returns the client's certificate in DER, or its chain if the primary needs that.
func (c *Context) peerToForward() []byte {
	s := c.Session
	if len(s.PeerIssuers) == 0 || !c.NeedsChain(c.Endpoint.Auth) {
		return s.PeerDER
	}
	b := appendBytes([]byte{chainMark}, s.PeerDER)
	for _, der := range s.PeerIssuers {
		b = appendBytes(b, der)
	}
	return b
}

// newForwardedSession undoes peerToForward. A damaged list gives unreadable certificates.
func newForwardedSession(peer []byte) *server.Session {
	s := server.NewSession(forwardedInterface, "", peer)
	if len(peer) == 0 || peer[0] != chainMark {
		return s
	}
	p := wireDecoder{rest: peer[1:]}
	s.PeerDER = p.readBytes(maxPeer)
	for len(p.rest) > 0 && len(s.PeerIssuers) < server.MaxPeerIssuers {
		s.PeerIssuers = append(s.PeerIssuers, p.readBytes(maxPeer))
	}
	return s
}
