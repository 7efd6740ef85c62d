package attest

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"

	"concordat/ledger/cose"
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

// maxPairs is the size of a map with all labels.
const maxPairs = 3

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
	out := cose.AppendHead(nil, cose.MajorTag, extensionTag)
	out = cose.AppendHead(out, cose.MajorMap, pairs)
	out = cose.AppendHead(out, cose.MajorUint, labelEvidence)
	out = cose.AppendHead(out, cose.MajorArray, 2)
	out = cose.AppendText(out, string(e.Format))
	out = cose.AppendBytes(out, e.Quote)
	for _, o := range optional {
		if len(o.value) > 0 {
			out = cose.AppendHead(out, cose.MajorUint, o.label)
			out = cose.AppendBytes(out, o.value)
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
	// This one comparison refuses all that is malformed, out of order or not in its shortest form.
	e := decodeExtension(ext)
	if canonical, err := MarshalExtension(e); err != nil || !bytes.Equal(canonical, ext) {
		return nil, ErrExtension
	}
	return e, nil
}

// decodeExtension returns the evidence in a well-formed extension, and any evidence for other
// input.
func decodeExtension(ext []byte) *Evidence {
	c := cose.NewCBORReader(ext)
	c.ExpectHead(cose.MajorTag, extensionTag)
	pairs := c.ExpectMajor(cose.MajorMap)
	c.ExpectHead(cose.MajorUint, labelEvidence)
	c.ExpectHead(cose.MajorArray, 2)
	e := &Evidence{Format: Format(c.ReadTextString())}
	e.Quote = bytes.Clone(c.ReadByteString())
	for i := uint64(1); i < min(pairs, maxPairs); i++ {
		switch c.ExpectMajor(cose.MajorUint) {
		case labelEndorsements:
			e.Endorsements = bytes.Clone(c.ReadByteString())
		case labelUVM:
			e.UVMEndorsements = bytes.Clone(c.ReadByteString())
		}
	}
	return e
}
