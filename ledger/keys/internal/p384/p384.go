// Package p384 verifies many ECDSA signatures under one P-384 key, in about a fifth of the time of
// crypto/ecdsa.
//
// A verification computes u1·G + u2·Q. The standard library starts from nothing each time: 384
// doublings and 96 additions for u2·Q alone. Here a Table has all multiples of Q that a sum can
// need, and the process has one for the generator G. So 110 additions are left, and no doubling.
// The points come from filippo.io/nistec, an exported copy of the standard library's own
// implementation of the curve. Its additions are complete: they are also right for equal, opposite
// and infinite points. This package itself computes with no coordinate.
//
// Running times depend on the key, the digest and the signature. All of these are public. No secret
// may ever be used here: signing is for crypto/ecdsa.
package p384

import (
	"crypto/elliptic"
	"encoding/binary"
	"errors"
	"math/big"
	"sync"

	"filippo.io/nistec"
)

const (
	// Size is the length of a coordinate and of a scalar in bytes.
	Size = 48

	// windowBits is the length of a window in bits. Wider windows need fewer additions and larger
	// tables: 5, 6, 7 and 8 bits need 154, 130, 110 and 98 additions and 219, 360, 608 and 1087 KB.
	// With 7, as with 5, the windows cover the scalar and one bit more.
	windowBits = 7
	halfWindow = 1 << (windowBits - 1)
	windows    = (8*Size + 1 + windowBits - 1) / windowBits
)

// ErrPoint means that the bytes are not the uncompressed encoding of a finite point of the curve.
var ErrPoint = errors.New("not an uncompressed point of P-384")

// order is the number of points, n in FIPS 186-5.
var order = elliptic.P384().Params().N

// generatorTable returns the table of G, made at first use.
var generatorTable = sync.OnceValue(func() *Table {
	return precomputeMultiples(nistec.NewP384Point().SetGenerator())
})

// Table has multiples of one point. It does not change and may be shared.
type Table struct {
	// rows[i][j] is (j+1)·2^(i·windowBits) times the point.
	rows [windows][halfWindow]*nistec.P384Point
}

// NewTable makes the table of a public key, given in its uncompressed encoding (SEC 1, section
// 2.3.3). It takes about as long as six verifications of crypto/ecdsa.
func NewTable(key []byte) (*Table, error) {
	if len(key) != 1+2*Size {
		return nil, ErrPoint // compressed, or infinity
	}
	q, err := nistec.NewP384Point().SetBytes(key)
	if err != nil {
		return nil, ErrPoint
	}
	return precomputeMultiples(q), nil
}

func precomputeMultiples(q *nistec.P384Point) *Table {
	t := new(Table)
	base := nistec.NewP384Point().Set(q)
	for i := range t.rows {
		row := &t.rows[i]
		row[0] = nistec.NewP384Point().Set(base)
		for j := 1; j < halfWindow; j++ {
			row[j] = nistec.NewP384Point().Add(row[j-1], base)
		}
		base.Double(row[halfWindow-1])
	}
	return t
}

// Verify checks a signature, as in FIPS 186-5 section 6.4.2. r and s are big-endian numbers. Of the
// digest only the leftmost 48 bytes count. An empty digest is refused, as by crypto/ecdsa.
func (t *Table) Verify(digest, r, s []byte) bool {
	rn, ok := parseScalar(r)
	if !ok || len(digest) == 0 {
		return false
	}
	sn, ok := parseScalar(s)
	if !ok {
		return false
	}
	e := new(big.Int).SetBytes(digest[:min(len(digest), Size)])
	w := sn.ModInverse(sn, order)
	u1 := e.Mod(e.Mul(e, w), order)
	u2 := w.Mod(w.Mul(rn, w), order)

	var scalar [Size]byte
	sum, scratch := nistec.NewP384Point(), nistec.NewP384Point()
	generatorTable().addMultiple(sum, scratch, u1.FillBytes(scalar[:]))
	t.addMultiple(sum, scratch, u2.FillBytes(scalar[:]))
	x, err := sum.BytesX()
	if err != nil {
		return false // infinity
	}
	v := u1.SetBytes(x) // the old value is no longer needed
	return v.Mod(v, order).Cmp(rn) == 0
}

// parseScalar reads a number of a signature. It must be from 1 to n-1.
func parseScalar(b []byte) (*big.Int, bool) {
	if len(b) > Size {
		return nil, false
	}
	x := new(big.Int).SetBytes(b)
	return x, x.Sign() > 0 && x.Cmp(order) < 0
}

// addMultiple adds k times the point of the table to sum; scratch is overwritten.
func (t *Table) addMultiple(sum, scratch *nistec.P384Point, k []byte) {
	digits := signedDigits(k)
	// A busy node has few of the points in the processor's cache. This loop only loads them, so
	// that the waits for memory overlap.
	for i, digit := range digits {
		if digit != 0 {
			scratch.Set(t.rows[i][max(digit, -digit)-1])
		}
	}
	for i, digit := range digits {
		switch {
		case digit > 0:
			sum.Add(sum, t.rows[i][digit-1])
		case digit < 0:
			sum.Add(sum, scratch.Negate(t.rows[i][-digit-1]))
		}
	}
}

// signedDigits writes k with digits from -halfWindow+1 to halfWindow, so that half of the multiples
// are enough: a digit above halfWindow becomes negative, and the next one grows by one. The last
// window has a zero bit on top, so it has no carry.
func signedDigits(k []byte) (digits [windows]int) {
	var words [Size/8 + 1]uint64 // the least significant first
	for i := range Size / 8 {
		words[i] = binary.BigEndian.Uint64(k[Size-8*(i+1):])
	}
	carry := 0
	for i := range digits {
		word, bit := i*windowBits/64, i*windowBits%64
		bits := words[word] >> bit
		if bit+windowBits > 64 {
			bits |= words[word+1] << (64 - bit)
		}
		digit := int(bits%(2*halfWindow)) + carry
		carry = 0
		if digit > halfWindow {
			digit, carry = digit-2*halfWindow, 1
		}
		digits[i] = digit
	}
	return digits
}
