package cose

import (
	"fmt"
	"slices"
)

// labelReceipts has the receipts of a transparent statement, in its unprotected header.
const labelReceipts int64 = 394

// maxReceipts bounds the receipts of one statement.
const maxReceipts = 16

// Transparent is a signed statement with the receipts of the services that registered it (SCITT).
type Transparent struct {
	// Statement is the message as a service registers it: with an empty unprotected header.
	Statement []byte
	// Receipts are encoded, and not checked in any way.
	Receipts [][]byte
	// Unproven: the unprotected header has more than the receipts.
	Unproven bool
}

// ParseTransparent separates a statement from its receipts. It returns nil without an error for
// bytes that are no COSE_Sign1 with label 394. The protected header is the issuer's business, and
// is not read.
func ParseTransparent(b []byte) (*Transparent, error) {
	c := &cursor{b: b}
	c.exactly(majorTag, tagSign1)
	c.exactly(majorArray, 4)
	c.bytes()
	before := b[:len(b)-len(c.b)]
	unprotected, err := parseHeader(c.raw())
	if c.bad || err != nil || !unprotected.Has(labelReceipts) {
		return nil, nil
	}
	t := &Transparent{
		Statement: slices.Concat(before, []byte{majorMap << 5}, c.b),
		Unproven:  unprotected.Len() > 1,
	}
	c.raw()
	if c.bytes(); !c.done() {
		return nil, fmt.Errorf("%w: the statement is not a whole COSE_Sign1", ErrMalformed)
	}
	c = &cursor{b: unprotected.Raw(labelReceipts)}
	n := c.expect(majorArray)
	if c.bad || n == 0 || n > maxReceipts {
		return nil, fmt.Errorf("%w: label 394 is not a list of 1 to %d receipts",
			ErrMalformed, maxReceipts)
	}
	for range n {
		item := c.raw()
		if wrapped := (&cursor{b: item}).bytes(); wrapped != nil { // early services did not wrap
			item = wrapped
		}
		t.Receipts = append(t.Receipts, item)
	}
	return t, nil
}
