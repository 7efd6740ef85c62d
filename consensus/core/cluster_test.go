package core

import (
	"fmt"
	"slices"
	"testing"

	"concordat/tests/fixture"
)

// threeNodes starts three nodes. The first leads, and every request of a core is carried out at
// once.
func threeNodes(t *testing.T) *network { return nodes(t, 3, nil) }

func nodes(t testing.TB, count uint64, change func(*Config)) *network {
	t.Helper()
	n := newNetwork(t)
	var voters []uint64
	for id := uint64(1); id <= count; id++ {
		voters = append(voters, id)
	}
	for _, id := range voters {
		n.add(id, func(c *Config) {
			c.Voters = voters
			if change != nil {
				change(c)
			}
		})
	}
	n.nodes[1].core.Campaign()
	n.run()
	if n.leader() != 1 {
		t.Fatalf("node %d leads", n.leader())
	}
	return n
}

func (n *network) write(id uint64, count int) {
	n.t.Helper()
	for i := range count {
		fixture.Must(n.nodes[id].submit("m", fmt.Sprint(i), "by", Request{}))(n.t)
		n.settle()
	}
}

func (n *network) agree(t *testing.T) {
	t.Helper()
	want := n.nodes[n.leader()].core
	for _, id := range n.ids() {
		if got := n.nodes[id].core; got.Committed() != want.Last() || got.Last() != want.Last() {
			t.Errorf("node %d: %s; the leader: %s", id, describe(got), describe(want))
		}
	}
}

func TestThreeNodesAgree(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.writeAndDeliver(1, 50)
	n.tick(1, 0)
	n.agree(t)
}

// The leader is cut off with transactions in every phase, and the others go on without it. When it
// comes back, it takes over their ledger.
func TestACutOffLeaderRollsBack(t *testing.T) {
	n := threeNodes(t)
	n.writeAndDeliver(1, 5)
	n.partitionNode(1)
	lost := fixture.Must(n.nodes[1].submit("m", "lost", "v", Request{}))(t)
	n.run() // in its own log, on its own disk
	n.nodes[1].held["sign"] = true
	n.write(1, 1)
	for range 100 {
		if n.tick(1, 0); n.leader() != 1 {
			break
		}
	}
	next := n.leader()
	if next <= 1 {
		t.Fatal("nobody else leads")
	}
	n.writeAndDeliver(next, 7)
	n.heal(20)
	fixture.Equal(t, n.nodes[1].core.TxStatus(lost), StatusInvalid, lost)
	n.agree(t)
	for _, id := range n.ids() {
		tx := n.nodes[id].store.Begin()
		if _, ok := tx.Map("m").Get([]byte("lost")); ok {
			t.Errorf("node %d has state that was rolled back", id)
		}
		tx.Release()
	}
}

// nodesAfterFirstWrite returns nodes that have made a first write.
func nodesAfterFirstWrite(t testing.TB, count uint64, change func(*Config)) *network {
	n := nodes(t, count, change)
	n.writeAndDeliver(1, 1)
	return n
}

// writeAndDeliver writes, and delivers all messages that follow.
func (n *network) writeAndDeliver(id uint64, count int) {
	n.t.Helper()
	n.write(id, count)
	n.run()
}

// partitionNode separates one node from the other two of the first three.
func (n *network) partitionNode(id uint64) {
	n.cutOff([]uint64{id}, []uint64{id%3 + 1, (id+1)%3 + 1})
}

// heal joins all nodes again, and lets time pass.
func (n *network) heal(ticks int) {
	clear(n.cut)
	n.tick(ticks, 0)
}

// expectVoters checks the voters, and that no change is under way.
func (m *member) expectVoters(voters ...uint64) {
	m.t.Helper()
	if g := m.core.Group(); g.Joint() || !slices.Equal(g.Voters, voters) {
		m.t.Errorf("node %d: the group is %v, want %v", m.id, g, voters)
	}
}

// expectFetch returns the fetch that a node must have asked for.
func (m *member) expectFetch() *Fetch {
	m.t.Helper()
	if m.fetch == nil {
		m.t.Fatalf("node %d has nothing to fetch", m.id)
	}
	return m.fetch
}
