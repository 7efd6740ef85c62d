package keys

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
)

// Labels of the PEM blocks this package writes.
const (
	pemPrivateKey  = "PRIVATE KEY"
	pemPublicKey   = "PUBLIC KEY"
	pemCertificate = "CERTIFICATE"
	pemRequest     = "CERTIFICATE REQUEST"
)

// pemRSAPublicKey is the label of PKCS #1, which this package only reads.
const pemRSAPublicKey = "RSA PUBLIC KEY"

// MaxPEM bounds every PEM text that this package reads.
const MaxPEM = 64 << 10

var (
	// ErrPEM means that the text does not have the expected PEM block.
	ErrPEM = errors.New("not the expected PEM block")
	// ErrSignature means that a signature is not a pair of positive numbers that fit the curve.
	ErrSignature = errors.New("malformed ECDSA signature")
)

// PEM returns the PKCS#8 text of the key. It is secret.
func (k *PrivateKey) PEM() ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(k.ec)
	if err != nil {
		return nil, fmt.Errorf("encoding a private key: %w", err)
	}
	return encodePEM(pemPrivateKey, der), nil
}

// PublicPEM returns the text of the public key.
func (k *PrivateKey) PublicPEM() []byte { return encodePEM(pemPublicKey, k.spki) }

// ParsePrivateKeyPEM reads an elliptic-curve key in PKCS#8 or SEC 1 form.
func ParsePrivateKeyPEM(text []byte) (*PrivateKey, error) {
	block, err := decodePEM(text, pemPrivateKey, "EC PRIVATE KEY")
	if err != nil {
		return nil, err
	}
	if block.Type == pemPrivateKey {
		key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
		if err != nil {
			return nil, errors.New("reading a private key: not a valid PKCS#8 key")
		}
		ec, ok := key.(*ecdsa.PrivateKey)
		if !ok {
			return nil, ErrCurve
		}
		return NewPrivateKey(ec)
	}
	ec, err := x509.ParseECPrivateKey(block.Bytes)
	if err != nil {
		return nil, errors.New("reading a private key: not a valid SEC 1 key")
	}
	return NewPrivateKey(ec)
}

// ParsePublicPEM reads an elliptic-curve public key.
func ParsePublicPEM(text []byte) (*ecdsa.PublicKey, error) {
	block, err := decodePEM(text, pemPublicKey)
	if err != nil {
		return nil, err
	}
	return ParseSPKI(block.Bytes)
}

// PublicPEM returns the text of a DER SubjectPublicKeyInfo.
func PublicPEM(spki []byte) []byte { return encodePEM(pemPublicKey, spki) }

// ParseCertPEM reads the first certificate of a PEM text. A NUL byte at the end is accepted, since
// CCF 1.x wrote it to tables.
func ParseCertPEM(text []byte) (*x509.Certificate, error) {
	block, err := decodePEM(text, pemCertificate, "X509 CERTIFICATE", "TRUSTED CERTIFICATE")
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("reading a certificate: %w", err)
	}
	return cert, nil
}

// maxUntrustedRSABits bounds RSA keys in certificates of unknown origin, in bits, as crypto/tls
// does.
const maxUntrustedRSABits = 8192

// ParseUntrustedCert reads a certificate of unknown origin. It refuses long RSA keys: checking one
// signature by the longest that fits would take many seconds.
func ParseUntrustedCert(der []byte) (*x509.Certificate, error) {
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("reading a certificate: %w", err)
	}
	if key, ok := cert.PublicKey.(*rsa.PublicKey); ok && key.N.BitLen() > maxUntrustedRSABits {
		return nil, fmt.Errorf("reading a certificate: its RSA key has %d bits, at most %d",
			key.N.BitLen(), maxUntrustedRSABits)
	}
	return cert, nil
}

// CertPEM returns the text of a DER certificate, as CCF stores it: lines of 64 characters, each
// ended by a newline.
func CertPEM(der []byte) []byte { return encodePEM(pemCertificate, der) }

// CertKey returns the elliptic-curve key in a certificate.
func CertKey(cert *x509.Certificate) (*ecdsa.PublicKey, error) { return asEC(cert.PublicKey) }

// CertKeyID returns the id of the key in a certificate: the node id for a node. For a service it
// is the kid, and the fingerprint that all pages and commands show: a renewal does not change it.
func CertKeyID(cert *x509.Certificate) string { return NodeID(cert.RawSubjectPublicKeyInfo) }

// RawFromDER converts an ASN.1 signature to r and s side by side. It accepts only the one DER form;
// encoding/asn1 alone would allow bytes after s.
func RawFromDER(curve elliptic.Curve, der []byte) ([]byte, error) {
	var pair struct{ R, S *big.Int }
	rest, err := asn1.Unmarshal(der, &pair)
	n := coordinateSize(curve)
	if err != nil || len(rest) != 0 || !isPositiveWithin(pair.R, n) ||
		!isPositiveWithin(pair.S, n) {
		return nil, ErrSignature
	}
	raw := make([]byte, 2*n)
	pair.R.FillBytes(raw[:n])
	pair.S.FillBytes(raw[n:])
	if again, err := DERFromRaw(curve, raw); err != nil || !bytes.Equal(again, der) {
		return nil, ErrSignature
	}
	return raw, nil
}

// DERFromRaw converts r and s side by side to the ASN.1 form.
func DERFromRaw(curve elliptic.Curve, raw []byte) ([]byte, error) {
	n := coordinateSize(curve)
	if len(raw) != 2*n {
		return nil, ErrSignature
	}
	r, s := new(big.Int).SetBytes(raw[:n]), new(big.Int).SetBytes(raw[n:])
	if r.Sign() == 0 || s.Sign() == 0 {
		return nil, ErrSignature
	}
	der, err := asn1.Marshal(struct{ R, S *big.Int }{r, s})
	if err != nil {
		return nil, ErrSignature
	}
	return der, nil
}

func isPositiveWithin(x *big.Int, bytes int) bool {
	return x != nil && x.Sign() > 0 && x.BitLen() <= 8*bytes
}

func encodePEM(label string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: label, Bytes: der})
}

func decodePEM(text []byte, labels ...string) (*pem.Block, error) {
	if len(text) > MaxPEM {
		return nil, fmt.Errorf("%w: %d bytes are more than the limit of %d",
			ErrPEM, len(text), MaxPEM)
	}
	for rest := bytes.TrimRight(text, "\x00"); ; {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		if block == nil {
			return nil, fmt.Errorf("%w: no %s found", ErrPEM, labels[0])
		}
		for _, label := range labels {
			if block.Type == label {
				return block, nil
			}
		}
	}
}
