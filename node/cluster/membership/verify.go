package membership

import (
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/receipt"
)

// ErrSignature: the signatures of a signature transaction are not those of the service. The primary
// is trusted code, so this is a defect or an attack, and the node that sees it must stop.
var ErrSignature = errors.New("the signature transaction is not signed by the service")

// Signatures checks the two signatures of signature transactions: that of a node, whose certificate
// the service endorsed, and that of the service itself.
//
// They are most of the cost of a signature transaction on a backup. So it remembers the keys of
// certificates, and tables that make a key verify faster. It is safe for concurrent use. The fields
// are set before the first use.
type Signatures struct {
	// Service is a certificate of the service. Renewed ones have the same key.
	Service *x509.Certificate

	keys keys.Verifiers // of the service and of nodes

	mu    sync.Mutex
	nodes map[[sha256.Size]byte]endorsedKey // by digest of the certificate's text
}

// endorsedKey is a node that the service endorsed.
type endorsedKey struct {
	id  string
	key *ecdsa.PublicKey
}

// maxSigners bounds the remembered certificates. A service has at most a few dozen current nodes,
// and each renewal adds one.
const maxSigners = 256

// Verify implements consensus.Verifier. root is the root that this node computed, and id that of
// the signature transaction.
func (s *Signatures) Verify(id ledger.TxID, root ledger.Digest, writes ledger.WriteSet) error {
	if err := s.verifyNodeSignature(id, root, writes); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrSignature, id, err)
	}
	if err := s.verifyServiceSignature(id, root, writes); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrSignature, id, err)
	}
	return nil
}

// VerifyPast does the same as Verify for an old ledger: releases of CCF before 5 wrote only the
// signature of the node, and CCF 7 may write only that of the service.
func (s *Signatures) VerifyPast(id ledger.TxID, root ledger.Digest, writes ledger.WriteSet) error {
	_, byService := writes.Single(receipt.COSESignaturesTable)
	_, byNode := writes.Single(receipt.SignaturesTable)
	verify := s.verifyNodeSignature
	switch {
	case byService && byNode:
		return s.Verify(id, root, writes)
	case byService:
		verify = s.verifyServiceSignature
	}
	if err := verify(id, root, writes); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrSignature, id, err)
	}
	return nil
}

func (s *Signatures) verifyNodeSignature(id ledger.TxID, root ledger.Digest,
	writes ledger.WriteSet) error {
	row, ok := writes.Single(receipt.SignaturesTable)
	if !ok {
		return errors.New("it has no node signature")
	}
	sig, err := receipt.ParseNodeSignature(row)
	if err != nil {
		return err
	}
	switch {
	case sig.TxID != id:
		return fmt.Errorf("its node signature is that of %s", sig.TxID)
	case sig.Root != root:
		return errors.New("its node signature is over another root")
	}
	who, err := s.verifyEndorsement(sig.Cert)
	if err != nil {
		return err
	}
	if who.id != sig.NodeID {
		return fmt.Errorf("its certificate is of node %s, not of %.64q", who.id, sig.NodeID)
	}
	if !s.keys.Of(who.key).VerifyDigestDER(root[:], sig.Signature) {
		return fmt.Errorf("the signature of node %s does not verify", who.id)
	}
	return nil
}

// verifyEndorsement reads a node's certificate and checks that the service endorsed its key. It
// ignores the dates, because a ledger outlives them, as in CCF.
func (s *Signatures) verifyEndorsement(pem string) (endorsedKey, error) {
	if len(pem) > keys.MaxPEM {
		return endorsedKey{}, errors.New("its certificate is too long")
	}
	digest := sha256.Sum256([]byte(pem))
	s.mu.Lock()
	who, ok := s.nodes[digest]
	s.mu.Unlock()
	if ok {
		return who, nil
	}
	cert, err := keys.ParseCertPEM([]byte(pem))
	if err != nil {
		return endorsedKey{}, err
	}
	key, err := keys.CertKey(cert)
	if err != nil {
		return endorsedKey{}, err
	}
	if err := cert.CheckSignatureFrom(s.Service); err != nil {
		return endorsedKey{}, fmt.Errorf("the service did not endorse the node's certificate: %w",
			err)
	}
	who = endorsedKey{keys.CertKeyID(cert), key}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.nodes) >= maxSigners || s.nodes == nil {
		s.nodes = map[[sha256.Size]byte]endorsedKey{}
	}
	s.nodes[digest] = who
	return who, nil
}

func (s *Signatures) verifyServiceSignature(id ledger.TxID, root ledger.Digest,
	writes ledger.WriteSet) error {
	row, ok := writes.Single(receipt.COSESignaturesTable)
	if !ok {
		return errors.New("it has no COSE signature")
	}
	message, err := receipt.ParseCOSERow(row)
	if err != nil {
		return err
	}
	sig, err := cose.ParseRoot(message)
	if err != nil {
		return err
	}
	if sig.TxID != id {
		return fmt.Errorf("its COSE signature is that of %s", sig.TxID)
	}
	key, err := keys.CertKey(s.Service)
	if err != nil {
		return err
	}
	return sig.VerifyBy(s.keys.Of(key), root)
}
