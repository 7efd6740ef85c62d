package core

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"concordat/consensus/wellness"
	"concordat/tests/fixture"
)

// nodesWithDefaultTimeouts returns three nodes whose election timeout is that of a real node.
func nodesWithDefaultTimeouts(t *testing.T, primaryHeartbeatTick int) *network {
	n := nodesAfterFirstWrite(t, 3, func(c *Config) {
		if c.ElectionTick = stallTicks * 3 / 4; c.ID == 1 {
			c.HeartbeatTick = primaryHeartbeatTick
		}
	})
	n.pass(2)
	return n
}

// trickle lets time pass at the backups, which get a burst of heartbeats at each interval. Node 1
// gets no tick and no message, so it does not learn that it is late.
func (n *network) trickle(ticks, interval, burst int) {
	n.partitionNode(1)
	for i := 1; i <= ticks; i++ {
		for _, id := range []uint64{2, 3} {
			c, other := n.nodes[id].core, 5-id
			if n.tick(1, id); !n.cut[[2]uint64{other, id}] {
				c.ObserveNotice(other, n.nodes[other].core.NoticeFor(id))
			}
			for j := 0; j < burst && i%interval == 0; j++ {
				n.sendHeartbeat(id, nil)
			}
		}
	}
}

func (n *network) sendHeartbeat(to uint64, context []byte) {
	fixture.Check(n.t, n.nodes[to].core.Step(&Message{
		Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(1)), To: &to,
		Term: new(uint64(firstView)), Context: context,
	}))
}

func (n *network) expectBackupsFollow(leaders ...uint64) {
	n.t.Helper()
	second, third := n.nodes[2].core.leader, n.nodes[3].core.leader
	if second != third || !slices.Contains(leaders, second) {
		n.t.Fatalf("the backups follow nodes %d and %d, want one of %v", second, third, leaders)
	}
}

func TestATrickleOfHeartbeatsKeepsNoPrimary(t *testing.T) {
	for _, c := range []struct{ interval, burst int }{{10, 1}, {20, 1}, {30, 3}, {35, 1}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			n := nodesWithDefaultTimeouts(t, 1)
			n.trickle(3*stallTicks, c.interval, c.burst)
			n.expectBackupsFollow(2, 3)
		})
	}
}

func TestHeartbeatsOfReadsKeepNoPrimary(t *testing.T) {
	n := nodesWithDefaultTimeouts(t, 1)
	for second := range byte(15) {
		n.trickle(10, 1, 0)
		for read := range byte(10) {
			n.sendHeartbeat(2+uint64(read%2), []byte{second, read})
		}
	}
	n.expectBackupsFollow(2, 3)
}

// Raft repeats the context of the newest read in the heartbeat of a tick.
func TestAPrimaryThatAlwaysHasAReadPendingIsNotLate(t *testing.T) {
	n := nodesWithDefaultTimeouts(t, 1)
	for range stallTicks {
		n.nodes[1].core.ReadIndex(func(uint64, bool) {})
		n.pass(1)
	}
	fixture.Equal(t, n.nodes[2].core.pace.lateness, 0)
}

func TestABackupWithALongerLogReplacesALatePrimaryAtOnce(t *testing.T) {
	n := nodesWithDefaultTimeouts(t, 1)
	n.cut[[2]uint64{1, 2}] = true
	n.writeAndDeliver(1, 1)
	n.partitionNode(1)
	n.nodes[3].core.pace.lateness = StallTimeout
	n.tick(1, 3)
	n.nodes[2].core.Campaign()
	n.run()
	n.expectBackupsFollow(3)
}

// A link that loses packets delivers all heartbeats, but many at a time.
func TestDelayedHeartbeatsDeposeNoPrimary(t *testing.T) {
	n := nodesWithDefaultTimeouts(t, 1)
	n.trickle(20*stallTicks, 30, 30)
	n.expectBackupsFollow(1)
}

func TestAPrimaryIsHeldToItsOwnHeartbeatInterval(t *testing.T) {
	n := nodesWithDefaultTimeouts(t, 20)
	n.trickle(20*stallTicks, 20, 1)
	n.expectBackupsFollow(1)
}

// The leader's first notice, which says how often it sends heartbeats, may not have come yet.
func TestAPrimaryWithoutNoticesIsNeverLate(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, func(c *Config) { c.ElectionTick = stallTicks * 3 / 4 })
	n.trickle(20*stallTicks, 20, 1)
	n.expectBackupsFollow(1)
}

func TestASickBackupVotesOutALatePrimary(t *testing.T) {
	n := nodesWithDefaultTimeouts(t, 1)
	n.stallFlush(2)
	n.trickle(3*stallTicks, 20, 1)
	n.expectBackupsFollow(3)
}

func TestBackupsThatCannotDoBetterKeepALatePrimary(t *testing.T) {
	for name, hinder := range map[string]func(*network){
		"they are no quorum": func(n *network) { n.partitionNode(3) },
		"they are on probation": func(n *network) {
			for _, m := range n.nodes {
				m.core.health.probation.GaveWay(0, wellness.Processor, time.Hour)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := nodesWithDefaultTimeouts(t, 1)
			hinder(n)
			for range 20 {
				n.trickle(1, 1, 1)
				n.trickle(20, 1, 0)
				n.expectBackupsFollow(1)
			}
		})
	}
}

func TestABackupThatWasCutOffStaysWithItsPrimary(t *testing.T) {
	n := nodesWithDefaultTimeouts(t, 1)
	n.partitionNode(3)
	n.pass(4 * stallTicks)
	clear(n.cut)
	n.pass(1)
	for range stallTicks {
		n.tick(1, 3)
		n.expectBackupsFollow(1)
		n.pass(1)
	}
}

// Otherwise the lead would circle among nodes that each starve under the load of a primary.
func TestAPrimaryThatIsVotedOutWhileLateIsOnProbation(t *testing.T) {
	n := nodesWithDefaultTimeouts(t, 1)
	n.trickle(3*stallTicks, 20, 1)
	n.nodes[1].now += StallTimeout * 3 / 4
	n.tick(1, 1)
	clear(n.cut)
	n.pass(stallTicks)
	fixture.Equal(t, n.nodes[1].core.Health().Own, wellness.Report{Probation: true})
}

// A queue that fills lets heartbeats through at a fraction of their pace.
func TestAGrowingDelayDeposesNoPrimary(t *testing.T) {
	n := nodesWithDefaultTimeouts(t, 1)
	n.trickle(20*stallTicks, 4, 1)
	n.expectBackupsFollow(1)
}

// After a loss TCP sends one segment, and the rest only once that is acknowledged.
func TestTwoLossesWithinAnElectionTimeoutDeposeNoPrimary(t *testing.T) {
	const gap = stallTicks * 3 / 8
	n := nodesWithDefaultTimeouts(t, 1)
	for range 20 {
		n.trickle(gap, gap, 1)
		n.trickle(gap, gap, 2*gap-1)
	}
	n.expectBackupsFollow(1)
}
