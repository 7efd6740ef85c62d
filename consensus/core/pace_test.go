package core

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"concordat/consensus/health"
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
				fixture.Check(n.t, c.Step(&Message{
					Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(1)), To: &id,
					Term: new(uint64(firstView)),
				}))
			}
		}
	}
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

// A node of release 0.4.0 does not say how often it sends heartbeats.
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
				m.core.health.probation.GaveWay(0, health.Processor, time.Hour)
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
	fixture.Equal(t, n.nodes[1].core.Health().Own, health.Report{Probation: true})
}
