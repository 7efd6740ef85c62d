package frontend

import "concordat/node/serve/http/server"

// chainMark begins a list of certificates, each with its length. No certificate begins with it.
const chainMark = 0

// peerToForward returns the client's certificate in DER, or its chain if it has sent one.
func (c *Context) peerToForward() []byte {
	s := c.Session
	if len(s.PeerIssuers) == 0 {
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
