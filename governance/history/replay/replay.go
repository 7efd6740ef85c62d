// Package replay runs the scripts again that decided a proposal: the constitution in force and
// every ballot, on the tables as the ledger has them. It also carries out an accepted proposal
// again, and compares the writes.
//
// Some values cannot be made again, because the service made them at random, or with keys that an
// auditor lacks: certificates, ledger secrets and recovery shares. These are taken from the ledger.
// The replay still checks that the scripts asked for them, and that a certificate is for the right
// key.
//
// Scripts get the time and the random values that the entry records, and the node's limit in steps.
package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"concordat/governance"
	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/js-apps/runtime"
	"concordat/ledger/base/jsondoc"
)

// Replayer implements history.Replayer.
type Replayer struct{ engine *governance.Engine }

// New returns a replayer. Close releases the memory of its interpreters.
func New() *Replayer {
	return &Replayer{&governance.Engine{Scripts: api.NewScripts(), Node: &governance.Node{}}}
}

// VerifySNP sets the verifier of SEV-SNP evidence for scripts. Without it they cannot verify any.
func (r *Replayer) VerifySNP(v api.SNPVerifier) { r.engine.SNP = v }

// Close ends the interpreters.
func (r *Replayer) Close() { r.engine.Scripts.(*api.Scripts).Close() }

// Replay implements history.Replayer.
func (r *Replayer) Replay(ctx context.Context,
	q history.ReplayRequest) (history.ReplayResult, error) {
	if text, _, _ := tables.ConstitutionText.Get(q.Tx); runtime.Refuses(text) {
		return history.ReplayResult{}, history.ErrNotRun
	}
	notRun := replaceRefusedBallots(&q)
	node := &recordedNode{tx: q.Tx, ws: q.Recorded}
	steps := governance.DryRun{
		Engine: r.engine.ForReplay(q.Inputs, q.Time), Tx: q.Tx, Recorded: recordedOutcome(q),
		Caster: q.Caster, SkipWriteCheck: true,
		Wrap: func(api.NodeActions) api.NodeActions { return node },
	}
	var a history.ReplayResult
	err := replayDecision(ctx, &steps, q, &a)
	switch {
	case err != nil:
		a, err = refusalResult(err)
	case node.err != nil:
		a = history.ReplayResult{Refused: node.err.Error()}
	default:
		a.NewSecret, a.NewShares = node.rekeyed, node.sharesIssued || node.rekeyed
		a.Unrepeated, a.NotRun = steps.Unrepeated, notRun
	}
	a.Assumed, a.GeneratedKey = steps.Engine.AssumedInputs(), steps.Engine.GeneratedKey()
	return a, err
}

// FailedBallot stands in for a ballot that is not run, and has no recorded result.
const FailedBallot = `export function vote() { throw new Error("not run"); }`

// replaceRefusedBallots puts its recorded result in the place of each ballot that this process may
// not run, and returns their members. So one member's script does not keep the rest of an entry
// from being checked.
func replaceRefusedBallots(q *history.ReplayRequest) (voters []string) {
	for voter, ballot := range q.Info.Ballots {
		if runtime.Refuses(ballot) && !q.Inputs[voter].Aborted {
			voters = append(voters, voter)
		}
	}
	if len(voters) == 0 {
		return nil
	}
	recorded := cmp.Or(recordedOutcome(*q), new(tables.ProposalInfo))
	q.Info.Ballots = maps.Clone(q.Info.Ballots)
	for _, voter := range voters {
		q.Info.Ballots[voter] = FailedBallot
		if yes, counted := recorded.FinalVotes[voter]; counted {
			q.Info.Ballots[voter] = fmt.Sprintf("export function vote() { return %t; }", yes)
		}
	}
	slices.Sort(voters)
	return voters
}

// recordedOutcome returns the proposal after the entry, nil if that cannot be read.
func recordedOutcome(q history.ReplayRequest) *tables.ProposalInfo {
	m, _ := q.Recorded.Map(tables.ProposalsInfoTable)
	for _, w := range m.Writes {
		var info tables.ProposalInfo
		if string(w.Key) == q.Proposal && jsondoc.Unmarshal(w.Value, &info) == nil {
			return &info
		}
	}
	return nil
}

// replayDecision runs the steps of a service, in the same order.
func replayDecision(ctx context.Context, steps *governance.DryRun, q history.ReplayRequest,
	a *history.ReplayResult) error {
	p := &governance.Proposal{ID: q.Proposal, Info: q.Info}
	if q.New {
		if err := tolerateLegacyError(steps.Validate(ctx, q.Text), q, a); err != nil {
			return err
		}
	}
	err := q.Record()
	if err != nil {
		return err
	}
	if a.Votes, a.Failures, err = steps.CountVotes(ctx, p, q.Text); err != nil {
		return err
	}
	if a.State, err = steps.Decide(ctx, p, q.Text, a.Votes); err != nil {
		return err
	}
	if a.State == tables.Accepted {
		if err := steps.Accept(ctx, p, q.Text, a.Votes, a.Failures); err != nil {
			return tolerateLegacyError(err, q, a)
		}
	}
	a.Writes = q.Tx.WriteSet()
	return nil
}

// tolerateLegacyError notes an error in the constitution of an old release, and continues. Neither
// validating a proposal nor carrying it out decides it.
func tolerateLegacyError(err error, q history.ReplayRequest, a *history.ReplayResult) error {
	var e *governance.Error
	if !q.OlderForm || !errors.As(err, &e) {
		return err
	}
	a.LegacyError = e.Message
	return nil
}

// refusalResult returns the result for a request that the service would not have accepted.
func refusalResult(err error) (history.ReplayResult, error) {
	var e *governance.Error
	if errors.As(err, &e) {
		return history.ReplayResult{Refused: e.Message}, nil
	}
	if errors.Is(err, governance.ErrNoVerdict) {
		err = history.ErrNoVerdict
	}
	return history.ReplayResult{}, err
}
