package core

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"concordat/ledger"
	"concordat/ledger/refusal"
	"concordat/tests/fixture"
)

// changeGroup submits a transaction that gives votes to nodes, or removes those of negative ones.
func (m *member) changeGroup(caught func(uint64) bool, nodes ...int) (ledger.TxID, error) {
	tx := m.store.Begin()
	defer tx.Release()
	for _, id := range nodes {
		if id > 0 {
			tx.Map(nodesTable).Put(fmt.Append(nil, id), []byte("Trusted"))
		} else {
			tx.Map(nodesTable).Put(fmt.Append(nil, -id), []byte("Retired"))
		}
	}
	return m.submitTx(Request{Tx: tx, CaughtUp: caught})
}

func (m *member) mustChange(t *testing.T, nodes ...int) ledger.TxID {
	t.Helper()
	return fixture.Must(m.changeGroup(nil, nodes...))(t)
}

// expectReconfiguring checks that another change has to wait now.
func (m *member) expectReconfiguring(t *testing.T, where string) {
	t.Helper()
	before := m.core.Last()
	fixture.Fails(t, fixture.Err(m.changeGroup(nil, 5)), refusal.ErrReconfiguring, where)
	if m.core.Last() != before {
		t.Errorf("%s: the refused change took a seqno", where)
	}
	if _, err := m.submit("m", "k", "v", Request{}); err != nil {
		t.Errorf("%s: what changes nothing waits, too: %v", where, err)
	}
}

// S3, S6: raft would replace a second change by an empty entry without an error. So no change is
// sequenced from the beginning of another one until its end.
func TestSecondChangeIsRefusedDuringReconfiguration(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	m := n.nodes[1]
	n.partitionNode(1)
	m.held["seal"] = true
	m.mustChange(t, 4)
	m.expectReconfiguring(t, "in an open segment")
	delete(m.held, "seal")
	m.held["sign"] = true
	n.settle()
	m.expectReconfiguring(t, "with the signer")
	m.held["disk"] = true
	delete(m.held, "sign")
	n.settle()
	m.expectReconfiguring(t, "in the log")
	n.heal(1)
	if g := m.core.Group(); g.Joint() {
		t.Fatalf("S17: it is applied before the own disk has it: %v", g)
	}
	m.expectReconfiguring(t, "committed, and the own disk does not have it")
	delete(m.held, "disk")
	n.joinFourth(t)
	n.settle()
	if g := m.core.Group(); !g.Joint() {
		t.Fatalf("the group is %v", g)
	}
	m.expectReconfiguring(t, "in the joint configuration")
	n.run()
	n.tick(1, 0)
	m.expectVoters(1, 2, 3, 4)
	m.mustChange(t, -4)
	n.run()
	n.tick(1, 0)
	if g := m.core.Group(); !slices.Equal(g.Voters, []uint64{1, 2, 3}) {
		t.Errorf("the group is %v", g)
	}
}

// joinFourth adds the fourth node, with the second one's ledger.
func (n *network) joinFourth(t *testing.T) {
	t.Helper()
	fixture.Check(t, n.join(4, 2, nil))
}

// A new leader does not know yet which changes before its view are committed.
func TestChangeIsRefusedUntilElectionEntryIsApplied(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.nodes[1].core.Transfer(2)
	for n.leader() != 2 {
		if !n.deliver(1, nil) {
			t.Fatal("node 2 does not lead")
		}
	}
	n.nodes[2].expectReconfiguring(t, "right after the election")
	n.run()
	n.tick(1, 0)
	n.nodes[2].mustChange(t, 4)
}

// The change is sequenced at once, but offered to raft only when everything before it is applied.
func TestChangeIsProposedAfterEarlierEntriesAreApplied(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	m := n.nodes[1]
	n.partitionNode(1)
	n.write(1, 2)
	m.mustChange(t, 4)
	n.settle()
	n.write(1, 1)
	last := m.core.log.entryAt(m.core.log.lastIndex())
	if last.isConfChange || last.lastSeqno() != 6 || len(m.core.pipeline) < 2 ||
		m.core.pipeline[0].phase != Ready || m.core.pipeline[0].changes == nil {
		t.Fatalf("the log ends at %d; %d segments wait", last.lastSeqno(), len(m.core.pipeline))
	}
	n.heal(2)
	var kinds []string
	for i := m.core.log.baseIndex + 1; i <= m.core.log.lastIndex(); i++ {
		if r := m.core.log.entryAt(i); r.entry.GetType() == raftpb.EntryConfChangeV2 {
			kinds = append(kinds, fmt.Sprintf("%d-%d", r.first, r.first+uint64(r.count)))
		}
	}
	if got := strings.Join(kinds, " "); !strings.HasPrefix(got, "7-9") {
		t.Errorf("changes in the log: %s", got)
	}
}

