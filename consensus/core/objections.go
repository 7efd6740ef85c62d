package core

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"concordat/consensus/wellness"
)

// This file lets a quorum of the voters keep a node from leading, whatever that node says of itself
// (DESIGN.md, Health). Each node tells the others its objections, and counts theirs.

// SetOpposed names the voters that this node's operator keeps from leading.
func (c *Core) SetOpposed(ids []uint64) { c.health.objections.Opposed = ids }

// SetLimits gives this node's health.LeaderObjections.Limits.
func (c *Core) SetLimits(limits []uint64) { c.health.objections.Limits = limits }

// objectionsOf returns the last word of a voter. Only its limits stand while it is silent.
func (c *Core) objectionsOf(id uint64) wellness.LeaderObjections {
	switch p := c.health.peers[id]; {
	case p == nil:
		return c.health.objections
	case p.isTalking(c.cfg.StallTimeout):
		return p.objections
	default:
		return wellness.LeaderObjections{Limits: p.objections.Limits}
	}
}

// tickObjections counts the objections against each voter.
func (c *Core) tickObjections(step time.Duration) {
	h := &c.health
	if h.objections.Failing = 0; c.isLeaderLate() || h.commitStall.isOverdue {
		h.objections.Failing = c.pace.leader
	}
	h.own.Verdict = c.findVerdict(c.cfg.ID)
	h.own.Objection = h.own.Verdict.Objection()
	wouldDo := func(r wellness.Report) bool { // a node on probation is better than no commits
		return r.Rank() != wellness.LastRank && (!r.Probation || h.commitStall.isOverdue)
	}
	if h.leastObjection = wellness.Failing; wouldDo(h.own) {
		h.leastObjection = h.own.Objection
	}
	for id, p := range h.peers {
		p.verdict = c.findVerdict(id)
		p.objection = p.verdict.Objection()
		// A leader that ranks itself last needs no further witness.
		if id == h.objections.Failing && (p.report.Rank() == wellness.LastRank ||
			c.isQuorum(func(by uint64) bool { return c.objectionsOf(by).Failing == id })) {
			p.objection = wellness.Failing
		}
		if r := c.reportOn(id); p.notices.HasBegun() && wouldDo(r) {
			h.leastObjection = min(h.leastObjection, r.Objection)
		}
	}
	for id, p := range h.peers {
		// Opposed nodes may elect each other: a better one may first need their entries.
		isEqual := p.objection <= h.own.Objection && id != c.pace.leader
		p.deprioritisedFor += step
		if p.objection <= h.leastObjection || isEqual || !c.canElectWithout(id) {
			p.deprioritisedFor = 0
		}
	}
	if c.hasWithdrawnFrom(c.leader) {
		c.abandonLeader()
	}
}

func (c *Core) findVerdict(id uint64) (v wellness.Verdict) {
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

func (c *Core) electionsFail() bool {
	return c.lead.leaderlessTicks > 2*lastResortAfterElectionTimeouts*c.cfg.ElectionTick
}

// canElectWithout reports whether the other voters could elect a leader, and have not failed to.
func (c *Core) canElectWithout(out uint64) bool { return !c.electionsFail() && c.hearsQuorum(out) }

// hearsQuorum reports whether this node hears enough voters to win an election, without one of them
// or with all for 0. A vote waits for the disk.
func (c *Core) hearsQuorum(without uint64) bool {
	return c.isQuorum(func(id uint64) bool {
		return id != without && c.hears(id) && c.reportOn(id).Stall.Part != wellness.Disk
	})
}

// hears reports whether a voter's notices come, or raft's messages from one that has sent none.
func (c *Core) hears(id uint64) bool {
	if p := c.health.peers[id]; p != nil && p.notices.HasBegun() {
		return p.isTalking(c.cfg.StallTimeout)
	}
	at, ok := c.lastHeard[id]
	return id == c.cfg.ID || ok && c.ticks-at <= uint64(c.cfg.ElectionTick)
}

// hasWithdrawnFrom reports whether a voter counts as switched off where it leads or stands. An
// opposed one first gets a timeout for a transfer, which loses no transaction. A strict limit is
// left to that transfer, since only a leader knows whether a better node has the log.
func (c *Core) hasWithdrawnFrom(id uint64) bool {
	p := c.health.peers[id]
	return p != nil && p.deprioritisedFor > 0 &&
		(p.objection == wellness.Failing ||
			p.objection == wellness.Opposed && p.deprioritisedFor > c.cfg.StallTimeout)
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
// be on its way, or its host may hold that back.
func (c *Core) admitCandidate(m *Message) {
	isRequest := m.GetType() == raftpb.MsgPreVote || m.GetType() == raftpb.MsgVote
	if !isRequest || c.leader == 0 || c.leader != c.health.objections.Failing ||
		m.GetTerm() <= c.pace.term {
		return
	}
	if own := c.health.own; c.hasLongerLog(m) && !own.Stall.Disables() && !own.Probation &&
		c.canElectWithout(c.leader) {
		_ = c.rawNode.Campaign() // as in Campaign
	} else {
		_ = c.rawNode.ForgetLeader()
	}
}
