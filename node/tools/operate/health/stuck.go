// stuck.go judges whether the nodes keep up, and whether writes commit in time.

package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/consensus/wellness"
	"concordat/governance/tables"
	"concordat/node/nodeapi"
)

// Finding names a node that does not keep up.
type Finding struct {
	NodeID string `json:"node_id"`
	Owner  string `json:"owner,omitempty"` // its organisation, if the ledger has a record
	Part   string `json:"part"`

	problem string // follows the node's name in a sentence
}

// partAdvice has, for each part, what waits, and what the operator does about it.
var partAdvice = map[string]struct{ work, remedy string }{
	wellness.Processor.String(): {
		"its timers have been late", "give the node more processor time, and check for swapping",
	},
	wellness.Disk.String(): {"a write to the ledger has waited", "check the disk of ledger.directory"},
	wellness.Flush.String(): {
		"a write of its state has waited", "check the disk of ledger.state_directory",
	},
	wellness.Signing.String(): {
		"a signature has waited", "check the node's processor, and restart it if that lasts",
	},
	wellness.Applying.String(): {
		"entries have waited to be applied",
		"check the node's processor, memory and disks, and restart it if that lasts",
	},
	wellness.Link.String(): {
		"bytes between it and other nodes have waited",
		"check the site's link for its rate, and for large packets that get lost (MTU)",
	},
	wellness.Replication.String(): {
		"it has lacked committed entries",
		"wait if the node has just come back, or else check its link and its disk",
	},
	wellness.Log.String(): {
		"its log has not been read", "fix the program or the disk that takes the node's log",
	},
}

func formatMillis(millis int64) string {
	return (time.Duration(millis) * time.Millisecond).Round(time.Second).String()
}

func newStallFinding(id string, s *nodeapi.Stall) Finding {
	work := cmp.Or(partAdvice[s.Part].work, "its work has waited") // a part of a newer release
	return Finding{NodeID: id, Part: s.Part, problem: fmt.Sprintf("is stuck (%s): %s for %s",
		quote(s.Part), work, formatMillis(s.AgeMillis))}
}

// listStalls returns what nodes say of themselves, and then what the primary says of the others
// that it hears. A node's own word is newer, and needs no primary.
func (f *Facts) listStalls() (list []Finding) {
	add := func(id string, s *nodeapi.Stall) {
		if s != nil && !slices.ContainsFunc(list, func(o Finding) bool { return o.NodeID == id }) {
			list = append(list, newStallFinding(id, s))
		}
	}
	for _, r := range f.SelfReports {
		isKnown := func(p nodeapi.Progress) bool {
			return p.ID == r.ID && p.Status == tables.NodeTrusted
		}
		if len(f.Progress) == 0 || slices.ContainsFunc(f.Progress, isKnown) {
			add(r.ID, r.Stalled)
		}
	}
	for _, p := range f.Progress {
		if p.Status == tables.NodeTrusted && p.IsAlive() {
			add(p.ID, p.Stalled)
		}
	}
	return list
}

