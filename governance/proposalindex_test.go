package governance_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// indexFixture is a table of proposals that an index follows.
type indexFixture struct {
	*testing.T
	store *kv.Store
	governance.ProposalIndex
	seqno ledger.Seqno
}

func newIndexFixture(t *testing.T) *indexFixture {
	s := &indexFixture{T: t, store: kv.NewMemory()}
	t.Cleanup(func() { _ = s.store.Close() })
	s.store.OnApply(tables.ProposalsInfoTable, s.Applied)
	s.store.OnRollback(s.RolledBack)
	return s
}

// put writes a proposal of a member, or removes it if the state is "".
func (s *indexFixture) put(id, proposer string, p tables.ProposalState) {
	s.Helper()
	tx := s.store.Begin()
	defer tx.Release()
	if p == "" {
		tables.ProposalsInfo.Delete(tx, id)
	} else if err := tables.ProposalsInfo.Put(tx, id,
		tables.ProposalInfo{ProposerID: strings.Repeat(proposer, 64), State: p}); err != nil {
		s.Fatal(err)
	}
	s.seqno++
	s.store.Apply(ledger.TxID{View: 2, Seqno: s.seqno}, tx.WriteSet())
}

// checkListed compares the index's list, for tx or for the newest state.
func (s *indexFixture) checkListed(tx *kv.Tx, want ...string) {
	s.Helper()
	if tx == nil {
		tx = s.store.Begin()
		defer tx.Release()
	}
	got := map[string]bool{}
	s.Each(tx, func(id string, r *governance.IndexedProposal) {
		got[fmt.Sprintf("%s %.1s %t", id, r.Proposer, r.Open)] = true
	})
	fixture.SlicesEqual(s, slices.Sorted(maps.Keys(got)), want)
}

// The index knows the rows from before its first use, later ones, and rollbacks.
func TestProposalIndexTracksTable(t *testing.T) {
	s := newIndexFixture(t)
	s.checkListed(nil)
	s.put("a", "1", tables.Open)
	s.put("b", "2", tables.Accepted)
	s.checkListed(nil, "a 1 true", "b  false")
	tx := s.store.Begin()
	defer tx.Release()
	fixture.Equal(t, s.CountOpen(tx), 1, "open proposals")
	s.put("b", "2", "")
	s.put("c", "3", tables.Open)
	s.checkListed(nil, "a 1 true", "c 3 true")
	s.store.Rollback(1)
	s.seqno = 1
	s.checkListed(nil, "a 1 true")
}

// A transaction that began before the last changes does not remove them from the index.
func TestProposalIndexWithStaleTransaction(t *testing.T) {
	s := newIndexFixture(t)
	s.put("a", "1", tables.Open)
	early := s.store.Begin()
	defer early.Release()
	s.put("a", "1", "")
	s.put("b", "2", tables.Open)
	s.checkListed(early, "a 1 true")
	s.put("c", "3", tables.Open)
	s.put("b", "2", "")
	s.checkListed(nil, "c 3 true")
	s.checkListed(early, "c 3 true")
}

// A transaction that still sees rolled-back rows does not bring them into the index.
func TestProposalIndexAfterRollback(t *testing.T) {
	s := newIndexFixture(t)
	s.put("a", "1", tables.Accepted)
	s.put("a", "1", "")
	s.put("b", "2", tables.Open)
	early := s.store.Begin()
	defer early.Release()
	s.store.Rollback(1)
	s.seqno = 1
	s.checkListed(early, "b 2 true")
	s.checkListed(nil, "a  false")
	s.put("c", "3", tables.Open)
	s.checkListed(early, "a  false", "c 3 true")
}

// Others may change proposals while a transaction reads the index.
func TestProposalIndexAddsNoReadDependency(t *testing.T) {
	s := newIndexFixture(t)
	s.put("a", "1", tables.Open)
	tx := s.store.Begin()
	defer tx.Release()
	s.checkListed(tx, "a 1 true")
	tx.Map("other").Get([]byte("key"))
	s.put("b", "2", tables.Open)
	if s.store.Conflicts(tx) {
		t.Error("a look at the proposals conflicts with a new one")
	}
}
