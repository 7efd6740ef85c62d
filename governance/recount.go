package governance

import (
	"context"
	"maps"
	"slices"

	"concordat/governance/tables"
)

// voteTally is the result of a proposal's ballots.
type voteTally struct {
	votes    map[string]bool
	failures map[string]tables.ScriptFailure
	// unrepeated are the members whose ballots have their result from the ledger.
	unrepeated []string
}

func (c voteTally) clone() voteTally {
	return voteTally{maps.Clone(c.votes), maps.Clone(c.failures), slices.Clone(c.unrepeated)}
}

// markTimedOut counts a ballot as one that ran out of time.
func (c voteTally) markTimedOut(voter string) {
	delete(c.votes, voter)
	c.failures[voter] = tables.ScriptFailure{Reason: reasonTimeout}
}

// recount looks for an honest tally of a proposal's ballots that gives its recorded outcome. For an
// entry of this release the first tally does.
type recount struct {
	*DryRun
	engine *Engine
	p      *Proposal
	text   string
}

// CountVotes runs the ballots. If they do not give the recorded outcome, it tries what CCF and
// earlier releases may have done: they limited ballots by time, recorded neither clock nor random
// numbers, and counted ballots of removed members.
func (r *DryRun) CountVotes(ctx context.Context, p *Proposal, text string) (map[string]bool,
	map[string]tables.ScriptFailure, error) {
	rc := recount{r, r.Engine, p, text}
	if r.Engine.records == nil {
		rc.engine = r.Engine.withNewRecords()
	}
	p.caster = r.Caster
	c, err := rc.countVotes(ctx, activeMembers)
	if err == nil && r.Recorded != nil && !rc.explainsOutcome(ctx, c) {
		c, err = rc.findLegacyTally(ctx, c)
	}
	r.Unrepeated = c.unrepeated
	return c.votes, c.failures, err
}

// Decide gives the state after the ballots of CountVotes. Those in Unrepeated cannot change it.
func (r *DryRun) Decide(ctx context.Context, p *Proposal, text string,
	votes map[string]bool) (tables.ProposalState, error) {
	return r.Engine.decideWithout(ctx, r.Tx, p, text, votes, r.Unrepeated)
}

func (r recount) countVotes(ctx context.Context, scope voterScope) (c voteTally, err error) {
	c.votes, c.failures, err = r.engine.collectVotes(ctx, r.Tx, r.p, r.text, scope)
	c.unrepeated = r.engine.records.abortedBallots()
	return c, err
}

// explainsOutcome reports whether a tally gives the recorded outcome.
func (r recount) explainsOutcome(ctx context.Context, c voteTally) bool {
	if r.Recorded.State != tables.Open && !maps.Equal(c.votes, r.Recorded.FinalVotes) {
		return false
	}
	state, err := r.engine.decideWithout(ctx, r.Tx, r.p, r.text, c.votes, c.unrepeated)
	return err == nil && state == r.Recorded.State
}

// findLegacyTally returns the tally that an earlier release had, or the first one if none explains
// the outcome.
func (r recount) findLegacyTally(ctx context.Context, first voteTally) (voteTally, error) {
	timedOut := r.withTimeouts(first)
	for _, c := range []voteTally{
		timedOut, r.withRecordedResults(first), r.withRecordedResults(timedOut),
	} {
		if r.explainsOutcome(ctx, c) {
			return c, nil
		}
	}
	all, err := r.countVotes(ctx, allVoters)
	if err != nil {
		return all, err
	}
	for _, c := range []voteTally{all, r.withRecordedResults(all)} {
		if r.explainsOutcome(ctx, c) {
			return c, nil
		}
	}
	for voter := range r.p.Info.Ballots {
		if r.engine.records.forScript(voter).Usage.Aborted {
			return first, ErrNoVerdict
		}
	}
	return first, nil
}

// mayHaveTimedOut reports whether the entry agrees with a timeout of this ballot. An open proposal
// records no results.
func (r recount) mayHaveTimedOut(voter string) bool {
	return !isConstantBallot(r.p.Info.Ballots[voter]) &&
		(r.Recorded.State == tables.Open || r.Recorded.VoteFailures[voter].Reason == reasonTimeout)
}

// withTimeouts fails the ballots that an earlier release may have stopped even if they would have
// decided: those that read tables, on a busy service, and those that take too long here too.
func (r recount) withTimeouts(c voteTally) voteTally {
	c = c.clone()
	for voter := range c.votes {
		records := r.engine.records
		if r.mayHaveTimedOut(voter) && (records.readTables[voter] ||
			records.forScript(voter).Usage.Duration >= otherBallotTimeout(r.text)) {
			c.markTimedOut(voter)
		}
	}
	return c
}

// slowBallotSteps is the number of steps from which a busy node may have needed too long for a
// ballot: a hundredth of the limit.
const slowBallotSteps = 125_000

// withRecordedResults takes the result of each ballot from the ledger that may have had another one
// then.
func (r recount) withRecordedResults(c voteTally) voteTally {
	c = c.clone()
	for _, voter := range r.p.sortedVoters() {
		was, counted := r.Recorded.FinalVotes[voter]
		is, counts := c.votes[voter]
		agrees := r.Recorded.State != tables.Open && was == is && counted == counts
		if agrees || !r.isNondeterministic(voter) || slices.Contains(c.unrepeated, voter) {
			continue
		}
		c.unrepeated = append(c.unrepeated, voter)
		if c.markTimedOut(voter); counted {
			c.votes[voter] = was
			delete(c.failures, voter)
		}
	}
	return c
}

// isNondeterministic reports whether the result of a ballot depends on something that is not on the
// ledger.
func (r recount) isNondeterministic(voter string) bool {
	u := r.engine.records.forScript(voter).Usage
	return r.engine.records.missingInputs[voter] || u.LocalTime || u.OutOfSteps || u.OutOfHeap ||
		u.Aborted || u.Steps >= slowBallotSteps && r.mayHaveTimedOut(voter)
}
