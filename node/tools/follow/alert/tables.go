package alert

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"concordat/governance/action"
	"concordat/governance/certs"
	"concordat/governance/organisation/owners"
	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/ledger/kv"
)

// Evidence is what a follower verified of a node.
type Evidence struct {
	Node, Measurement, HostData string
	// Flaw is what weakens it, "" for nothing.
	Flaw string
	// FirmwareFlaws count one by one, so that a host with some of them fixed raises no alert.
	FirmwareFlaws []string
	Format        tables.QuoteFormat
	// Recent is true if the node became trusted since the last observation, even if it is gone.
	Recent bool
}

func (e *Evidence) code() string {
	return cmp.Or(strings.TrimSpace(e.Measurement+" "+e.HostData), "unknown")
}

// maxPendingVotes bounds the proposals that get an alert. A member can open many.
const maxPendingVotes = 20

// Observe returns the part of an observation that the tables of governance show. member may be "".
// Rows that cannot be read are left out, because the follower's audit reports them.
func Observe(tx *kv.Tx, member string, evidence []Evidence) *Observation {
	s := &Observation{
		Certificates: certs.ListWatched(tx, "", true), PendingVotes: map[string]string{},
		Nodes: Nodes{map[string]string{}, map[string]string{}, map[string]uint64{}},
	}
	for _, e := range evidence {
		if row, _, _ := tables.Nodes.Get(tx, e.Node); e.Recent || row.Status == tables.NodeTrusted {
			s.Nodes.addEvidence(&e)
		}
	}
	s.Nodes.addJoinPolicy(tx, func(_, _ string) bool { return true })
	s.Owners = owners.Read(tx)
	if me, _, _ := tables.Members.Get(tx, member); me.Status == tables.MemberActive {
		s.addPendingVotes(tx, member)
	}
	return s
}

func (n *Nodes) addEvidence(e *Evidence) {
	n.Code[e.code()] = e.Node
	if e.Format == tables.QuoteVirtual {
		n.Flaws["virtual"] = fmt.Sprintf("node %.8s runs without an enclave", e.Node)
	}
	if e.Flaw != "" {
		n.Flaws[e.Flaw] = fmt.Sprintf("node %.8s: %s", e.Node, e.Flaw)
	}
	for _, name := range e.FirmwareFlaws {
		flaw := "its firmware has a flaw: " + name
		n.Flaws[flaw] = fmt.Sprintf("node %.8s: %s", e.Node, flaw)
	}
}

// addJoinPolicy adds what members accept of nodes that may join, from the rows that count.
func (n *Nodes) addJoinPolicy(tx *kv.Tx, counts func(table, key string) bool) {
	isCounted := func(key string) bool { return counts(tables.NodesVirtualHostData, key) }
	if slices.ContainsFunc(tables.VirtualHosts.Keys(tx), isCounted) {
		n.Flaws["virtual may join"] = "members let nodes without an enclave join"
	}
	tables.IntelTCB.EachReadable(tx, func(status string, row tables.AcceptedTCB) {
		if !counts(tables.NodesIntelTCB, status) {
			return
		}
		n.Flaws["Intel "+status] = "members accept Intel platforms that are " + status
		for _, advisory := range row.Advisories {
			n.Flaws["Intel "+status+" "+advisory] = "members accept Intel platforms with " + advisory
		}
	})
	tables.SNPUVM.EachReadable(tx, func(did string, feeds map[string]tables.UVMFeed) {
		for name, feed := range feeds {
			v, err := strconv.ParseUint(feed.SVN, 10, 64)
			if err == nil && counts(tables.NodesSNPUVM, did) {
				n.Floors["feed "+name+" of "+did] = v
			}
		}
	})
	tables.SNPTCB.EachReadable(tx, func(cpuid string, row tables.TCBVersion) {
		for part, v := range map[string]*uint64{
			"boot loader": row.BootLoader, "FMC": row.FMC, "microcode": row.Microcode,
			"SNP firmware": row.SNP, "TEE": row.TEE,
		} {
			if v != nil && counts(tables.NodesSNPTCB, cpuid) {
				n.Floors[part+" of processor "+cpuid] = *v
			}
		}
	})
}

func (s *Observation) addPendingVotes(tx *kv.Tx, member string) {
	tables.ProposalsInfo.EachReadable(tx, func(id string, p tables.ProposalInfo) {
		_, voted := p.Ballots[member]
		if voted || p.State != tables.Open || len(s.PendingVotes) == maxPendingVotes {
			return
		}
		text, _ := tables.Proposals.Get(tx, id)
		s.PendingVotes[id] = describeProposal(text, s.Owners)
	})
}

// maxSummaryBytes bounds what an alert says of a proposal's actions.
const maxSummaryBytes = 400

// describeProposal says what a proposal does, and only then what its proposer calls it.
func describeProposal(text []byte, names owners.Names) string {
	steps := action.DescribeWith(text, &action.Directory{Owners: names})
	line := cmp.Or(action.Summarize(steps), "no action of the usual form")
	if len(line) > maxSummaryBytes {
		line = escape.Truncate(line, maxSummaryBytes) + " (and more: see `concordat gov show`)"
	}
	if title := action.ParseNote(text).Title; title != "" {
		line += "; proposer's title: " + action.Quote(title)
	}
	return line
}
