// Package channel is the record layer between two nodes. It uses mutual TLS 1.3 with certificates
// that have evidence about the code which holds the key. After TLS each side sends a fresh proof,
// and then bounded, counted frames. The package only moves bytes: it does not depend on Raft, nor
// decide who may join a service. DESIGN.md says what is proved to whom.
//
// It starts no goroutine. A Conn has one reader and one writer.
package channel

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"time"
)

// Identity has the certificates that a node shows to other nodes.
type Identity struct {
	// Certificate is self-signed by the node's key and has the evidence; see NewIdentity.
	Certificate tls.Certificate
	// Endorsed returns the service's certificate for the same key, as PEM, nil while there is none.
	// It is called for each connection, and may itself be nil.
	Endorsed func() []byte
}

// Claims has the content of verified evidence. The channel only uses the data that the evidence is
// bound to.
type Claims interface {
	// Binding returns the report data. Its first half is the digest of the node's key.
	Binding() [64]byte
}

// Remote is the other side of a connection. All of it is authenticated, but Config.Admit decides
// whether the node may connect.
type Remote struct {
	NodeID   string // hexadecimal SHA-256 of SPKI
	SPKI     []byte // the node's public key, DER
	Evidence []byte // the extension as it was sent
	Claims   Claims // the same, verified
	// for the same key; its issuer is not checked here; nil when there is none
	Endorsed *x509.Certificate
	Purpose  byte   // the dialling side's purpose for the connection
	Dialed   bool   // this side dialled
	Address  string // the other side's network address, for logs only
}

// EndorsedBy reports whether the node showed a certificate signed by this service. Its validity
// period is ignored, since the host controls the clock.
func (r *Remote) EndorsedBy(service *x509.Certificate) bool {
	return r.Endorsed != nil && service != nil && r.Endorsed.CheckSignatureFrom(service) == nil
}

// Limits bound the resources of a connection. Zero fields get the defaults.
type Limits struct {
	HandshakeTimeout time.Duration // for TLS; the proof has the same time again
	WriteTimeout     time.Duration // how long the other side may take no bytes
	MaxFrame         int           // payload of one frame that is accepted
	SplitAt          int           // payload of one frame that is sent
	MaxMessage       int           // a reassembled message
}

// Defaults of Limits, and fixed bounds.
const (
	// MaxFrame bounds one frame of an admitted peer.
	MaxFrame = 64 << 20
	// MaxMessage bounds a message of an admitted peer: the largest transaction (256 MiB) in a
	// segment of its own, with the signature transaction after it. While it grows, a connection
	// uses at most one and a half times as much.
	MaxMessage = 272 << 20
	// MaxEarlyFrame bounds a frame before both sides have sent their proofs.
	MaxEarlyFrame = 20 << 10
	// MaxEvidence bounds the evidence extension. TLS bounds the whole certificate.
	MaxEvidence = 128 << 10
	// MaxEndorsed bounds an endorsed certificate (DER).
	MaxEndorsed = 16 << 10

	defaultHandshakeTimeout = 5 * time.Second
	defaultWriteTimeout     = 10 * time.Second
	defaultSplit            = 1 << 20
)

// Config is used by both sides of a connection.
type Config struct {
	Identity Identity
	// Evidence verifies an evidence extension. It must be set: with nil every node is refused. The
	// channel checks that the evidence is bound to the key.
	Evidence func(extension []byte) (Claims, error)
	// Admit decides about a node whose key, evidence and proof are valid. Errors that wrap
	// ErrUnknown, ErrRetired or ErrForbidden are counted as such.
	Admit   func(*Remote) error
	Limits  Limits
	Metrics *Metrics // may be nil
}

// Errors for Admit, each with its own counter.
var (
	// ErrUnknown means that the tables do not have the node.
	ErrUnknown = errors.New("the node is not known to this service")
	// ErrRetired means that the node was removed.
	ErrRetired = errors.New("the node has been retired")
	// ErrForbidden means that the node may not do this, for example vote while it is pending.
	ErrForbidden = errors.New("the node is not allowed to do this")
)
