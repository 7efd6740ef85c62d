package core

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"
)

// This file stands between raft's appends and the transport, so that each entry crosses each link
// once (DESIGN.md, Replication). It only delays appends, empties them, or drops responses. Raft
// allows all of that.

// IsOrdered reports whether a message must keep its place among the other ordered messages to its
// peer. Those may be large. The rest must never wait for them: without heartbeats and votes in
// time, the group elects another leader.
func IsOrdered(m *Message) bool {
	return m.GetType() == raftpb.MsgApp || m.GetType() == raftpb.MsgSnap
}

// appendFlow is what a leader has sent to one peer in its present view.
type appendFlow struct {
	// sent is the last index that the peer has, or that may still be on its way there.
	sent uint64
	// unacked are the appends with entries that left and are not acknowledged, oldest first.
	unacked      []sentAppend
	unackedBytes int
	// held are the appends that wait for room in the window or for a read, oldest first.
	held []*Message
	// reading means that a ReadJob for one of them is under way.
	reading bool
	// recentBytes is a decaying sum of acknowledged bytes: what the link has lately carried.
	recentBytes int
	// The commit index that the peer can learn from the appends so far, and the tick of the last.
	sentCommit, sentAt uint64
	share              linkShare
}

type sentAppend struct {
	last  uint64
	bytes int
}

func lastIndexOf(m *Message) uint64 { return m.GetIndex() + uint64(len(m.GetEntries())) }

// progressOf returns raft's view of a peer; ok is false for one outside the group.
func (c *Core) progressOf(peer uint64) (p raftProgress, ok bool) {
	c.rawNode.WithProgress(func(id uint64, _ raft.ProgressType, pr raftProgress) {
		if id == peer {
			p, ok = pr, true
		}
	})
	return p, ok
}

// sendAppend takes an append of raft for a peer.
func (c *Core) sendAppend(m *Message) {
	peer := m.GetTo()
	p, ok := c.progressOf(peer)
	if s := c.rawNode.BasicStatus(); !ok || s.RaftState != raft.StateLeader ||
		s.GetTerm() != m.GetTerm() {
		// Since raft made the append, the peer has left the group or this node has stepped down.
		if !hasStub(m) {
			c.effects.Messages = append(c.effects.Messages, m)
		}
		return
	}
	f := c.flows[peer]
	if f == nil {
		f = &appendFlow{}
		c.flows[peer] = f
	}
	switch {
	case p.State == tracker.StateProbe:
		f.held = nil // raft makes them again
		c.sendEmptyAppend(peer, f, m.GetIndex())
	case len(m.GetEntries()) > 0:
		f.held = append(f.held, m)
		c.releaseAppends(f)
	case min(m.GetCommit(), f.sent) > f.sentCommit || f.sentAt != c.ticks:
		// It brings a new commit index, or finds out whether the appends before it were lost.
		c.sendEmptyAppend(peer, f, p.Match)
	}
}

// sendEmptyAppend asks a peer whether it has all that was sent, and at least an index.
func (c *Core) sendEmptyAppend(peer uint64, f *appendFlow, atLeast uint64) {
	if f.sent < c.log.baseIndex {
		f.rewind(0) // the log has dropped that entry
	}
	index := max(f.sent, atLeast)
	term, err := c.log.Term(index)
	if err != nil {
		return // raft offers a pointer snapshot next
	}
	c.emitAppend(f, &Message{
		Type: raftpb.MsgApp.Enum(), From: &c.cfg.ID, To: &peer, Index: &index, LogTerm: &term,
		Term: proto.Uint64(c.rawNode.BasicStatus().GetTerm()),
	})
}

// releaseAppends sends held appends while the window has room. So an append that is larger than
// the window leaves too.
func (c *Core) releaseAppends(f *appendFlow) {
	for len(f.held) > 0 && f.unackedBytes < c.cfg.MinWindow+f.recentBytes &&
		f.share.allowsAppend() {
		m, bytes := f.held[0], 0
		if hasStub(m) {
			c.requestRead(f)
			return
		}
		f.held[0], f.held = nil, f.held[1:]
		for _, e := range m.GetEntries() {
			bytes += len(e.GetData())
		}
		f.sent, f.unackedBytes = lastIndexOf(m), f.unackedBytes+bytes
		f.unacked = append(f.unacked, sentAppend{f.sent, bytes})
		f.share.credit -= bytes
		c.emitAppend(f, m)
	}
}

func (c *Core) emitAppend(f *appendFlow, m *Message) {
	m.Commit = proto.Uint64(c.rawNode.BasicStatus().GetCommit())
	f.sentCommit, f.sentAt = min(m.GetCommit(), lastIndexOf(m)), c.ticks
	c.effects.Messages = append(c.effects.Messages, m)
}

// observeAppendResponse reads a peer's response to an append, and reports whether raft may get it.
func (c *Core) observeAppendResponse(m *Message) (forRaft bool) {
	f := c.flows[m.GetFrom()]
	p, ok := c.progressOf(m.GetFrom())
	if f == nil || !ok || m.GetTerm() != c.leadTerm {
		return true
	}
	if m.GetReject() {
		c.observeRejection(m, f, p)
		return true
	}
	f.acknowledge(m.GetIndex())
	if p.State == tracker.StateProbe {
		f.held = nil // raft makes them again
		// Raft would take an acknowledgement of an earlier append for the response to its probe,
		// and send all later ones again.
		return m.GetIndex() >= f.sent
	}
	c.releaseAppends(f)
	return true
}

// observeRejection learns that appends were lost. The next probe goes to the end of the peer's log.
func (c *Core) observeRejection(m *Message, f *appendFlow, p raftProgress) {
	if m.GetIndex() <= p.Match || m.GetIndex() > f.sent {
		return // it is late, or belongs to a probe of raft's own search
	}
	end := m.GetRejectHint()
	if term, err := c.log.Term(end); err != nil || term != m.GetLogTerm() || end >= m.GetIndex() {
		end = p.Match
	}
	f.rewind(max(end, p.Match))
	if p.State == tracker.StateProbe { // raft did not ask about that index, and will not react
		c.sendEmptyAppend(m.GetFrom(), f, p.Next-1)
	}
}

// acknowledge records that the peer has the log up to an index.
func (f *appendFlow) acknowledge(index uint64) {
	f.sent = max(f.sent, index)
	for len(f.unacked) > 0 && f.unacked[0].last <= index {
		f.unackedBytes -= f.unacked[0].bytes
		f.recentBytes += f.unacked[0].bytes
		f.share.acked += f.unacked[0].bytes
		f.unacked = f.unacked[1:]
	}
	for len(f.held) > 0 && lastIndexOf(f.held[0]) <= index {
		f.held[0], f.held = nil, f.held[1:]
	}
}

// rewind records that nothing after an index has reached the peer, or will.
func (f *appendFlow) rewind(index uint64) {
	f.sent, f.unacked, f.unackedBytes, f.held = index, nil, 0, nil
}

// tickFlows lets the windows forget, so that each has what its link carries in about a fourth of
// an election timeout. It drops the flows of nodes that have left.
func (c *Core) tickFlows() {
	for peer, f := range c.flows {
		f.recentBytes -= f.recentBytes / max(c.cfg.ElectionTick/4, 2)
		if !c.group.Has(peer) {
			delete(c.flows, peer)
		}
	}
	if c.leadTerm != 0 {
		c.tickSharing()
	}
}
