package attest

import (
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf8"
)

// The evidence extension of a certificate is CBOR (RFC 8949), in the one encoding that section
// 4.2.1 calls deterministic:
//
//	tag(0x434e4331) {1: [format, quote], ?2: endorsements, ?3: uvm endorsements}
//
// It follows the conceptual message wrapper of IETF RATS. The tag is from the range that is first
// come, first served, and is not registered. Label 4 is reserved for claims that the second half of
// the report data covers.
const extensionTag = 0x434e4331

// Bounds of parsed input, in bytes.
const (
	// MaxExtension bounds a whole extension.
	MaxExtension = 128 << 10
	maxFormat    = 64
)

// Labels of the map.
const (
	labelEvidence     = 1
	labelEndorsements = 2
	labelUVM          = 3
)

// Major types of CBOR.
const (
	majorUint  = 0
	majorBytes = 2
	majorText  = 3
	majorArray = 4
	majorMap   = 5
	majorTag   = 6
)

// ErrExtension means that the bytes are not an evidence extension.
var ErrExtension = errors.New("malformed evidence extension")

// MarshalExtension encodes evidence for a certificate.
func MarshalExtension(e *Evidence) ([]byte, error) {
	if e.Format == "" || len(e.Format) > maxFormat || !utf8.ValidString(string(e.Format)) ||
		len(e.Quote) == 0 {
		return nil, fmt.Errorf("%w: a format of 1 to %d bytes and a quote are needed",
			ErrExtension, maxFormat)
	}
	optional := []struct {
		label uint64
		value []byte
	}{{labelEndorsements, e.Endorsements}, {labelUVM, e.UVMEndorsements}}
	pairs := uint64(1)
	for _, o := range optional {
		if len(o.value) > 0 {
			pairs++
		}
	}
	out := appendHead(appendHead(nil, majorTag, extensionTag), majorMap, pairs)
	out = appendHead(appendHead(out, majorUint, labelEvidence), majorArray, 2)
	out = append(appendHead(out, majorText, uint64(len(e.Format))), e.Format...)
	out = append(appendHead(out, majorBytes, uint64(len(e.Quote))), e.Quote...)
	for _, o := range optional {
		if len(o.value) > 0 {
			out = appendHead(out, majorUint, o.label)
			out = append(appendHead(out, majorBytes, uint64(len(o.value))), o.value...)
		}
	}
	if len(out) > MaxExtension {
		return nil, fmt.Errorf("%w: %d bytes, at most %d", ErrExtension, len(out), MaxExtension)
	}
	return out, nil
}

// ParseExtension reads the output of MarshalExtension, and nothing else: each piece of evidence has
// one encoding. The result shares no memory with the input.
func ParseExtension(ext []byte) (*Evidence, error) {
	if len(ext) > MaxExtension {
		return nil, fmt.Errorf("%w: %d bytes, at most %d", ErrExtension, len(ext), MaxExtension)
	}
	c := &cborCursor{b: ext}
	c.expectHead(majorTag, extensionTag)
	pairs := c.readHead(majorMap)
	c.expectHead(majorUint, labelEvidence)
	c.expectHead(majorArray, 2)
	e := &Evidence{Format: Format(c.readBytes(c.readHead(majorText)))}
	e.Quote = append([]byte(nil), c.readBytes(c.readHead(majorBytes))...)
	last := uint64(labelEvidence)
	for i := uint64(1); i < pairs && !c.failed; i++ {
		label := c.readHead(majorUint)
		value := append([]byte(nil), c.readBytes(c.readHead(majorBytes))...)
		c.failed = c.failed || label <= last || len(value) == 0
		last = label
		switch label {
		case labelEndorsements:
			e.Endorsements = value
		case labelUVM:
			e.UVMEndorsements = value
		default:
			c.failed = true
		}
	}
	if c.failed || len(c.b) != 0 || pairs == 0 || e.Format == "" || len(e.Format) > maxFormat ||
		!utf8.ValidString(string(e.Format)) || len(e.Quote) == 0 {
		return nil, ErrExtension
	}
	return e, nil
}

// appendHead writes the head of an item in its shortest form.
func appendHead(dst []byte, major byte, n uint64) []byte {
	major <<= 5
	switch {
	case n < 24:
		return append(dst, major|byte(n))
	case n < 1<<8:
		return append(dst, major|24, byte(n))
	case n < 1<<16:
		return binary.BigEndian.AppendUint16(append(dst, major|25), uint16(n))
	}
	return binary.BigEndian.AppendUint32(append(dst, major|26), uint32(n)) // all numbers here fit
}

// cborCursor reads items of known types. After the first mismatch it stays failed.
type cborCursor struct {
	b      []byte
	failed bool
}

// readHead reads a head of this major type, shortest form only, and returns its
// argument.
func (c *cborCursor) readHead(major byte) uint64 {
	if c.failed || len(c.b) == 0 || c.b[0]>>5 != major {
		c.failed = true
		return 0
	}
	low, width := c.b[0]&0x1f, 0
	switch {
	case low < 24:
		c.b = c.b[1:]
		return uint64(low)
	case low <= 26:
		width = 1 << (low - 24)
	}
	if width == 0 || len(c.b) < 1+width {
		c.failed = true
		return 0
	}
	var word [8]byte
	copy(word[8-width:], c.b[1:1+width])
	n := binary.BigEndian.Uint64(word[:])
	c.failed = len(appendHead(nil, major, n)) != 1+width
	c.b = c.b[1+width:]
	return n
}

func (c *cborCursor) expectHead(major byte, n uint64) {
	if c.readHead(major) != n {
		c.failed = true
	}
}

func (c *cborCursor) readBytes(n uint64) []byte {
	if c.failed || n > uint64(len(c.b)) {
		c.failed = true
		return nil
	}
	out := c.b[:n:n]
	c.b = c.b[n:]
	return out
}
