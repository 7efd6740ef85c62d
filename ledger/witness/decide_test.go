package witness_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/witness"
	"concordat/tests/fixture"
)

// checkpoint returns how far the service has come. began is its first transaction.
func (s *service) checkpoint(began ledger.Seqno) witness.Checkpoint {
	r := s.signed()
	return witness.Checkpoint{Service: r.Service, Began: began, ID: r.ID, Tree: s.tree.Root()}
}

// opened returns a recovery of the service that has written more, and its checkpoint.
func (s *service) opened() (*service, witness.Checkpoint) {
	next := s.recovered().write(4)
	return next, next.checkpoint(s.last() + 1)
}

// decide compares a service that was just recovered with a memory with this root.
func decide(m *witness.Memory, root *witness.Root, s *service) witness.Decision {
	return m.Decide(s.successor(s.edges()).Candidate(s.signed().Service, root, noLedger))
}

func TestDecideComparesWithCheckpoints(t *testing.T) {
	older := newService(t).write(3)
	first := older.copy().write(3)
	root, end := first.signed(), first.last()
	second, open := first.opened()
	attempt := first.recovered()
	voted := attempt.successor(noLedger).VotedCheckpoint(attempt.signed().Service)
	longer := first.copy().write(20)
	behind := longer.checkpoint(1)
	_, dropping := older.opened()
	uncle, _ := first.opened()
	const continues, loses, cannotTell = witness.Continues, witness.Loses, witness.Undetermined
	for name, c := range map[string]struct {
		knows witness.Checkpoint
		copy  *service // from which the candidate is recovered
		want  witness.Outcome
		from  ledger.Seqno
	}{
		"a child":                      {open, second, continues, 0},
		"a child of a later state":     {open, second.copy().write(9), continues, 0},
		"a grandchild":                 {open, second.recovered().write(2), continues, 0},
		"a sibling":                    {open, first, loses, end + 1},
		"a sibling with more entries":  {open, longer, loses, end + 1},
		"a long child of a sibling":    {open, uncle.write(30), loses, end + 1},
		"a sibling from an older copy": {open, older, loses, older.last() + 1},
		"a sibling of one that drops":  {dropping, first, loses, older.last() + 1},
		"a sibling of an attempt":      {voted, first, cannotTell, end + 1},
		"a child of an attempt":        {voted, attempt.copy().write(3), continues, 0},
		"an attempt and an older copy": {voted, older, loses, older.last() + 1},
		"all that the service claimed": {behind, longer, continues, 0},
		"only what was verified":       {behind, first, loses, end + 1},
		"another end than was claimed": {behind, first.copy().write(40), loses, end + 1},
	} {
		next := c.copy.recovered()
		m := root.WithCheckpoints([]witness.Checkpoint{c.knows}).Memory(nil)
		d := decide(m, root, next)
		fixture.Check(t, d.Err)
		fixture.Equal(t, fmt.Sprint(d.Outcome, d.From), fmt.Sprint(c.want, c.from), name)
		for _, terms := range d.Losses {
			fixture.Must(witness.NewLoss(terms, nil))(t)
		}
		m.Losses = d.Losses
		fixture.Equal(t, decide(m, root, next).Outcome, continues, name, "accepted")
		other := c.copy.recovered()
		fixture.Equal(t, decide(m, root, other).Outcome, c.want, name, "for another")
	}
}

func TestACheckpointNeedsProof(t *testing.T) {
	first := newService(t).write(3)
	second, open := first.opened()
	root, next := first.signed(), second.copy().write(9).recovered()
	c := next.successor(noLedger).Candidate(next.signed().Service, root, noLedger)
	d := root.Memory(nil).Decide(c)
	fixture.Fails(t, d.Err, witness.ErrUnproven)
	fixture.Equal(t, d.Outcome == witness.Undetermined && len(d.Losses) == 0, true, d)

	c.Missing = func() (*witness.Gap, error) { return nil, nil }
	d = root.WithCheckpoints([]witness.Checkpoint{open}).Memory(nil).Decide(c)
	fixture.Equal(t, fmt.Sprint(d.Outcome, d.From), fmt.Sprint(witness.Undetermined, open.Began))
}

// A member who was told that an attempt may not have opened has not given up what it committed.
func TestALossCoversOnlyWhatWasKnownThen(t *testing.T) {
	first := newService(t).write(3)
	root, second, next := first.signed(), first.recovered(), first.recovered()
	voted := second.successor(noLedger).VotedCheckpoint(second.signed().Service)
	m := root.WithCheckpoints([]witness.Checkpoint{voted}).Memory(nil)
	m.Losses = decide(m, root, next).Losses
	open := second.write(4).checkpoint(voted.Began)
	m.Unverified = witness.MergeCheckpoints(m.Unverified, open, voted)
	fixture.Equal(t, decide(m, root, next).Outcome, witness.Loses)
}

