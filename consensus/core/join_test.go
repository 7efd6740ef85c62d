package core

import (
	"testing"

	"concordat/tests/fixture"
)

// advanceWithoutThird lets the first two nodes go on without the third, until it needs entries that
// they no longer have, and delivers the offer to it.
func advanceWithoutThird(t *testing.T, n *network) {
	t.Helper()
	n.partitionNode(3)
	for range 5 {
		n.writeAndDeliver(1, 1)
	}
	n.heal(2)
	n.nodes[3].expectFetch()
}

// shrinkLog lowers what the log retains.
func shrinkLog(c *Config) { c.TailBytes, c.MaxLogSegments = 1, 2 }

func forgetful(t *testing.T) *network {
	return nodesAfterFirstWrite(t, 3, shrinkLog)
}

// A node lags while its verifiers still check entries that raft has committed. It fetches from its
// own commit point on, and the results of the verifiers come late.
func TestFetchWithUnverifiedEntries(t *testing.T) {
	n := forgetful(t)
	m := n.nodes[3]
	m.held["verify"] = true
	n.writeAndDeliver(1, 3)
	n.tick(1, 0)
	if c := m.core; c.Committed().Seqno != 2 || c.rawNode.BasicStatus().GetCommit() <=
		c.commitIndex {
		t.Fatal(describe(c))
	}
	advanceWithoutThird(t, n)
	fixture.Equal(t, m.fetch.From, 3, "it fetches from")
	fixture.Check(t, n.install(3))
	delete(m.held, "verify")
	n.tick(3, 0)
	n.agree(t)
}

// Entries that arrive during a fetch make it stale: it is dropped, and nothing is lost.
func TestStaleFetchIsDropped(t *testing.T) {
	n := forgetful(t)
	advanceWithoutThird(t, n)
	m := n.nodes[3]
	f := m.fetch
	entries := n.nodes[1].files.read(f.From, f.To.Last.Seqno)
	fixture.Check(t, m.core.Install(f, entries))
	fixture.Fails(t, m.core.Install(f, entries), ErrStale, "installed twice")
	m.core.FetchFailed(f)
	n.tick(3, 0)
	n.agree(t)
	n.writeAndDeliver(1, 2)
	n.agree(t)
}

// A starting point may lie within a change of the group. The node that starts there leaves the
// joint configuration together with the others.
func TestAStartingPointInAJointConfiguration(t *testing.T) {
	for _, how := range []string{"fetches", "joins"} {
		t.Run(how, func(t *testing.T) {
			n := forgetful(t)
			leader := n.nodes[1]
			n.partitionNode(3)
			for range 4 {
				n.writeAndDeliver(1, 1)
			}
			leader.mustChange(t, 4, 5)
			n.run() // 4 and 5 are missing: the change cannot end
			if g := leader.core.Group(); !g.Joint() {
				t.Fatalf("the group is %v", g)
			}
			if how == "joins" {
				for _, id := range []uint64{4, 5} {
					fixture.Check(t, n.join(id, 1, nil))
				}
				if g := n.nodes[4].core.Group(); !g.Joint() || !g.Has(5) {
					t.Errorf("it starts in %v", g)
				}
				n.tick(2, 0)
			}
			n.heal(2)
			n.nodes[3].expectFetch()
			fixture.Check(t, n.install(3))
			if how == "fetches" {
				if g := n.nodes[3].core.Group(); !g.Joint() || !g.Has(5) {
					t.Errorf("it goes on in %v", g)
				}
				for _, id := range []uint64{4, 5} {
					fixture.Check(t, n.join(id, 3, nil))
				}
			}
			n.tick(3, 0)
			n.write(1, 1)
			n.tick(2, 0)
			n.agree(t)
			for _, m := range n.nodes {
				m.expectVoters(1, 2, 3, 4, 5)
			}
		})
	}
}

// A node that entered later may lead, and then lacks the beginning of raft's log. A member that
// needs entries from before its starting point gets one, too.
func TestALeaderThatJoinedHelpsOneThatIsBehind(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.partitionNode(3)
	n.writeAndDeliver(1, 3)
	n.joinFourth(t)
	n.cutOff([]uint64{3}, []uint64{4})
	n.nodes[1].mustChange(t, 4)
	n.run()
	n.nodes[1].core.Transfer(4)
	n.tick(2, 0)
	if n.leader() != 4 {
		t.Fatalf("node %d leads", n.leader())
	}
	n.heal(3)
	if f := n.nodes[3].fetch; f == nil || f.Peer != 4 {
		t.Fatalf("to fetch: %+v", f)
	}
	fixture.Check(t, n.install(3))
	n.write(4, 1)
	n.tick(3, 0)
	n.agree(t)
	fixture.Equal(t, n.leader(), 4, "the leader")
}
