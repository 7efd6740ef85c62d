package core

import (
	"errors"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"concordat/consensus/wellness"
	"concordat/ledger/refusal"
	"concordat/tests/fixture"
)

// stallTicks are the ticks of a network in a StallTimeout.
const stallTicks = int(StallTimeout / (100 * time.Millisecond))

// pass lets time pass, with the notices that pings carry.
func (n *network) pass(ticks int) {
	for range ticks {
		n.tick(1, 0)
		n.exchangeNotices()
	}
}

func (n *network) exchangeNotices() {
	for _, from := range n.ids() {
		for _, to := range n.ids() {
			if from != to && !n.cut[[2]uint64{from, to}] {
				n.nodes[to].core.ObserveNotice(from, n.nodes[from].core.NoticeFor(to))
			}
		}
	}
}

func (n *network) stallFlush(id uint64) {
	n.nodes[id].core.ObserveAges(wellness.Ages{wellness.Flush: time.Hour})
}

func (n *network) expectStall(at, of uint64, want wellness.Part) {
	n.t.Helper()
	h := n.nodes[at].core.Health()
	got := h.Peers[of]
	if at == of {
		got = h.Own
	}
	fixture.Equal(n.t, got.Stall.Part, want, "what node", at, "knows of node", of)
}

func TestAPrimaryWithAFrozenDiskGivesWayAndLosesNothing(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.nodes[1].held["disk"] = true
	n.writeAndDeliver(1, 3)
	written := n.nodes[1].core.Last()
	n.pass(stallTicks)
	fixture.Equal(t, n.leader(), 1, "the primary before the timeout")
	n.pass(5)
	fixture.Equal(t, n.leader(), 2, "the primary after it")
	fixture.Equal(t, n.nodes[2].core.TxStatus(written), StatusCommitted)
	n.expectStall(2, 1, wellness.Disk)
	n.expectStall(3, 1, wellness.Disk)
	n.nodes[1].held["disk"] = false
	n.pass(3)
	n.expectStall(2, 1, 0)
	n.agree(t)
}

func TestAPrimaryWithAStuckSignerStepsDown(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.nodes[1].held["sign"] = true
	n.write(1, 1)
	n.pass(stallTicks + 3)
	fixture.Equal(t, n.leader(), 2, "the primary")
	n.pass(3 * stallTicks)
	n.expectStall(2, 1, wellness.Signing) // although its segment is gone
}

func TestDisksThatAreAllSlowDeposeNoPrimary(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	for _, m := range n.nodes {
		m.held["disk"] = true
	}
	n.write(1, 1)
	n.tick(2*stallTicks, 0) // without notices, as if the backups had got the entry late
	n.expectStall(1, 1, wellness.Disk)
	fixture.Equal(t, n.leader(), 1, "the primary")
	if wait := n.nodes[1].core.Health().CommitWait; wait < StallTimeout {
		t.Errorf("the write has waited for %v", wait)
	}
	for _, m := range n.nodes {
		m.held["disk"] = false
	}
	n.run()
	n.pass(2)
	if h := n.nodes[1].core.Health(); h.CommitWait != 0 || h.LastCommitWait < StallTimeout {
		t.Errorf("after the commit: %+v", h)
	}
}

// A vote waits for the disk, so the one node with room could not win an election.
func TestDisksThatFillOneAfterTheOtherDeposeNoPrimary(t *testing.T) {
	for later := 1; later <= stallTicks; later += 7 {
		n := nodesAfterFirstWrite(t, 3, nil)
		n.nodes[1].held["disk"] = true
		n.writeAndDeliver(1, 1)
		n.pass(later)
		n.nodes[3].held["disk"] = true
		n.writeAndDeliver(1, 1)
		for range stallTicks / 2 { // notices come once a second
			n.tick(9, 0)
			n.pass(1)
		}
		if n.nodes[1].core.leadTerm == 0 {
			t.Errorf("the primary has stepped down, when the second disk filled %d ticks later", later)
		}
	}
}

