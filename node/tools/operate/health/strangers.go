package health

import (
	"context"

	"concordat/node/client"
)

// fetchClosed finds strangers a danger only on hardware, since the virtual platform keeps no secret
// anyway. A node of CCF does not answer, and cannot be closed.
func (f *Facts) fetchClosed(ctx context.Context, c *client.Client) {
	var rule struct{ Closed bool }
	err := c.GetJSON(ctx, "/node/service/readers", &rule)
	f.IsClosed = err == nil && rule.Closed
	f.IsOpenToStrangers = f.Upgrade.listsHardware && err == nil && !rule.Closed
}

// noteStrangers is advice, and no problem: a ledger may be meant for the public.
func (s *Summary) noteStrangers(f *Facts) {
	if f.IsOpenToStrangers {
		s.Strangers = "may fetch ledger files, snapshots, keyring and metrics; unless you mean that, propose `concordat gov new set_closed_service --vote`"
	}
}