// Services are recovered from any state of any other, and the organisation hears of some in any
// order. A candidate passes exactly if it has every entry that they were heard to have.
func TestAnyTreeOfRecoveries(t *testing.T) {
	type state struct {
		*service
		began ledger.Seqno
	}
	for seed := range uint64(12) {
		chance := rand.New(rand.NewPCG(seed, 1))
		states := []state{{newService(t), 1}}
		newest := []state{states[0]} // of each service
		for range 7 {
			if i := chance.IntN(len(newest)); chance.IntN(2) == 0 {
				newest[i].service = newest[i].copy().write(1 + chance.IntN(5))
				states = append(states, newest[i])
			} else {
				from := states[len(states)-1-chance.IntN(min(len(states), 3))]
				next := state{from.recovered(), from.last() + 1}
				states, newest = append(states, next), append(newest, next)
			}
		}
		root := states[0].signed()
		m := root.Memory(nil)
		var heard []state
		for _, i := range chance.Perm(len(states))[:1+chance.IntN(2)] {
			s := states[i]
			heard = append(heard, s)
			m.Unverified = witness.MergeCheckpoints(m.Unverified, s.checkpoint(s.began))
		}
		for i, from := range states {
			lacks := slices.ContainsFunc(heard, func(s state) bool {
				return from.last() < s.last() || !slices.Equal(from.entries[:s.last()], s.entries)
			})
			next := from.recovered()
			fixture.Equal(t, decide(m, root, next).Outcome == witness.Loses, lacks, seed, i)
		}
	}
}

func TestCheckpointsEndWhenTheyAreVerifiedOrGivenUp(t *testing.T) {
	first := newService(t).write(3)
	second, open := first.opened()
	third, _ := second.opened()
	sibling, _ := first.opened()
	lost := witness.Terms{
		From: open.Began, To: open.ID.Seqno, Of: open.Service, Service: sibling.signed().Service,
	}
	nephew, _ := sibling.opened()
	for name, c := range map[string]struct {
		at       *service
		losses   []witness.Terms
		followed []string
		pending  int
	}{
		"stuck":                   {first, nil, nil, 1},
		"verified":                {second, nil, nil, 0},
		"verified, and recovered": {third, nil, nil, 0},
		"at a sibling":            {sibling, nil, nil, 1},
		"given up":                {sibling, []witness.Terms{lost}, nil, 0},
		"given up, and recovered": {nephew, []witness.Terms{lost}, []string{lost.Service}, 0},
		"given up for a dead end": {first, []witness.Terms{lost}, nil, 1},
	} {
		m := c.at.signed().WithCheckpoints([]witness.Checkpoint{open}).Memory(nil)
		m.Losses = c.losses
		pending := m.Pending(func(point witness.Checkpoint) bool {
			return fixture.Must(point.On(c.at.edges()))(t)
		}, c.followed...)
		fixture.Equal(t, len(pending), c.pending, name)
	}
}

func TestCheckpointsInARootAreSignedAndBounded(t *testing.T) {
	first := newService(t).write(3)
	_, open := first.opened()
	list := []witness.Checkpoint{open}
	for i := range witness.MaxCheckpoints {
		made := open
		made.Service = ledger.Digest{byte(i)}.Hex()
		list = witness.MergeCheckpoints(list, made)
	}
	fixture.Equal(t, len(list), witness.MaxCheckpoints)
	fixture.Equal(t, list[0], open)
	root := first.signed().WithCheckpoints(list)
	seal := newMember(t).sign(cose.TypeCheckpoints, root.CheckpointsToSign())
	text := fixture.Must(root.WithCheckpointsSignature(seal))(t).Marshal()
	read := fixture.Must(witness.Parse(text))(t)
	fixture.Equal(t, slices.Equal(read.Checkpoints(), list), true)
	fixture.Equal(t, read.WithCheckpoints(slices.Clone(list)).CheckpointsToSign() == nil, true)

	_, err := witness.Parse(bytes.Replace(text, []byte(open.Tree.Hex()), []byte(open.Service), 1))
	fixture.Fails(t, err, "the member signed something else")
	_, err = witness.Parse(root.WithCheckpoints(append(list, open)).Marshal())
	fixture.Fails(t, err, "more than 16 checkpoints")
	open.Service = "../" + open.Service[3:] // it becomes the name of a file
	_, err = witness.ParseCheckpoint(open.Marshal())
	fixture.Fails(t, err, witness.ErrInvalid)
}
