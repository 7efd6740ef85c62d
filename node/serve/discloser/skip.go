package discloser

import (
	"context"

	"concordat/ledger"
	"concordat/ledger/disclosure"
	"concordat/ledger/receipt"
	"concordat/ledger/txtime"
)

// skip.go passes over the parts of the ledger that are known to be outside the period.

// probeEntries is how many transactions a search reads at once.
const probeEntries = 32

// maySkip reports whether the page has come to a signature outside the period, in a run of the
// timeline that goes on and was not searched from this side of the period.
func (s *scanner) maySkip() bool {
	at := s.page.Signature
	if s.page.Includes(at.SignedAt) || at.Seqno == s.page.Committed ||
		at.Seqno <= s.searched && s.searchedBefore == at.SignedAt.Before(s.page.From) {
		return false
	}
	return s.timeline.Find(at.Seqno).Last > at.Seqno
}

// skipOutsidePeriod moves the page's end to the last signature of its run that is on the same side
// of the period. It stops short where it cannot read, and the scan then finds the gap.
func (s *scanner) skipOutsidePeriod(ctx context.Context) {
	p := &s.page
	last := min(s.timeline.Find(p.Signature.Seqno).Last, p.Committed)
	s.searched, s.searchedBefore = last, p.Signature.SignedAt.Before(p.From)
	for probe := last; probe > p.Signature.Seqno; probe = (p.Signature.Seqno + last + 1) / 2 {
		found := s.readSignatureFrom(ctx, probe, last)
		if found.Seqno != 0 && (!s.searchedBefore || found.SignedAt.Before(p.From)) {
			p.Signature = found
		} else {
			last = probe - 1
		}
	}
	s.unread = p.Signature.Seqno + 1
	p.Next = disclosure.Position{Seqno: s.unread}
	s.segments = txtime.SegmentReader{Previous: p.Signature.SignedAt}
}

// readSignatureFrom returns the first signature in first..last. It is zero if there is none, or if
// the node cannot read up to it.
func (s *scanner) readSignatureFrom(ctx context.Context,
	first, last ledger.Seqno) (found disclosure.Signature) {
	var malformed error
	visit := func(id ledger.TxID, writes ledger.WriteSet) bool {
		if receipt.IsSignature(writes) {
			found, malformed = parseSignature(id.Seqno, writes)
		}
		return found.Seqno == 0
	}
	for ; first <= last && found.Seqno == 0; first += probeEntries {
		err := s.ledger.Scan(ctx, first, min(last, first+probeEntries-1), visit)
		if err != nil || malformed != nil {
			return disclosure.Signature{}
		}
	}
	return found
}
