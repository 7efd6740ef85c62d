package core

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"concordat/consensus/health"
)

// This file lets a quorum of the voters keep a node from leading, whatever that node says of itself
// (DESIGN.md, Health). Each node tells the others its objections, and counts theirs.

// objection is the gravest one that a quorum has against a voter.
type objection int

const (
	noObjection objection = iota
	hasStrictLimit
	isOpposed
	isFailing
)

// SetOpposed names the voters that this node's operator keeps from leading.
func (c *Core) SetOpposed(ids []uint64) { c.health.objections.Opposed = ids }

// SetLimits gives this node's health.LeaderObjections.Limits.
func (c *Core) SetLimits(limits []uint64) { c.health.objections.Limits = limits }

// objectionsOf returns the last word of a voter. Only its limits stand while it is silent.
func (c *Core) objectionsOf(id uint64) health.LeaderObjections {
	switch p := c.health.peers[id]; {
	case p == nil:
		return c.health.objections
	case p.isTalking(c.cfg.StallTimeout):
		return p.objections
	default:
		return health.LeaderObjections{Limits: p.objections.Limits}
	}
}

// tickObjections counts the objections against each voter.
func (c *Core) tickObjections(step time.Duration) {
	h := &c.health
	if h.objections.Failing = 0; c.isLeaderLate() || h.commitStall.isOverdue {
		h.objections.Failing = c.pace.leader
	}
	h.own.Verdict = c.findVerdict(c.cfg.ID)
	own := objectionOf(h.own.Verdict)
	wouldDo := func(r health.Report) bool { // a node on probation is better than no commits
		return isFitSuccessor(r) || h.commitStall.isOverdue && !r.Stall.Disables()
	}
	least := isFailing // among the voters that would do as a successor
	if wouldDo(h.own) {
		least = own
	}
	for id, p := range h.peers {
		p.verdict = c.findVerdict(id)
		p.objection = objectionOf(p.verdict)
		if id == h.objections.Failing &&
			c.isQuorum(func(by uint64) bool { return c.objectionsOf(by).Failing == id }) {
			p.objection = isFailing
		}
		if p.notices.HasBegun() && wouldDo(c.reportOn(id)) {
			least = min(least, p.objection)
		}
	}
	h.own.Deprioritised = own > least
	for id, p := range h.peers {
		p.verdict.Deprioritised = p.objection > least
		if p.deprioritisedFor += step; !p.verdict.Deprioritised || !c.canElectWithout(id) {
			p.deprioritisedFor = 0
		}
	}
	if c.hasWithdrawnFrom(c.leader) {
		c.abandonLeader()
	}
}

func isFitSuccessor(r health.Report) bool { return !r.Stall.Disables() && !r.Probation }

func (c *Core) findVerdict(id uint64) (v health.Verdict) {
	v.Opposed = c.isQuorum(func(by uint64) bool {
		return slices.Contains(c.objectionsOf(by).Opposed, id)
	})
	for i, limit := range c.objectionsOf(id).Limits {
		if c.isQuorum(func(by uint64) bool {
			theirs := c.objectionsOf(by).Limits
			return i < len(theirs) && theirs[i] > limit
		}) {
			v.StrictLimits |= 1 << i
		}
	}
	return v
}

func objectionOf(v health.Verdict) objection {
	switch {
	case v.Opposed:
		return isOpposed
	case v.StrictLimits != 0:
		return hasStrictLimit
	}
	return noObjection
}

func (c *Core) electionsFail() bool {
	return c.lead.leaderlessTicks > 2*lastResortAfterElectionTimeouts*c.cfg.ElectionTick
}

// canElectWithout reports whether the other voters could elect a leader, and have not failed to. A
// vote waits for the disk.
func (c *Core) canElectWithout(out uint64) bool {
	return !c.electionsFail() &&
		c.isQuorum(func(id uint64) bool {
			p := c.health.peers[id]
			return id != out && (p == nil || p.isTalking(c.cfg.StallTimeout)) &&
				c.reportOn(id).Stall.Part != health.Disk
		})
}

// hasWithdrawnFrom reports whether a voter counts as switched off where it leads or stands. An
// opposed one first gets a timeout for a transfer, which loses no transaction. A strict limit is
// left to that transfer, since only a leader knows whether a better node has the log.
func (c *Core) hasWithdrawnFrom(id uint64) bool {
	p := c.health.peers[id]
	return p != nil && p.deprioritisedFor > 0 &&
		(p.objection == isFailing ||
			p.objection == isOpposed && p.deprioritisedFor > c.cfg.StallTimeout)
}

// ignores reports whether a message is dropped, as a network could drop it.
func (c *Core) ignores(m *Message) bool {
	switch m.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap, raftpb.MsgPreVote, raftpb.MsgVote:
		return c.hasWithdrawnFrom(m.GetFrom())
	}
	return false
}

// abandonLeader leaves only the random part of raft's election timer, which keeps candidates apart.
func (c *Core) abandonLeader() {
	silence := c.ticks - c.lastHeard[c.leader]
	_ = c.rawNode.ForgetLeader() // a follower does not refuse this
	for ; silence < uint64(c.cfg.ElectionTick); silence++ {
		c.rawNode.Tick()
	}
	c.processReady()
}

// admitCandidate lets raft answer a node that stands against a failing leader. Its notice may still
// be on its way, and a node of release 0.5.0 tells no objection.
func (c *Core) admitCandidate(m *Message) {
	isRequest := m.GetType() == raftpb.MsgPreVote || m.GetType() == raftpb.MsgVote
	if !isRequest || c.leader == 0 || c.leader != c.health.objections.Failing ||
		m.GetTerm() <= c.pace.term {
		return
	}
	if c.hasLongerLog(m) && c.mayStand() && !c.health.own.Probation && c.canElectWithout(c.leader) {
		_ = c.rawNode.Campaign() // as in Campaign
	} else {
		_ = c.rawNode.ForgetLeader()
	}
}
