// mldsa.go has the service's key of ML-DSA-65 (FIPS 204), which stays safe against a computer that
// breaks elliptic curves.

package cosign

import (
	"bytes"
	"crypto/mldsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"

	"concordat/ledger/keys"
)

// maxMLDSAPEM bounds the text of a public key: 1952 bytes in base64 with its frame.
const maxMLDSAPEM = 4096

// mldsaOptions has the context of all signatures.
var mldsaOptions = &mldsa.Options{Context: "concordat/cosignature/v1"}

// ErrMLDSAKey: the bytes are not a public key of ML-DSA-65.
var ErrMLDSAKey = errors.New("not an ML-DSA-65 public key")

// MLDSASigner is the private key. It prints as [redacted].
type MLDSASigner struct {
	key    *mldsa.PrivateKey
	public *MLDSAKey
}

// GenerateMLDSA makes a key pair.
func GenerateMLDSA(random io.Reader) (*MLDSASigner, error) {
	seed := make([]byte, mldsa.PrivateKeySize)
	if _, err := io.ReadFull(random, seed); err != nil {
		return nil, fmt.Errorf("making an ML-DSA key: %w", err)
	}
	return NewMLDSASigner(seed)
}

// NewMLDSASigner returns the key pair of a seed, the form in which FIPS 204 keeps private keys.
func NewMLDSASigner(seed []byte) (*MLDSASigner, error) {
	key, err := mldsa.NewPrivateKey(mldsa.MLDSA65(), seed)
	if err != nil {
		return nil, err
	}
	spki, err := x509.MarshalPKIXPublicKey(key.PublicKey())
	if err != nil {
		return nil, err
	}
	return &MLDSASigner{key, &MLDSAKey{key.PublicKey(), spki}}, nil
}

// Seed returns what NewMLDSASigner takes. It is the whole secret.
func (k *MLDSASigner) Seed() []byte { return k.key.Bytes() }

// Public returns the key that verifies.
func (k *MLDSASigner) Public() *MLDSAKey { return k.public }

// Sign signs a statement. It is deterministic, and so needs no randomness from the host.
func (k *MLDSASigner) Sign(s *Statement) ([]byte, error) {
	message, err := s.Message()
	if err != nil {
		return nil, err
	}
	return k.key.SignDeterministic(message, mldsaOptions)
}

// Format keeps the key out of every log.
func (k *MLDSASigner) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, keys.Redacted) }

// MLDSAKey is the public key.
type MLDSAKey struct {
	key  *mldsa.PublicKey
	spki []byte // SubjectPublicKeyInfo, by RFC 9881
}

// ID returns the hexadecimal SHA-256 of the key's SubjectPublicKeyInfo, as for every other key
// here.
func (p *MLDSAKey) ID() string { return keys.NodeID(p.spki) }

// PEM returns the SubjectPublicKeyInfo as PEM, as the ledger and anchors have it.
func (p *MLDSAKey) PEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: p.spki})
}

func (p *MLDSAKey) verify(message, signature []byte) bool {
	return mldsa.Verify(p.key, message, signature, mldsaOptions) == nil
}

// ParseMLDSAKey reads the output of PEM. It refuses other encodings of the key, which would have
// other ids.
func ParseMLDSAKey(text []byte) (*MLDSAKey, error) {
	if len(text) > maxMLDSAPEM {
		return nil, fmt.Errorf("%w: %d bytes are more than the limit of %d",
			ErrMLDSAKey, len(text), maxMLDSAPEM)
	}
	block, _ := pem.Decode(text)
	if block == nil || block.Type != "PUBLIC KEY" {
		return nil, fmt.Errorf("%w: no PEM block of a public key", ErrMLDSAKey)
	}
	parsed, err := x509.ParsePKIXPublicKey(block.Bytes)
	key, ok := parsed.(*mldsa.PublicKey)
	if err != nil || !ok || key.Parameters() != mldsa.MLDSA65() {
		return nil, ErrMLDSAKey
	}
	spki, err := x509.MarshalPKIXPublicKey(key)
	if err != nil || !bytes.Equal(spki, block.Bytes) {
		return nil, fmt.Errorf("%w: not its canonical encoding", ErrMLDSAKey)
	}
	return &MLDSAKey{key, spki}, nil
}
