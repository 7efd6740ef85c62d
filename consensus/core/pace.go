package core

import (
	"bytes"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// This file lets followers replace a leader whose messages only trickle (DESIGN.md, Health). Such a
// leader may lack the processor time to give way, and each of its messages restarts raft's election
// timer. So a follower puts the time by which the leader is late back on that timer.

// leaderPace is what a follower knows of the pace of one leader's messages.
type leaderPace struct {
	leader, term uint64
	// lateness grows with the time, and each sign of work takes the leader's interval off it.
	lateness time.Duration
	// silence is the time since the leader's last message.
	silence time.Duration
	// carryOver is the lateness at that message, until it is back on raft's timer.
	carryOver time.Duration
	// The highest commit index of the leader's messages, and the context of its last heartbeat.
	commitIndex uint64
	readContext []byte
}

// observeWork reports whether a heartbeat or an append shows a tick or a commit of the leader. The
// others come at the pace of clients: raft sends a heartbeat with a new context for each read.
func (p *leaderPace) observeWork(m *Message) bool {
	showsWork := m.GetCommit() > p.commitIndex
	p.commitIndex = max(p.commitIndex, m.GetCommit())
	if context := m.GetContext(); m.GetType() == raftpb.MsgHeartbeat {
		showsWork = showsWork || len(context) == 0 || bytes.Equal(context, p.readContext)
		p.readContext = append(p.readContext[:0], context...)
	}
	return showsWork
}

// minElectionTimeout returns the time that Config.ElectionTick stands for, or a longer one.
func (c *Core) minElectionTimeout() time.Duration { return c.cfg.StallTimeout * 3 / 4 }

// leaderHeartbeatInterval returns the longest average interval that the leader has announced for
// its heartbeats, 0 if it has announced none.
func (c *Core) leaderHeartbeatInterval() time.Duration {
	if p := c.health.peers[c.pace.leader]; p != nil {
		return p.maxHeartbeatInterval
	}
	return 0
}

// observePace sees each message before raft does.
func (c *Core) observePace(m *Message) {
	p := &c.pace
	switch m.GetType() {
	case raftpb.MsgHeartbeat, raftpb.MsgApp:
		if m.GetTerm() < p.term {
			return
		}
		if m.GetTerm() > p.term {
			*p = leaderPace{leader: m.GetFrom(), term: m.GetTerm()}
		}
		if p.observeWork(m) {
			p.lateness = max(p.lateness-c.leaderHeartbeatInterval(), 0)
		}
		p.silence, p.carryOver = 0, p.lateness
	case raftpb.MsgPreVote, raftpb.MsgVote:
		if c.leader == p.leader && m.GetTerm() > p.term && p.lateness >= c.minElectionTimeout() {
			c.abandonLateLeader(m)
		}
	}
}

// abandonLateLeader lets raft answer a candidate, which it ignores while it has heard from a leader
// lately. If the candidate cannot get this node's vote, this node stands itself.
func (c *Core) abandonLateLeader(request *Message) {
	if c.hasLongerLog(request) && c.canReplaceLeader() {
		_ = c.rawNode.Campaign() // as in Campaign
	} else {
		_ = c.rawNode.ForgetLeader() // a follower does not refuse this
	}
}

// tickPace advances raft's election timer by the leader's lateness, once its next heartbeat is
// overdue too. So a leader that is back at its pace is safe at once.
func (c *Core) tickPace(step time.Duration) {
	p, interval := &c.pace, c.leaderHeartbeatInterval()
	if interval == 0 {
		return
	}
	p.lateness, p.silence = min(p.lateness+step, 2*c.minElectionTimeout()), p.silence+step
	if p.carryOver == 0 || p.silence <= interval || !c.canReplaceLeader() {
		return
	}
	ticks := p.carryOver * time.Duration(c.cfg.ElectionTick) / c.minElectionTimeout()
	for p.carryOver = 0; ticks > 0 && c.rawNode.BasicStatus().Lead != raft.None; ticks-- {
		c.rawNode.Tick()
	}
	c.processReady()
}

// canReplaceLeader reports whether this node would do as a successor, and can be elected without
// the leader's vote.
func (c *Core) canReplaceLeader() bool {
	own := c.health.own
	return c.leader == c.pace.leader && own.MayLead() && !own.Probation &&
		c.isQuorum(func(id uint64) bool {
			p := c.health.peers[id]
			return p == nil || id != c.leader && p.isTalking(c.cfg.StallTimeout)
		})
}