// The second disk reports its stall in time even if a slow link delays the entry that fills it.
func TestDisksThatFillBehindASlowLinkDeposeNoPrimary(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.nodes[1].held["disk"] = true
	n.writeAndDeliver(1, 1)
	n.pass(stallTicks - 1)
	n.nodes[3].held["disk"] = true
	n.write(1, 1)
	n.tickWithoutEntriesTo(3, stallTicks*3/10)
	for range stallTicks / 2 { // notices come once a second
		n.tick(9, 0)
		n.pass(1)
	}
	fixture.Equal(t, n.leader(), 1, "the primary")
}

// tickWithoutEntriesTo lets time pass while a node gets all messages but the entries of node 1.
func (n *network) tickWithoutEntriesTo(to uint64, ticks int) {
	for range ticks {
		for _, id := range n.ids() {
			n.nodes[id].now += 1e8
			n.nodes[id].core.Tick(n.nodes[id].now)
		}
		n.deliver(1000, func(m *Message) bool {
			return m.GetFrom() != 1 || m.GetTo() != to || m.GetType() != raftpb.MsgApp
		})
	}
}

func TestAPrimaryWithAFrozenDiskGivesWayAlthoughItsEntriesDoNotArrive(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.nodes[1].held["disk"] = true
	n.writeAndDeliver(1, 1)
	n.write(1, 1)
	for range 3 * stallTicks {
		n.tickWithoutEntriesTo(3, 1)
		n.exchangeNotices()
	}
	fixture.Equal(t, n.leader(), 2, "the primary")
}

func TestALargeEntryGetsTimeOnTheDisk(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.nodes[1].held["disk"] = true
	value := strings.Repeat("x", 3*minDiskBytesPerSecond)
	fixture.Must(n.nodes[1].submit("m", "large", value, Request{}))(t)
	n.run()
	n.nodes[1].core.ObserveAges(wellness.Ages{})
	for range stallTicks + 25 {
		n.nodes[1].now += 1e8
		n.nodes[1].core.tickHealth(n.nodes[1].now)
	}
	n.expectStall(1, 1, 0)
	for range 10 {
		n.nodes[1].now += 1e8
		n.nodes[1].core.tickHealth(n.nodes[1].now)
	}
	n.expectStall(1, 1, wellness.Disk)
}

func TestOnePauseOfTheProcessIsNoStall(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.nodes[1].held["disk"] = true
	n.write(1, 1)
	n.pass(2)
	n.nodes[1].now += time.Minute
	n.stallFlush(1)
	n.pass(1)
	n.expectStall(1, 1, 0)
}

// Its heartbeats come just often enough to keep the others from an election.
func TestAStarvedPrimaryStepsDownAtItsSecondLateTick(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.nodes[1].held["sign"] = true // a transfer would wait for this
	n.write(1, 1)
	n.pass(1)
	for _, want := range []uint64{1, 2} {
		n.nodes[1].now += StallTimeout * 3 / 4
		n.pass(1)
		fixture.Equal(t, n.leader(), want, "the primary")
	}
}

func TestANodeWithALongerLogThanTheSuccessorStandsAtOnce(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.pass(1)
	n.cut[[2]uint64{1, 2}], n.cut[[2]uint64{3, 1}] = true, true // the primary sees no difference
	n.write(1, 1)
	n.run()
	n.cut[[2]uint64{1, 2}], n.cut[[2]uint64{2, 1}] = false, true
	n.nodes[1].core.stepDown(2)
	n.run()
	fixture.Equal(t, n.leader(), 3, "the primary, before any tick")
}

