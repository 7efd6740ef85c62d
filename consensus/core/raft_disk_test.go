package core

import (
	"math"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"concordat/tests/fixture"
)

// Facts about the raft library: the log, and its disk.

// CCF does this, but it is not safe with this library: a follower removes entries that it has
// acknowledged, here because no signature covers them.
func TestS8CuttingAcknowledgedEntriesDivergesInSilence(t *testing.T) {
	g := newGroup(t, 1, 2, 3)
	g.elect(1)
	g.deliver(1, 2, 3)
	for _, tx := range []string{"2.4", "2.5"} {
		fixture.Check(t, g[1].rn.Propose([]byte(tx)))
		g[1].drain()
	}
	for _, id := range []uint64{2, 3} { // they acknowledge, and do not learn that it is committed
		for _, m := range g[1].sent {
			if m.GetTo() == id {
				g.pass(1, id, proto.CloneOf(m))
			}
		}
	}
	g[1].sent = nil
	for _, id := range []uint64{2, 3} {
		for _, m := range g[id].sent {
			g.pass(id, 1, proto.CloneOf(m))
		}
		g[id].sent = nil
		g[id].cut(2)
	}
	if c := g[1].rn.BasicStatus().GetCommit(); c != 4 {
		t.Fatalf("node 1 committed up to %d", c)
	}
	g.elect(2)
	for _, tx := range []string{"3.4", "3.5", "3.6"} {
		fixture.Check(t, g[2].rn.Propose([]byte(tx)))
	}
	g.deliver(2, 3)
	if c := g[2].rn.BasicStatus().GetCommit(); c != 6 {
		t.Fatalf("node 2 committed up to %d", c)
	}
	for range 30 { // all are connected again
		g[2].rn.Tick()
		g.deliver(1, 2, 3)
	}
	fixture.Equal(t, g[1].rn.BasicStatus().GetCommit(), 4, "node 1 committed up to")
	if a, b := string(g[1].applied[2].GetData()),
		string(g[2].applied[2].GetData()); a != "2.5" || b != "3.4" {
		t.Errorf("committed at index 4: %q at node 1 and %q at node 2", a, b)
	}
	if p := g[2].rn.Status().Progress[1]; p.Match != 4 || p.State != tracker.StateProbe {
		t.Errorf("node 2 believes of node 1: %v", &p)
	}
}

// cut removes everything after an index from the store. Raft was told that these entries are
// stable, and no longer has them.
func (b *bareRaft) cut(index uint64) {
	b.t.Helper()
	kept := fixture.Must(b.store.Entries(2, index+1, math.MaxUint64))(b.t)
	fresh := raft.NewMemoryStorage()
	_, cs, err := b.store.InitialState()
	fixture.Check(b.t, err)
	meta := &raftpb.SnapshotMetadata{Index: proto.Uint64(1), Term: proto.Uint64(1), ConfState: cs}
	fixture.Check(b.t, fresh.ApplySnapshot(&raftpb.Snapshot{Metadata: meta}))
	fixture.Check(b.t, fresh.Append(kept))
	b.store.MemoryStorage = fresh
}

// Raft returns the entries after a snapshot before it learns that the snapshot is in place. So the
// core gives raft a snapshot only when all entries up to it are here.
func TestS10EntriesBehindASnapshotDoNotWaitForIt(t *testing.T) {
	b := newBare(t, []uint64{1, 2}, nil)
	b.slow = true
	from2 := func(m *Message) {
		m.From, m.To, m.Term = proto.Uint64(2), proto.Uint64(1), proto.Uint64(2)
		fixture.Check(t, b.rn.Step(m))
		b.drain()
	}
	from2(&Message{Type: raftpb.MsgSnap.Enum(),
		Snapshot: &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
			Index: proto.Uint64(10), Term: proto.Uint64(2),
			ConfState: &raftpb.ConfState{Voters: []uint64{1, 2}},
		}}})
	from2(&Message{
		Type: raftpb.MsgApp.Enum(), Index: proto.Uint64(10), LogTerm: proto.Uint64(2),
		Commit: proto.Uint64(10),
		Entries: []*raftpb.Entry{{
			Index: proto.Uint64(11), Term: proto.Uint64(2), Data: []byte("segment"),
		}},
	})
	if last, err := b.store.LastIndex(); err != nil || last != 1 {
		t.Fatalf("the store ends at %d, %v", last, err)
	}
	if len(b.entries) != 1 || b.entries[0].GetIndex() != 11 {
		t.Errorf("Ready shows %v", b.entries)
	}
}

func TestS14AnAckForBytesTheNodeDoesNotHavePanics(t *testing.T) {
	b := newBare(t, []uint64{1, 2, 3}, nil)
	defer func() {
		if _, ok := recover().(*InvariantError); !ok {
			t.Error("a commit beyond the log is accepted: a node that lost its disk could answer for it")
		}
	}()
	_ = b.rn.Step(&Message{
		Type: raftpb.MsgHeartbeat.Enum(), From: proto.Uint64(2), To: proto.Uint64(1),
		Term: proto.Uint64(2), Commit: proto.Uint64(206),
	})
}

// The leader's own disk is slow, the other two are not.
func TestS17CommitIsKnownBeforeTheOwnDiskIsDone(t *testing.T) {
	b := newBare(t, []uint64{1, 2, 3}, nil)
	fixture.Check(t, b.rn.Campaign())
	b.drain()
	from2 := func(m *Message) {
		m.From, m.To = proto.Uint64(2), proto.Uint64(1)
		fixture.Check(t, b.rn.Step(m))
		b.drain()
	}
	from2(&Message{Type: raftpb.MsgPreVoteResp.Enum(), Term: proto.Uint64(2)})
	from2(&Message{Type: raftpb.MsgVoteResp.Enum(), Term: proto.Uint64(2)})
	if b.rn.BasicStatus().RaftState != raft.StateLeader {
		t.Fatal("it does not lead")
	}
	from2(&Message{Type: raftpb.MsgAppResp.Enum(), Term: proto.Uint64(2), Index: proto.Uint64(2)})
	b.slow = true
	fixture.Check(t, b.rn.Propose([]byte("segment")))
	b.drain()
	applied := len(b.applied)
	from2(&Message{Type: raftpb.MsgAppResp.Enum(), Term: proto.Uint64(2), Index: proto.Uint64(3)})
	if got := b.rn.BasicStatus().GetCommit(); got != 2 {
		t.Fatalf("committed %d with one of three", got)
	}
	fixture.Check(t, b.rn.Step(&Message{
		Type: raftpb.MsgAppResp.Enum(), From: proto.Uint64(3), To: proto.Uint64(1),
		Term: proto.Uint64(2), Index: proto.Uint64(3),
	}))
	b.drain()
	if got := b.rn.BasicStatus().GetCommit(); got != 3 || len(b.applied) != applied {
		t.Errorf("committed %d, %d more applied", got, len(b.applied)-applied)
	}
	b.slow = false
	b.write()
	b.drain()
	if len(b.applied) == applied {
		t.Error("it is not applied once the own disk is done")
	}
}
