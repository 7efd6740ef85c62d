package channel

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/hex"
	"fmt"

	"concordat/ledger/keys"
)

// exporterLabel and statementLabel separate these signatures from all others of the node's key:
// ledger roots and TLS handshakes.
const (
	exporterLabel  = "EXPORTER-concordat-attest"
	statementLabel = "concordat-node/1 proof of the holder of a node key\x00"
)

const (
	protocolVersion = 1
	challengeSize   = 32
	exporterSize    = 32
	idSize          = sha256.Size
	helloSize       = 2 + challengeSize

	// maxSignature bounds an ASN.1 ECDSA signature, on P-521.
	maxSignature = 144
)

// Roles in a statement.
const (
	roleDialer   byte = 1
	roleListener byte = 2
)

// helloMessage begins the proof: a fresh challenge, and the purpose of the connection.
type helloMessage struct {
	purpose   byte
	challenge [challengeSize]byte
}

func newHello(purpose byte) (*helloMessage, error) {
	h := &helloMessage{purpose: purpose}
	if _, err := rand.Read(h.challenge[:]); err != nil {
		return nil, fmt.Errorf("drawing a challenge: %w", err)
	}
	return h, nil
}

func (h *helloMessage) marshal() []byte {
	return append([]byte{protocolVersion, h.purpose}, h.challenge[:]...)
}

func parseHello(b []byte) (*helloMessage, error) {
	if len(b) != helloSize || b[0] != protocolVersion {
		return nil, faultf(ReasonMalformed, "a greeting of %d bytes, or of another version", len(b))
	}
	h := &helloMessage{purpose: b[1]}
	copy(h.challenge[:], b[2:])
	return h, nil
}

// keyProof answers a challenge: a signature of the node key over a statement, and the
// service's certificate of the same key if there is one.
//
//	u16 length of the signature | signature (ASN.1) | certificate (DER), or nothing
type keyProof struct{ signature, endorsed []byte }

func (p *keyProof) marshal() []byte {
	out := binary.LittleEndian.AppendUint16(nil, uint16(len(p.signature)))
	return append(append(out, p.signature...), p.endorsed...)
}

func parseProof(b []byte) (*keyProof, error) {
	const prefix = 2
	if len(b) < prefix {
		return nil, faultf(ReasonMalformed, "a proof of %d bytes", len(b))
	}
	n := int(binary.LittleEndian.Uint16(b))
	if n == 0 || n > maxSignature || n > len(b)-prefix {
		return nil, faultf(ReasonMalformed, "a proof with a signature of %d bytes", n)
	}
	p := &keyProof{signature: b[prefix : prefix+n], endorsed: b[prefix+n:]}
	if len(p.endorsed) > MaxEndorsed {
		return nil, faultf(ReasonOversize, "an endorsed certificate of %d bytes, at most %d",
			len(p.endorsed), MaxEndorsed)
	}
	return p, nil
}

// proofStatement is the signed text of a proof. It has the connection (exporter), role, purpose,
// challenges, signer and addressee.
type proofStatement struct {
	role, purpose               byte
	exporter                    []byte
	peerChallenge, ownChallenge [challengeSize]byte // the other side's challenge, this side's
	signer, addressee           [idSize]byte        // node ids
	endorsedHash                [sha256.Size]byte
	hash                        crypto.Hash
}

func (s *proofStatement) digest() []byte {
	h := s.hash.New()
	h.Write([]byte(statementLabel))
	h.Write([]byte{s.role, s.purpose})
	h.Write(s.exporter)
	h.Write(s.peerChallenge[:])
	h.Write(s.ownChallenge[:])
	h.Write(s.signer[:])
	h.Write(s.addressee[:])
	h.Write(s.endorsedHash[:])
	return h.Sum(nil)
}

// proofSession has what one side knows of itself and its peer, for signing and verifying proofs.
type proofSession struct {
	exporter            []byte
	dialer              bool // this side dialled
	purpose             byte
	ownHello, peerHello *helloMessage
	id, peerID          [idSize]byte
}

