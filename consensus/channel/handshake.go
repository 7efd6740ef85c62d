package channel

import (
	"context"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"concordat/ledger/keys"
)

// ALPN is the name of the protocol. TLS refuses a peer that uses another one.
const ALPN = "concordat-node/1"

// Dial makes the dialling side of a channel. expect is the id of the node that must answer; ""
// accepts any that Admit admits. On error the connection is closed. A *Fault is a fault of the
// other side, and has been counted.
func Dial(ctx context.Context, nc net.Conn, cfg *Config, expect string,
	purpose byte) (*Conn, error) {
	return establishConn(ctx, nc, cfg,
		&handshake{expectedID: expect, purpose: purpose, dialer: true})
}

// Accept makes the listening side of a channel.
func Accept(ctx context.Context, nc net.Conn, cfg *Config) (*Conn, error) {
	return establishConn(ctx, nc, cfg, &handshake{})
}

// handshake is one side of a connection that is being established. Its steps, in order:
//
//	TLS    each side verifies the other's certificate and evidence (verifyConnection)
//	hello  the dialler sends its challenge and purpose, then the listener its challenge
//	proof  the dialler sends its proof; the listener verifies and admits it, and sends its own,
//	       which the dialler verifies and admits
//
// TLS has one timeout, and the other two steps share another. A failure in any step closes the
// connection; after TLS a listener first sends the Reason of a Fault. Invariant: no Conn is
// returned, and no frame above MaxEarlyFrame is read, before this side has verified and admitted
// the other.
type handshake struct {
	cfg        *Config
	expectedID string
	purpose    byte
	dialer     bool
	remote     *Remote
	conn       *Conn
}

func establishConn(ctx context.Context, nc net.Conn, cfg *Config, h *handshake) (*Conn, error) {
	h.cfg = cfg
	conn, err := h.run(ctx, nc)
	if err == nil {
		return conn, nil
	}
	_ = nc.Close() // the first error matters
	if ctx.Err() != nil {
		return nil, fmt.Errorf("setting up a channel: %w", context.Cause(ctx))
	}
	fault := classifyFailure(err)
	cfg.Metrics.Drop(fault.Reason)
	return nil, fault
}

// classifyFailure assigns a counter to each failure of a handshake.
func classifyFailure(err error) *Fault {
	var fault *Fault
	switch {
	case errors.As(err, &fault):
		return fault
	case errors.Is(err, os.ErrDeadlineExceeded):
		return &Fault{
			Reason: ReasonTimeout, Err: errors.New("the handshake was not finished in time"),
		}
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return &Fault{
			Reason: ReasonHandshake,
			Err:    errors.New("the other side ended the connection during the handshake"),
		}
	}
	return &Fault{Reason: ReasonHandshake, Err: err}
}

func (h *handshake) run(ctx context.Context, nc net.Conn) (*Conn, error) {
	limits := h.cfg.Limits.withDefaults()
	b := newBufferedConn(nc, limits.WriteTimeout)
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
	defer stop()
	h.remote = &Remote{Dialed: h.dialer, Address: nc.RemoteAddr().String()}
	h.conn = &Conn{remote: h.remote, buffered: b, metrics: h.cfg.Metrics, limits: limits}
	if err := h.runTLS(nc, b, limits.HandshakeTimeout); err != nil {
		return nil, err
	}
	if err := nc.SetDeadline(time.Now().Add(limits.HandshakeTimeout)); err != nil {
		return nil, err
	}
	if err := h.exchangeProofs(); err != nil {
		return nil, err
	}
	if err := b.finishHandshake(); err != nil {
		return nil, err
	}
	h.conn.SetMaxMessage(limits.MaxMessage)
	h.conn.out.splitAt = limits.SplitAt
	if !stop() { // the connection was closed meanwhile
		return nil, context.Cause(ctx)
	}
	return h.conn, nil
}

// runTLS runs the TLS handshake. After it both sides know the other's key and evidence.
func (h *handshake) runTLS(nc net.Conn, b *bufferedConn, timeout time.Duration) error {
	if err := nc.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	c := h.conn
	c.in.direction, c.out.direction = 0, fromListener
	if h.dialer {
		c.in.direction, c.out.direction = fromListener, 0
		c.tls = tls.Client(b, h.tlsConfig())
	} else {
		c.tls = tls.Server(b, h.tlsConfig())
	}
	c.in.r, c.out.w = c.tls, c.tls
	c.in.setLimits(MaxEarlyFrame, MaxEarlyFrame)
	c.out.splitAt = MaxEarlyFrame
	return c.tls.HandshakeContext(context.Background()) // ctx closes the connection itself
}

