package core

import (
	"bytes"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// This file finds a leader whose messages only trickle (DESIGN.md, Health). Such a leader may lack
// the processor time to give way, and each of its messages restarts raft's election timer.

// leaderPace is what a follower knows of the pace of one leader's messages.
type leaderPace struct {
	leader, term uint64
	// lateness grows with the time, and each sign of work takes the leader's interval off it.
	lateness time.Duration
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
	if m.GetType() != raftpb.MsgHeartbeat && m.GetType() != raftpb.MsgApp || m.GetTerm() < p.term {
		return
	}
	if m.GetTerm() > p.term {
		*p = leaderPace{leader: m.GetFrom(), term: m.GetTerm()}
	}
	if p.observeWork(m) {
		p.lateness = max(p.lateness-c.leaderHeartbeatInterval(), 0)
	}
}

func (c *Core) tickPace(step time.Duration) {
	if c.leaderHeartbeatInterval() > 0 {
		c.pace.lateness = min(c.pace.lateness+step, 2*c.minElectionTimeout())
	}
}

func (c *Core) isLeaderLate() bool { return c.pace.lateness >= c.minElectionTimeout() }
