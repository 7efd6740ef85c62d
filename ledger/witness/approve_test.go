package witness_test

import (
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/witness"
	"concordat/tests/fixture"
)

// audited returns what a follower's audit finds of a service that was just recovered.
func (s *service) audited() *witness.Successor {
	first := s.entries[s.last()-2].ID()
	return witness.AuditedSuccessor(first, fixture.Must(s.edges().At(first.Seqno))(s), s.edges())
}

func (s *service) voted() witness.Checkpoint {
	return s.audited().VotedCheckpoint(s.signed().Service)
}

var running = []witness.Running{{Service: "0123456789", Address: "host"}}

func TestDecideApproval(t *testing.T) {
	older := newService(t).write(3)
	first := older.copy().write(3)
	root, next, sibling := first.signed(), first.recovered(), first.recovered()
	short := older.recovered()
	_, open := first.opened()
	type facts struct {
		witness.Findings
		*witness.Memory
	}
	candidate := func(s *service) *witness.Candidate {
		return s.audited().Candidate(s.signed().Service, root, first.edges())
	}
	knows := func(list ...witness.Checkpoint) func(*facts) {
		return func(f *facts) { f.Unverified = list }
	}
	covered := func(n int) (list []witness.Checkpoint) { // the successor has each of them
		for i := range n {
			c := older.checkpoint(1)
			c.Service = ledger.Digest{byte(i)}.Hex()
			list = append(list, c)
		}
		return list
	}
	missing := fmt.Sprintf("the transactions from %d to %s", older.last()+1, root.ID)
	for name, c := range map[string]struct {
		change func(*facts)
		want   witness.Objection
		reason string
	}{
		"all is well":      {change: func(*facts) {}},
		"the same again":   {change: knows(next.voted())},
		"nearly full":      {change: knows(covered(witness.MaxCheckpoints - 2)...)},
		"and once more":    {change: knows(append(covered(witness.MaxCheckpoints-2), next.voted())...)},
		"a full list":      {knows(covered(witness.MaxCheckpoints - 1)...), witness.Doubt, "no room"},
		"behind":           {func(f *facts) { f.AfterHead = false }, witness.NotYet, "to its end"},
		"a discrepancy":    {func(f *facts) { f.Discrepancy = "4.9" }, witness.Doubt, "at 4.9"},
		"no rule":          {func(f *facts) { f.NotAllowed = "no rule" }, witness.Doubt, "no rule"},
		"unlisted code":    {func(f *facts) { f.Unlisted = "node a" }, witness.Doubt, "node a"},
		"no quorum":        {func(f *facts) { f.NoQuorum = "1 of 3" }, witness.NotYet, "1 of 3"},
		"not ready":        {func(f *facts) { f.NotReady = "it waits" }, witness.NotYet, "it waits"},
		"a stranger spoke": {func(f *facts) { f.OwnNodeSpoke = false }, witness.NotYet, "not trusted"},
		"the old one runs": {func(f *facts) { f.Running = running }, witness.Doubt, "at host"},
		"a sibling":        {knows(sibling.voted()), witness.Doubt, "got the member's help"},
		"both":             {knows(next.voted(), sibling.voted()), witness.Doubt, "the member's help"},
		"an open sibling":  {knows(open), witness.Rollback, "had committed " + open.ID.String()},
		"claimed commits":  {knows(first.copy().write(2).checkpoint(1)), witness.Rollback, "had committed"},
		"an older copy":    {func(f *facts) { f.Candidate = candidate(short) }, witness.Rollback, missing},
		"an accepted loss": {func(f *facts) {
			f.Candidate = candidate(short)
			f.Losses = f.Decide(f.Candidate).Losses
			fixture.Equal(t, f.Decide(f.Candidate).Outcome, witness.Continues)
		}, witness.Rollback, missing},
		"no proof": {func(f *facts) {
			f.Candidate.Missing = func() (*witness.Gap, error) { return nil, witness.ErrUnproven }
		}, witness.Doubt, "does not prove"},
	} {
		f := &facts{
			witness.Findings{Candidate: candidate(next), AfterHead: true, OwnNodeSpoke: true},
			root.Memory(nil),
		}
		c.change(f)
		var got witness.Refusal
		if r := f.DecideApproval(&f.Findings); r != nil {
			got = *r
		}
		fixture.Equal(t, got.Objection, c.want, name, got.Reason)
		fixture.Equal(t, strings.Contains(got.Reason, c.reason), true, name, got.Reason)
	}
}

// Each set of faults meets each set of overrides.
func TestEachOverrideExcusesOnlyItsOwnFault(t *testing.T) {
	const fork, discrepancy, code, loss, keyring, sets = 1, 2, 4, 8, 16, 32
	older := newService(t).write(3)
	first := older.copy().write(3)
	root := first.signed()
	candidate := func(s *service) *witness.Candidate {
		return s.audited().Candidate(s.signed().Service, root, first.edges())
	}
	whole, short := candidate(first.recovered()), candidate(older.recovered())
	for i := range sets * sets {
		faults, accepted := i/sets, i%sets
		f := &witness.Findings{
			AfterHead: true, OwnNodeSpoke: true,
			Running:     choose(faults&fork, running, nil),
			Discrepancy: choose(faults&discrepancy, "4.9: a member is added", ""),
			Unlisted:    choose(faults&code, "node a", ""),
			Candidate:   choose(faults&loss, short, whole),
			Keyring:     choose(faults&keyring, &witness.KeyringGap{}, nil),
		}
		o := &witness.Overrides{
			Forks:       choose(accepted&fork, []string{"01234567"}, []string{"", "0123456", "11234567"}),
			Discrepancy: choose(accepted&discrepancy, "4.9", "4."),
			Code:        accepted&code != 0,
			KeyringLoss: accepted&keyring != 0,
			Loss:        choose(accepted&loss, older.last()+1, 1),
		}
		m, left := root.Memory(nil), faults&^accepted
		fixture.Equal(t, m.DecideApproval(f) == nil, faults == 0, "a follower", faults)
		r := m.DecideOpening(f, o)
		fixture.Equal(t, r.Refusal == nil, left == 0, "a member", faults, accepted)
		if left&fork != 0 {
			fixture.Equal(t, r.Refusal.Override, "--accept-fork 01234567")
		} else if left == 0 {
			fixture.Equal(t, len(r.Overridden), bits.OnesCount(uint(faults&^loss)))
		}
		r = (*witness.Memory)(nil).DecideOpening(f, o)
		fixture.Equal(t, r.Refusal == nil, left&^loss == 0, "no memory", faults, accepted)
	}
}

func choose[T any](bit int, set, unset T) T {
	if bit != 0 {
		return set
	}
	return unset
}

func TestAnOpeningByApprovalsDropsOnlyVotedSiblings(t *testing.T) {
	o := witness.Opening{Service: "own", PreviousBegan: 10, Began: 20}
	kept := []witness.Checkpoint{
		{Service: "own", Began: 20, Voted: true},
		{Service: "an open sibling", Began: 20},
		{Service: "a sibling of the previous one", Began: 10, Voted: true},
		{Service: "of a longer ledger", Began: 21, Voted: true},
	}
	all := append([]witness.Checkpoint{
		{Service: "a sibling", Began: 20, Voted: true},
		{Service: "of a shorter ledger", Began: 11, Voted: true},
	}, kept...)
	fixture.Equal(t, slices.Equal(o.DropSiblings(all), kept), true, o.DropSiblings(all))
}