// It would refuse its vote to a shorter log, and not stand itself.
func TestASickPrimaryWhoseVoteIsNeededWaitsForItsSuccessor(t *testing.T) {
	for _, part := range []wellness.Part{wellness.Processor, wellness.Flush, wellness.Signing} {
		t.Run(part.String(), func(t *testing.T) {
			n := nodesAfterFirstWrite(t, 3, nil)
			n.partitionNode(3)
			n.pass(3 * ElectionTick)
			var ages wellness.Ages
			ages[part] = time.Hour
			n.nodes[1].core.ObserveAges(ages)
			n.pass(stallTicks - 1)
			n.write(1, 1)
			written := n.nodes[1].core.Last()
			for range stallTicks * 3 / 4 { // heartbeats overtake the entry on a slow link
				for _, m := range n.nodes {
					m.now += 1e8
					m.core.Tick(m.now)
				}
				n.deliver(1000, func(m *Message) bool { return m.GetType() != raftpb.MsgApp })
				if n.leader() == 0 {
					t.Fatal("the service has no primary")
				}
			}
			n.pass(3)
			fixture.Equal(t, n.leader(), 2, "the primary once the entry has arrived")
			fixture.Equal(t, n.nodes[2].core.TxStatus(written), StatusCommitted)
		})
	}
}

func TestAPrimaryWithAStuckLinkCountsOnTheVoteOfASickBackup(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.stallFlush(3)
	n.pass(stallTicks + 2)
	n.write(1, 1)
	n.wire = nil
	n.nodes[1].core.ObserveLink(2, 2*StallTimeout)
	n.nodes[1].core.ObserveLink(3, 2*StallTimeout)
	n.nodes[1].core.Tick(n.nodes[1].now)
	n.deliver(1000, func(m *Message) bool { return m.GetType() != raftpb.MsgApp })
	fixture.Equal(t, n.leader(), 2, "the primary")
}

func TestASickPrimaryStaysIfTheOthersAreNoQuorum(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.partitionNode(3)
	n.nodes[1].core.ObserveAges(wellness.Ages{wellness.Disk: time.Hour})
	n.pass(2 * stallTicks)
	fixture.Equal(t, n.leader(), 1, "the primary")
	clear(n.cut)
	n.pass(ElectionTick)
	if n.leader() == 1 {
		t.Error("the primary stays although the third node is back")
	}
}

// On a machine that is too busy for all of them, the primary is only the first to stall.
func TestASickPrimaryGivesNoWayToNodesThatAreAboutToStall(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.stallFlush(1)
	n.pass(stallTicks / 3)
	n.stallFlush(2)
	n.stallFlush(3)
	n.pass(2 * stallTicks)
	fixture.Equal(t, n.nodes[1].core.Role().View, firstView, "the view")
}

func TestASickPrimaryGivesNoWayOnOldWords(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.pass(2)
	n.stallFlush(1)
	n.tick(2*stallTicks, 0)
	fixture.Equal(t, n.leader(), 1, "the primary while no notice comes")
	n.pass(3)
	fixture.Equal(t, n.leader(), 2, "the primary")
}

func TestAStuckLinkIsBlamedOnTheRightEnd(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.pass(1)
	n.nodes[1].core.ObserveLink(3, 2*StallTimeout)
	n.pass(2)
	n.expectStall(1, 1, 0)
	n.expectStall(1, 3, wellness.Link)
	n.expectStall(3, 3, wellness.Link) // by the primary's word
	n.nodes[1].core.ObserveLink(3, 0)
	n.pass(2)
	n.expectStall(3, 3, 0)

	n.nodes[1].core.ObserveLink(2, 2*StallTimeout)
	n.nodes[1].core.ObserveLink(3, 2*StallTimeout)
	n.pass(2)
	fixture.Equal(t, n.leader(), 2, "the primary")
	n.expectStall(2, 1, wellness.Link)
	n.expectStall(2, 3, 0)
}

// A burst of small messages can make a large packet, and a new connection needs one too.
func TestAPrimaryGivesWayAlsoWithoutItsUrgentConnectionToOnePeer(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.pass(1)
	primary := n.nodes[1].core
	primary.ObserveLink(2, 0)
	n.cut[[2]uint64{1, 2}] = true
	for i := range stallTicks + 5*ElectionTick {
		primary.ObserveLink(3, time.Duration(i)*100*time.Millisecond)
		n.pass(1)
	}
	if l := n.leader(); l != 2 && l != 3 {
		t.Errorf("node %d leads", l)
	}
}

