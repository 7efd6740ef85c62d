package gov

import (
	"context"
	"encoding/json"

	"concordat/ledger/cose"
	"concordat/node/cli/shell"
	"concordat/node/client"
)

// guard asks the memory of a member's follower before a proposal or a ballot is sent. It returns
// the ballot, with a remark if the member accepts a loss. m is nil for a request that is signed.
func (a app) guard(ctx context.Context, f *memberFlags, service *client.Client, member string,
	m *client.Member, ballot string) (string, error) {
	g, err := f.memory.Guard(a.App, &f.Service, service, member)
	if err != nil || g == nil {
		return ballot, err
	}
	g.Member = m
	ballot, err = g.Ballot(ctx, ballot)
	return ballot, shell.Guarded(err)
}

// guardPrepared does the same for a request that --prepare wrote.
func (a app) guardPrepared(ctx context.Context, f *memberFlags, service *client.Client,
	p *client.Prepared) error {
	var vote struct{ Ballot string }
	switch p.Type {
	case cose.TypeWithdrawal:
		return nil
	case cose.TypeBallot:
		_ = json.Unmarshal(p.Payload, &vote) // the guard takes what it cannot read for a yes
	}
	_, err := a.guard(ctx, f, service, p.MemberID, nil, vote.Ballot)
	return err
}
