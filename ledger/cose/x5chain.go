package cose

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"fmt"

	"github.com/fxamacker/cbor/v2"
)

// Algorithms of statements that others signed with RSA, RFC 8230 section 2. The service itself does
// not sign with them, nor accept requests signed with them.
const (
	PS256 int64 = -37
	PS384 int64 = -38
	PS512 int64 = -39
)

// EdDSA is the algorithm of statements that others signed with Ed25519, RFC 9053 section 2.2.
const EdDSA int64 = -8

// ed25519Alg is the name that RFC 9864 gives to the same algorithm.
const ed25519Alg int64 = -19

var algNames = map[int64]string{
	ES256: "ES256", ES384: "ES384", ES512: "ES512", esp256: "ES256", esp384: "ES384",
	esp512: "ES512", PS256: "PS256", PS384: "PS384", PS512: "PS512", EdDSA: "EdDSA",
	ed25519Alg: "EdDSA",
}

// AlgName returns the name that JOSE has for an algorithm of VerifyAny, "" for any other.
func AlgName(alg int64) string { return algNames[alg] }

// labelX5Chain is the certificate chain of a signer, RFC 9360 section 2.
const labelX5Chain int64 = 33

// MaxChain bounds the certificates of a chain.
const MaxChain = 10

// minRSABits and maxRSABits bound the keys of RSA signers, in bits.
const (
	minRSABits = 2048
	maxRSABits = 8192
)

// Chain returns the certificate chain of the signer (DER), leaf first. The header has one byte
// string, or an array of them.
func (h Header) Chain() ([][]byte, error) {
	if one, ok := h.Bytes(labelX5Chain); ok {
		return [][]byte{one}, nil
	}
	var raw []cbor.RawMessage
	if err := strictDecoder.Unmarshal(h.items[labelX5Chain], &raw); err != nil || len(raw) == 0 ||
		len(raw) > MaxChain {
		return nil, fmt.Errorf("%w: x5chain is not 1 to %d certificates", ErrMalformed, MaxChain)
	}
	chain := make([][]byte, len(raw))
	for i, item := range raw {
		c := NewCBORReader(item)
		if chain[i] = c.ReadByteString(); !c.finishedCleanly() {
			return nil, fmt.Errorf("%w: x5chain has a certificate that cannot be read",
				ErrMalformed)
		}
	}
	return chain, nil
}

// VerifyAny checks the signature over the attached payload, for signers outside of the service,
// whose keys may be RSA or Ed25519. The key decides which algorithms are accepted.
func (s *Sign1) VerifyAny(pub crypto.PublicKey) error {
	switch key := pub.(type) {
	case *ecdsa.PublicKey:
		return s.Verify(key, nil)
	case *rsa.PublicKey:
		return s.verifyRSA(key)
	case ed25519.PublicKey:
		return s.verifyEd25519(key)
	}
	return fmt.Errorf("%w: unsupported kind of key", ErrSignature)
}

// SignedBytes returns what the signature is over, for a message with its payload.
func (s *Sign1) SignedBytes() []byte { return toBeSigned(s.Protected, s.Payload) }

func (s *Sign1) verifyEd25519(key ed25519.PublicKey) error {
	if alg := s.Alg(); alg != EdDSA && alg != ed25519Alg {
		return fmt.Errorf("%w: algorithm %d does not fit the key", ErrSignature, alg)
	}
	if s.Detached || len(key) != ed25519.PublicKeySize ||
		!ed25519.Verify(key, s.SignedBytes(), s.Signature) {
		return ErrSignature
	}
	return nil
}

func (s *Sign1) verifyRSA(key *rsa.PublicKey) error {
	hash, ok := map[int64]crypto.Hash{
		PS256: crypto.SHA256, PS384: crypto.SHA384, PS512: crypto.SHA512,
	}[s.Alg()]
	if !ok {
		return fmt.Errorf("%w: algorithm %d does not fit the key", ErrSignature, s.Alg())
	}
	if bits := key.N.BitLen(); bits < minRSABits || bits > maxRSABits || s.Detached {
		return ErrSignature
	}
	h := hash.New()
	h.Write(toBeSigned(s.Protected, s.Payload))
	// RFC 8230: the salt is as long as the digest.
	if rsa.VerifyPSS(key, hash, h.Sum(nil), s.Signature,
		&rsa.PSSOptions{SaltLength: rsa.PSSSaltLengthEqualsHash}) != nil {
		return ErrSignature
	}
	return nil
}