// A flood fills the link, which then loses the few packets of pings several times in a row.
func TestALinkThatCarriesEntriesIsNotStuckForLostPings(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.pass(1)
	n.nodes[1].core.ObserveLink(2, 0)
	n.nodes[1].core.ObserveLink(3, 0)
	for range 2 * stallTicks {
		n.writeAndDeliver(1, 1)
		n.pass(1)
		n.expectStall(1, 1, 0)
	}
	n.pass(2 * stallTicks)
	fixture.Equal(t, n.leader() != 1, true, "it gives way once nothing passes")
}

func TestDeadPeersAreNoStuckLink(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.pass(1)
	n.nodes[1].core.ObserveLink(2, time.Second)
	n.nodes[1].core.ObserveLink(3, time.Second)
	n.partitionNode(1)
	n.pass(2 * stallTicks)
	n.expectStall(1, 1, 0)
	clear(n.cut)
	n.pass(ElectionTick) // their notices come before their responses
	n.expectStall(1, 1, 0)
}

func TestAPrimaryThatNoForwardedRequestReachesGivesWay(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.pass(1)
	n.nodes[2].core.ObserveLink(1, 2*StallTimeout)
	n.pass(3)
	n.expectStall(1, 2, wellness.Link)
	n.nodes[3].core.ObserveLink(1, 2*StallTimeout)
	n.pass(3)
	fixture.Equal(t, n.leader(), 2, "the primary")
	n.expectStall(2, 1, wellness.Link)
	n.expectStall(2, 2, 0)
}

func TestABackupThatStoresNothingLags(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.nodes[3].held["disk"] = true
	n.writeAndDeliver(1, 1)
	n.tick(stallTicks+3, 0)
	n.expectStall(1, 3, wellness.Replication)
	n.expectStall(1, 2, 0)
	remove := []NodeChange{{ID: 2}}
	if err := n.nodes[1].core.admitChange(remove, nil); !errors.Is(err, refusal.ErrWouldStall) {
		t.Errorf("the only backup that works may be retired: %v", err)
	}
	fixture.Check(t, n.nodes[1].core.admitChange([]NodeChange{{ID: 3}}, nil))
}

func TestSickNodesCanStillChangeTheGroup(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	for _, id := range n.ids() {
		n.stallFlush(id)
	}
	n.pass(2 * stallTicks)
	fixture.Equal(t, n.leader(), 1, "the primary")
	fixture.Check(t, n.nodes[1].core.admitChange([]NodeChange{{ID: 4, Voter: true}}, nil))
}

func TestANodeOnStandbyHandsOverAndStandsLast(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.nodes[1].core.SetStandby(true)
	n.nodes[2].core.SetStandby(true)
	n.nodes[1].core.trackPeers()
	n.nodes[1].core.ObserveNotice(2, n.nodes[2].core.NoticeFor(1))
	n.pass(3)
	fixture.Equal(t, n.leader(), 3, "the primary")

	n.partitionNode(3)
	n.pass(2 * ElectionTick)
	fixture.Equal(t, n.leader(), 0, "the primary while a better node is heard, and could still win")
	n.pass(6 * ElectionTick)
	if l := n.leader(); l != 1 && l != 2 {
		t.Fatalf("node %d leads", l)
	}
	clear(n.cut)
	n.pass(2 * ElectionTick)
	fixture.Equal(t, n.leader(), 3, "the primary once it is back")
}

// othersOnStandby returns three nodes. Only the primary is willing to lead.
func othersOnStandby(t *testing.T) *network {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.nodes[2].core.SetStandby(true)
	n.nodes[3].core.SetStandby(true)
	n.pass(2)
	return n
}

func TestANodeOnStandbyKeepsTheLeadFromOneOnProbation(t *testing.T) {
	n := othersOnStandby(t)
	n.stallFlush(1)
	n.pass(stallTicks + 2)
	fixture.Equal(t, n.leader(), 2, "the primary after the stall")
	n.nodes[1].core.ObserveAges(wellness.Ages{}) // it stalls only under the load of a primary
	n.pass(stallTicks)
	fixture.Equal(t, n.leader(), 2, "the primary during the probation")
	n.pass(stallTicks + 3)
	fixture.Equal(t, n.leader(), 1, "the primary after it")
}

