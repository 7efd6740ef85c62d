package channel

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"

	"concordat/ledger/keys"
)

// nodeCertSubject is the name in the certificates between nodes. It is never read: nodes are
// identified by their keys.
const nodeCertSubject = "CN=Concordat node"

// NewIdentity makes the identity of a node from its key and the evidence bound to it, in the form
// of the certificate extension. endorsed may be nil.
func NewIdentity(random io.Reader, key *keys.PrivateKey, evidence []byte, w keys.Validity,
	endorsed func() []byte) (Identity, error) {
	if len(evidence) == 0 || len(evidence) > MaxEvidence {
		return Identity{},
			fmt.Errorf("a node's certificate carries 1 to %d bytes of evidence, not %d",
				MaxEvidence, len(evidence))
	}
	der, err := keys.NodeEvidenceCert(random, key, nodeCertSubject, evidence, w)
	if err != nil {
		return Identity{}, fmt.Errorf("making the certificate for other nodes: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return Identity{}, fmt.Errorf("making the certificate for other nodes: %w", err)
	}
	return Identity{
		Certificate: tls.Certificate{
			Certificate: [][]byte{cert.Raw}, PrivateKey: key.ECDSA(), Leaf: cert,
		},
		Endorsed: endorsed,
	}, nil
}

// nodeID returns the id of the node; empty when the identity has no certificate.
func (id *Identity) nodeID() string {
	if leaf := id.Certificate.Leaf; leaf != nil {
		return keys.CertKeyID(leaf)
	}
	return ""
}

// spkiDigest returns the data that evidence is bound to: the digest of a key (SPKI DER).
func spkiDigest(spki []byte) [sha256.Size]byte { return sha256.Sum256(spki) }
