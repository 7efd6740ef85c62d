//go:build integration

package storms

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
)

type proposalStep struct {
	id     ledger.TxID
	info   tables.ProposalInfo
	signed []string // members whose requests the transaction records
}

// proposalHistory is everything in the ledger about a proposal.
type proposalHistory struct {
	created int // transactions that have its text
	steps   []proposalStep
	effects []ledger.TxID
	totals  []string
	purged  ledger.TxID
}

// readProposalHistories reads the public tables of a ledger.
func readProposalHistories(b *offlineLedger) (map[string]*proposalHistory, error) {
	all := map[string]*proposalHistory{}
	of := func(key []byte) *proposalHistory {
		if all[string(key)] == nil {
			all[string(key)] = &proposalHistory{}
		}
		return all[string(key)]
	}
	for _, e := range b.entries {
		var signed []string
		for _, m := range e.Public.Writes {
			if m.Name == tables.CoseHistoryTable {
				for _, w := range m.Writes {
					signed = append(signed, string(w.Key))
				}
			}
		}
		for _, m := range e.Public.Writes {
			for _, w := range m.Writes {
				switch m.Name {
				case tables.ProposalsTable:
					of(w.Key).created++
				case "public:ccf.gov.tally":
					f := of(w.Key)
					f.effects, f.totals = append(f.effects, e.ID()),
						append(f.totals, string(w.Value))
				case tables.ProposalsInfoTable:
					s := proposalStep{id: e.ID(), signed: signed}
					if err := jsondoc.Unmarshal(w.Value, &s.info); err != nil {
						return nil, err
					}
					of(w.Key).steps = append(of(w.Key).steps, s)
				}
			}
			for _, key := range m.Removes {
				if m.Name == tables.ProposalsInfoTable {
					of(key).purged = e.ID()
				}
			}
		}
	}
	return all, nil
}

// replay checks every round with one node's ledger alone.
func (v *voteStorm) replay(n *sandbox.Node, fence ledger.TxID) {
	v.Helper()
	b := readOfflineLedger(v, testcluster.LedgerDir(n))
	if len(b.entries) < int(fence.Seqno) {
		v.Fatalf("node %d: its ledger ends at %d, before %s", n.Index, len(b.entries), fence)
	}
	all := fixture.Must(readProposalHistories(b))(v)
	outcomes := map[tables.ProposalState]int{}
	for _, r := range v.rounds {
		f := all[r.id]
		if f == nil {
			v.Errorf("node %d: proposal %s is not on the ledger", n.Index, r.id)
			continue
		}
		if err := v.checkProposal(r, f); err != nil {
			v.Errorf("node %d: proposal %s (%s, withdrawn at once: %t): %v\n%+v\n%+v", n.Index,
				r.id, r.cast, r.withdraw, err, r.responses, f)
		}
		outcomes[f.steps[len(f.steps)-1].info.State]++
	}
	for i := 1; i < len(v.rounds) && n.Index == 0; i++ {
		if v.rounds[i].id == v.rounds[i-1].id {
			v.Errorf("two proposals are called %s", v.rounds[i].id)
		}
	}
	v.Logf("node %d: %d entries; outcomes: %v", n.Index, len(b.entries), outcomes)
}

// checkProposal checks one proposal. Its steps follow the rules, only the last one closes it, and
// each response is that of its step.
func (v *voteStorm) checkProposal(r *voteRound, f *proposalHistory) error {
	if f.created != 1 || len(f.steps) < 2 {
		return fmt.Errorf("%d texts, %d steps", f.created, len(f.steps))
	}
	cast := map[string]byte{v.members[0].ID: r.cast[0], v.members[1].ID: r.cast[1]}
	for i, s := range f.steps {
		last := i == len(f.steps)-1
		if (s.info.State == tables.Open) == last {
			return fmt.Errorf("step %d of %d leaves it %s", i+1, len(f.steps), s.info.State)
		}
		if err := checkTransition(f.steps[:i], s, v.members[2].ID); err != nil {
			return fmt.Errorf("step %d at %s: %w", i+1, s.id, err)
		}
		if err := checkDecision(s.info, cast, r.verdict); err != nil {
			return fmt.Errorf("step %d at %s: %w", i+1, s.id, err)
		}
	}
	closed := f.steps[len(f.steps)-1]
	if accepted := closed.info.State == tables.Accepted; accepted != (len(f.effects) == 1) ||
		accepted && (f.effects[0] != closed.id || f.totals[0] != "1") {
		return fmt.Errorf("%s at %s, effects at %v: %v", closed.info.State, closed.id,
			f.effects, f.totals)
	}
	return errors.Join(v.checkResponse(r, f, 0), v.checkResponse(r, f, 1), v.checkResponse(r, f, 2))
}