// listFindings names each node once. If writes are late and a quorum keeps up with what it gets,
// the bytes wait on their way out of the primary. A backup that lags is then no cause of that.
func (f *Facts) listFindings() []Finding {
	list := f.listStalls()
	for _, found := range f.listProbeFindings() {
		if !slices.ContainsFunc(list, func(o Finding) bool { return o.NodeID == found.NodeID }) {
			list = append(list, found)
		}
	}
	isCause := func(o Finding) bool {
		return o.Part != wellness.Log.String() && o.Part != wellness.Replication.String()
	}
	if f.Commits.AreLate() && !slices.ContainsFunc(list, isCause) && f.hearsQuorum() {
		list = append(list, Finding{
			NodeID: f.Commits.Primary, Part: wellness.Link.String(),
			problem: "is the primary, and its link seems too slow for the load",
		})
	}
	slices.SortStableFunc(list, func(a, b Finding) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return list
}

// hearsQuorum reports whether the primary has heard most trusted nodes while the writes waited.
// Those that lag do not count.
func (f *Facts) hearsQuorum() bool {
	trusted, heard := 0, 0
	for _, p := range f.Progress {
		if p.Status == tables.NodeTrusted {
			trusted++
			if p.IsAlive() && *p.SilentMillis < f.Commits.TimeoutMillis && !p.IsDisabled() {
				heard++
			}
		}
	}
	return 2*heard > trusted
}

// Works reports whether a node counts for the quorum: the primary hears it, and neither the primary
// nor the node itself finds that it cannot work.
func (f *Facts) Works(p *nodeapi.Progress) bool {
	return p.IsAlive() && !p.IsDisabled() && !slices.ContainsFunc(f.SelfReports,
		func(r nodeapi.SelfReport) bool { return r.ID == p.ID && r.IsDisabled() }) &&
		!slices.ContainsFunc(f.listProbeFindings(), func(o Finding) bool {
			return o.NodeID == p.ID && o.Part != partAddress
		})
}

// judgeProgress returns the sentence about late writes and stuck nodes, "" if there are none.
func (s *Summary) judgeProgress(f *Facts) string {
	var parts []string
	if c := &f.Commits; c.AreLate() {
		parts = append(parts,
			fmt.Sprintf("writes wait %s for their commit", formatMillis(c.WaitMillis)))
	}
	names := f.Owners()
	for _, found := range f.listFindings() {
		node := "node " + shortIDs([]string{found.NodeID})
		found.Owner = names[found.NodeID]
		s.Stuck, parts = append(s.Stuck, found), append(parts, node+" "+found.problem)
		s.addTask("%s has to %s", cmp.Or(found.Owner, "the operator of "+node),
			describeCure(f, &found))
	}
	text := strings.Join(parts, "; ")
	if text != "" {
		s.report(NotReady, text)
	}
	return text
}

func describeCure(f *Facts, found *Finding) string {
	cure := cmp.Or(partAdvice[found.Part].remedy, probeAdvice[found.Part], "read the node's log")
	if f.Network != nil && found.NodeID == f.Network.Primary && len(f.Progress) > 1 &&
		found.Part != wellness.Log.String() {
		cure += "; `concordat node standby` lets another node lead meanwhile"
	}
	// On a thin link of the primary, the connection to one backup may crowd out that to another.
	isOfPath := found.Part == wellness.Link.String() || found.Part == wellness.Replication.String()
	if primary := f.Commits.Primary; isOfPath && primary != "" && primary != found.NodeID {
		cure += "; the cause may also be at the other end, node " + shortIDs([]string{primary})
	}
	return cure
}

// noteStandby reports no problem: the operator wants it so.
func (s *Summary) noteStandby(f *Facts) {
	for _, p := range f.Progress {
		isStandby := p.Standby
		isOwn := func(r nodeapi.SelfReport) bool { return r.ID == p.ID }
		if i := slices.IndexFunc(f.SelfReports, isOwn); i >= 0 {
			isStandby = f.SelfReports[i].Standby
		}
		if !isStandby || p.Status != tables.NodeTrusted || !p.IsAlive() {
			continue
		}
		s.Standby = append(s.Standby, p.ID)
		s.Nodes += "; node " + shortIDs([]string{p.ID}) + " is on standby"
		if p.ID == f.Commits.Primary {
			s.Nodes += ", but leads until another node can"
		}
	}
}

// noteObjections names the nodes that a majority keeps from leading.
func (s *Summary) noteObjections(f *Facts) {
	for _, p := range f.Progress {
		node := "node " + shortIDs([]string{p.ID})
		if p.Opposed {
			s.Nodes += "; a majority opposes " + node + " as the primary"
		}
		for _, key := range p.HarmfulKeys {
			s.addTask("%s has to set %s as most nodes do: until then %s leads only if no other can",
				cmp.Or(f.Owners()[p.ID], "its operator"), quote(key), node)
		}
	}
}
