// Package cose reads and writes the COSE_Sign1 messages (RFC 9052) of a service: its signature over
// each Merkle root, receipts made from that, the endorsement of an older service identity, and the
// signed requests of members and users.
//
// Writing is by hand, in the order of map entries that CCF had before 7.0.0, which earlier releases
// of Concordat demand. Reading takes any order, and is strict and bounded: definite lengths only,
// no duplicate labels, nothing after the end.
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
	majorUint  = 0
	majorNeg   = 1
	majorBytes = 2
	majorText  = 3
	majorArray = 4
	majorMap   = 5
	majorTag   = 6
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

// appendHead writes the head of a data item in its shortest form.
func appendHead(dst []byte, major byte, n uint64) []byte {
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

func appendInt(dst []byte, n int64) []byte {
	if n < 0 {
		return appendHead(dst, majorNeg, uint64(-1-n))
	}
	return appendHead(dst, majorUint, uint64(n))
}

func appendBytes(dst, b []byte) []byte {
	return append(appendHead(dst, majorBytes, uint64(len(b))), b...)
}

func appendText(dst []byte, s string) []byte {
	return append(appendHead(dst, majorText, uint64(len(s))), s...)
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
	return append(appendHead(dst, majorMap, uint64(len(entries))), slices.Concat(entries...)...)
}

// cborReader walks over the items of a definite-length structure whose shape is known. After the
// first mismatch it stays in error.
type cborReader struct {
	b      []byte
	failed bool
}

// readHead reads one head. Indefinite lengths and reserved values are refused.
func (c *cborReader) readHead() (major byte, n uint64) {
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

// expectMajor reads a head of the given major type and returns its argument.
func (c *cborReader) expectMajor(major byte) uint64 {
	got, n := c.readHead()
	c.failed = c.failed || got != major
	return n
}

// expectHead reads a head that must have this type and argument.
func (c *cborReader) expectHead(major byte, n uint64) {
	if c.expectMajor(major) != n {
		c.failed = true
	}
}

func (c *cborReader) readN(n uint64) []byte {
	if c.failed || n > uint64(len(c.b)) {
		c.failed = true
		return nil
	}
	out := c.b[:n:n]
	c.b = c.b[n:]
	return out
}

func (c *cborReader) readByteString() []byte { return c.readN(c.expectMajor(majorBytes)) }

func (c *cborReader) readTextString() string { return string(c.readN(c.expectMajor(majorText))) }

func (c *cborReader) readFixedBytes(dst []byte) {
	if b := c.readByteString(); len(b) == len(dst) {
		copy(dst, b)
	} else {
		c.failed = true
	}
}

// readRawItem reads one well-formed item of any shape, within the limits.
func (c *cborReader) readRawItem() []byte {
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
func (c *cborReader) finishedCleanly() bool { return !c.failed && len(c.b) == 0 }
