package cose

import (
	"crypto"
	"crypto/ecdsa"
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
// whose keys may be RSA. The key decides which algorithms are accepted.
func (s *Sign1) VerifyAny(pub crypto.PublicKey) error {
	switch key := pub.(type) {
	case *ecdsa.PublicKey:
		return s.Verify(key, nil)
	case *rsa.PublicKey:
		return s.verifyRSA(key)
	}
	return fmt.Errorf("%w: unsupported kind of key", ErrSignature)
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
