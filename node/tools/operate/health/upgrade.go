package health

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/node/client"
	"concordat/node/cluster/boot"
	"concordat/node/nodeapi"
	"concordat/node/tools/govern/roster"
)

// Upgrade is what a node says of an upgrade, and what the code that may join adds to that.
type Upgrade struct {
	nodeapi.Upgrade

	labels []string // of SeatsLeft
	// listed names the code that may join, in words.
	listed string
	// hasSeveralCodes is all that tells of an upgrade under a release without this endpoint.
	hasSeveralCodes bool
	listsSNP        bool
	listsHardware   bool
}

// EndTrialCommand is the line that proposes to drop the old code.
const EndTrialCommand = "concordat gov upgrade --end-trial --vote"

// overdueAfter is how far the end of a trial may be from what this machine's clock expects.
const overdueAfter = time.Hour

// FetchUpgrade asks a node for the upgrade in force. CCF's nodes respond with 404.
func FetchUpgrade(ctx context.Context, c *client.Client) (u Upgrade, err error) {
	err = c.GetJSON(ctx, nodeapi.UpgradePath, &u)
	return u, err
}

// fetchUpgrade leaves out what it cannot learn.
func (f *Facts) fetchUpgrade(ctx context.Context, c *client.Client) {
	u, _ := FetchUpgrade(ctx, c)
	if p, err := c.JoinPolicy(ctx); err == nil {
		u.listsHardware = len(p.Virtual.HostData) == 0
		lists := [][]string{
			p.Virtual.HostData, slices.Sorted(maps.Keys(p.SNP.HostData)), p.SNP.Measurements,
			p.SGX.Measurements,
		}
		u.listsSNP = len(p.SNP.HostData)+len(p.SNP.Measurements) > 0
		u.listed = shortIDs(slices.Concat(lists...))
		u.hasSeveralCodes = u.Voted == nil &&
			slices.ContainsFunc(lists, func(list []string) bool { return len(list) > 1 })
	}
	if len(u.SeatsLeft) > 0 {
		names, _ := roster.Fetch(ctx, c)
		for _, id := range u.SeatsLeft {
			u.labels = append(u.labels, quote(names.NodeLabel(id)))
		}
		slices.Sort(u.labels)
	}
	f.Upgrade = u
}

// judgeUpgrade writes the line about an upgrade, and the tasks about the nodes' programs.
func (s *Summary) judgeUpgrade(f *Facts, now time.Time) {
	u := &f.Upgrade
	s.Upgrade = describeUpgrade(f)
	for _, n := range u.Nodes {
		if node := "node " + shortIDs([]string{n.ID}); len(n.Lacks) > 0 {
			s.report(Notice, node+" lacks a feature that the service uses")
			s.addTask("%s runs %s, which ignores or misreads %s: restart it with a newer program, as `concordat upgrade plan` says, or have members stop using what the node lacks", node, quote(n.Version), quote(features.Describe(n.Lacks)))
		}
	}
	if u.Voted != nil && !u.TrialEnds.IsZero() {
		length := time.Duration(u.Voted.Days()) * 24 * time.Hour
		if left := u.TrialEnds.Sub(now); left < -overdueAfter || left > length+overdueAfter {
			s.report(Notice, "the old code stays listed for longer than members voted")
			s.addTask("by this machine's clock, the upgrade's trial does not end when it should: start a node that is down, check the nodes' clocks, or have members run `%s`", EndTrialCommand)
		}
	}
	// The service keeps no record of a node whose code it refuses.
	for _, seat := range f.Seats {
		if f.isServing() && strings.Contains(seat.WaitingFor, boot.RefusedCode) {
			s.report(Notice, "it refuses the program of a node")
			s.addTask("(unverified) the service has refused the node at %s: its operator has to start a program that members list (%s), which an upgrade may have changed", quote(seat.Address), u.listed)
		}
	}
}

// describeUpgrade says who must do what.
func describeUpgrade(f *Facts) string {
	isDown := func(p nodeapi.Progress) bool {
		return p.Status == tables.NodeTrusted && !p.IsAlive()
	}
	hasDownNode := slices.ContainsFunc(f.Progress, isDown)
	switch u := &f.Upgrade; {
	case u.hasSeveralCodes:
		return "nodes with more than one code may join, as during an upgrade: the new program's `concordat upgrade plan` says who does what next"
	case u.Voted == nil:
		return ""
	case u.Unlisted:
		return "the upgrade's new code is no longer listed as trusted: members run `concordat gov upgrade` with the code that they want"
	case !u.TrialEnds.IsZero() && (len(u.labels) == 0 || f.VacantSeats >= len(u.labels)):
		return DescribeTrial(u.TrialEnds)
	case f.VacantSeats > 0 && len(u.labels) > 0 || hasDownNode:
		return "a node is down: its operator starts the new program, or the old one if the new one fails; restart no other node, and see `concordat upgrade plan`"
	case len(u.labels) > 0 && f.hasDisabledNode():
		return "a node is stuck: restart no other node until it keeps up"
	case len(u.labels) > 0 && f.countSeats() < MinFaultTolerantNodes:
		return "the old code runs on " + strings.Join(u.labels, ", ") + "; with fewer than three nodes a restart interrupts the service, so follow `concordat upgrade plan`"
	case len(u.labels) > 0:
		return "the operators of these nodes have to restart with the new program, one at a time: " + strings.Join(u.labels, ", ") +
			"; or give the upgrade up, as `concordat upgrade plan` says"
	}
	return "all nodes run the new code, and the service is about to begin the trial of that code, or to drop the old code"
}

// MinFaultTolerantNodes is the number of nodes below which none can stop while the service goes on.
const MinFaultTolerantNodes = 3

func (f *Facts) countSeats() (n int) {
	for _, p := range f.Progress {
		if p.Status == tables.NodeTrusted {
			n++
		}
	}
	return n + f.VacantSeats
}

// DescribeTrial says until when operators can go back, and how members end that.
func DescribeTrial(ends time.Time) string {
	return "the new code is on trial until " + ends.UTC().Format("2006-01-02 15:04 MST") +
		", and until then operators can go back by restarting their nodes with the previous program; after a security fix, members end the trial now: `" +
		EndTrialCommand + "`"
}
