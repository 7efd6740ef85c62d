package cluster

import (
	"context"
	"slices"
	"time"

	"concordat/consensus"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/peer"
)

// leaderships has the API's names for the roles in raft.
var leaderships = map[string]membership.Leadership{
	"Leader": membership.Leader, "Follower": membership.Follower, "Candidate": membership.Candidate,
	"PreCandidate": membership.PreVoteCandidate,
}

// Standing implements operator.Node.
func (c *Cluster) Standing() membership.ConsensusStatus {
	r, now := c.cfg.Ledger(), c.cfg.Now()
	list := c.Members()
	g := r.Group()
	s := membership.ConsensusStatus{
		View: r.Term(), Leadership: leaderships[r.Role()], Voters: toNodeIDs(list, g.Voters),
		Outgoing: toNodeIDs(list, g.Outgoing), Since: list.Since, Health: r.Health(),
	}
	if s.Leadership == "" {
		s.Leadership = membership.NoLeadership
	}
	voting, stopped := map[string]bool{}, c.stoppedNodes()
	for _, p := range r.Peers() {
		if id := list.NodeID(p.ID); id != "" {
			voting[id] = true
			s.Peers = append(s.Peers, membership.PeerProgress{
				NodeID: id, Seqno: p.Match, Silent: time.Duration(p.SilentTicks) * c.cfg.Tick,
				Stopped: slices.Contains(stopped, id), Report: s.Health.Peers[p.ID],
			})
		}
	}
	for _, p := range c.progress.List() {
		if !voting[p.NodeID] {
			s.Peers = append(s.Peers, membership.PeerProgress{
				NodeID: p.NodeID, Seqno: p.Seqno, Silent: now.Sub(p.At),
				IneligibleReason: c.replacer.IneligibleReason(p.NodeID),
			})
		}
	}
	c.addDialErrors(&s, list)
	return s
}

// Seen returns what previews of proposals need to know about nodes. Only the primary knows which
// nodes answer and keep up.
func (c *Cluster) Seen() preview.Nodes {
	seen := preview.Nodes{Now: c.cfg.Now()}
	var known bool
	if seen.Primary, known = c.PrimaryID(); !known || seen.Primary != c.selfID() {
		return seen
	}
	s := c.Standing()
	seen.Live = map[string]bool{c.selfID(): !s.Health.Own.Stall.Disables()}
	for _, p := range s.Peers {
		seen.Live[p.NodeID] = p.Silent < c.cfg.ElectionTimeout && !p.Report.Stall.Disables()
	}
	return seen
}

// The conditions for a node to get a vote.
const (
	// maxLag is how many entries the node may lack. It gets so many in about a second.
	maxLag = 20_000
	// maxSilence is how old its last report may be. Each one follows the response to the one
	// before within a second.
	maxSilence = 5 * time.Second
)

// CaughtUpByRaftID reports whether a node runs and is close enough to the end of the ledger. While
// the service is not open yet, a node needs no report: it had no time to send one, and its request
// to join shows that it runs.
func (c *Cluster) CaughtUpByRaftID(id uint64) bool {
	var reported ledger.Seqno
	alive := !c.cfg.Open()
	for _, r := range c.progress.List() {
		if peer.RaftID(r.NodeID) == id {
			reported, alive = r.Seqno, alive || c.manager.Connected(r.NodeID) &&
				c.cfg.Now().Sub(r.At) <= maxSilence
		}
	}
	committed := c.state.Committed()
	return alive && (reported >= committed || committed-reported <= maxLag)
}

// CaughtUp is CaughtUpByRaftID for a node id.
func (c *Cluster) CaughtUp(id string) bool { return c.CaughtUpByRaftID(peer.RaftID(id)) }

// joinRequestTTL is how long a node that asked to join counts as running. It asks again every
// second, unless its operator chose another time.
const joinRequestTTL = 10 * time.Second

// IsRunning reports whether a node is this one, is connected, or asked to join a moment ago,
// and has not stopped since.
func (c *Cluster) IsRunning(id string) bool {
	if slices.Contains(c.stoppedNodes(), id) {
		return false
	}
	if id == c.selfID() || c.manager.Connected(id) {
		return true
	}
	m, known := c.Members().ByID(id)
	waits := known && m.Row.Status == tables.NodePending
	return c.pendingNodes.SeenWithin(id, waits, c.cfg.Now(), joinRequestTTL)
}

// MarkSeen notes a sign of life of a node that waits for the members' trust.
func (c *Cluster) MarkSeen(id string) { c.pendingNodes.MarkSeen(id, c.cfg.Now()) }

// prunePendingInterval is the longest time between two searches for nodes that never joined.
const prunePendingInterval = time.Minute

// PrunePending removes the rows of nodes that asked to join and were then silent for the timeout.
// It works until ctx ends.
func (c *Cluster) PrunePending(ctx context.Context, timeout time.Duration) {
	retry.Every(ctx, min(timeout, prunePendingInterval), func(context.Context) {
		c.prunePendingOnce(timeout)
	})
}

func (c *Cluster) prunePendingOnce(timeout time.Duration) {
	r := c.cfg.Ledger()
	if !r.CanReplicate() || !c.cfg.Open() {
		c.pendingNodes.Reset()
		return
	}
	tx := r.Begin()
	gone := c.pendingNodes.Expired(c.cfg.Now(), membership.PendingNodeIDs(tx), timeout)
	removed, err := membership.RemovePendingNodes(tx, gone)
	if err != nil || len(removed) == 0 {
		tx.Release()
		return
	}
	if _, err = r.Submit(tx, consensus.SubmitOptions{}); err != nil {
		c.cfg.Log.Info("removing nodes that wait for trust and are gone: trying again", "err", err)
		return
	}
	c.cfg.Log.Info("nodes that waited for trust were not heard of and are removed",
		"nodes", removed, "since", timeout.String())
}

// How long a joining node waits for the primary, and how often it checks.
const (
	awaitPrimaryTimeout  = 2 * time.Second
	awaitPrimaryInterval = 5 * time.Millisecond
)

// AwaitPrimary waits until the node has heard from the primary, and so knows what is committed.
// Before that, it can neither pass on writes nor report a transaction as committed. The wait has a
// timeout, because the group may have no primary. This node can vote for one meanwhile.
func (c *Cluster) AwaitPrimary(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, awaitPrimaryTimeout)
	defer cancel()
	for c.Committed().IsZero() {
		if retry.Sleep(ctx, awaitPrimaryInterval) != nil {
			return
		}
	}
}
