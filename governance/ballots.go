package governance

import (
	"context"
	"strings"

	"concordat/governance/auth"
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
)

// Vote casts a member's ballot and resolves the proposal again. A member may send the same ballot
// twice, but not a different one.
func (e *Engine) Vote(ctx context.Context, tx *kv.Tx, req *auth.Request, proposalID string,
	flags Flags) (*Proposal, error) {
	p, err := FindProposal(tx, proposalID)
	if err != nil {
		return nil, err
	}
	if p.Info.State != tables.Open {
		return nil, newRefusal(ProposalNotOpen,
			"Proposal %s is currently in state %s - only open proposals can receive votes",
			p.ID, strings.ToLower(string(p.Info.State)))
	}
	ballot, err := parseBallot(req.Payload)
	if err != nil {
		return nil, err
	}
	if cast, ok := p.Info.Ballots[req.MemberID]; ok {
		if cast != ballot {
			return nil, newRefusal(VoteAlreadyExists,
				"Different ballot already submitted by %s for %s.", formatMemberID(req.MemberID),
				p.ID)
		}
		return p, nil
	}
	if err := e.checkBallotQuota(tx, req.MemberID, p, len(ballot)); err != nil {
		return nil, err
	}
	text, ok := tables.Proposals.Get(tx, p.ID)
	if !ok {
		return nil, newRefusal(ProposalNotFound, "Could not find proposal %s.", p.ID)
	}
	if p.Info.Ballots == nil {
		p.Info.Ballots = map[string]string{}
	}
	p.Info.Ballots[req.MemberID], p.caster = ballot, req.MemberID
	if err := tables.ProposalsInfo.Put(tx, p.ID, p.Info); err != nil {
		return nil, err
	}
	if err := recordRequest(tx, req); err != nil {
		return nil, err
	}
	return p, e.withNewRecords().resolveProposal(ctx, tx, p, string(text), flags)
}

// parseBallot reads {"ballot":"<module>"}.
func parseBallot(payload []byte) (string, error) {
	doc, err := jsondoc.Parse(payload)
	if err != nil {
		return "", newRefusal(InvalidInput, "%v", err)
	}
	ballot, ok := doc.Get("ballot").Str()
	if !ok {
		return "", newRefusal(InvalidInput,
			`Signed request body is not a JSON object containing required string field "ballot"`)
	}
	return ballot, nil
}

// Withdraw withdraws a proposal. It returns nil for a proposal that does not exist, because
// withdrawing twice is no mistake.
func (e *Engine) Withdraw(tx *kv.Tx, req *auth.Request, proposalID string) (*Proposal, error) {
	info, ok, err := tables.ProposalsInfo.Get(tx, proposalID)
	if err != nil || !ok {
		return nil, err
	}
	p := &Proposal{ID: proposalID, Info: info}
	switch {
	case req.MemberID != info.ProposerID:
		return nil, newRefusal(AuthorizationFailed,
			"Proposal %s can only be withdrawn by proposer %s, not caller %s.",
			p.ID, formatMemberID(info.ProposerID), formatMemberID(req.MemberID))
	case info.State == tables.Withdrawn:
		return p, nil
	case info.State != tables.Open:
		return nil, newRefusal(ProposalNotOpen,
			"Proposal %s is currently in state %s and cannot be withdrawn.",
			p.ID, strings.ToLower(string(info.State)))
	}
	p.Info.State = tables.Withdrawn
	e.pruneClosed(tx, p.ID)
	if err := tables.ProposalsInfo.Put(tx, p.ID, p.Info); err != nil {
		return nil, err
	}
	return p, recordRequest(tx, req)
}
