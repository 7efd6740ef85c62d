package core

import (
	"strings"
	"testing"

	"concordat/consensus/wellness"
	"concordat/tests/fixture"
)

func (n *network) oppose(id uint64, by ...uint64) {
	for _, voter := range by {
		n.nodes[voter].core.SetOpposed([]uint64{id})
	}
}

func TestOnlyAMajorityMovesTheLeadAndKeepsItAway(t *testing.T) {
	for _, size := range []uint64{3, 5} {
		n := nodesAfterFirstWrite(t, size, nil)
		for by := uint64(2); by < 2+size/2; by++ {
			n.oppose(1, by)
		}
		n.pass(4 * stallTicks)
		fixture.Equal(t, n.nodes[1].core.Role().View, firstView, "the view beside a minority")
		n.write(1, 1)
		written := n.nodes[1].core.Last()
		n.oppose(1, size)
		n.pass(4)
		fixture.Equal(t, n.leader(), 2, "the primary")
		fixture.Equal(t, n.nodes[2].core.TxStatus(written), StatusCommitted)
		n.nodes[2].core.Transfer(0)
		n.pass(2)
		fixture.Equal(t, n.leader(), 3, "the primary after a handover")
	}
}

// A host can hold notices back.
func TestBackupsLeaveAnOpposedPrimaryThatDoesNotListen(t *testing.T) {
	n := nodesWithDefaultTimeouts(t, 1)
	n.oppose(1, 2, 3)
	n.trickle(stallTicks, 1, 1)
	n.expectBackupsFollow(1)
	n.trickle(3*stallTicks, 1, 1)
	n.expectBackupsFollow(2, 3)
}

func TestObjectionsAgainstAllMoveNothing(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	for _, m := range n.nodes {
		m.core.SetOpposed([]uint64{1, 2, 3})
	}
	n.pass(4 * stallTicks)
	fixture.Equal(t, n.nodes[1].core.Role().View, firstView, "the view")
}

func TestANodeWithAStrictLimitLeadsOnlyIfItMust(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	for id, limits := range map[uint64][]uint64{1: {5, 1}, 2: {5, 2}, 3: {9, 3, 0}} {
		n.nodes[id].core.SetLimits(limits)
	}
	n.pass(2 * stallTicks)
	fixture.Equal(t, n.leader(), 2, "the primary")
	peers := n.nodes[2].core.Health().Peers
	fixture.Equal(t, peers[1].Verdict, wellness.Verdict{StrictLimits: 0b10})
	fixture.Equal(t, peers[3].Verdict, wellness.Verdict{})

	n.cut[[2]uint64{2, 3}] = true // only node 1 has the log that can win
	n.writeAndDeliver(2, 1)
	n.partitionNode(2)
	n.pass(3 * stallTicks)
	fixture.Equal(t, n.leader(), 3, "the primary once it has caught up")
}

// passWithoutEntries lets time pass while node 1 delivers all but its appends, and feels well.
func (n *network) passWithoutEntries(ticks int) {
	for range ticks {
		n.tickLosing(isAppendOfFirst, n.ids()...)
		n.exchangeNotices()
	}
}

func TestBackupsLeaveAPrimaryUnderWhichNothingCommits(t *testing.T) {
	for _, timeouts := range []int{0, 4} { // that the slowest working link needs
		n := nodesAfterFirstWrite(t, 3, nil)
		value := strings.Repeat("x", 1+timeouts*minBytesPerTimeout/2)
		fixture.Must(n.nodes[1].submit("m", "k", value, Request{}))(t)
		n.passWithoutEntries(stallTicks*3/2 + timeouts*stallTicks)
		n.expectBackupsFollow(1)
		n.passWithoutEntries(2 * stallTicks)
		n.expectBackupsFollow(2, 3)
	}
}

func TestAPrimaryBesideAStuckAndADeadBackupLacksAQuorum(t *testing.T) {
	for name, freeze := range map[string]func(*network){
		"idle": func(n *network) {
			n.nodes[3].core.ObserveAges(wellness.Ages{wellness.Disk: 9 * StallTimeout})
			n.pass(2 * stallTicks)
		},
		"a backup that admits nothing": func(n *network) {
			n.write(1, 1)
			n.passWithoutEntries(2 * stallTicks)
		},
	} {
		n := nodesAfterFirstWrite(t, 3, nil)
		expect := func(want bool) {
			for _, id := range []uint64{1, 3} {
				fixture.Equal(t, n.nodes[id].core.Health().LacksQuorum, want, name, id)
			}
		}
		n.partitionNode(2)
		n.pass(2 * stallTicks)
		expect(false)
		freeze(n)
		expect(true)
		n.nodes[3].core.ObserveAges(wellness.Ages{})
		n.pass(3)
		expect(false)
	}
}