// A change that never reached the log, or was rolled back from there, has no effect: the log
// decides who votes.
func TestAChangeThatIsDroppedHasNotHappened(t *testing.T) {
	for _, held := range []string{"sign", ""} {
		t.Run("held "+held, func(t *testing.T) {
			n := nodesAfterFirstWrite(t, 3, nil)
			m := n.nodes[1]
			m.held[held] = true
			n.partitionNode(1)
			m.mustChange(t, -1, 4)
			n.settle()
			if r := m.core.Role(); !r.Retiring || r.Serving {
				t.Fatalf("it retires: %+v", r)
			}
			if !slices.Equal(m.core.voters, []uint64{2, 3, 4}) {
				t.Fatalf("voters %v", m.core.voters)
			}
			n.electOther(t)
			n.heal(3)
			if r := m.core.Role(); r.Retiring || !slices.Equal(m.core.voters, []uint64{1, 2, 3}) ||
				!slices.Equal(m.core.Group().Voters, []uint64{1, 2, 3}) {
				t.Errorf("%+v, voters %v, the group is %v", r, m.core.voters, m.core.Group())
			}
			n.agree(t)
		})
	}
}

func TestAChangeThatWouldStallIsRefused(t *testing.T) {
	nobody := func(uint64) bool { return false }
	for name, c := range map[string]struct {
		nodes   uint64
		dead    []uint64
		change  []int
		caught  func(uint64) bool
		missing string // "" for accepted
	}{
		"two of three":                    {3, nil, []int{-3}, nil, ""},
		"a dead one goes":                 {3, []uint64{3}, []int{-3}, nil, ""},
		"a live one goes":                 {3, []uint64{3}, []int{-2}, nil, "0000000000000003"},
		"a second one that lags":          {1, nil, []int{2}, nobody, "0000000000000002"},
		"a second one that has caught up": {1, nil, []int{2}, func(uint64) bool { return true }, ""},
		"a fourth that lags":              {3, nil, []int{4}, nobody, ""},
		"a fourth that lags, and one is dead": {
			3, []uint64{2}, []int{4}, nobody, "0000000000000004",
		},
		"a dead one for one that lags":         {3, []uint64{2}, []int{4, -2}, nobody, ""},
		"two that lag for two that work":       {3, nil, []int{4, 5, -2, -3}, nobody, "0000000000000005"},
		"all":                                  {3, nil, []int{-1, -2, -3}, nil, "no node"},
		"the leader, and the others are alive": {3, nil, []int{-1}, nil, ""},
		"the leader, and one is dead": {
			3, []uint64{2}, []int{-1}, nil, "0000000000000002",
		},
		"one that was no member": {3, []uint64{2}, []int{-7}, nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			n := nodesAfterFirstWrite(t, c.nodes, nil)
			for _, id := range c.dead {
				delete(n.nodes, id)
			}
			n.tick(25, 0)
			m := n.nodes[1]
			if !m.core.IsLeader() {
				t.Fatal("node 1 leads no more")
			}
			before := m.core.Last()
			_, err := m.changeGroup(c.caught, c.change...)
			switch {
			case c.missing == "" && err != nil:
				t.Error(err)
			case c.missing != "" && (!errors.Is(err, refusal.ErrWouldStall) ||
				!strings.Contains(err.Error(), c.missing)):
				t.Errorf("want a stall that names %s, got %v", c.missing, err)
			case c.missing != "" && m.core.Last() != before:
				t.Error("what was refused took a seqno")
			}
		})
	}
}

// A node that the change leaves out may still be elected before the change is over. It commits the
// existing entries, sequences nothing, and hands over.
func TestRemovedLeaderTransfersLeadership(t *testing.T) {
	n := nodesAfterFirstWrite(t, 4, nil)
	n.nodes[1].mustChange(t, -2)
	n.settle()
	for !n.nodes[2].core.Group().Joint() {
		if !n.deliver(1, nil) {
			t.Fatal("node 2 does not apply the change")
		}
	}
	n.wire = nil
	delete(n.nodes, 1)
	n.cutOff([]uint64{3}, []uint64{2, 4})
	n.cutOff([]uint64{4}, []uint64{2})
	n.tick(10, 0)
	clear(n.cut)
	n.nodes[2].core.Campaign()
	led, served := false, false
	for n.deliver(1, nil) {
		r := n.nodes[2].core.Role()
		led, served = led || r.Name == "Leader", served || r.Serving
	}
	if !led || served {
		t.Errorf("it led: %v; it sequenced: %v", led, served)
	}
	if next := n.leader(); next < 3 {
		t.Errorf("node %d leads: %s; %s", next, describe(n.nodes[2].core),
			describe(n.nodes[3].core))
	}
	n.tick(2, 0)
	n.nodes[3].expectVoters(1, 3, 4)
}

