package governance

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"

	"concordat/governance/auth"
	"concordat/governance/features"
	"concordat/governance/orgcert"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/kv"
)

// Proposal is a proposal in its current state. Propose creates it as Open, and it leaves that state
// at most once:
//
//	Open → Accepted   Propose, Vote: resolve accepts, and apply runs in the same transaction
//	Open → Rejected   Propose, Vote: resolve rejects
//	Open → Withdrawn  Withdraw, by its proposer
//	Open → Dropped    the constitution writes it while it applies another proposal
//
// A closed proposal is pruned from the tables when another one closes.
//
// Invariant: every ballot of an accepted or rejected proposal is among its final votes or among its
// vote failures. Failed never reaches the ledger, because the failing request is dropped whole.
type Proposal struct {
	ID   string
	Info tables.ProposalInfo
	// caster is the member whose ballot is in this request.
	caster string
	// ballotArgs is the digest of the arguments of its ballots. collectVotes sets it.
	ballotArgs ledger.Digest
}

// ProposalID returns the id of a proposal. It binds the request to the signature and to the state
// on which it was made, by the Merkle root over the transaction's snapshot.
func ProposalID(root ledger.Digest, requestDigest ledger.Digest) string {
	h := sha256.New()
	h.Write(root[:])
	h.Write(requestDigest[:])
	return hex.EncodeToString(h.Sum(nil))
}

// Propose validates, records and resolves a new proposal. The request must have been authenticated,
// with type proposal and an active member. root must be the Merkle root over the snapshot of tx.
func (e *Engine) Propose(ctx context.Context, tx *kv.Tx, root ledger.Digest, req *auth.Request,
	flags Flags) (*Proposal, error) {
	if err := e.checkProposalQuota(tx, req.MemberID, 0); err != nil {
		return nil, err
	}
	e, text := e.withNewRecords(), string(req.Payload)
	if err := e.Validate(ctx, tx, text); err != nil {
		return nil, err
	}
	digest := req.Digest()
	p := &Proposal{
		ID: ProposalID(root, digest),
		Info: tables.ProposalInfo{
			Ballots: map[string]string{}, ProposerID: req.MemberID, State: tables.Open,
		},
	}
	if tables.Proposals.Has(tx, p.ID) {
		return nil, newRefusal(Internal, "Proposal ID collision.")
	}
	tables.Proposals.Put(tx, p.ID, req.Payload)
	if err := tables.ProposalsInfo.Put(tx, p.ID, p.Info); err != nil {
		return nil, err
	}
	if err := recordRequest(tx, req); err != nil {
		return nil, err
	}
	if err := e.checkReplay(tx, req.CreatedAt, digest, req.TwinDigest(), p.ID); err != nil {
		return nil, err
	}
	return p, e.resolveProposal(ctx, tx, p, text, flags)
}

// recordRequest stores the signed envelope, as the public proof of the member's request.
func recordRequest(tx *kv.Tx, req *auth.Request) error {
	return tables.CoseHistory.Put(tx, req.MemberID, req.Envelope)
}

// resolveProposal runs the ballots, asks the constitution to decide, and writes the decision. If
// the proposal is accepted, it carries it out.
func (e *Engine) resolveProposal(ctx context.Context, tx *kv.Tx, p *Proposal, text string,
	flags Flags) error {
	votes, failures, err := e.collectVotes(ctx, tx, p, text, activeMembers)
	if err != nil {
		return err
	}
	state, err := e.decideWithout(ctx, tx, p, text, votes, e.records.abortedBallots())
	if err != nil {
		return err
	}
	if err := e.recordDecision(tx, p, state, votes, failures); err != nil {
		return err
	}
	if state == tables.Accepted {
		if err := e.executeAccepted(ctx, tx, p, text, flags); err != nil {
			return err
		}
	}
	return e.records.writeInputs(tx)
}

// recordDecision writes the proposal's row after a count, and closes the proposal unless it stays
// open. Votes, previews and replays all call it, since apply may read that row.
func (e *Engine) recordDecision(tx *kv.Tx, p *Proposal, state tables.ProposalState,
	votes map[string]bool, failures map[string]tables.ScriptFailure) error {
	p.Info.State = state
	if state != tables.Open {
		e.pruneClosed(tx, p.ID)
		p.Info.FinalVotes, p.Info.VoteFailures = votes, failures
	}
	return tables.ProposalsInfo.Put(tx, p.ID, p.Info)
}

// executeAccepted applies an accepted proposal on a node.
func (e *Engine) executeAccepted(ctx context.Context, tx *kv.Tx, p *Proposal, text string,
	flags Flags) error {
	err := e.callApply(ctx, tx, p, text, &nodeActions{
		node: e.Node, tx: tx, flags: flags, log: e.Log,
	})
	if err == nil {
		err = e.checkAppliedWrites(tx, text)
	}
	if err == nil {
		err = checkPostQuantumRekey(tx)
	}
	if err == nil {
		err = e.Node.updateAuthority(tx)
	}
	if err == nil && e.Accepted != nil {
		e.Accepted(ctx, tx)
	}
	return err
}

