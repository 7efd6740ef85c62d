package cose

import (
	"fmt"
	"slices"
)

// labelReceipts has the receipts of a transparent statement, in its unprotected header.
const labelReceipts int64 = 394

// maxReceipts bounds the receipts of one statement.
const maxReceipts = 16

// TransparentStatement is a signed statement with the receipts of the services that registered it
// (SCITT).
type TransparentStatement struct {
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
func ParseTransparent(b []byte) (*TransparentStatement, error) {
	c := NewCBORReader(b)
	c.ExpectHead(MajorTag, tagSign1)
	c.ExpectHead(MajorArray, 4)
	c.ReadByteString()
	before := b[:len(b)-len(c.b)]
	unprotected, err := parseHeader(c.readRawItem())
	if c.failed || err != nil || !unprotected.Has(labelReceipts) {
		return nil, nil
	}
	t := &TransparentStatement{
		Statement: slices.Concat(before, []byte{MajorMap << 5}, c.b),
		Unproven:  unprotected.Len() > 1,
	}
	c.readRawItem()
	if c.ReadByteString(); !c.finishedCleanly() {
		return nil, fmt.Errorf("%w: the statement is not a whole COSE_Sign1", ErrMalformed)
	}
	c = NewCBORReader(unprotected.Raw(labelReceipts))
	n := c.ExpectMajor(MajorArray)
	if c.failed || n == 0 || n > maxReceipts {
		return nil, fmt.Errorf("%w: label 394 is not a list of 1 to %d receipts",
			ErrMalformed, maxReceipts)
	}
	for range n {
		item := c.readRawItem()
		// early services did not wrap
		if wrapped := NewCBORReader(item).ReadByteString(); wrapped != nil {
			item = wrapped
		}
		t.Receipts = append(t.Receipts, item)
	}
	return t, nil
}

// WithReceipts returns a copy of a COSE_Sign1 whose unprotected header has these receipts and
// nothing else. Without receipts that header is empty. All other bytes stay as they are.
func WithReceipts(message []byte, receipts ...[]byte) ([]byte, error) {
	c := NewCBORReader(message)
	c.ExpectHead(MajorTag, tagSign1)
	c.ExpectHead(MajorArray, 4)
	c.ReadByteString()
	before := message[:len(message)-len(c.b)]
	if old := c.readRawItem(); c.failed || old[0]>>5 != MajorMap {
		return nil, fmt.Errorf("%w: not a tagged COSE_Sign1", ErrMalformed)
	}
	header := []byte{MajorMap << 5}
	if len(receipts) > 0 {
		header = AppendInt(AppendHead(nil, MajorMap, 1), labelReceipts)
		header = AppendHead(header, MajorArray, uint64(len(receipts)))
		for _, receipt := range receipts {
			header = AppendBytes(header, receipt)
		}
	}
	return slices.Concat(before, header, c.b), nil
}
