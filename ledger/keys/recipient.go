package keys

import (
	"crypto/hpke"
	"crypto/x509"
	"io"
)

// Recipient is the public half of an encryption key of either kind.
type Recipient struct {
	hybrid hpke.PublicKey // nil for RSA
	spki   []byte
}

// ParseRecipientPEM reads the first public key of a text, which is hybrid or RSA.
func ParseRecipientPEM(text []byte) (*Recipient, error) {
	block, err := decodePEM(text, pemPublicKey, pemRSAPublicKey)
	if err != nil {
		return nil, err
	}
	if block.Type == pemPublicKey && NamesHybridKey(block.Bytes) {
		return parseHybridPublic(block.Bytes)
	}
	key, err := ParseEncryptionPublicPEM(text)
	if err != nil {
		return nil, err
	}
	spki, err := x509.MarshalPKIXPublicKey(key)
	return &Recipient{spki: spki}, err
}

// IsHybridPEM reports whether ParseRecipientPEM finds a sound hybrid key in a text.
func IsHybridPEM(text []byte) bool {
	r, err := ParseRecipientPEM(text)
	return err == nil && r.hybrid != nil
}

// SPKI returns the key as a SubjectPublicKeyInfo in DER, in whichever encoding it was read.
func (r *Recipient) SPKI() []byte { return r.spki }

// Seal wraps a short secret. Only a hybrid key binds it to its purpose, since RSA has CCF's format.
func (r *Recipient) Seal(random io.Reader, p Purpose, plaintext []byte) ([]byte, error) {
	if r.hybrid != nil {
		return sealHybrid(r.hybrid, p, plaintext)
	}
	return EncryptTo(random, PublicPEM(r.spki), plaintext)
}
