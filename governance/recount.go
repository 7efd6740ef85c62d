package governance

import (
	"context"
	"maps"
	"slices"

	"concordat/governance/tables"
)

// count is the result of a proposal's ballots.
type count struct {
	votes    map[string]bool
	failures map[string]tables.ScriptFailure
	// unrepeated are the members whose ballots have their result from the ledger.
	unrepeated []string
}

func (c count) clone() count {
	return count{maps.Clone(c.votes), maps.Clone(c.failures), slices.Clone(c.unrepeated)}
}

// fail counts a ballot as one that ran out of time.
func (c count) fail(voter string) {
	delete(c.votes, voter)
	c.failures[voter] = tables.ScriptFailure{Reason: tooLong}
}

// recount looks for an honest way from the ballots of a proposal to its recorded outcome. For an
// entry of this release the first count is that way.
type recount struct {
	*Rehearsal
	engine *Engine
	p      *Proposal
	text   string
}

// Votes runs the ballots. If they do not give the recorded outcome, Votes tries what CCF and
// earlier releases may have done: they limited ballots by time, recorded neither clock nor random
// numbers, and counted ballots of removed members.
func (r *Rehearsal) Votes(ctx context.Context, p *Proposal, text string) (map[string]bool,
	map[string]tables.ScriptFailure, error) {
	again := recount{r, r.Engine, p, text}
	if r.Engine.records == nil {
		again.engine = r.Engine.recording()
	}
	p.caster = r.Caster
	c, err := again.count(ctx, membersOnly)
	if err == nil && r.Recorded != nil && !again.explains(ctx, c) {
		c, err = again.older(ctx, c)
	}
	r.Unrepeated = c.unrepeated
	return c.votes, c.failures, err
}

// Decide gives the state after the ballots of Votes. Those in Unrepeated cannot change it.
func (r *Rehearsal) Decide(ctx context.Context, p *Proposal, text string,
	votes map[string]bool) (tables.ProposalState, error) {
	return r.Engine.decideWithout(ctx, r.Tx, p, text, votes, r.Unrepeated)
}

func (r recount) count(ctx context.Context, who electorate) (c count, err error) {
	c.votes, c.failures, err = r.engine.collectVotes(ctx, r.Tx, r.p, r.text, who)
	c.unrepeated = r.engine.records.abortedBallots()
	return c, err
}

// explains reports whether a count gives the recorded outcome.
func (r recount) explains(ctx context.Context, c count) bool {
	if r.Recorded.State != tables.Open && !maps.Equal(c.votes, r.Recorded.FinalVotes) {
		return false
	}
	state, err := r.engine.decideWithout(ctx, r.Tx, r.p, r.text, c.votes, c.unrepeated)
	return err == nil && state == r.Recorded.State
}

// older returns the count that an earlier release had, or the first one if none fits.
func (r recount) older(ctx context.Context, first count) (count, error) {
	late := r.timedOut(first)
	for _, c := range []count{late, r.unrepeatable(first), r.unrepeatable(late)} {
		if r.explains(ctx, c) {
			return c, nil
		}
	}
	all, err := r.count(ctx, everybody)
	if err != nil {
		return all, err
	}
	for _, c := range []count{all, r.unrepeatable(all)} {
		if r.explains(ctx, c) {
			return c, nil
		}
	}
	for voter := range r.p.Info.Ballots {
		if r.engine.records.of(voter).Usage.Aborted {
			return first, ErrNoVerdict
		}
	}
	return first, nil
}

// mayHaveTimedOut reports whether the entry agrees with a timeout of this ballot. An open proposal
// records no results.
func (r recount) mayHaveTimedOut(voter string) bool {
	return !constant(r.p.Info.Ballots[voter]) &&
		(r.Recorded.State == tables.Open || r.Recorded.VoteFailures[voter].Reason == tooLong)
}

// timedOut fails the ballots that an earlier release may have stopped even if they would have
// decided: those that read tables, on a busy service, and those that take too long here too.
func (r recount) timedOut(c count) count {
	c = c.clone()
	for voter := range c.votes {
		records := r.engine.records
		if r.mayHaveTimedOut(voter) && (records.readTables[voter] ||
			records.of(voter).Usage.Duration >= patience(r.text)) {
			c.fail(voter)
		}
	}
	return c
}

// slowBallot is the number of steps from which a busy node may have needed too long for a ballot: a
// hundredth of the limit.
const slowBallot = 125_000

// unrepeatable takes the result of each ballot from the ledger that may have had another one then.
func (r recount) unrepeatable(c count) count {
	c = c.clone()
	for _, voter := range r.p.voters() {
		was, counted := r.Recorded.FinalVotes[voter]
		is, counts := c.votes[voter]
		agrees := r.Recorded.State != tables.Open && was == is && counted == counts
		if agrees || !r.varies(voter) || slices.Contains(c.unrepeated, voter) {
			continue
		}
		c.unrepeated = append(c.unrepeated, voter)
		if c.fail(voter); counted {
			c.votes[voter] = was
			delete(c.failures, voter)
		}
	}
	return c
}

// varies reports whether the result of a ballot depends on something that is not on the ledger.
func (r recount) varies(voter string) bool {
	u := r.engine.records.of(voter).Usage
	return r.engine.records.unrecorded[voter] || u.LocalTime || u.OutOfSteps || u.OutOfHeap ||
		u.Aborted || u.Steps >= slowBallot && r.mayHaveTimedOut(voter)
}
