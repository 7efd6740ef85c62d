package maa

import (
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"concordat/ledger/base/jsondoc"
)

// Bounds of a key set.
const (
	maxKeySet = 1 << 20 // bytes; Azure's sets have quotes in their certificates
	maxKeys   = 64
	minBits   = 2048
	maxBits   = 8192
)

// Key is a signing key of a provider.
type Key struct {
	public              *rsa.PublicKey
	notBefore, notAfter time.Time // of its certificate
}

// Keys has the signing keys of a provider by their ids.
type Keys map[string]*Key

// errUnknownKey means that none of the known keys signed the token.
var errUnknownKey = errors.New("the token names a key that is not among the provider's")

// Find returns the key with an id, for a Verifier.
func (k Keys) Find(id string) (*Key, error) {
	if key := k[id]; key != nil {
		return key, nil
	}
	return nil, errUnknownKey
}

// ParseKeys reads a key set (RFC 7517) as Azure publishes it under /certs, with each key in a
// certificate (x5c). It skips keys for other purposes.
func ParseKeys(jwks []byte) (Keys, error) {
	if len(jwks) > maxKeySet {
		return nil, fmt.Errorf("a key set has at most %d bytes", maxKeySet)
	}
	var set struct {
		Keys []struct {
			ID    string   `json:"kid"`
			Type  string   `json:"kty"`
			Chain []string `json:"x5c"`
		} `json:"keys"`
	}
	if jsondoc.Unmarshal(jwks, &set) != nil || len(set.Keys) == 0 || len(set.Keys) > maxKeys {
		return nil, fmt.Errorf("a key set is an object with 1 to %d keys", maxKeys)
	}
	keys := Keys{}
	for _, k := range set.Keys {
		if k.Type != "RSA" || k.ID == "" || len(k.Chain) == 0 {
			continue
		}
		key, err := parseKey(k.Chain[0])
		if err != nil {
			return nil, err
		}
		if keys[k.ID] != nil {
			return nil, errors.New("a key set has an id twice")
		}
		keys[k.ID] = key
	}
	if len(keys) == 0 {
		return nil, errors.New("the key set has no RSA key with a certificate")
	}
	return keys, nil
}

func parseKey(text string) (*Key, error) {
	der, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, errors.New("a key set has a certificate that is not base64")
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, errors.New("a key set has a certificate that cannot be read")
	}
	public, ok := cert.PublicKey.(*rsa.PublicKey)
	if !ok || public.N.BitLen() < minBits || public.N.BitLen() > maxBits {
		return nil, fmt.Errorf("a key set has a certificate without an RSA key of %d to %d bits",
			minBits, maxBits)
	}
	return &Key{public, cert.NotBefore, cert.NotAfter}, nil
}