func (p *proofSession) buildStatement(mine bool, pub *ecdsa.PublicKey,
	endorsed []byte) *proofStatement {
	s := &proofStatement{
		role: roleListener, purpose: p.purpose, exporter: p.exporter,
		endorsedHash:  sha256.Sum256(endorsed),
		hash:          keys.Hash(pub.Curve),
		peerChallenge: p.ownHello.challenge, ownChallenge: p.peerHello.challenge,
		signer: p.peerID, addressee: p.id,
	}
	if mine {
		s.peerChallenge, s.ownChallenge = s.ownChallenge, s.peerChallenge
		s.signer, s.addressee = s.addressee, s.signer
	}
	if mine == p.dialer {
		s.role = roleDialer
	}
	return s
}

// signProof signs this side's statement.
func (p *proofSession) signProof(id *Identity) (*keyProof, error) {
	signer, ok := id.Certificate.PrivateKey.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("the identity's key cannot sign")
	}
	pub, ok := signer.Public().(*ecdsa.PublicKey)
	if !ok || keys.Hash(pub.Curve) == 0 {
		return nil, keys.ErrCurve
	}
	endorsed, err := id.endorsedDER()
	if err != nil {
		return nil, err
	}
	sig, err := signer.Sign(rand.Reader, p.buildStatement(true, pub, endorsed).digest(),
		keys.Hash(pub.Curve))
	if err != nil {
		return nil, fmt.Errorf("signing the proof for another node: %w", err)
	}
	return &keyProof{signature: sig, endorsed: endorsed}, nil
}

// endorsedDER returns the certificate to show, as DER; nil when there is none yet.
func (id *Identity) endorsedDER() ([]byte, error) {
	if id.Endorsed == nil {
		return nil, nil
	}
	text := id.Endorsed()
	if len(text) == 0 {
		return nil, nil
	}
	cert, err := keys.ParseCertPEM(text)
	if err != nil {
		return nil, fmt.Errorf("this node's endorsed certificate: %w", err)
	}
	if keys.CertKeyID(cert) != id.nodeID() || len(cert.Raw) > MaxEndorsed {
		return nil, fmt.Errorf("this node's endorsed certificate is for another key, or longer than %d bytes", MaxEndorsed)
	}
	return cert.Raw, nil
}

// verifyProof verifies the other side's proof and stores its endorsed certificate in r.
func (p *proofSession) verifyProof(got *keyProof, r *Remote) error {
	pub, err := keys.ParseSPKI(r.SPKI)
	if err != nil {
		return faultf(ReasonEvidence, "%w", err)
	}
	if !keys.VerifyDigestDER(pub, p.buildStatement(false, pub, got.endorsed).digest(),
		got.signature) {
		return faultf(ReasonUnproven,
			"the proof is not of this connection, this challenge and this node")
	}
	return r.setEndorsed(got.endorsed)
}

// setEndorsed stores the endorsed certificate that a node shows, if there is one.
func (r *Remote) setEndorsed(der []byte) error {
	if len(der) == 0 {
		return nil
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return faultf(ReasonMalformed, "reading the endorsed certificate: %w", err)
	}
	if _, err := keys.CertKey(cert); err != nil || keys.CertKeyID(cert) != r.NodeID {
		return faultf(ReasonUnproven, "the endorsed certificate is of another key")
	}
	r.Endorsed = cert
	return nil
}

// newProofSession collects the common parts of both statements.
func newProofSession(cs *tls.ConnectionState, id *Identity, r *Remote) (*proofSession, error) {
	exporter, err := cs.ExportKeyingMaterial(exporterLabel, nil, exporterSize)
	if err != nil {
		return nil, fmt.Errorf("deriving the value of the connection: %w", err)
	}
	p := &proofSession{exporter: exporter, dialer: r.Dialed}
	if p.id, err = parseNodeID(id.nodeID()); err != nil {
		return nil, err
	}
	p.peerID, err = parseNodeID(r.NodeID)
	return p, err
}

func parseNodeID(nodeID string) (out [idSize]byte, err error) {
	if n, err := hex.Decode(out[:], []byte(nodeID)); err != nil || n != idSize {
		return out, fmt.Errorf("%q is not a node id", nodeID)
	}
	return out, nil
}

// isReflected reports whether the other side sent this side's own bytes.
func isReflected(ours, theirs []byte) bool { return subtle.ConstantTimeCompare(ours, theirs) == 1 }
