package health

import (
	"context"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/node/client"
	"concordat/node/tools/roster"
)

// Upgrade is the response of GET /node/network/upgrade.
type Upgrade struct {
	Upgrade   *tables.CodeUpgrade // nil if none is under way
	SeatsLeft []string            `json:"seats_left"`
	Unlisted  bool

	labels []string // of SeatsLeft
	// hasSeveralCodes is all that tells of an upgrade under a release without this endpoint.
	hasSeveralCodes bool
}

// FetchUpgrade asks a node for the upgrade in force. Those of 0.3.0 and before respond with 404.
func FetchUpgrade(ctx context.Context, c *client.Client) (u Upgrade, err error) {
	err = c.GetJSON(ctx, "/node/network/upgrade", &u)
	return u, err
}

// fetchUpgrade leaves out what it cannot learn: an upgrade does not decide whether all is well.
func (f *Facts) fetchUpgrade(ctx context.Context, c *client.Client) {
	u, _ := FetchUpgrade(ctx, c)
	if u.Upgrade == nil {
		p, err := c.JoinPolicy(ctx)
		u.hasSeveralCodes = err == nil && max(len(p.Virtual.HostData), len(p.SNP.HostData),
			len(p.SNP.Measurements), len(p.SGX.Measurements)) > 1
	} else {
		names, _ := roster.Fetch(ctx, c)
		for _, id := range u.SeatsLeft {
			u.labels = append(u.labels, quote(names.NodeLabel(id)))
		}
		slices.Sort(u.labels)
	}
	f.Upgrade = u
}

// describeUpgrade says who must do what.
func describeUpgrade(f *Facts) string {
	isDown := func(p Progress) bool { return p.Status == tables.NodeTrusted && !p.IsAlive() }
	switch u := &f.Upgrade; {
	case u.hasSeveralCodes:
		return "more than one code may join: the new program's `concordat upgrade plan` says who does what next"
	case u.Upgrade == nil:
		return ""
	case u.Unlisted:
		return "its code is no longer listed: members run `concordat gov upgrade` with the code that they want"
	case f.VacantSeats > 0 && len(u.labels) > 0 || slices.ContainsFunc(f.Progress, isDown):
		return "a seat is down: its operator starts the new program, or the old one if that fails; restart no other node, and see `concordat upgrade plan`"
	case len(u.labels) > 0 && f.hasDisabledNode():
		return "a node is stuck: restart no other node until it keeps up"
	case len(u.labels) > 0:
		return "restart with the new program, one at a time: " + strings.Join(u.labels, ", ")
	}
	return "all seats have moved, and the service is about to drop the old code"
}
