package cose

import (
	"bytes"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io"

	"concordat/ledger/keys"
)

// ErrSignature: a signature does not verify.
var ErrSignature = errors.New("the COSE signature does not verify")

// Sign1 is a COSE_Sign1 message. Protected and Unprotected are the encoded header maps, as
// received.
type Sign1 struct {
	Protected   []byte
	Unprotected []byte
	Header      Header // the decoded protected header
	Payload     []byte
	Detached    bool // the payload is null and sent separately
	Signature   []byte
}

// ParseSign1 reads a tagged COSE_Sign1 and nothing after it. The result aliases
// b.
func ParseSign1(b []byte) (*Sign1, error) {
	s, err := splitSign1(b)
	if err != nil {
		return nil, err
	}
	if s.Header, err = parseHeader(s.Protected); err == nil &&
		!s.Header.understandsCritical(understoodLabels) {
		err = fmt.Errorf("%w: its signer demands what is not known here (crit)", ErrMalformed)
	}
	return s, err
}

// splitSign1 is ParseSign1 without Header, whose decoding takes most of the time. It is for code
// that passes a message on, and verifies nothing.
func splitSign1(b []byte) (*Sign1, error) {
	if len(b) > MaxMessage {
		return nil, fmt.Errorf("%w: %d bytes are more than the limit of %d", ErrMalformed,
			len(b), MaxMessage)
	}
	c := NewCBORReader(b)
	c.ExpectHead(MajorTag, tagSign1)
	c.ExpectHead(MajorArray, 4)
	s := &Sign1{Protected: c.ReadByteString(), Unprotected: c.readRawItem()}
	if !c.failed && len(c.b) > 0 && c.b[0] == simpleNull {
		c.b, s.Detached = c.b[1:], true
	} else {
		s.Payload = c.ReadByteString()
	}
	s.Signature = c.ReadByteString()
	if !c.finishedCleanly() || len(s.Unprotected) == 0 || s.Unprotected[0]>>5 != MajorMap {
		return nil, fmt.Errorf("%w: not a tagged COSE_Sign1", ErrMalformed)
	}
	return s, nil
}

// Marshal writes the message with the shortest heads.
func (s *Sign1) Marshal() []byte {
	b := make([]byte, 0, len(s.Protected)+len(s.Unprotected)+len(s.Payload)+len(s.Signature)+24)
	b = AppendHead(b, MajorTag, tagSign1)
	b = AppendHead(b, MajorArray, 4)
	b = AppendBytes(b, s.Protected)
	b = append(b, s.Unprotected...)
	if s.Detached {
		b = append(b, simpleNull)
	} else {
		b = AppendBytes(b, s.Payload)
	}
	return AppendBytes(b, s.Signature)
}

// hasKnownEncoding reports whether message is s with the shortest heads, no unprotected header, and
// the given protected header in one of the two orders.
func (s *Sign1) hasKnownEncoding(message []byte, protected func(mapOrder) []byte) bool {
	bare := *s
	bare.Unprotected = []byte{MajorMap << 5}
	return bytes.Equal(bare.Marshal(), message) && (bytes.Equal(s.Protected, protected(asListed)) ||
		bytes.Equal(s.Protected, protected(deterministic)))
}

// Alg returns the algorithm of the protected header, 0 if there is none.
func (s *Sign1) Alg() int64 {
	alg, _ := s.Header.Int(labelAlg)
	return alg
}

// Verify checks the signature over the attached payload, or over the given one if the message has
// none. The algorithm must be that of the key's curve, so that an attacker cannot choose a weaker
// digest.
func (s *Sign1) Verify(pub *ecdsa.PublicKey, detached []byte) error {
	return s.VerifyBy(keys.NewVerifier(pub), detached)
}

// VerifyBy does the same as Verify, for a key that checks many signatures.
func (s *Sign1) VerifyBy(key *keys.Verifier, detached []byte) error {
	payload := s.Payload
	if s.Detached {
		payload = detached
	} else if detached != nil {
		return fmt.Errorf("%w: it carries its own payload", ErrSignature)
	}
	return verifySignature(s.Alg(), key, s.Protected, payload, s.Signature)
}

func verifySignature(alg int64, key *keys.Verifier, protected, payload, signature []byte) error {
	if curveForAlg(alg) == nil {
		return fmt.Errorf("%w: unsupported algorithm %d", ErrSignature, alg)
	}
	if pub := key.Public(); pub == nil || curveForAlg(alg) != pub.Curve {
		return fmt.Errorf("%w: algorithm %d does not fit the key", ErrSignature, alg)
	}
	if !key.VerifyMessage(toBeSigned(protected, payload), signature) {
		return ErrSignature
	}
	return nil
}

// toBeSigned returns the Sig_structure of RFC 9052 section 4.4, with no external data.
func toBeSigned(protected, payload []byte) []byte {
	b := make([]byte, 0, len(protected)+len(payload)+32)
	b = AppendHead(b, MajorArray, 4)
	b = AppendText(b, "Signature1")
	b = AppendBytes(b, protected)
	b = AppendBytes(b, nil)
	return AppendBytes(b, payload)
}

// ToBeSigned returns the digest to sign, for signers that keep their key elsewhere.
func ToBeSigned(alg int64, protected, payload []byte) ([]byte, error) {
	hash := hasherForAlg(alg)
	if hash == nil {
		return nil, fmt.Errorf("%w: unsupported algorithm %d", ErrSignature, alg)
	}
	return hash(toBeSigned(protected, payload)), nil
}

// signMessage completes a message whose protected header is already encoded.
func signMessage(random io.Reader, key *keys.PrivateKey, s *Sign1, payload []byte) ([]byte, error) {
	digest, err := ToBeSigned(Algorithm(key.Public().Curve), s.Protected, payload)
	if err != nil {
		return nil, err
	}
	if s.Signature, err = key.SignRaw(random, digest); err != nil {
		return nil, err
	}
	s.Unprotected = []byte{MajorMap << 5}
	if !s.Detached {
		s.Payload = payload
	}
	return s.Marshal(), nil
}
