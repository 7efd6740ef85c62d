package preview

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger/kv"
)

// conditionalBallot matches a ballot that may answer differently later, because it reads tables,
// the clock or random numbers. A member who hides that misleads others only about its own vote.
var conditionalBallot = regexp.MustCompile(`\b(ccf|Date|random)\b`)

// voteTally has the members by their vote. Undecided are those whose yes is still possible.
type voteTally struct{ yes, no, undecided, inactive []string }

func (r *dryRun) tallyVotes(ballots map[string]string, res *Resolution) (t voteTally) {
	for _, id := range sortedKeys(r.before.members) {
		source, voted := ballots[id]
		timedOut := strings.Contains(res.Failures[id].Reason, "took too long")
		switch {
		case r.before.members[id].Status != tables.MemberActive:
			t.inactive = append(t.inactive, id)
		case res.Votes[id]:
			t.yes = append(t.yes, id)
		case voted && !timedOut && !conditionalBallot.MatchString(source):
			t.no = append(t.no, id)
		default:
			t.undecided = append(t.undecided, id)
		}
	}
	return t
}

// checkCanPass warns if the constitution would not accept the proposal even with the yes of all who
// can still give one, whether or not the members who are not active yet become so.
func (r *dryRun) checkCanPass(ballots map[string]string, res *Resolution) error {
	if res.Now.State != tables.Open || len(ballots) == 0 {
		return nil
	}
	t := r.tallyVotes(ballots, res)
	o, err := r.outcomeWithYes(ballots, res.Votes, t.undecided...)
	if err == nil && o.State != tables.Accepted && len(t.inactive) > 0 {
		undo := activateTemporarily(r.Tx, t.inactive...)
		o, err = r.outcomeWithYes(ballots, res.Votes, slices.Concat(t.undecided, t.inactive)...)
		undo()
	}
	if err != nil || o.State == tables.Accepted || o.Failure != "" {
		return err
	}
	count := fmt.Sprintf("%d yes, %d no", len(t.yes), len(t.no))
	needed, err := r.countYesNeeded(nil, map[string]bool{}, slices.Concat(t.yes, t.undecided, t.no))
	if needed > len(t.yes)+len(t.undecided) {
		count += fmt.Sprintf(", %d needed", needed)
	}
	r.warn(CannotPass,
		"The proposal cannot pass: %s. With today's members no further vote can change that, and its proposer can withdraw it.", count)
	return err
}

// activateTemporarily pretends that members are active, until undo is called.
func activateTemporarily(tx *kv.Tx, members ...string) (undo func()) {
	rows, before := tables.Bytes(tables.Members), map[string][]byte{}
	for _, id := range members {
		row, _ := rows.Get(tx, id)
		if info, ok, err := tables.Members.Get(tx, id); ok && err == nil {
			before[id], info.Status = slices.Clone(row), tables.MemberActive
			_ = tables.Members.Put(tx, id, info) // it was just read
		}
	}
	return func() {
		for id, row := range before {
			rows.Put(tx, id, row)
		}
	}
}