func TestAHandOverPrefersANodeThatHasNotStalledLately(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.stallFlush(2)
	n.pass(stallTicks + 2)
	n.nodes[2].core.ObserveAges(wellness.Ages{})
	n.pass(2)
	n.nodes[1].core.Transfer(0)
	n.run()
	fixture.Equal(t, n.leader(), 3, "the primary")
}

func TestARetiringPrimaryHandsOverToANodeOnStandby(t *testing.T) {
	n := othersOnStandby(t)
	n.nodes[1].mustChange(t, -1)
	n.pass(2)
	fixture.Equal(t, n.leader(), 2, "the primary")
}

func TestANodeOnStandbyStandsInForAShorterLog(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.nodes[2].core.SetStandby(true)
	n.cut[[2]uint64{1, 3}] = true
	n.writeAndDeliver(1, 1)
	n.partitionNode(1)
	n.pass(4 * ElectionTick) // three times consensus.election_timeout
	if l := n.leader(); l != 2 && l != 3 {
		t.Fatalf("node %d leads", l)
	}
	n.pass(2)
	fixture.Equal(t, n.leader(), 3, "the primary once it has caught up")
}

// `concordat status` would take it for a slow link of the new primary.
func TestTheWaitForAnElectionIsNoLateCommit(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, func(c *Config) { c.ElectionTick = stallTicks + 10 })
	n.cut[[2]uint64{2, 1}], n.cut[[2]uint64{3, 1}] = true, true
	n.writeAndDeliver(1, 1)
	n.partitionNode(1)
	n.pass(4 * stallTicks)
	if h := n.nodes[n.leader()].core.Health(); max(h.CommitWait, h.LastCommitWait) > h.Timeout {
		t.Errorf("the new primary reports %+v", h)
	}
}

func TestASickBackupDoesNotStand(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.stallFlush(2)
	n.pass(stallTicks + 2)
	n.nodes[1].core.Transfer(2)
	n.pass(3 * ElectionTick)
	fixture.Equal(t, n.leader(), 1, "the primary after a transfer to the sick node")
	n.partitionNode(1)
	n.nodes[3].core.SetStandby(true)
	n.pass(3 * ElectionTick)
	n.nodes[3].core.SetStandby(false)
	n.pass(2 * ElectionTick)
	fixture.Equal(t, n.leader(), 3, "the primary after an election")
}

func TestCommitsDoNotWaitForReadsOfTheFiles(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, func(c *Config) { c.TailBytes = 1 })
	n.partitionNode(3)
	for range 4 {
		n.writeAndDeliver(1, 1)
	}
	n.hear = func(m *Message) {
		if hasStub(m) {
			t.Errorf("a stub has left: %s", describeMessage(m))
		}
	}
	n.nodes[1].held["read"] = true
	n.heal(3)
	n.writeAndDeliver(1, 1)
	fixture.Equal(t, len(n.nodes[1].reads), 1, "reads under way")
	fixture.Equal(t, n.nodes[1].core.Committed(), n.nodes[1].core.Last(), "committed")
	n.nodes[1].held["read"] = false
	n.heal(2)
	n.agree(t)
}

// Node 2 admits no objection, and hands back whatever it gets.
func TestNoLeaderHandsBackToTheNodeThatHandedOver(t *testing.T) {
	n := othersOnStandby(t)
	n.setLimits([]uint64{1}, []uint64{2}, []uint64{2})
	n.stallFlush(3)
	n.pass(stallTicks + 2)
	for range 4 * stallTicks {
		if n.leader() == 2 {
			n.nodes[2].core.Transfer(1)
		}
		n.pass(1)
	}
	fixture.Equal(t, n.leader(), 1, "the primary")
	fixture.Equal(t, n.nodes[1].core.Role().View, firstView+2, "the view")
	n.nodes[2].core.SetStandby(false)
	n.pass(3)
	fixture.Equal(t, n.leader(), 2, "the primary once a rank has changed")
}
