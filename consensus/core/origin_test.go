package core

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// A node may join at a point that only the entry of a later election committed. The leader of the
// point's own view has not committed it then, and may still send heartbeats.
func TestAJoinedNodeWaitsUntilItsOriginIsConfirmed(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	n.writeAndDeliver(1, 2)
	origin, _ := n.nodes[1].core.Descriptor()
	fixture.Check(t, n.join(4, 1, nil))
	c := n.nodes[4].core
	heartbeat := func(commit uint64) {
		fixture.Check(t, c.Step(&Message{
			Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(1)), To: new(uint64(4)),
			Term: &origin.Last.View, Commit: &commit,
		}))
	}
	heartbeat(origin.Index - 1)
	fixture.Equal(t, c.Role().Leader, 1, "its leader")
	fixture.Equal(t, c.Committed(), ledger.TxID{}, "before the leader has committed the origin")
	fixture.Equal(t, c.TxStatus(origin.Last), StatusPending)
	heartbeat(origin.Index) // an idle service commits nothing more
	fixture.Equal(t, c.Committed(), origin.Last)
}