// voterScope selects whose ballots are run.
type voterScope bool

const (
	activeMembers voterScope = false
	// allVoters runs the ballots of all who ever cast one, removed or not, each with the full time
	// limit of scripts. CCF does so, and so did the releases of Concordat that followed it.
	allVoters voterScope = true
)

// reasonNotActive is the recorded failure of a ballot whose member is not active now. Each ballot
// of a decided proposal must be accounted for.
const reasonNotActive = "This ballot does not count: its member is not active."

// collectVotes runs all ballots again. One that throws counts neither way. Members come and go
// while a proposal is open, and a ballot stays after its member has left. It counts only while the
// member is active, whatever constitution is in force.
func (e *Engine) collectVotes(ctx context.Context, tx *kv.Tx, p *Proposal, text string,
	scope voterScope) (map[string]bool, map[string]tables.ScriptFailure, error) {
	votes, failures := map[string]bool{}, map[string]tables.ScriptFailure{}
	p.ballotArgs = ballotArgsDigest(text, p.Info.ProposerID)
	for _, voter := range p.sortedVoters() {
		info, _, err := tables.Members.Get(tx, voter)
		if defaultIfUnreadable(e, info, err).Status != tables.MemberActive &&
			scope == activeMembers {
			failures[voter] = tables.ScriptFailure{Reason: reasonNotActive}
			continue
		}
		yes, failure, err := e.runBallot(ctx, tx, p, text, voter, scope)
		switch {
		case err != nil:
			return nil, nil, err
		case failure != nil:
			failures[voter] = *failure
		default:
			votes[voter] = yes
		}
	}
	return votes, failures, nil
}

// sortedVoters returns the members that cast a ballot, in byte order. Constitutions may not rely on
// any order, but the same input always gives the same run.
func (p *Proposal) sortedVoters() []string {
	return slices.Sorted(maps.Keys(p.Info.Ballots))
}

// decideWithout decides without the ballots of some members, whose results cannot be checked. The
// proposal stays open unless the decision is the same if they all say yes, and if they all say no.
// So the claim that a ballot could not be run may delay a decision, but never changes one.
func (e *Engine) decideWithout(ctx context.Context, tx *kv.Tx, p *Proposal, text string,
	votes map[string]bool, unknown []string) (tables.ProposalState, error) {
	votes = maps.Clone(votes)
	for _, voter := range unknown {
		delete(votes, voter)
	}
	state, err := e.callResolve(ctx, tx, p, text, votes)
	if err != nil || state == tables.Open || len(unknown) == 0 {
		return state, err
	}
	for _, yes := range []bool{true, false} {
		for _, voter := range unknown {
			votes[voter] = yes
		}
		if other, err := e.callResolve(ctx, tx, p, text, votes); err != nil || other != state {
			return tables.Open, err
		}
	}
	return state, nil
}

// callResolve asks the constitution for the new state of the proposal.
func (e *Engine) callResolve(ctx context.Context, tx *kv.Tx, p *Proposal, text string,
	votes map[string]bool) (tables.ProposalState, error) {
	list := []any{}
	for _, voter := range p.sortedVoters() {
		if yes, counted := votes[voter]; counted {
			list = append(list, api.Object{
				{Name: "member_id", Value: voter}, {Name: "vote", Value: yes},
			})
		}
	}
	v, err := e.callConstitution(ctx, tx, "resolve", []any{text, p.Info.ProposerID, list, p.ID},
		nil)
	if s, ok := asScriptError(err); ok {
		return "", constitutionError("Failed to resolve(): "+failureReason(s), s.Trace)
	}
	if err != nil {
		return "", err
	}
	switch state := tables.ProposalState(v.Text); state {
	case tables.Open, tables.Accepted, tables.Rejected:
		return state, nil
	}
	return "", constitutionError(`resolve() returned invalid status value: "`+v.Text+`"`, "")
}

// callApply carries out an accepted proposal. node has the actions that the constitution reaches
// besides tables.
func (e *Engine) callApply(ctx context.Context, tx *kv.Tx, p *Proposal, text string,
	node api.NodeActions) error {
	var gaps *features.Gaps
	if e.Node.ChecksFeatures {
		gaps = features.FindGaps(tx)
	}
	_, err := e.callConstitution(ctx, tx, "apply", []any{text, p.ID}, node)
	if s, ok := asScriptError(err); ok {
		return cmp.Or(refuseIfNodeIsGone(tx, text, failureReason(s)),
			constitutionError("Failed to apply(): "+failureReason(s), s.Trace))
	}
	if err != nil {
		return err
	}
	tables.RemoveEndedSeats(tx)
	orgcert.RecordNaming(tx)
	if gaps == nil {
		return nil
	}
	if why := gaps.NewGap(tx); why != "" {
		return newRefusal(FeatureNotSupported, "This proposal waits for the nodes: %s. This request was not recorded: repeat it when that seat has a newer program, and see `concordat upgrade plan`.", why)
	}
	return nil
}

