package jscrypto

import (
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	stdasn1 "encoding/asn1"
	"fmt"
	"strings"

	"golang.org/x/crypto/cryptobyte"
	"golang.org/x/crypto/cryptobyte/asn1"
)

var (
	oidECPublicKey = stdasn1.ObjectIdentifier{1, 2, 840, 10045, 2, 1}
	oidSecp256k1   = stdasn1.ObjectIdentifier{1, 3, 132, 0, 10}
	oidRSA         = stdasn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 1}
)

// k256Public is a secp256k1 point. It can only verify signatures. All other functions refuse it,
// like every key that CCF refuses with "Unknown OpenSSL group".
type k256Public struct{ point []byte }

// k256Private marks a secp256k1 private key. Its value is never used.
type k256Private struct{}

// parsePublicKey reads a PEM SubjectPublicKeyInfo. The result is one of *rsa.PublicKey,
// *ecdsa.PublicKey, ed25519.PublicKey, *ecdh.PublicKey (X25519) or k256Public. A text that begins
// with a certificate is refused, whatever follows it: IsValidX509CertChain would check that
// certificate, and scripts pass the same text to both.
func parsePublicKey(text string) (any, error) {
	if isCertificate(strings.TrimLeft(text, whitespace)) {
		return nil, errParsePEM
	}
	_, der, err := decodeFirstPEMBlock(text, "PUBLIC KEY")
	if err != nil {
		return nil, err
	}
	if pub, err := x509.ParsePKIXPublicKey(der); err == nil {
		return pub, checkRSASize(pub)
	}
	if point, ok := k256FromSPKI(der); ok {
		return k256Public{point: point}, nil
	}
	return nil, errParsePEM
}

// parsePrivateKey reads PKCS#8, SEC 1 or PKCS#1 PEM. The result is one of
// *rsa.PrivateKey, *ecdsa.PrivateKey, ed25519.PrivateKey, *ecdh.PrivateKey
// (X25519) or k256Private.
func parsePrivateKey(text string) (any, error) {
	blockType, der, err := decodeFirstPEMBlock(text, "PRIVATE KEY", "EC PRIVATE KEY",
		"RSA PRIVATE KEY")
	if err != nil {
		return nil, err
	}
	if blockType != "EC PRIVATE KEY" && !hasAllRSAParameters(der) {
		return nil, errParsePEM
	}
	var key any
	switch blockType {
	case "EC PRIVATE KEY":
		key, err = x509.ParseECPrivateKey(der)
	case "RSA PRIVATE KEY":
		key, err = x509.ParsePKCS1PrivateKey(der)
	default:
		if key, err = x509.ParsePKCS8PrivateKey(der); err != nil && isK256PKCS8(der) {
			return k256Private{}, nil
		}
	}
	if err != nil {
		return nil, errParsePEM
	}
	if k, ok := key.(*rsa.PrivateKey); ok {
		return k, checkRSASize(&k.PublicKey)
	}
	return key, nil
}

// hasAllRSAParameters reports whether an RSA key, perhaps in PKCS#8, has all the numbers that RFC
// 8017 requires. Without the last three, the library computes them before it checks the primes, and
// those of a made-up key can be so long that this takes minutes. For other keys it returns true.
func hasAllRSAParameters(der cryptobyte.String) bool {
	var key, alg cryptobyte.String
	var kind stdasn1.ObjectIdentifier
	if !der.ReadASN1(&key, asn1.SEQUENCE) || !key.SkipASN1(asn1.INTEGER) {
		return false
	}
	if key.PeekASN1Tag(asn1.SEQUENCE) {
		return key.ReadASN1(&alg, asn1.SEQUENCE) && alg.ReadASN1ObjectIdentifier(&kind) &&
			(!kind.Equal(oidRSA) || key.ReadASN1(&key, asn1.OCTET_STRING) &&
				hasAllRSAParameters(key))
	}
	for range 8 { // n, e, d, p, q, and the last three
		if !key.SkipASN1(asn1.INTEGER) {
			return false
		}
	}
	return true
}

