package core

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"concordat/consensus/wellness"
	"concordat/tests/fixture"
)

// These tests have sequences for the oracle of tests/sim that need a host's help, or its file.

// tickLosing is one tick of some nodes, in which some messages are lost.
func (n *network) tickLosing(isLost func(*Message) bool, ids ...uint64) {
	for _, id := range ids {
		n.nodes[id].now += 1e8
		n.nodes[id].core.Tick(n.nodes[id].now)
	}
	n.silently(func() { n.deliver(1000, func(m *Message) bool { return !isLost(m) }) })
	n.wire = nil
}

func isAppendOfFirst(m *Message) bool { return m.GetFrom() == 1 && m.GetType() == raftpb.MsgApp }

func (n *network) setLimits(limits ...[]uint64) {
	for i, l := range limits {
		n.nodes[uint64(i+1)].core.SetLimits(l)
	}
}

// expectOthersTakeOver allows for split votes, since raft's timers are not seeded here. Node 1
// delivers no append, and its host acts before each tick.
func (n *network) expectOthersTakeOver(host func()) {
	n.t.Helper()
	for tick := range 6 * stallTicks {
		host()
		if n.tickLosing(isAppendOfFirst, 1, 2, 3); tick%10 == 0 {
			n.exchangeNotices()
		}
		if l := n.nodes[2].core.leader; l > 1 && l == n.nodes[3].core.leader {
			return
		}
	}
	n.t.Error("the two sound nodes have no primary")
}

func TestLimitsDeposeNoPrimaryForANodeThatLags(t *testing.T) {
	n := nodesWithDefaultTimeouts(t, 1)
	isLost := func(m *Message) bool { return m.GetTo() == 3 && m.GetType() == raftpb.MsgApp }
	n.write(1, 1)
	for tick := range 10 * stallTicks {
		if tick == 2*stallTicks {
			n.setLimits([]uint64{2, 1}, []uint64{1, 2}, []uint64{2, 2})
		}
		n.tickLosing(isLost, 1, 2, 3)
		n.exchangeNotices()
		n.expectBackupsFollow(1)
	}
}

func TestAStrictNodeWithTheLongerLogGetsItsVotes(t *testing.T) {
	n := nodesWithDefaultTimeouts(t, 1)
	n.setLimits([]uint64{2}, []uint64{1}, []uint64{2})
	n.pass(2 * stallTicks)
	n.cut[[2]uint64{1, 3}] = true
	n.writeAndDeliver(1, 1)
	n.partitionNode(1)
	n.cut[[2]uint64{1, 3}] = false
	n.expectOthersTakeOver(func() {})
}

func TestProbationKeepsNoPrimaryThatCommitsNothing(t *testing.T) {
	n := nodesWithDefaultTimeouts(t, 1)
	for _, m := range n.nodes {
		m.core.health.probation.GaveWay(0, wellness.Replication, 100*StallTimeout)
	}
	n.write(1, 1)
	n.expectOthersTakeOver(func() {})
}

// The host ends each view just in time, and wins the next with a fast clock.
func TestNewViewsEndNoCommitStall(t *testing.T) {
	n := nodesWithDefaultTimeouts(t, 1)
	n.write(1, 1)
	first, led := n.nodes[1].core, 0
	n.expectOthersTakeOver(func() {
		term := first.leadTerm
		if led++; term != 0 && led < stallTicks {
			return
		}
		if led = 0; term != 0 {
			n.partitionNode(1)
		}
		for k := 0; k < 2*stallTicks && first.leadTerm == term; k++ {
			n.tickLosing(isAppendOfFirst, 1)
		}
		clear(n.cut)
	})
}

// A node whose stall is local would not give up for a recovery.
func TestAPrimaryCausesNoLocalStall(t *testing.T) {
	n := nodesWithDefaultTimeouts(t, 1)
	n.cut[[2]uint64{1, 3}] = true
	n.writeAndDeliver(1, 1)
	clear(n.cut)
	n.partitionNode(2)
	n.write(1, 1)
	n.passWithoutEntries(3 * stallTicks)
	h := n.nodes[3].core.Health()
	fixture.Equal(t, h.LacksQuorum && h.Own.Stall.Disables() && !h.Own.Stall.IsLocal(), true, h)
}
