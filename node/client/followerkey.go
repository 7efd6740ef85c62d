package client

import (
	"context"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/witness"
)

const followersPath = "/gov/members/followers/"

// FollowerKey asks which key a member has named for its follower. CCF's nodes answer with 404.
func (c *Client) FollowerKey(ctx context.Context,
	memberID string) (*witness.FollowerKeyStatus, error) {
	s := new(witness.FollowerKeyStatus)
	if err := c.GetJSON(ctx, followersPath+memberID+govVersion, s); err != nil {
		return nil, err
	}
	return s, nil
}

// FollowerKeySigning returns the message by which a member names the key of its follower.
func FollowerKeySigning(memberID string, k witness.FollowerKey) Signing {
	return Signing{Type: cose.TypeFollowerKey, Path: followersPath + memberID, Payload: k.Marshal()}
}

// SetFollowerKey names the key of a member's follower. FollowerKeyStatus.Next makes k.
func (c *Client) SetFollowerKey(ctx context.Context, m *Member,
	k witness.FollowerKey) (ledger.TxID, error) {
	a, err := c.sendSigned(ctx, m, FollowerKeySigning(m.ID, k))
	if err != nil {
		return ledger.TxID{}, err
	}
	return a.TxID(), nil
}
