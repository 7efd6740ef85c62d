package share

//lint:file-ignore SA1019 Ristretto255 and Feldman's commitments are a released format.

import (
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cloudflare/circl/group"
	"github.com/cloudflare/circl/secretsharing"
)

// A verifiable share has 36 bytes: u32 x, little-endian, and a scalar of Ristretto255. The scalar
// is the value at x of a random polynomial whose value at 0 is the secret. x = 0 marks the secret
// itself, the full key.
//
// The commitments are public: the coefficients times the generator, 32 bytes each. With them a
// member can check that a share belongs to the split (Feldman's scheme). They hide the secret as
// long as discrete logarithms are hard, which is no longer than the encryption that protects
// members' shares on their way.
const (
	VerifiableSize = 4 + scalarSize
	scalarSize     = 32
	elementSize    = 32
)

// Errors about verifiable shares.
var (
	ErrCommitments = errors.New("not commitments to recovery shares")
	// ErrNotInSplit: the share does not belong to the commitments.
	ErrNotInSplit = errors.New("the recovery share is not one of those that the service dealt last")
)

var ristretto = group.Ristretto255

// SplitVerifiable does the same as Split, with shares that their holders can check.
func SplitVerifiable(threshold, n int, rand io.Reader) (shares [][]byte, full, commitments []byte,
	key WrappingKey, err error) {
	if threshold < 1 || threshold > n || n > MaxShares {
		return nil, nil, nil, key, ErrThreshold
	}
	poly := make([]group.Scalar, threshold) // poly[d] is the coefficient of x^d
	for d := range poly {
		if poly[d], err = randomScalar(rand); err != nil {
			return nil, nil, nil, key, fmt.Errorf("split recovery key: %w", err)
		}
		commitments = append(commitments,
			mustEncode(ristretto.NewElement().MulGen(poly[d]).MarshalBinaryCompress())...)
	}
	for x := range uint32(n) {
		shares = append(shares, marshalScalar(x+1, evaluateScalarPolynomial(poly, x+1)))
	}
	full = marshalScalar(0, poly[0])
	return shares, full, commitments, deriveVerifiable(full[4:]), nil
}

// randomScalar returns a uniform random scalar. The library's own functions for that, and for
// making shares, do not use the reader that they are given.
func randomScalar(rand io.Reader) (group.Scalar, error) {
	var b [64]byte
	if _, err := io.ReadFull(rand, b[:]); err != nil {
		return nil, err
	}
	return ristretto.HashToScalar(b[:], []byte("concordat/recovery share coefficient/v1")), nil
}

// evaluateScalarPolynomial evaluates the polynomial.
func evaluateScalarPolynomial(poly []group.Scalar, x uint32) group.Scalar {
	at, y := ristretto.NewScalar().SetUint64(uint64(x)), ristretto.NewScalar()
	for d := len(poly) - 1; d >= 0; d-- {
		y.Add(y.Mul(y, at), poly[d])
	}
	return y
}

// mustEncode returns an encoding of a scalar or element, which cannot fail.
func mustEncode(b []byte, err error) []byte {
	if err != nil {
		panic("share: " + err.Error())
	}
	return b
}

func marshalScalar(x uint32, v group.Scalar) []byte {
	return append(binary.LittleEndian.AppendUint32(make([]byte, 0, VerifiableSize), x),
		mustEncode(v.MarshalBinary())...)
}

// parseVerifiable reads a share. Each share has only one accepted encoding.
func parseVerifiable(b []byte) (x uint32, s secretsharing.Share, err error) {
	if len(b) != VerifiableSize {
		return 0, s, ErrMalformed
	}
	x = binary.LittleEndian.Uint32(b)
	s.ID, s.Value = ristretto.NewScalar().SetUint64(uint64(x)), ristretto.NewScalar()
	if x > MaxShares || s.Value.UnmarshalBinary(b[4:]) != nil ||
		string(mustEncode(s.Value.MarshalBinary())) != string(b[4:]) {
		return 0, s, fmt.Errorf("%w: not a verifiable one", ErrMalformed)
	}
	return x, s, nil
}

// Verify checks that a share, or a full key, belongs to the commitments that the service published
// for the split. Any threshold of shares that pass give the same key.
func Verify(share, commitments []byte) error {
	n := len(commitments) / elementSize
	if n == 0 || n > MaxShares || len(commitments) != n*elementSize {
		return ErrCommitments
	}
	points := make(secretsharing.SecretCommitment, n)
	for i := range points {
		points[i] = ristretto.NewElement()
		if points[i].UnmarshalBinary(commitments[i*elementSize:(i+1)*elementSize]) != nil {
			return ErrCommitments
		}
	}
	x, s, err := parseVerifiable(share)
	if err != nil {
		return err
	}
	ok := false
	if x == 0 {
		ok = ristretto.NewElement().MulGen(s.Value).IsEqual(points[0])
	} else {
		ok = secretsharing.Verify(uint(n-1), s, points)
	}
	if !ok {
		return ErrNotInSplit
	}
	return nil
}

// combineVerifiable restores the wrapping key from exactly threshold shares.
func combineVerifiable(shares [][]byte) (key WrappingKey, err error) {
	list, seen := make([]secretsharing.Share, len(shares)), map[uint32]bool{}
	for i, b := range shares {
		x, s, err := parseVerifiable(b)
		if err != nil {
			return key, err
		}
		if seen[x] {
			return key, ErrDuplicate
		}
		seen[x], list[i] = true, s
	}
	secret, err := secretsharing.Recover(uint(len(list)-1), list)
	if err != nil {
		return key, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return deriveVerifiable(mustEncode(secret.MarshalBinary())), nil
}

// deriveVerifiable turns the secret into the wrapping key.
func deriveVerifiable(secret []byte) (key WrappingKey) {
	b, err := hkdf.Key(sha256.New, secret, nil, "concordat/verifiable recovery share/v1", len(key))
	if err != nil { // only for lengths that HKDF cannot make
		panic("share: " + err.Error())
	}
	copy(key[:], b)
	return key
}
