package receipt

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"time"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/base/textfile"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
)

// MaxKeySet bounds a file of keys, in bytes.
const MaxKeySet = 1 << 20

// ErrNoKeys: the bytes have no public key that a service could have.
var ErrNoKeys = errors.New("no public key on P-256, P-384 or P-521")

// ParseKeys reads public keys of a service: in PEM or DER, as a JWK or a JWK set, or as a COSE_Key
// or a COSE_KeySet. It skips keys of other types in a set.
func ParseKeys(b []byte) (list []*ecdsa.PublicKey, err error) {
	if len(b) > MaxKeySet {
		return nil, fmt.Errorf("%d bytes are more than the limit of %d", len(b), MaxKeySet)
	}
	saved, notText := textfile.Decode(b) // DER and CBOR are no texts
	if text, ok := JSON(b); ok {
		list, err = parseJWKSet(text)
	} else if key, notDER := keys.ParseSPKI(b); notDER == nil {
		list = append(list, key)
	} else if list = parsePEMKeys(saved); list == nil && len(b) > 0 && isCBORList(b[0]) {
		list, err = cose.ParseKeySet(b)
	} else if notText != nil {
		err = fmt.Errorf("%w: %w", ErrNoKeys, notText)
	}
	if err == nil && len(list) == 0 {
		err = ErrNoKeys
	}
	return list, err
}

// isCBORList reports whether a first byte is that of an array or a map.
func isCBORList(first byte) bool { return first >= 0x80 && first < 0xc0 }

func parsePEMKeys(text []byte) (list []*ecdsa.PublicKey) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if key, err := keys.ParseSPKI(block.Bytes); err == nil {
			list = append(list, key)
		}
	}
	return list
}

var jwkCurves = map[string]elliptic.Curve{
	"P-256": elliptic.P256(), "P-384": elliptic.P384(), "P-521": elliptic.P521(),
}

func parseJWKSet(text []byte) (list []*ecdsa.PublicKey, err error) {
	doc, err := jsondoc.Parse(text)
	if err != nil {
		return nil, err
	}
	items := []jsondoc.Value{doc}
	if set, ok := doc.Lookup("keys"); ok {
		items = set.Items()
	}
	for i, jwk := range items {
		member := func(name string) string { s, _ := jwk.Get(name).Str(); return s }
		curve := jwkCurves[member("crv")]
		if member("kty") != "EC" || curve == nil {
			continue
		}
		x, errX := base64.RawURLEncoding.DecodeString(member("x"))
		y, errY := base64.RawURLEncoding.DecodeString(member("y"))
		key, err := cose.PublicKey(curve, x, y)
		if errors.Join(errX, errY, err) != nil {
			return nil, fmt.Errorf("x and y of key %d are no point of its curve, in base64url", i+1)
		}
		list = append(list, key)
	}
	return list, nil
}

// VerifyWithKeys does the same as Verify for a verifier who trusts keys, and has no certificate.
// Any one of them is enough. A key has no dates, so Options.At applies only to the certificates in
// the receipt.
func VerifyWithKeys(receipt []byte, trusted []*ecdsa.PublicKey, o Options) (*Verdict, error) {
	if len(trusted) == 0 {
		return nil, ErrNoKeys
	}
	services := make([]*x509.Certificate, len(trusted))
	for i, key := range trusted {
		spki, err := keys.MarshalSPKI(key)
		if err != nil {
			return nil, fmt.Errorf("the service key: %w", err)
		}
		services[i] = &x509.Certificate{
			PublicKeyAlgorithm: x509.ECDSA, PublicKey: key, RawSubjectPublicKeyInfo: spki,
		}
	}
	return verifyAgainst(receipt, services, o)
}

// isBareKey reports whether a trust anchor is only a key, without a name and dates.
func isBareKey(anchor *x509.Certificate) bool { return anchor.Raw == nil }

// isValidAt reports whether a time is within the dates of a certificate. The zero time always is.
func isValidAt(cert *x509.Certificate, at time.Time) bool {
	return at.IsZero() || isBareKey(cert) || !at.Before(cert.NotBefore) && !at.After(cert.NotAfter)
}
