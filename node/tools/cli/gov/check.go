package gov

import (
	"cmp"
	"context"
	"fmt"

	"concordat/node/client"
	"concordat/node/tools/govern/review"
)

// checkProposal looks for what the service would not refuse. name says where the proposal is from.
// service is nil for a proposal that is only printed.
func (a app) checkProposal(ctx context.Context, f *memberFlags, service *client.Client, name string,
	text []byte) error {
	if f.unchecked {
		return nil
	}
	warnings, err := review.CheckProposal(ctx, service, text)
	a.Warn(warnings...)
	if err = cmp.Or(checkNoPrivateKeys(text), err); err != nil {
		return fmt.Errorf("%s: %w (--unchecked sends it anyway)", name, err)
	}
	return nil
}

// checkVoted makes that check before a ballot that may count as yes. If the node does not show the
// proposal, the vote goes ahead, so that no flood of reads can hold up an expulsion.
func (a app) checkVoted(ctx context.Context, f *memberFlags, service *client.Client,
	id, ballot string) error {
	if f.unchecked || client.ReadBallot(ballot) == client.VoteNo {
		return nil
	}
	text, err := service.Actions(ctx, id)
	if client.NotThere(err) {
		review.AwaitNewProposals(ctx, service)
		text, err = service.Actions(ctx, id)
	}
	if err != nil {
		return nil
	}
	warnings, err := review.CheckProposal(ctx, service, text)
	a.Warn(warnings...)
	if err != nil {
		return fmt.Errorf("your vote was not sent: %w (--unchecked sends it anyway)", err)
	}
	return nil
}
