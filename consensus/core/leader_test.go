package core

import (
	"testing"

	"concordat/ledger"
	"concordat/ledger/refusal"
	"concordat/tests/fixture"
)

func TestLeaderTracksPeerProgress(t *testing.T) {
	n := forgetful(t)
	n.partitionNode(3)
	n.writeAndDeliver(1, 1)
	n.tick(4, 0)
	want := []PeerStatus{{ID: 2, Match: 4}, {ID: 3, Match: 2, SilentTicks: 4}}
	if got := n.nodes[1].core.Peers(); len(got) != 2 || got[0] != want[0] || got[1] != want[1] {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := n.nodes[2].core.Peers(); got != nil {
		t.Errorf("a follower knows %+v", got)
	}
	advanceWithoutThird(t, n)
	if got := n.nodes[1].core.Peers(); len(got) != 2 || !got[1].Fetching || got[1].SilentTicks > 1 {
		t.Errorf("while one fetches: %+v", got)
	}
	n.nodes[1].core.Unreachable(2)
	n.write(1, 1)
	n.tick(2, 0)
	if got := n.nodes[1].core.Peers(); got[0].Match != n.nodes[1].core.Last().Seqno {
		t.Errorf("it was out of reach once: %+v", got)
	}
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

// A client that waits for a transaction is notified, on any node, when it is committed, dropped or
// rolled back.
func TestWaitersAreNotified(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	leader, follower := n.nodes[1], n.nodes[2]
	id := fixture.Must(leader.submit("m", "k", "v", Request{}))(t)
	for follower.core.TxStatus(id) == StatusUnknown {
		n.deliver(1, nil)
	}
	at, there := leader.core.Watch(id), follower.core.Watch(id)
	if at == nil || there == nil || isClosed(at) || isClosed(there) {
		t.Fatal("nothing is to be waited for")
	}
	n.run()
	if !isClosed(at) || !isClosed(there) || leader.core.Watch(id) != nil {
		t.Errorf("committed: the leader says so: %v, the follower: %v",
			isClosed(at), isClosed(there))
	}
	n.partitionNode(1)
	inLog := fixture.Must(leader.submit("m", "k", "v", Request{}))(t)
	n.settle()
	leader.held["sign"] = true
	n.write(1, 1)
	rolled, dropped := leader.core.Watch(inLog), leader.core.Watch(leader.core.Last())
	n.electOther(t)
	n.tick(25, 1)
	if isClosed(rolled) || !isClosed(dropped) {
		t.Errorf("without authority: what is in the log is given up: %v, what is not: %v",
			isClosed(rolled), isClosed(dropped))
	}
	n.heal(3)
	if !isClosed(rolled) || leader.core.TxStatus(inLog) != StatusInvalid {
		t.Errorf("rolled back: told: %v, and it is %s", isClosed(rolled),
			leader.core.TxStatus(inLog))
	}
}

// There is no root over dropped transactions.
func TestRootOverDiscardedEntriesFails(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	m := n.nodes[1]
	n.partitionNode(1)
	m.held["sign"] = true
	n.write(1, 1)
	told, ok := 0, true
	m.core.RootAt(func(_ ledger.Digest, good bool) { told, ok = told+1, good })
	if told != 0 {
		t.Fatal("it knows the root of what is not signed yet")
	}
	n.tick(25, 1)
	if told != 1 || ok {
		t.Errorf("told %d times, ok %v", told, ok)
	}
	m.core.RootAt(func(root ledger.Digest, good bool) {
		told, ok = told+1, good && root == m.core.tip.Root()
	})
	if told != 2 || !ok {
		t.Errorf("a follower's own: told %d times, ok %v", told, ok)
	}
}

// When a node stops or hands over, its open segment is closed at once, whatever the policy says,
// and committed.
func TestDrainAndTransferCommitTheOpenSegment(t *testing.T) {
	for name, end := range map[string]func(*Core){"it stops": (*Core).Drain,
		"it hands over": func(c *Core) {
			c.Transfer(0)
		}} {
		t.Run(name, func(t *testing.T) {
			n := nodesAfterFirstWrite(t, 3, func(c *Config) { c.SigRate, c.SigBurst = 0.001, 1 })
			m := n.nodes[1]
			id := fixture.Must(m.submit("m", "k", "v", Request{}))(t)
			n.settle()
			if m.core.currentSegment().count != 1 {
				t.Fatal("it does not wait for a token")
			}
			end(m.core)
			if _, err := m.submit("m", "k", "v", Request{}); err != refusal.ErrNotPrimary {
				t.Errorf("it goes on: %v", err)
			}
			n.run()
			n.tick(2, 0)
			if s := m.core.TxStatus(id); s != StatusCommitted || !m.core.AllCommitted() &&
				m.core.IsLeader() {
				t.Errorf("%v is %s; %s", id, s, describe(m.core))
			}
			fixture.Equal(t, m.core.IsLeader(), name == "it stops", "it leads")
		})
	}
}

// A read that was sent to a former leader must be retried.
func TestReadsEndWithTheirLeader(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.partitionNode(1)
	said := map[uint64][]bool{}
	for _, id := range n.ids() {
		n.nodes[id].core.ReadIndex(func(_ ledger.Seqno, ok bool) {
			said[id] = append(said[id], ok)
		})
	}
	n.run()
	if len(said) != 0 {
		t.Fatalf("a leader that nobody confirms was believed: %v", said)
	}
	n.electOther(t)
	n.tick(25, 1)
	for _, id := range n.ids() {
		if len(said[id]) != 1 || said[id][0] {
			t.Errorf("node %d was told %v", id, said[id])
		}
	}
	n.heal(3)
	for _, id := range n.ids() {
		c := n.nodes[id].core
		c.ReadIndex(func(at ledger.Seqno, ok bool) {
			said[id] = append(said[id], ok && at == c.Committed().Seqno)
		})
	}
	n.run()
	for _, id := range n.ids() {
		if len(said[id]) != 2 || !said[id][1] {
			t.Errorf("node %d was told %v", id, said[id])
		}
	}
}

// A request that was lost with its leader is given up as soon as another one leads.
func TestAReadIsGivenUpWithItsLeader(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	var said []bool
	n.cut[[2]uint64{3, 1}] = true
	n.nodes[3].core.ReadIndex(func(_ ledger.Seqno, ok bool) { said = append(said, ok) })
	n.run()
	if len(said) != 0 {
		t.Fatalf("told %v", said)
	}
	n.nodes[1].core.Transfer(2)
	n.run()
	if n.leader() != 2 || len(said) != 1 || said[0] {
		t.Errorf("node %d leads; told %v", n.leader(), said)
	}
}

// A follower's read must not be older than any write that was committed before the read was
// requested, on any node.
func TestAReadSeesWhatWasCommittedBeforeIt(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	follower := n.nodes[3]
	for range 10 {
		n.cut[[2]uint64{1, 3}] = true // it gets no messages
		n.writeAndDeliver(1, 1)
		committed := n.nodes[1].core.Committed().Seqno
		clear(n.cut)
		var at ledger.Seqno
		follower.core.ReadIndex(func(s ledger.Seqno, ok bool) {
			if ok {
				at = s
			}
		})
		n.tick(3, 0)
		if at < committed || follower.core.Committed().Seqno < at {
			t.Fatalf("%d was committed; the read looks at %d, and the node is at %d", committed, at,
				follower.core.Committed().Seqno)
		}
	}
}

// The entry of an election commits entries of an earlier view, while node 3 has a signature
// transaction of a view between them on its disk. A recovery after a loss of power would prefer
// that disk. So no client sees the commit before the first signature transaction of the present
// view is on the disks of a majority.
func TestElectionCommitIsPublishedAfterFirstSignature(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.tick(2, 0)
	n.partitionNode(1)
	paid := fixture.Must(n.nodes[1].submit("m", "paid", "yes", Request{}))(t)
	n.run()
	if !n.elect(3, []uint64{2, 3}, 60, isVote) {
		t.Fatal("node 3 is not elected")
	}
	n.settle() // its first signature transaction is on its own disk
	n.wire = nil
	clear(n.cut)
	n.partitionNode(3)
	first := n.nodes[1]
	first.held["sign"] = true
	reached := func() bool { return first.core.GroupCommit().Covers(paid.Seqno) }
	n.elect(1, []uint64{1, 2}, 200, func(*Message) bool { return !reached() })
	for i := 0; i < 20 && !reached(); i++ {
		n.tick(1, 0)
	}
	if !reached() || !first.core.IsLeader() {
		t.Fatalf("node 1 does not lead, or raft does not commit: %s", describe(first.core))
	}
	told := first.core.Watch(paid)
	if s := first.core.TxStatus(paid); s != StatusPending || told == nil ||
		first.core.Committed().Seqno >= paid.Seqno {
		t.Errorf("the payment is %s, committed up to %v", s, first.core.Committed())
	}
	delete(first.held, "sign")
	n.tick(3, 0)
	for _, id := range []uint64{1, 2} {
		if s := n.nodes[id].core.TxStatus(paid); s != StatusCommitted {
			t.Errorf("at node %d the payment is %s after the first signature", id, s)
		}
	}
}