// A node has left the group, knows it, and has one entry more than the others, which do not know it
// yet. They need its vote, since the leader is dead.
func TestRemovedNodeDoesNotBlockElection(t *testing.T) {
	n := nodesAfterFirstWrite(t, 4, nil)
	n.nodes[1].mustChange(t, -4)
	left := func(id uint64) bool {
		c := n.nodes[id].core
		// in its log
		return c.Group().Joint() && c.log.lastIndex() > c.applied &&
			c.log.entryAt(c.log.lastIndex()).isConfChange
	}
	for !left(2) || !left(3) || !left(4) {
		if !n.deliver(1, nil) {
			t.Fatal("the change is not carried through")
		}
	}
	n.cut[[2]uint64{1, 2}], n.cut[[2]uint64{1, 3}] = true, true
	n.write(1, 1)
	for n.nodes[4].core.Group().Joint() {
		if !n.deliver(1, nil) {
			t.Fatal("node 4 does not hear that it has left")
		}
	}
	if mine, others := n.nodes[4].core.log.lastIndex(),
		n.nodes[2].core.log.lastIndex(); mine <= others || !n.nodes[2].core.Group().Joint() {
		t.Fatalf("node 4 has %d entries, the others %d", mine, others)
	}
	// A node without the end of the change may still rely on the old group alone. An entry at the
	// same index in another view is not the end of the change.
	at := n.nodes[4].core.removedBy
	for named, want := range map[leaveJointEntry]bool{
		{}: false, {at.index - 1, at.term}: false, {at.index, at.term + 1}: false, at: true,
	} {
		m := &Message{
			Type: raftpb.MsgPreVote.Enum(), From: proto.Uint64(2), To: proto.Uint64(4),
			Term:    proto.Uint64(9),
			LogTerm: proto.Uint64(at.term + 1), Index: proto.Uint64(at.index + 1),
			RejectHint: &named.index, Vote: &named.term,
		}
		fixture.Equal(t, n.nodes[4].core.grantVoteAsRemoved(m), want, "a candidate that names",
			named,
			"has the vote")
	}
	delete(n.nodes, 1)
	n.wire = nil
	n.heal(60)
	if next := n.leader(); next != 2 && next != 3 {
		t.Fatalf("node %d leads", next)
	}
	n.writeAndDeliver(n.leader(), 1)
	n.nodes[2].expectVoters(1, 2, 3)
}

// I16: a configuration is left before the next one is entered, on followers too.
func TestJointConfigurationsDoNotOverlap(t *testing.T) {
	n := nodesAfterFirstWrite(t, 5, nil)
	m := n.nodes[1]
	var seen [][]string
	note := func() {
		for id := uint64(1); id <= 3; id++ {
			g := showGroup(n.nodes[id].core.Group())
			if i := int(id) - 1; len(seen[i]) == 0 || seen[i][len(seen[i])-1] != g {
				seen[i] = append(seen[i], g)
			}
		}
	}
	seen = make([][]string, 3)
	for _, change := range [][]int{{-5}, {-4, 5}, {4, -5}, {-4}} {
		for {
			note()
			if _, err := m.changeGroup(nil, change...); err == nil {
				break
			} else if !errors.Is(err, refusal.ErrReconfiguring) {
				t.Fatal(err)
			}
			if !n.deliver(1, nil) {
				n.tick(1, 0)
			}
		}
	}
	for n.deliver(1, nil) {
		note()
	}
	want := "1 2 3 4 5|1 2 3 4, and until all know it also 1 2 3 4 5|1 2 3 4|1 2 3 5, and until all know it also 1 2 3 4|1 2 3 5|" +
		"1 2 3 4, and until all know it also 1 2 3 5|1 2 3 4|1 2 3, and until all know it also 1 2 3 4|1 2 3"
	for i, list := range seen {
		fixture.Equal(t, strings.Join(list, "|"), want, "node", i+1, "saw")
	}
}

// A leader that gets a message of another leader in its own view stops it: neither follows the
// other, and nothing changes (I2).
func TestSecondLeaderOfAViewIsRefused(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	for _, typ := range []raftpb.MessageType{raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap} {
		for _, to := range []uint64{1, 3} {
			expectForged(t, n.nodes[to], &Message{
				Type: typ.Enum(), From: proto.Uint64(2), To: &to,
				Term: proto.Uint64(n.nodes[1].core.Role().View),
			})
		}
	}
}

// A transfer that began late may still be under way in raft when the core's own timeout for it has
// passed. Transactions sequenced then would be lost with the leadership.
func TestNothingIsSequencedDuringTransfer(t *testing.T) {
	n := threeNodes(t)
	n.writeAndDeliver(1, 3)
	n.partitionNode(1)
	n.writeAndDeliver(1, 1)
	leader := n.nodes[1].core
	leader.Transfer(3)
	n.tick(ElectionTick/2, 1)
	clear(n.cut)
	n.cutOff([]uint64{1}, []uint64{3})
	busy := false
	for range ElectionTick {
		n.tick(1, 1)
		if !leader.IsLeader() || leader.rawNode.BasicStatus().LeadTransferee == 0 {
			continue
		}
		busy = true
		if leader.Role().Serving {
			t.Fatalf("%s: serves while raft hands over", describe(leader))
		}
	}
	if !busy {
		t.Error("raft never handed over")
	}
}
