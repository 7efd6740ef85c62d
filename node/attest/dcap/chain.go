// chain.go verifies Intel's certificates: the chains from a processor's key (PCK), or from the
// signer of collateral, up to Intel's root. It also reads a PCK certificate's statements about its
// platform, and the lists of revoked certificates.
//
// The root is pinned by its key, so a chain may have any certificate for it.

package dcap

import (
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"concordat/ledger/keys"
)

// Root is the SHA-256 of a root's public key (SPKI DER).
type Root [sha256.Size]byte

// Intel is the root of Intel SGX and TDX, valid to the end of 2049.
var Intel = Root{
	0xa0, 0xaf, 0x03, 0x12, 0x89, 0xf5, 0xd5, 0xd4, 0x13, 0x2f, 0x91, 0x86, 0x06, 0x8a, 0x7f, 0xc1,
	0x36, 0x28, 0x63, 0x3b, 0xa2, 0x35, 0x77, 0x74, 0x72, 0xe2, 0x9b, 0x6b, 0x6c, 0x67, 0xa4, 0x9e,
}

// ErrRoot means that a chain does not end in the pinned root.
var ErrRoot = errors.New("the certificates do not lead to the trusted root")

// Chain has two or three certificates: a leaf, its issuer, and so on to a root.
type Chain []*x509.Certificate

const maxChain = 3

// ParseChain reads PEM certificates, the leaf first, and accepts no other text.
func ParseChain(text []byte) (Chain, error) {
	blocks, err := decodeStrictPEM(text, "CERTIFICATE", maxChain)
	if err != nil {
		return nil, err
	}
	if len(blocks) < 2 {
		return nil, errors.New("a chain of certificates has a leaf and a root at least")
	}
	c := make(Chain, len(blocks))
	for i, der := range blocks {
		if c[i], err = keys.ParseUntrustedCert(der); err != nil {
			return nil, errors.New("a chain has a certificate that cannot be used")
		}
	}
	return c, nil
}

// Leaf returns the first certificate.
func (c Chain) Leaf() *x509.Certificate { return c[0] }

// Issuer returns the certificate that signed the leaf.
func (c Chain) Issuer() *x509.Certificate { return c[1] }

// Root returns the last certificate.
func (c Chain) Root() *x509.Certificate { return c[len(c)-1] }

// LeafKey returns the public key of the leaf.
func (c Chain) LeafKey() (*ecdsa.PublicKey, error) { return keys.CertKey(c[0]) }

// NotAfter returns the earliest expiry among the certificates.
func (c Chain) NotAfter() time.Time {
	expiry := c[0].NotAfter
	for _, cert := range c[1:] {
		if cert.NotAfter.Before(expiry) {
			expiry = cert.NotAfter
		}
	}
	return expiry
}

// Verify checks that the chain leads to this root, and was valid at that time. Chains that are
// verified with the same cache do not repeat the work for shared certificates.
func (c Chain) Verify(root Root, at time.Time, known SignatureCache) error {
	if sha256.Sum256(c.Root().RawSubjectPublicKeyInfo) != root {
		return ErrRoot
	}
	for i := range c {
		if err := c.validateLink(i, at); err != nil {
			return err
		}
		if !known.isSignedBy(c[i], c[min(i+1, len(c)-1)]) {
			return fmt.Errorf("the certificate %.64q is not signed by the next one in the chain",
				c[i].Subject.CommonName)
		}
	}
	return nil
}

// SignatureCache remembers which certificate was signed by which.
type SignatureCache map[[2]string]bool

func (l SignatureCache) isSignedBy(cert, issuer *x509.Certificate) bool {
	link := [2]string{string(cert.Raw), string(issuer.Raw)}
	if l[link] {
		return true
	}
	if err := cert.CheckSignatureFrom(issuer); err != nil {
		return false
	}
	l[link] = true
	return true
}

// validateLink checks one certificate against the next, except for the signature. x509's own path
// building also checks host names and policies, which have no meaning here.
func (c Chain) validateLink(i int, at time.Time) error {
	cert, parent := c[i], c[min(i+1, len(c)-1)]
	name := cert.Subject.CommonName
	switch {
	case at.Before(cert.NotBefore):
		return fmt.Errorf("the certificate %.64q is not valid before %s", name,
			formatTime(cert.NotBefore))
	case at.After(cert.NotAfter):
		return fmt.Errorf("the certificate %.64q expired at %s", name, formatTime(cert.NotAfter))
	case string(cert.RawIssuer) != string(parent.RawSubject):
		return fmt.Errorf("the certificate %.64q names another issuer than the next one in the chain",
			name)
	case len(cert.UnhandledCriticalExtensions) > 0:
		return fmt.Errorf("the certificate %.64q has a critical extension that is not known here", name)
	case i < len(c)-1 && parent.MaxPathLen >= 0 && i > parent.MaxPathLen:
		return fmt.Errorf("the certificate %.64q is too far from the root", name)
	}
	return nil
}

// formatTime formats a time for messages.
func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
