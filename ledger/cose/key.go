package cose

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"fmt"
	"slices"
)

// Parameters of a COSE_Key on an elliptic curve, RFC 9053 section 7.1.
const (
	keyType    int64 = 1
	keyID      int64 = 2
	keyCurve   int64 = -1
	keyX       int64 = -2
	keyY       int64 = -3
	keyTypeEC2 int64 = 2
)

var keyCurves = map[int64]elliptic.Curve{1: elliptic.P256(), 2: elliptic.P384(), 3: elliptic.P521()}

// ParseKeySet reads a COSE_KeySet or one COSE_Key. It skips keys of other types and curves than
// those of services.
func ParseKeySet(b []byte) (list []*ecdsa.PublicKey, err error) {
	c, n := NewCBORReader(b), uint64(1)
	if len(b) > 0 && b[0]>>5 == MajorArray {
		n = c.ExpectMajor(MajorArray)
	}
	for i := range min(n, maxElements) {
		m, err := parseHeader(c.readRawItem())
		if c.failed || err != nil {
			return nil, fmt.Errorf("%w: key %d is no COSE_Key", ErrMalformed, i+1)
		}
		kind, _ := m.Int(keyType)
		curve, _ := m.Int(keyCurve)
		if kind != keyTypeEC2 || keyCurves[curve] == nil {
			continue
		}
		x, _ := m.Bytes(keyX)
		y, _ := m.Bytes(keyY)
		key, err := PublicKey(keyCurves[curve], x, y)
		if err != nil {
			return nil, fmt.Errorf("%w: key %d: %w", ErrMalformed, i+1, err)
		}
		list = append(list, key)
	}
	if !c.finishedCleanly() {
		return nil, fmt.Errorf("%w: not a COSE_KeySet", ErrMalformed)
	}
	return list, nil
}

// AppendKey writes the COSE_Key of a key on one of the curves of services.
func AppendKey(dst []byte, key *ecdsa.PublicKey, kid []byte) ([]byte, error) {
	point, err := key.Bytes()
	if err != nil {
		return nil, err
	}
	for number, curve := range keyCurves {
		if curve == key.Curve {
			x, y := point[1:1+len(point)/2], point[1+len(point)/2:]
			return asListed.appendMap(dst, AppendInt(AppendInt(nil, keyType), keyTypeEC2),
				AppendBytes(AppendInt(nil, keyID), kid),
				AppendInt(AppendInt(nil, keyCurve), number),
				AppendBytes(AppendInt(nil, keyX), x), AppendBytes(AppendInt(nil, keyY), y)), nil
		}
	}
	return nil, fmt.Errorf("a COSE_Key cannot have the curve %s", key.Params().Name)
}

// PublicKey returns the key with these coordinates, which may lack their leading zeros.
func PublicKey(curve elliptic.Curve, x, y []byte) (*ecdsa.PublicKey, error) {
	size := (curve.Params().BitSize + 7) / 8
	zeros := func(b []byte) []byte { return make([]byte, max(size-len(b), 0)) }
	const uncompressed = 4
	return ecdsa.ParseUncompressedPublicKey(curve,
		slices.Concat([]byte{uncompressed}, zeros(x), x, zeros(y), y))
}
