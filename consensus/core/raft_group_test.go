package core

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"concordat/tests/fixture"
)

// Facts about the raft library: configurations, and snapshots as pointers.

func TestS2LeavingAJointConfigurationTakesAnIndexOfItsOwn(t *testing.T) {
	b := newBare(t, []uint64{1}, nil).lead()
	fixture.Check(t, b.rn.ProposeConfChange(jointChange(nil)))
	b.drain()
	last := b.entries[len(b.entries)-1]
	if len(b.entries) != 3 || last.GetType() != raftpb.EntryConfChangeV2 ||
		len(last.GetData()) != 0 {
		t.Errorf("nobody proposed the last of these: %v", b.entries)
	}
}

func jointChange(context []byte) *raftpb.ConfChangeV2 {
	return &raftpb.ConfChangeV2{
		Transition: raftpb.ConfChangeTransitionJointImplicit.Enum(), Context: context,
		Changes: []*raftpb.ConfChangeSingle{{
			Type: raftpb.ConfChangeAddLearnerNode.Enum(), NodeId: proto.Uint64(2),
		}},
	}
}

func TestS3ARefusedConfigurationChangeBecomesEmptyWithoutAnError(t *testing.T) {
	b := newBare(t, []uint64{1}, nil)
	b.lead()
	b.lazy = true // so that the first change stays pending
	for _, context := range []string{"TX-A", "TX-B"} {
		fixture.Check(t, b.rn.ProposeConfChange(jointChange([]byte(context))), context)
		b.drain()
	}
	last := b.entries[len(b.entries)-1]
	if last.GetType() != raftpb.EntryNormal || len(last.GetData()) != 0 {
		t.Errorf("the second change is %v", last)
	}
}

func TestS4AContextSurvivesTheLog(t *testing.T) {
	b := newBare(t, []uint64{1}, nil).lead()
	fixture.Check(t, b.rn.ProposeConfChange(jointChange([]byte("segment"))))
	b.drain()
	var cc raftpb.ConfChangeV2
	if err := proto.Unmarshal(b.entries[1].GetData(), &cc); err != nil ||
		string(cc.GetContext()) != "segment" {
		t.Errorf("%v, %v", &cc, err)
	}
}

// Raft reserves the place of a configuration change before it checks its size. So a change that was
// refused for its size blocks the next one for a while. After one refusal a second attempt may have
// another result.
func TestS6AChangeRefusedForItsSizeBlocksTheNext(t *testing.T) {
	b := newBare(t, []uint64{1}, func(c *raft.Config) { c.MaxUncommittedEntriesSize = 20 }).lead()
	b.slow = true
	fixture.Check(t, b.rn.Propose(make([]byte, 12)))
	b.drain()
	if err := b.rn.ProposeConfChange(jointChange(make([]byte, 40))); !errors.Is(err,
		raft.ErrProposalDropped) {
		t.Fatalf("the large change: %v", err)
	}
	b.slow = false
	b.write()
	b.drain() // all is applied and there is enough space
	fixture.Check(t, b.rn.ProposeConfChange(jointChange([]byte("TX"))))
	b.drain()
	if last := b.entries[len(b.entries)-1]; last.GetType() != raftpb.EntryNormal ||
		len(last.GetData()) != 0 {
		t.Fatalf("the next change is %v: the place it waits for is free", last)
	}
	fixture.Check(t, b.rn.ProposeConfChange(jointChange([]byte("TX"))))
	b.drain()
	if n := len(b.entries); b.entries[n-2].GetType() != raftpb.EntryConfChangeV2 ||
		b.entries[n-1].GetType() != raftpb.EntryConfChangeV2 {
		t.Errorf("once something else took the place: %v", b.entries[n-2:])
	}
}

// A snapshot that does not name its receiver is silently ignored. The leader then sends the
// receiver nothing at all until it is told the result of the snapshot.
func TestS9ASnapshotThatDoesNotNameItsReceiverIsIgnored(t *testing.T) {
	g := group{1: newBare(t, []uint64{1}, nil).lead(), 2: newBare(t, nil, func(c *raft.Config) {
		c.ID = 2
	})}
	leader, joiner := g[1], g[2]
	for range 3 {
		fixture.Check(t, leader.rn.Propose([]byte("segment")))
	}
	leader.drain()
	leader.snapshot(5, 1)
	fixture.Check(t, leader.rn.ProposeConfChange(jointChange(nil)))
	leader.drain()
	for range 30 {
		g.deliver(1, 2)
		leader.rn.Tick()
	}
	if p := leader.rn.Status().Progress[2]; p.State != tracker.StateSnapshot ||
		joiner.rn.BasicStatus().GetCommit() != 1 {
		t.Fatalf("the leader: %v; the joiner committed up to %d", &p,
			joiner.rn.BasicStatus().GetCommit())
	}
	leader.snapshot(7, 1, 2)
	leader.rn.ReportSnapshot(2, raft.SnapshotFailure)
	leader.rn.Tick()
	g.deliver(1, 2)
	if p := leader.rn.Status().Progress[2]; p.State != tracker.StateReplicate ||
		joiner.rn.BasicStatus().GetCommit() != leader.rn.BasicStatus().GetCommit() {
		t.Errorf("the leader: %v; the joiner committed up to %d", &p,
			joiner.rn.BasicStatus().GetCommit())
	}
}

// snapshot compacts the log up to an index, into a snapshot for some nodes.
func (b *bareRaft) snapshot(index uint64, first uint64, learners ...uint64) {
	b.t.Helper()
	fixture.Must(b.store.CreateSnapshot(index,
		&raftpb.ConfState{Voters: []uint64{first}, Learners: learners}, nil))(b.t)
	fixture.Check(b.t, b.store.Compact(index))
}

func TestS11AnEmptyConfigurationIsNeverPromotable(t *testing.T) {
	b := newBare(t, nil, nil)
	_ = b.rn.Campaign()
	b.drain()
	if b.rn.BasicStatus().RaftState == raft.StateLeader {
		t.Error("a node without a configuration leads")
	}
}

func TestS16NoElectionWhileAConfigurationChangeIsNotApplied(t *testing.T) {
	b := newBare(t, []uint64{1}, nil).lead()
	b.lazy = true
	fixture.Check(t, b.rn.ProposeConfChange(jointChange(nil)))
	b.drain()
	fixture.Check(t, b.rn.Step(&Message{
		Type: raftpb.MsgHeartbeat.Enum(), From: proto.Uint64(9), To: proto.Uint64(1),
		Term: proto.Uint64(5), Commit: proto.Uint64(0),
	}))
	_ = b.rn.Campaign()
	b.drain()
	if b.rn.BasicStatus().RaftState == raft.StateLeader {
		t.Fatal("it leads with a change not applied")
	}
	b.lazy = false
	b.apply()
	b.drain()
	_ = b.rn.Campaign()
	b.drain()
	if b.rn.BasicStatus().RaftState == raft.StateFollower {
		t.Error("it does not campaign once the change is applied")
	}
}