// checkRSASize refuses RSA keys that are too long to compute with.
func checkRSASize(public any) error {
	if k, ok := public.(*rsa.PublicKey); ok && k.N.BitLen() > maxUsableRSABits {
		return errInvalidRSA
	}
	return nil
}

// k256FromSPKI returns the point of SEQ{SEQ{ecPublicKey, secp256k1}, BITS}.
func k256FromSPKI(der []byte) ([]byte, bool) {
	s, spki := cryptobyte.String(der), cryptobyte.String(nil)
	var point []byte
	ok := s.ReadASN1(&spki, asn1.SEQUENCE) && readK256Algorithm(&spki) &&
		spki.ReadASN1BitStringAsBytes(&point)
	return point, ok
}

func isK256PKCS8(der []byte) bool {
	s, key := cryptobyte.String(der), cryptobyte.String(nil)
	var version int
	return s.ReadASN1(&key, asn1.SEQUENCE) && key.ReadASN1Integer(&version) &&
		readK256Algorithm(&key)
}

func readK256Algorithm(s *cryptobyte.String) bool {
	var alg cryptobyte.String
	var kind, curve stdasn1.ObjectIdentifier
	return s.ReadASN1(&alg, asn1.SEQUENCE) && alg.ReadASN1ObjectIdentifier(&kind) &&
		kind.Equal(oidECPublicKey) &&
		alg.ReadASN1ObjectIdentifier(&curve) && curve.Equal(oidSecp256k1)
}

// groupName returns OpenSSL's name of a key's curve, empty for keys without one.
func groupName(key any) string {
	var name string
	switch k := key.(type) {
	case *ecdsa.PrivateKey:
		name = k.Curve.Params().Name
	case *ecdsa.PublicKey:
		name = k.Curve.Params().Name
	case k256Private, k256Public:
		return "secp256k1"
	}
	switch name {
	case "P-256":
		return "prime256v1"
	case "P-224", "P-384", "P-521":
		return "secp" + name[2:] + "r1"
	}
	return ""
}

// checkSupportedGroup refuses curves that CCF's key pairs do not support: all except P-256 and
// P-384. Verifying supports more, and does not call this.
func checkSupportedGroup(key any) error {
	switch name := groupName(key); name {
	case "prime256v1", "secp384r1":
		return nil
	default:
		//lint:ignore ST1005 the text is CCF's
		return fmt.Errorf("Unknown OpenSSL group %s", name)
	}
}

// marshalPair encodes a key pair as OpenSSL does: PKCS#8 and SubjectPublicKeyInfo.
func marshalPair(private, public any) (KeyPair, error) {
	privateDER, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return KeyPair{}, err
	}
	publicDER, err := x509.MarshalPKIXPublicKey(public)
	if err != nil {
		return KeyPair{}, err
	}
	return KeyPair{
		PrivateKey: encodePEM("PRIVATE KEY", privateDER),
		PublicKey:  encodePEM("PUBLIC KEY", publicDER),
	}, nil
}

// parseRSAPrivateKey parses a PEM key that must be an RSA private key.
func parseRSAPrivateKey(text string) (*rsa.PrivateKey, error) {
	key, err := parsePrivateKey(text)
	if err != nil {
		return nil, err
	}
	if k, ok := key.(*rsa.PrivateKey); ok {
		return k, nil
	}
	return nil, errInvalidRSA
}

// parseRSAPublicKey returns the same error as CCF for every PEM without an RSA public key.
func parseRSAPublicKey(text string) (*rsa.PublicKey, error) {
	if err := checkPEM(text); err != nil {
		return nil, err
	}
	if key, err := parsePublicKey(text); err == nil {
		if k, ok := key.(*rsa.PublicKey); ok {
			return k, nil
		}
	}
	return nil, errInvalidRSA
}