func (h *handshake) tlsConfig() *tls.Config {
	return &tls.Config{
		Certificates: []tls.Certificate{h.cfg.Identity.Certificate},
		MinVersion:   tls.VersionTLS13,
		// Ledger secrets travel on this connection. Every node supports the hybrid group, so no
		// weaker one is accepted.
		CurvePreferences: []tls.CurveID{tls.X25519MLKEM768},
		NextProtos:       []string{ALPN},
		ClientAuth:       tls.RequireAnyClientCert,
		// Nodes have no certificate authority. VerifyConnection checks them instead, on both sides
		// and, unlike VerifyPeerCertificate, on every connection.
		InsecureSkipVerify:          true,
		VerifyConnection:            h.verifyConnection,
		SessionTicketsDisabled:      true,
		DynamicRecordSizingDisabled: true,
	}
}

// verifyConnection checks the other side's certificate. TLS has already proved that the other side
// has its key. The validity period is ignored: the host controls the clock, and the tables decide
// about admission.
func (h *handshake) verifyConnection(cs tls.ConnectionState) error {
	if cs.Version != tls.VersionTLS13 || cs.DidResume || cs.NegotiatedProtocol != ALPN {
		return faultf(ReasonForeign, "not a connection of the protocol %s", ALPN)
	}
	if len(cs.PeerCertificates) != 1 {
		return faultf(ReasonForeign, "%d certificates instead of one", len(cs.PeerCertificates))
	}
	return h.verifyPeerCert(cs.PeerCertificates[0])
}

func (h *handshake) verifyPeerCert(cert *x509.Certificate) error {
	r := h.remote
	if _, err := keys.CertKey(cert); err != nil {
		return faultf(ReasonEvidence, "%w", err)
	}
	r.SPKI, r.NodeID = cert.RawSubjectPublicKeyInfo, keys.CertKeyID(cert)
	if r.NodeID == h.cfg.Identity.nodeID() {
		return faultf(ReasonReflected,
			"the other side has this node's own key: the address leads back here")
	}
	if h.expectedID != "" && r.NodeID != h.expectedID {
		return faultf(ReasonForeign, "node %s answered instead of %s", r.NodeID, h.expectedID)
	}
	r.Evidence = keys.CertEvidence(cert)
	if len(r.Evidence) == 0 || len(r.Evidence) > MaxEvidence {
		return faultf(ReasonEvidence, "a certificate with %d bytes of evidence", len(r.Evidence))
	}
	if h.cfg.Evidence == nil {
		return faultf(ReasonEvidence, "this node has nothing to verify evidence with")
	}
	claims, err := h.cfg.Evidence(r.Evidence)
	if err != nil {
		return faultf(ReasonEvidence, "%w", err)
	}
	bound, key := claims.Binding(), spkiDigest(r.SPKI)
	if subtle.ConstantTimeCompare(bound[:len(key)], key[:]) != 1 {
		return faultf(ReasonUnbound, "the evidence is about the holder of another key")
	}
	r.Claims = claims
	return nil
}

// exchangeProofs exchanges challenges and proofs. The dialling side sends its proof first, so that
// an unknown client cannot make a listener sign.
func (h *handshake) exchangeProofs() error {
	cs := h.conn.tls.ConnectionState()
	p, err := newProofSession(&cs, &h.cfg.Identity, h.remote)
	if err != nil {
		return err
	}
	if h.dialer {
		return h.proveAsDialer(p)
	}
	err = h.proveAsListener(p)
	var fault *Fault
	if errors.As(err, &fault) {
		h.sendRefusal(fault.Reason)
	}
	return err
}

// sendRefusal tells the dialling side why it is refused. If that means that it may have been
// removed, the endorsed certificate follows, because a removed node does not know the nodes after
// it.
func (h *handshake) sendRefusal(reason Reason) {
	if h.sendMessage(kindRefused, []byte{byte(reason)}) != nil || !reason.suggestsRemoval() {
		return
	}
	if endorsed, err := h.cfg.Identity.endorsedDER(); err == nil {
		_ = h.sendMessage(kindRefused, endorsed) // the connection ends anyway
	}
}

// readRefusal reads the rest of a refusal. The certificate may be missing.
func (h *handshake) readRefusal(reason Reason) *Fault {
	f := faultf(ReasonByPeer, "the other node refuses this one: %s", reason)
	f.PeerReason, f.RefusedBy = reason, h.remote
	if reason.suggestsRemoval() {
		if kind, der, err := h.conn.in.readMessage(); err == nil && kind == kindRefused {
			_ = h.remote.setEndorsed(der) // with a wrong one, the node stays unendorsed
		}
	}
	return f
}