// checkTransition checks that one signed request leads from the steps before to this one.
func checkTransition(before []proposalStep, s proposalStep, proposer string) error {
	if len(s.signed) != 1 || s.info.ProposerID != proposer {
		return fmt.Errorf("%d requests recorded, proposed by %s", len(s.signed), s.info.ProposerID)
	}
	by := s.signed[0]
	if len(before) == 0 {
		if by != proposer || len(s.info.Ballots) > 0 {
			return fmt.Errorf("made by %s with %d ballots", by, len(s.info.Ballots))
		}
		return nil
	}
	ballots := maps.Clone(before[len(before)-1].info.Ballots)
	if s.info.State == tables.Withdrawn {
		if by != proposer {
			return fmt.Errorf("withdrawn by %s", by)
		}
	} else {
		if _, twice := ballots[by]; twice {
			return fmt.Errorf("a second ballot of %s", by)
		}
		if ballots == nil {
			ballots = map[string]string{}
		}
		ballots[by] = s.info.Ballots[by]
	}
	if !maps.Equal(ballots, s.info.Ballots) {
		return fmt.Errorf("ballots of %v, after those of %v and a request of %s",
			slices.Collect(maps.Keys(s.info.Ballots)),
			slices.Collect(maps.Keys(before[len(before)-1].info.Ballots)), by)
	}
	return nil
}

// checkDecision checks that the state follows from the ballots by the rules, and that a resolved
// proposal accounts for each ballot.
func checkDecision(info tables.ProposalInfo, cast map[string]byte,
	verdict func([]byte) string) error {
	var kinds []byte
	for id, text := range info.Ballots {
		if text != ballots[cast[id]] {
			return fmt.Errorf("%s did not cast the ballot %q", id, text)
		}
		kinds = append(kinds, cast[id])
	}
	if info.State == tables.Withdrawn {
		return nil
	}
	if want := verdict(kinds); string(info.State) != want {
		return fmt.Errorf("%s with the ballots %q, want %s", info.State, kinds, want)
	}
	if info.State == tables.Open {
		return nil
	}
	for id, kind := range cast {
		_, voted := info.Ballots[id]
		yes, counted := info.FinalVotes[id]
		_, failed := info.VoteFailures[id]
		if counted != (voted && kind != 'f') || failed != (voted && kind == 'f') ||
			counted && yes != (kind == 'y') {
			return fmt.Errorf("ballot %q of %s: cast %t, counted %t as %t, failed %t", kind, id,
				voted, counted, yes, failed)
		}
	}
	if len(info.FinalVotes)+len(info.VoteFailures) != len(info.Ballots) {
		return fmt.Errorf("%d votes and %d failures of %d ballots", len(info.FinalVotes),
			len(info.VoteFailures), len(info.Ballots))
	}
	return nil
}

// checkResponse checks that a member's response agrees with the ledger.
func (v *voteStorm) checkResponse(r *voteRound, f *proposalHistory, i int) error {
	a, who := r.responses[i], v.members[i].ID
	var mine *proposalStep
	for j, s := range f.steps {
		if j > 0 && s.signed[0] == who {
			mine = &f.steps[j]
		}
	}
	closed := f.steps[len(f.steps)-1]
	switch {
	case a.err == nil:
		if mine == nil || mine.id != a.id || string(mine.info.State) != a.state ||
			len(mine.info.Ballots) != a.ballots {
			return fmt.Errorf("member %d was told %s with %d ballots at %s; the ledger says %+v", i,
				a.state, a.ballots, a.id, mine)
		}
	case a.code == "ProposalNotOpen" || a.code == "ProposalNotFound" && i < 2 ||
		a.code == "NoContent" && i == 2:
		if mine != nil {
			return fmt.Errorf("member %d was told %s, but its request took effect at %s",
				i, a.code, mine.id)
		}
		if a.code != "ProposalNotOpen" && f.purged.Seqno <= closed.id.Seqno {
			return fmt.Errorf("member %d was told %s, but it was never forgotten after %s",
				i, a.code, closed.id)
		}
	default:
		return fmt.Errorf("member %d: %w", i, a.err)
	}
	return nil
}
