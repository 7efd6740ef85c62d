package health

import (
	"context"

	"concordat/ledger"
	"concordat/node/client"
	"concordat/node/tools/follow"
)

// fetchFollowerKey takes a service that does not answer for one without keys of followers.
func (f *Facts) fetchFollowerKey(ctx context.Context, c *client.Client) {
	if f.Member == nil {
		return
	}
	status, err := c.FollowerKey(ctx, f.MemberID)
	if err != nil {
		return
	}
	if f.AllowsFollowerKeys = status.Allowed; status.Cert != "" {
		f.FollowerKeyFrom = status.After
	}
}

// noteLostFollowerKey finds a follower that has lost its key, as in a folder that a backup has
// rebuilt. It works while the voting key is there, so nothing else would show that. A follower
// that has not yet verified the entry which names its key cannot know the key.
func (s *Summary) noteLostFollowerKey(f *Facts) {
	own := f.Follower
	if !f.AllowsFollowerKeys || f.FollowerKeyFrom == 0 || own == nil ||
		own.SignsWith != follow.SignsWithVotingKey {
		return
	}
	if end, err := ledger.ParseTxID(own.Verified); err == nil && end.Seqno >= f.FollowerKeyFrom {
		s.addTask("your follower lacks its own key, and approves no recovery once your voting key is offline: run `concordat gov follower-key`")
	}
}
