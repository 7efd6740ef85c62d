package core

import (
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"concordat/consensus/wellness"
)

// This file finds out whether a leader has a working quorum. Each node measures by its own clock
// for how long transactions have waited without progress (DESIGN.md, Health).

const (
	// minBytesPerTimeout is the slowest link of a leader that works: by default 1 Mbit/s.
	minBytesPerTimeout = 625_000
	// maxNoticeSilence ends the belief in a peer, however long this node's timeouts are.
	maxNoticeSilence = 30 * time.Second
)

// commitStall is the time since the work of a leader last advanced. It outlasts the leader's
// views, or its host could end each just in time.
type commitStall struct {
	leader, commitIndex, progress uint64
	age                           time.Duration
	isOverdue                     bool
}

// tickCommitStall allows more time than a sick leader needs to give way by itself.
func (c *Core) tickCommitStall(step time.Duration) {
	s, work := &c.health.commitStall, c.leaderWork()
	waiting := max(work.WaitingBytes, c.waitingBytes())
	isIdle := waiting == 0 && (work.Progress > 0 || s.progress == 0) // and not between two views
	if isIdle || c.pace.leader != s.leader || c.commitIndex != s.commitIndex ||
		work.Progress > s.progress || c.electionsFail() {
		*s = commitStall{leader: c.pace.leader, commitIndex: c.commitIndex, progress: work.Progress}
		return
	}
	transfer := time.Duration(waiting) * time.Duration(len(c.health.peers)) *
		(c.cfg.StallTimeout / minBytesPerTimeout)
	s.age += step
	s.isOverdue = s.age-c.cfg.SigDelay > c.cfg.StallTimeout*3/2+transfer
}

// leaderWork returns what the leader says of its work. This node may be the leader.
func (c *Core) leaderWork() wellness.Work {
	if p := c.health.peers[c.pace.leader]; p != nil {
		return p.work
	}
	return c.ownWork()
}

// ownWork is zero unless this node leads.
func (c *Core) ownWork() wellness.Work {
	if c.leadTerm == 0 {
		return wellness.Work{}
	}
	h := &c.health
	canStore := func(id uint64) bool {
		return c.isAlive(id) && !c.isLongSilent(id) && c.reportOn(id).Stall.Part != wellness.Disk
	}
	return wellness.Work{
		WaitingBytes: c.waitingBytes(),
		Progress:     min(c.quorumIndex(c.group.Voters), c.quorumIndex(c.group.Outgoing)),
		LacksQuorum: !c.isQuorum(canStore) &&
			h.clock.Now-h.lastCommitAt > min(c.cfg.StallTimeout, maxNoticeSilence),
	}
}

func (c *Core) isLongSilent(id uint64) bool {
	p := c.health.peers[id]
	return p != nil && p.notices.Age() > maxNoticeSilence
}

// waitingBytes bounds the size of the next append that a quorum needs. It is 0 if nothing waits.
func (c *Core) waitingBytes() uint32 {
	if c.isFullyCommitted() {
		return 0
	}
	bytes := 1
	if c.commitIndex < c.log.lastIndex() {
		bytes = max(bytes, c.log.entryAt(c.commitIndex+1).size)
	}
	for id, f := range c.flows {
		if len(f.unacked) > 0 && c.isAlive(id) {
			bytes = max(bytes, f.unacked[0].bytes)
		}
	}
	return uint32(bytes)
}

// quorumIndex returns the index that most of these voters have stored. Unlike the commit index, it
// also advances while a backup catches up that the quorum needs.
func (c *Core) quorumIndex(voters []uint64) uint64 {
	if len(voters) == 0 {
		return math.MaxUint64
	}
	stored := make([]uint64, len(voters))
	c.rawNode.WithProgress(func(id uint64, _ raft.ProgressType, p raftProgress) {
		if i := slices.Index(voters, id); i >= 0 {
			stored[i] = p.Match
		}
	})
	slices.Sort(stored)
	return stored[(len(stored)-1)/2]
}

// lacksQuorum reports whether this node knows a leader under which nothing can commit.
func (c *Core) lacksQuorum() bool {
	return c.leader != raft.None && (c.health.commitStall.isOverdue || c.isLongSilent(c.leader) ||
		c.leaderWork().LacksQuorum)
}
