package erasure

import (
	"concordat/ledger"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
)

// StripesTable has the next leaf of each stripe.
const StripesTable = "ccf.internal.concordat.keyring_stripes"

// A leaf's number has a stripe, an epoch and a counter. The epoch is the sum of era and view, so no
// leaf is given twice after a rollback or a recovery. Each stripe has a counter of its own, so that
// new subjects seldom conflict.
const (
	stripes     = 16
	epochBits   = 34
	counterBits = 25
)

type stripe struct {
	index uint64
	next  keyring.Leaf
	era   uint64
}

func (s *stripe) firstLeaf(epoch uint64) keyring.Leaf {
	return (s.index<<epochBits + epoch) << counterBits
}

func readStripe(tx *kv.Tx, index uint64) stripe {
	row, _ := tx.Map(StripesTable).Get([]byte{byte(index)})
	s := stripe{index: index, era: numberAt(row, 1)}
	s.next = max(numberAt(row, 0), s.firstLeaf(0))
	return s
}

func (s *stripe) write(tx *kv.Tx) {
	tx.Map(StripesTable).Put([]byte{byte(s.index)}, appendNumbers(nil, s.next, s.era))
}

// moveTo skips the leaves before those of a view, which rolled-back transactions may have used. The
// caller punctures them. It also skips the view's counter 0: that puncture leaves seeds from which
// the nth leaf is only log n hashes away.
func (s *stripe) moveTo(view ledger.View) (skipped keyring.Span, ok bool) {
	skipped = keyring.Span{From: s.next, To: s.firstLeaf(s.era+uint64(view)) + 1}
	s.next = max(s.next, skipped.To)
	return skipped, skipped.From < skipped.To
}

// UnusedLeaves returns the leaves that are yet to be given to subjects.
func UnusedLeaves(tx *kv.Tx) (unused keyring.Spans) {
	for index := range uint64(stripes) {
		s := readStripe(tx, index)
		unused = unused.Union(keyring.Span{From: s.next, To: s.firstLeaf(1 << epochBits)})
	}
	return unused
}

// EraAfter returns the first era in which the leaves of a view come after all punctured ones.
func EraAfter(punctured keyring.Spans, view ledger.View) uint64 {
	epoch := uint64(view)
	for _, span := range punctured {
		epoch = max(epoch, (span.To-1)>>counterBits%(1<<epochBits)+1)
	}
	return epoch - uint64(view)
}

// MoveStripes moves all stripes to a view of a new era. It returns the leaves that they skip, which
// the caller punctures.
func MoveStripes(tx *kv.Tx, era uint64, view ledger.View) (skipped keyring.Spans) {
	for index := range uint64(stripes) {
		s := readStripe(tx, index)
		if s.era != 0 {
			tx.Map(eraEndsTable).Put(appendNumbers(nil, s.era, index), appendNumbers(nil, s.next))
		}
		s.era = era
		span, _ := s.moveTo(view) // Union drops an empty one
		s.write(tx)
		skipped = skipped.Union(span)
	}
	return skipped
}
