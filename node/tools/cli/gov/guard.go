package gov

import (
	"context"
	"encoding/json"

	"concordat/ledger/cose"
	"concordat/node/client"
)

// guardPrepared checks the service against the memory of a member's follower before a request of
// --prepare is sent.
func (a app) guardPrepared(ctx context.Context, f *memberFlags, service *client.Client,
	p *client.Prepared) error {
	var vote struct{ Ballot string }
	switch p.Type {
	case cose.TypeWithdrawal:
		return nil
	case cose.TypeBallot:
		_ = json.Unmarshal(p.Payload, &vote) // the guard takes what it cannot read for a yes
	}
	_, err := f.memory.GuardBallot(ctx, a.App, service, p.MemberID, nil, vote.Ballot)
	return err
}