// checkAppliedWrites returns an error if an accepted proposal wrote rows that the service could not
// use.
func (e *Engine) checkAppliedWrites(tx *kv.Tx, text string) error {
	err := checkWrites(tx, text, e.Node.Now())
	if err == nil {
		err = checkAuthorityChange(tx)
	}
	if err == nil {
		err = checkErasureChange(tx)
	}
	if err == nil {
		err = checkPostQuantumChange(tx)
	}
	if err == nil {
		err = e.checkBuiltinApp(tx)
	}
	if err != nil {
		return constitutionError("Failed to apply(): "+err.Error(), "")
	}
	return nil
}

// pruneClosed deletes every closed proposal but one, since the ledger has them. Concurrent changes
// of proposals are no conflict: a closed one stays closed, and one that closes at the same moment
// is deleted the next time.
func (e *Engine) pruneClosed(tx *kv.Tx, keep string) {
	var closed []string
	e.proposalIndex().Each(tx, func(id string, r *IndexedProposal) {
		if !r.Open && id != keep {
			closed = append(closed, id)
		}
	})
	slices.Sort(closed)
	for _, id := range closed {
		info, ok, err := tables.ProposalsInfo.Get(tx, id)
		if ok && defaultIfUnreadable(e, info, err).State != tables.Open {
			tables.Proposals.Delete(tx, id)
			tables.ProposalsInfo.Delete(tx, id)
		}
	}
}

// proposalIndex returns the node's index, or a new one for this call.
func (e *Engine) proposalIndex() *ProposalIndex {
	if e.ProposalIndex != nil {
		return e.ProposalIndex
	}
	return new(ProposalIndex)
}

// The quota for the open proposals of one member. Each counts with the size of its ballots, and
// with the cost of dropping the smallest proposal. A script that drops all proposals, as a new
// constitution does, has five seconds for that. A few proposals are always allowed.
const (
	memberQuotaBytes      = 16 << 20
	proposalOverheadBytes = 1 << 10
	quotaExemptProposals  = 16
)

// checkProposalQuota returns an error if a member's open proposals already take too much space.
func (e *Engine) checkProposalQuota(tx *kv.Tx, proposer string, extraBytes int) error {
	if e.ProposalIndex == nil {
		return nil
	}
	count, used := 0, extraBytes+proposalOverheadBytes
	e.ProposalIndex.Each(tx, func(_ string, r *IndexedProposal) {
		if r.Open && r.Proposer == proposer {
			count++
			used += r.Size + proposalOverheadBytes
		}
	})
	if used <= memberQuotaBytes || count < quotaExemptProposals {
		return nil
	}
	return newRefusal(TooManyOpen,
		"%s has %d open proposals, which take %d KiB with their ballots, and this would be too much: withdraw some of them first.",
		formatMemberID(proposer), count, (used-extraBytes)>>10)
}

// Limits for all open proposals together, above which long ballots on proposals of others are
// refused. Otherwise one member could make all of them so large that nothing could drop them in
// time. Ordinary ballots are short, and always fit.
const (
	shortBallotBytes = 4 << 10
	maxOpenBytes     = 2 * memberQuotaBytes
)

// checkBallotQuota returns an error if a ballot would make open proposals too large.
func (e *Engine) checkBallotQuota(tx *kv.Tx, voter string, p *Proposal, size int) error {
	if voter == p.Info.ProposerID {
		return e.checkProposalQuota(tx, voter, size)
	}
	if e.ProposalIndex == nil || size <= shortBallotBytes {
		return nil
	}
	used := size
	e.ProposalIndex.Each(tx, func(_ string, r *IndexedProposal) {
		if r.Open {
			used += r.Size
		}
	})
	if used <= maxOpenBytes {
		return nil
	}
	return newRefusal(TooManyOpen,
		"The open proposals take %d KiB with their ballots, and this ballot of %d KiB would be too much: send a shorter one, of %d KiB at most.",
		(used-size)>>10, size>>10, shortBallotBytes>>10)
}

// FindProposal reads a proposal.
func FindProposal(tx *kv.Tx, id string) (*Proposal, error) {
	info, ok, err := tables.ProposalsInfo.Get(tx, id)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, newRefusal(ProposalNotFound, "Could not find proposal %s.", id)
	}
	return &Proposal{ID: id, Info: info}, nil
}
