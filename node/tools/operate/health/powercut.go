// powercut.go says whether a service would come back by itself.

package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"concordat/governance/certs"
	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/node/cluster/recovery/readiness"
	"concordat/node/storage/scrub"
)

// maxClockSkew is how far the clocks of two nodes may differ for them to recover together.
const maxClockSkew = certs.ClockAllowance / 2

// describePowerCut promises a recovery without people only if each precondition is known to hold.
func describePowerCut(f *Facts) string {
	if f.Network.Approval == nil {
		return "needs the members, who have not voted set_recovery_approval, which lets their followers approve a recovery"
	}
	var unsealed string
	if n := f.Network.Approval.NotSealing; n > 0 {
		unsealed = "may need the members' shares, since " +
			escape.Plural(n, "node seals", "nodes seal") + " no ledger secret on disk"
	}
	r := f.Readiness
	if r == nil {
		return cmp.Or(unsealed, "unknown, since this node gives no report on nodes and followers: a closed service needs a key for that, and CCF has none")
	}
	needed := countNeededNodes(len(r.Nodes), f.VacantSeats)
	if needed > len(r.Nodes) {
		return "needs the operators, since too many seats are vacant: start their nodes, or vote remove_node"
	}
	obstacles := joinParts(cmp.Or(describeNodeObstacle(r), unsealed), describeClocks(r),
		describeDamage(f.Storage), describeAbsentFollowers(r), describeMissingRule(r))
	if obstacles != "" {
		return obstacles
	}
	active, absent := len(r.Electorate.Active), listAbsent(r)
	promise := fmt.Sprintf("needs no person, if %d of %s and %d of %s come back",
		needed, escape.Plural(len(r.Nodes), "node", "nodes"),
		active/2+1, escape.Plural(active-len(absent), "follower", "followers"))
	if len(absent) > 0 {
		promise += "; that count leaves out the members without a ready follower: " +
			nameMembers(r, absent)
	}
	return promise
}

// countNeededNodes returns how many trusted nodes make a quorum of seats, or one more than there
// are.
func countNeededNodes(trusted, vacant int) int {
	c := tables.SeatCount{Seats: uint64(trusted + vacant), Voting: uint64(trusted)}
	for c.Taken <= c.Voting && !c.HasQuorum() {
		c.Taken, c.TakenVoting = c.Taken+1, c.TakenVoting+1
	}
	return int(c.Taken)
}

// nodeObstacles are the gravest first. One node is enough: it may have the best ledger.
var nodeObstacles = []struct {
	holds func(*readiness.Node) bool
	text  string
}{
	{
		func(n *readiness.Node) bool { return n.Command != "" && n.Command != "Auto" },
		"needs the operators, since command.type is not Auto on node %s",
	}, {
		func(n *readiness.Node) bool { return n.Unlisted },
		"needs the operators, since the ledger no longer lists the code or machine of node %s",
	}, {
		func(n *readiness.Node) bool { return n.Command != "" && !n.Sealed },
		"may need the members' shares, since the newest ledger secret is not sealed on node %s",
	}, {
		func(n *readiness.Node) bool { return n.Unsynced },
		"may lose commits and need the members, since ledger.sync is none on node %s",
	}, {
		func(n *readiness.Node) bool { return n.Command == "" },
		"unknown, since there is no report from node %s",
	},
}

func describeNodeObstacle(r *readiness.Report) string {
	for _, obstacle := range nodeObstacles {
		var ids []string
		for _, n := range r.Nodes {
			if obstacle.holds(&n) {
				ids = append(ids, n.ID)
			}
		}
		if len(ids) > 0 {
			return fmt.Sprintf(obstacle.text, shortIDs(ids))
		}
	}
	return ""
}

func describeClocks(r *readiness.Report) string {
	told := slices.DeleteFunc(slices.Clone(r.Nodes),
		func(n readiness.Node) bool { return n.Command == "" })
	if len(told) == 0 {
		return ""
	}
	byClock := func(a, b readiness.Node) int { return cmp.Compare(a.ClockAhead, b.ClockAhead) }
	slow, fast := slices.MinFunc(told, byClock), slices.MaxFunc(told, byClock)
	skew := time.Unix(fast.ClockAhead, 0).Sub(time.Unix(slow.ClockAhead, 0))
	if skew <= maxClockSkew {
		return ""
	}
	return fmt.Sprintf("needs the operators, since the clock of node %s is %s ahead of that of node %s",
		shortIDs([]string{fast.ID}), skew.Round(time.Minute), shortIDs([]string{slow.ID}))
}

// describeDamage names the nodes whose ledger may not replay.
func describeDamage(reports []scrub.Report) string {
	isLedger := func(f scrub.File) bool { return f.Place == scrub.InLedger }
	var ids []string
	for _, r := range reports {
		if slices.ContainsFunc(r.Damaged, isLedger) {
			ids = append(ids, r.NodeID)
		}
	}
	if len(ids) == 0 {
		return ""
	}
	return "may need the operators, since the ledger is damaged on node " + shortIDs(ids)
}

func describeAbsentFollowers(r *readiness.Report) string {
	absent := listAbsent(r)
	if 2*len(absent) < len(r.Electorate.Active) {
		return ""
	}
	return "may need the members, since no follower checks in as ready for " +
		nameMembers(r, absent) + " (`concordat up` starts a follower; after a recovery it needs some seconds)"
}

func describeMissingRule(r *readiness.Report) string {
	switch {
	case r.AuthorityAt == 0:
		return "needs a new certificate for clients and for nodes that come back late, since members have not voted set_certificate_authority"
	case r.ReplacementsLeft == 0 && len(r.Nodes) > 2:
		return "needs a vote for a node that comes back late, since members have not voted set_node_replacement, or its replacements are used up"
	}
	return ""
}

// judgeSetAside names the signed entries that nodes have, and that a recovery left out.
func (s *Summary) judgeSetAside(f *Facts) {
	if f.Readiness == nil {
		return
	}
	var files []string
	advice := "those entries may never have been committed"
	for _, n := range f.Readiness.Nodes {
		for _, d := range n.SetAside {
			files = append(files, fmt.Sprintf("node %s has signed entries up to %s that the service lacks, in %s", shortIDs([]string{n.ID}), quote(d.Last), quote(d.File)))
			if d.Serious {
				advice = "the service seems to continue an older copy of the ledger"
				s.report(Notice, "a node has signed entries that a recovery left out")
			}
		}
	}
	if len(files) > 0 {
		s.SetAside = joinParts(files...) + "; " + advice +
			": have each member run `concordat roots check`, then move the files out of ledger.directory"
	}
}
