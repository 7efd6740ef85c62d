package historical_test

import (
	"testing"

	"concordat/ledger"
	"concordat/ledger/merkle"
	"concordat/node/serve/historical"
	"concordat/tests/fixture"
)

// A proposal's id has the root of any earlier state, also of one several signatures back.
func TestFindRootGoesBackOverSignatures(t *testing.T) {
	s := openRecovered(t, recordedLedgerDirs(t)[0])
	rootOver := func(last ledger.Seqno) ledger.Digest {
		tree := merkle.New()
		for _, e := range s.entries[:last] {
			tree.Append(e.Leaf())
		}
		return tree.Root()
	}
	c, before := s.cache(), s.last().Seqno-1
	for back := ledger.Seqno(1); back < min(before, 40); back++ {
		want := rootOver(before - back)
		got, err := c.FindRoot(t.Context(), before, func(r ledger.Digest) bool { return r == want })
		fixture.Returns(got, err)(t, want, back)
	}
	later := rootOver(before)
	_, err := c.FindRoot(t.Context(), before, func(r ledger.Digest) bool { return r == later })
	fixture.Fails(t, err, historical.ErrNoRoot)
}