// suggestsRemoval reports whether a node that is refused for this reason may have been removed.
func (r Reason) suggestsRemoval() bool { return r == ReasonUnknown || r == ReasonRetired }

func (h *handshake) proveAsDialer(p *proofSession) (err error) {
	p.purpose, h.remote.Purpose = h.purpose, h.purpose
	if p.ownHello, err = newHello(h.purpose); err != nil {
		return err
	}
	if err := h.sendMessage(kindHello, p.ownHello.marshal()); err != nil {
		return err
	}
	if err := h.receiveHello(p); err != nil {
		return err
	}
	mine, err := p.signProof(&h.cfg.Identity)
	if err != nil {
		return err
	}
	if err := h.sendMessage(kindProof, mine.marshal()); err != nil {
		return err
	}
	return h.verifyAndAdmit(p, mine)
}

func (h *handshake) proveAsListener(p *proofSession) (err error) {
	if p.ownHello, err = newHello(0); err != nil {
		return err
	}
	if err := h.receiveHello(p); err != nil {
		return err
	}
	p.purpose, h.remote.Purpose = p.peerHello.purpose, p.peerHello.purpose
	if err := h.sendMessage(kindHello, p.ownHello.marshal()); err != nil {
		return err
	}
	if err := h.verifyAndAdmit(p, nil); err != nil {
		return err
	}
	mine, err := p.signProof(&h.cfg.Identity)
	if err != nil {
		return err
	}
	return h.sendMessage(kindProof, mine.marshal())
}

// receiveHello reads the other side's challenge.
func (h *handshake) receiveHello(p *proofSession) error {
	b, err := h.receiveMessage(kindHello)
	if err != nil {
		return err
	}
	if p.peerHello, err = parseHello(b); err != nil {
		return err
	}
	if isReflected(p.ownHello.challenge[:], p.peerHello.challenge[:]) {
		return faultf(ReasonReflected, "the challenge has come back")
	}
	return nil
}

// verifyAndAdmit reads and verifies the other side's proof, then calls Admit.
func (h *handshake) verifyAndAdmit(p *proofSession, mine *keyProof) error {
	b, err := h.receiveMessage(kindProof)
	if err != nil {
		return err
	}
	if mine != nil && isReflected(mine.marshal(), b) {
		return faultf(ReasonReflected, "the proof has come back")
	}
	theirs, err := parseProof(b)
	if err != nil {
		return err
	}
	if err := p.verifyProof(theirs, h.remote); err != nil {
		return err
	}
	return checkAdmission(h.cfg.Admit, h.remote)
}

// checkAdmission calls Admit, and turns its error into a Fault with the right counter.
func checkAdmission(admit func(*Remote) error, r *Remote) error {
	if admit == nil {
		return faultf(ReasonRefused, "this node admits nobody")
	}
	err := admit(r)
	if err == nil {
		return nil
	}
	return &Fault{Reason: AdmissionReason(err), Err: err}
}

// AdmissionReason returns the counter for an error of Admit.
func AdmissionReason(err error) Reason {
	switch {
	case errors.Is(err, ErrUnknown):
		return ReasonUnknown
	case errors.Is(err, ErrRetired):
		return ReasonRetired
	case errors.Is(err, ErrForbidden):
		return ReasonForbidden
	}
	return ReasonRefused
}

func (h *handshake) sendMessage(kind byte, payload []byte) error {
	if err := h.conn.out.writeMessage(kind, payload); err != nil {
		return err
	}
	return h.conn.out.flush()
}

// receiveMessage reads a message, which must be of the wanted kind.
func (h *handshake) receiveMessage(want byte) ([]byte, error) {
	kind, b, err := h.conn.in.readMessage()
	switch {
	case err != nil:
		return nil, err
	case kind == want:
		return b, nil
	case kind == kindRefused && h.dialer && len(b) == 1:
		return nil, h.readRefusal(Reason(b[0]))
	}
	return nil, faultf(ReasonMalformed, "a message of kind %#x when %#x was due", kind, want)
}

// withDefaults fills the fields that are zero.
func (l Limits) withDefaults() Limits {
	setDefault(&l.HandshakeTimeout, defaultHandshakeTimeout)
	setDefault(&l.WriteTimeout, defaultWriteTimeout)
	setDefault(&l.MaxFrame, MaxFrame)
	setDefault(&l.SplitAt, defaultSplit)
	setDefault(&l.MaxMessage, MaxMessage)
	return l
}

func setDefault[T int | time.Duration](field *T, value T) {
	if *field == 0 {
		*field = value
	}
}
