// Package cose reads and writes the COSE_Sign1 messages (RFC 9052) of a service: its signature over
// each Merkle root, receipts made from that, the endorsement of an older service identity, and the
// signed requests of members and users.
//
// Writing is by hand, in the order of map entries that CCF had before 7.0.0, which earlier releases
// of Concordat demand. Reading takes any order, and is strict and bounded: definite lengths only,
// no duplicate labels, nothing after the end.
//
// The CBOR reader and the Append functions also serve the evidence extension of certificates.
//
// The package is pure: times and randomness are arguments.
package cose

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/fxamacker/cbor/v2"
)

// Limits of what is read. A governance message carries a whole application bundle, so the receiver
// bounds its payload, not this package.
const (
	// MaxMessage bounds a whole COSE_Sign1.
	MaxMessage = 256 << 20
	// MaxProtected bounds an encoded protected header.
	MaxProtected = 64 << 10
	// MaxPath bounds the steps of an inclusion proof. A full ledger has 64.
	MaxPath = 64
	// MaxEvidence bounds a commit evidence (CDDL of the CCF receipt profile).
	MaxEvidence = 1024
	// MaxProofs bounds the inclusion proofs of one receipt.
	MaxProofs = 16

	maxNesting  = 8
	maxMapPairs = 64
	maxElements = 1024
)

// ErrMalformed: the bytes are not the expected CBOR.
var ErrMalformed = errors.New("malformed COSE message")

// Major types of CBOR, RFC 8949 section 3.1.
const (
	MajorUint  = 0
	MajorNeg   = 1
	MajorBytes = 2
	MajorText  = 3
	MajorArray = 4
	MajorMap   = 5
	MajorTag   = 6
)

// Single-byte values.
const (
	simpleFalse = 0xf4
	simpleTrue  = 0xf5
	simpleNull  = 0xf6
)

// tagSign1 marks a COSE_Sign1, RFC 9052 section 2.
const tagSign1 = 18

var strictDecoder = func() cbor.DecMode {
	mode, err := cbor.DecOptions{
		DupMapKey: cbor.DupMapKeyEnforcedAPF, IndefLength: cbor.IndefLengthForbidden,
		MaxNestedLevels: maxNesting, MaxMapPairs: maxMapPairs, MaxArrayElements: maxElements,
		UTF8: cbor.UTF8RejectInvalid, IntDec: cbor.IntDecConvertNone,
	}.DecMode()
	if err != nil {
		panic("cose: impossible decoding options: " + err.Error()) // fixed at compile time
	}
	return mode
}()

// AppendHead writes the head of a data item in its shortest form.
func AppendHead(dst []byte, major byte, n uint64) []byte {
	major <<= 5
	switch {
	case n < 24:
		return append(dst, major|byte(n))
	case n < 1<<8:
		return append(dst, major|24, byte(n))
	case n < 1<<16:
		return binary.BigEndian.AppendUint16(append(dst, major|25), uint16(n))
	case n < 1<<32:
		return binary.BigEndian.AppendUint32(append(dst, major|26), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(dst, major|27), n)
}

// AppendInt writes a whole number.
func AppendInt(dst []byte, n int64) []byte {
	if n < 0 {
		return AppendHead(dst, MajorNeg, uint64(-1-n))
	}
	return AppendHead(dst, MajorUint, uint64(n))
}

// AppendBytes writes a byte string.
func AppendBytes(dst, b []byte) []byte {
	return append(AppendHead(dst, MajorBytes, uint64(len(b))), b...)
}

// AppendText writes a text string.
func AppendText(dst []byte, s string) []byte {
	return append(AppendHead(dst, MajorText, uint64(len(s))), s...)
}

// mapOrder is the order in which the entries of a map are written.
type mapOrder bool

const (
	asListed      mapOrder = false
	deterministic mapOrder = true // RFC 8949 section 4.2.1, as CCF writes since 7.0.0
)

// appendMap writes a map of encoded entries, each a label and its value.
func (o mapOrder) appendMap(dst []byte, entries ...[]byte) []byte {
	if o == deterministic {
		slices.SortFunc(entries, bytes.Compare)
	}
	return append(AppendHead(dst, MajorMap, uint64(len(entries))), slices.Concat(entries...)...)
}

// CBORReader walks over the items of a definite-length structure whose shape is known. After the
// first mismatch it stays in error. It accepts heads that are longer than they need to be.
type CBORReader struct {
	b      []byte
	failed bool
}

// NewCBORReader returns a reader at the start of b.
func NewCBORReader(b []byte) *CBORReader { return &CBORReader{b: b} }

// readHead reads one head. Indefinite lengths and reserved values are refused.
func (c *CBORReader) readHead() (major byte, n uint64) {
	if c.failed || len(c.b) == 0 {
		c.failed = true
		return 0, 0
	}
	first := c.b[0]
	major, low := first>>5, first&0x1f
	if low < 24 {
		c.b = c.b[1:]
		return major, uint64(low)
	}
	width := 1 << (low - 24)
	if low > 27 || len(c.b) < 1+width {
		c.failed = true
		return 0, 0
	}
	var word [8]byte
	copy(word[8-width:], c.b[1:])
	c.b = c.b[1+width:]
	return major, binary.BigEndian.Uint64(word[:])
}

// ExpectMajor reads a head of the given major type and returns its argument.
func (c *CBORReader) ExpectMajor(major byte) uint64 {
	got, n := c.readHead()
	c.failed = c.failed || got != major
	return n
}

// ExpectHead reads a head that must have this type and argument.
func (c *CBORReader) ExpectHead(major byte, n uint64) {
	if c.ExpectMajor(major) != n {
		c.failed = true
	}
}

func (c *CBORReader) readN(n uint64) []byte {
	if c.failed || n > uint64(len(c.b)) {
		c.failed = true
		return nil
	}
	out := c.b[:n:n]
	c.b = c.b[n:]
	return out
}

// ReadByteString reads a byte string. The result is a part of the input.
func (c *CBORReader) ReadByteString() []byte { return c.readN(c.ExpectMajor(MajorBytes)) }

// ReadTextString reads a text string. It does not check that the text is UTF-8.
func (c *CBORReader) ReadTextString() string { return string(c.readN(c.ExpectMajor(MajorText))) }

func (c *CBORReader) readFixedBytes(dst []byte) {
	if b := c.ReadByteString(); len(b) == len(dst) {
		copy(dst, b)
	} else {
		c.failed = true
	}
}

// readRawItem reads one well-formed item of any shape, within the limits.
func (c *CBORReader) readRawItem() []byte {
	if c.failed {
		return nil
	}
	var item cbor.RawMessage
	rest, err := strictDecoder.UnmarshalFirst(c.b, &item)
	if err != nil {
		c.failed = true
		return nil
	}
	out := c.b[: len(c.b)-len(rest) : len(c.b)-len(rest)]
	c.b = rest
	return out
}

// finishedCleanly reports whether everything was as expected and nothing is left.
func (c *CBORReader) finishedCleanly() bool { return !c.failed && len(c.b) == 0 }
