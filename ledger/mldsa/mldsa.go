// Package mldsa signs with ML-DSA-65 (FIPS 204), which stays safe against a computer that breaks
// elliptic curves. It wraps circl, because Go's own implementation is internal to its library.
//
// Signing is deterministic: a signature needs no randomness from the host.
package mldsa

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/asn1"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io"

	"github.com/cloudflare/circl/sign/mldsa/mldsa65"

	"concordat/ledger/keys"
)

// Sizes in bytes.
const (
	SeedSize      = mldsa65.SeedSize
	SignatureSize = mldsa65.SignatureSize
	// MaxPEM bounds the text of a public key: 1952 bytes in base64 with its frame.
	MaxPEM = 4096
)

// ErrKey: the bytes are not a public key of ML-DSA-65.
var ErrKey = errors.New("not an ML-DSA-65 public key")

// PrivateKey is a key pair. It prints as [redacted].
type PrivateKey struct {
	seed   [SeedSize]byte
	key    *mldsa65.PrivateKey
	public PublicKey
}

// Generate makes a key pair.
func Generate(random io.Reader) (*PrivateKey, error) {
	var seed [SeedSize]byte
	if _, err := io.ReadFull(random, seed[:]); err != nil {
		return nil, fmt.Errorf("making an ML-DSA key: %w", err)
	}
	return FromSeed(seed), nil
}

// FromSeed returns the key pair of a seed, the form in which FIPS 204 keeps private keys.
func FromSeed(seed [SeedSize]byte) *PrivateKey {
	public, private := mldsa65.NewKeyFromSeed(&seed)
	return &PrivateKey{seed: seed, key: private, public: newPublicKey(public)}
}

// Seed returns the seed from which FromSeed makes the same key. It is the whole secret.
func (k *PrivateKey) Seed() [SeedSize]byte { return k.seed }

// Equal reports whether both are the same key, in constant time.
func (k *PrivateKey) Equal(other *PrivateKey) bool {
	return other != nil && subtle.ConstantTimeCompare(k.seed[:], other.seed[:]) == 1
}

// Public returns the key that verifies.
func (k *PrivateKey) Public() *PublicKey { return &k.public }

// Sign signs a message for one purpose, which is at most 255 bytes.
func (k *PrivateKey) Sign(purpose string, message []byte) ([]byte, error) {
	sig := make([]byte, SignatureSize)
	if err := mldsa65.SignTo(k.key, message, []byte(purpose), false, sig); err != nil {
		return nil, fmt.Errorf("signing with ML-DSA: %w", err)
	}
	return sig, nil
}

// Format keeps the key out of every log.
func (k *PrivateKey) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, keys.Redacted) }

// MarshalJSON keeps the key out of JSON.
func (k *PrivateKey) MarshalJSON() ([]byte, error) { return []byte(`"` + keys.Redacted + `"`), nil }

// PublicKey verifies signatures.
type PublicKey struct {
	key  *mldsa65.PublicKey
	spki []byte
}

// publicKeyInfo is a SubjectPublicKeyInfo in the form of RFC 9881: the algorithm has no parameters.
type publicKeyInfo struct {
	Algorithm struct{ ID asn1.ObjectIdentifier }
	Key       asn1.BitString
}

// idMLDSA65 is id-ml-dsa-65 (RFC 9881).
var idMLDSA65 = asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 3, 18}

func newPublicKey(key *mldsa65.PublicKey) PublicKey {
	raw := key.Bytes()
	info := publicKeyInfo{Key: asn1.BitString{Bytes: raw, BitLength: 8 * len(raw)}}
	info.Algorithm.ID = idMLDSA65
	der, err := asn1.Marshal(info)
	if err != nil { // fixed types and sizes
		panic("mldsa: " + err.Error())
	}
	return PublicKey{key: key, spki: der}
}

// ID returns the hexadecimal SHA-256 of the key's SubjectPublicKeyInfo, as for every other key
// here.
func (p *PublicKey) ID() string {
	sum := sha256.Sum256(p.spki)
	return hex.EncodeToString(sum[:])
}

// PEM returns the SubjectPublicKeyInfo as PEM, for other tools.
func (p *PublicKey) PEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: p.spki})
}

// Verify checks a signature over a message for one purpose.
func (p *PublicKey) Verify(purpose string, message, sig []byte) bool {
	return p != nil && len(sig) == SignatureSize &&
		mldsa65.Verify(p.key, message, []byte(purpose), sig)
}

// ParsePEM reads the output of PEM, and nothing else.
func ParsePEM(text []byte) (*PublicKey, error) {
	if len(text) > MaxPEM {
		return nil, fmt.Errorf("%w: %d bytes are more than the limit of %d",
			ErrKey, len(text), MaxPEM)
	}
	block, _ := pem.Decode(text)
	if block == nil || block.Type != "PUBLIC KEY" {
		return nil, fmt.Errorf("%w: no PEM block of a public key", ErrKey)
	}
	var info publicKeyInfo
	rest, err := asn1.Unmarshal(block.Bytes, &info)
	if err != nil || len(rest) > 0 || !info.Algorithm.ID.Equal(idMLDSA65) ||
		info.Key.BitLength != 8*mldsa65.PublicKeySize {
		return nil, ErrKey
	}
	key := new(mldsa65.PublicKey)
	if err := key.UnmarshalBinary(info.Key.Bytes); err != nil {
		return nil, ErrKey
	}
	p := newPublicKey(key)
	if string(p.spki) != string(block.Bytes) {
		return nil, fmt.Errorf("%w: not its canonical encoding", ErrKey)
	}
	return &p, nil
}
