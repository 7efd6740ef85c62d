package gov

import (
	"context"
	"encoding/json"
	"strings"

	"concordat/ledger/cose"
	"concordat/node/client"
)

// guardPrepared checks the proposal, and the service against the memory of a member's follower,
// before a request of --prepare is sent.
func (a app) guardPrepared(ctx context.Context, f *memberFlags, service *client.Client,
	p *client.Prepared) error {
	var vote struct{ Ballot string }
	switch p.Type {
	case cose.TypeWithdrawal:
		return nil
	case cose.TypeProposal: // it may have been prepared without a service
		if err := a.checkProposal(ctx, f, service, f.finish, p.Payload); err != nil {
			return err
		}
	case cose.TypeBallot:
		_ = json.Unmarshal(p.Payload, &vote) // the guard takes what it cannot read for a yes
		id, _, _ := strings.Cut(strings.TrimPrefix(p.Path, "/gov/members/proposals/"), "/")
		if err := a.checkVoted(ctx, f, service, id, vote.Ballot); err != nil {
			return err
		}
	}
	_, err := f.memory.GuardBallot(ctx, a.App, service, p.MemberID, nil, vote.Ballot)
	return err
}
