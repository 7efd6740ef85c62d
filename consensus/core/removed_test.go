package core

import (
	"fmt"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"concordat/ledger"
	"concordat/tests/fixture"
)

func isVote(m *Message) bool {
	switch m.GetType() {
	case raftpb.MsgVote, raftpb.MsgVoteResp, raftpb.MsgPreVote, raftpb.MsgPreVoteResp:
		return true
	}
	return false
}

// isolate cuts a node off from all others.
func (n *network) isolate(id uint64) {
	for _, x := range []uint64{1, 2, 3, 4, 5} {
		if x != id {
			n.cut[[2]uint64{x, id}], n.cut[[2]uint64{id, x}] = true, true
		}
	}
}

// elect lets time pass on some nodes until the given one leads. It delivers only messages that want
// accepts.
func (n *network) elect(id uint64, among []uint64, ticks int, want func(*Message) bool) bool {
	c := n.nodes[id].core
	for i := 0; i < ticks && !c.IsLeader(); i++ {
		for _, x := range among {
			m := n.nodes[x]
			m.now += 1e8
			m.core.Tick(m.now)
		}
		if i >= 2*ticks/5 {
			c.Campaign()
		}
		for !c.IsLeader() && n.deliver(1, want) {
		}
	}
	return c.IsLeader()
}

// removedNodeScenario builds this case: node 4 replaced node 2 and leads. Nodes 2 and 4 know that
// the transaction paid is committed, which node 4 committed with node 1 and the leaving node 2.
// Node 3 was elected by node 2 before that, in an earlier view, and does not know the end of the
// change. Only messages were lost.
func removedNodeScenario(t *testing.T) (n *network, paid ledger.TxID) {
	n = nodesAfterFirstWrite(t, 3, nil)
	n.tick(2, 0)
	for _, id := range []uint64{4, 5} {
		fixture.Check(t, n.join(id, 1, nil))
	}
	n.isolate(2)
	n.isolate(5)
	n.nodes[1].mustChange(t, -2, 4)
	n.settle()
	news := func(m *Message) bool {
		return m.GetTo() == 3 && m.GetFrom() == 1 &&
			n.nodes[3].core.log.lastIndex() < n.nodes[1].core.log.lastIndex() || m.GetTo() == 1
	}
	for !n.nodes[1].core.Group().Joint() {
		if !n.deliver(1, news) {
			t.Fatal("the change is not committed")
		}
	}
	n.isolate(3)
	n.wire = nil
	paid = fixture.Must(n.nodes[1].submit("m", "paid", "yes", Request{}))(t)
	n.tick(2, 0)
	n.electAndIsolate(t, 3, 2)
	n.takesOver(t, 4)
	if s := n.nodes[4].core.TxStatus(paid); s != StatusCommitted ||
		n.nodes[2].core.removedBy.index == 0 {
		t.Fatalf("the payment is %s, node 2 left with %+v", s, n.nodes[2].core.removedBy)
	}
	return n, paid
}

// electAndIsolate elects a node with one voter, and cuts it off before it can send more.
func (n *network) electAndIsolate(t *testing.T, id, voter uint64) {
	t.Helper()
	clear(n.cut)
	for _, x := range []uint64{1, 4, 5} {
		n.isolate(x)
	}
	if !n.elect(id, []uint64{id, voter}, 60, isVote) {
		t.Fatalf("%d is not elected", id)
	}
	n.wire = nil
	clear(n.cut)
	n.isolate(id)
	n.isolate(5)
}

// takesOver lets a node lead nodes 1 and 2. Node 2 learns what is committed, node 1 does not.
func (n *network) takesOver(t *testing.T, id uint64) {
	t.Helper()
	for i := 0; i < 20 && n.nodes[1].core.IsLeader(); i++ {
		m := n.nodes[1]
		m.now += 1e8
		m.core.Tick(m.now)
		for n.nodes[1].core.IsLeader() && n.deliver(1, func(m *Message) bool {
			return m.GetTo() != id
		}) {
		}
	}
	n.wire = nil
	for range 25 { // node 3 gets no messages
		n.nodes[3].now += 1e8
		n.nodes[3].core.Tick(n.nodes[3].now)
	}
	if !n.elect(id, nil, 4, isVote) {
		t.Fatalf("%d does not take over", id)
	}
	unaware := func(m *Message) bool { return m.GetTo() != 1 || m.GetCommit() <= 3 }
	for i := 0; i < 5 && n.nodes[2].core.removedBy.index == 0; i++ {
		for n.nodes[2].core.removedBy.index == 0 && n.deliver(1, unaware) {
		}
		n.nodes[id].now += 1e8
		n.nodes[id].core.Tick(n.nodes[id].now)
	}
	n.wire = nil
	clear(n.cut)
}

// A node that has left cannot help to overwrite entries that were committed after it. Node 3 is not
// elected while the leader is away, and the others go on.
func TestCommittedEntriesSurviveVotesOfRemovedNodes(t *testing.T) {
	n, paid := removedNodeScenario(t)
	n.isolate(4)
	n.isolate(5)
	n.elect(3, []uint64{1, 2, 3}, 40, nil)
	n.tick(60, 0)
	if n.leader() == 0 {
		t.Error("nobody leads, though most of the group is there")
	}
	for _, id := range []uint64{1, 3} {
		fixture.Equal(t, n.nodes[id].core.TxStatus(paid), StatusCommitted,
			"at node", id, "the payment")
	}
}

// It does not make a second leader of the view in which node 4 leads either. Entries of both would
// have the same nonces.
func TestRemovedNodesElectNoSecondLeader(t *testing.T) {
	n, _ := removedNodeScenario(t)
	n.isolate(5)
	n.cutOff([]uint64{2, 3}, []uint64{1, 4})
	n.nodes[3].core.Campaign()
	if n.elect(3, []uint64{2, 3}, 30, nil) {
		t.Error("node 3 leads with the vote of a node that is not part of the group")
	}
	for range 4 { // the network compares the entries of both
		for _, id := range []uint64{3, 4} {
			if n.nodes[id].core.IsLeader() {
				_, _ = n.nodes[id].submit("m", "secret", fmt.Sprint("of ", id), Request{})
			}
			n.settle()
		}
	}
	n.heal(60)
	if n.leader() == 0 {
		t.Error("nobody leads after all are back")
	}
}
