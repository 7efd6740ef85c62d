package consensus_test

import (
	"bytes"
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"concordat/consensus"
	"concordat/tests/fixture"
)

// sampleMessages has about one of each kind.
func sampleMessages() []*consensus.Message {
	one, two, five := uint64(1), uint64(2), uint64(5)
	return []*consensus.Message{
		{Type: raftpb.MsgHeartbeat.Enum(), From: &one, To: &two, Term: &five, Commit: &five, Context: []byte("read 1")},
		{Type: raftpb.MsgPreVote.Enum(), From: &one, To: &two, Term: &five, Index: &five, LogTerm: &two},
		{Type: raftpb.MsgAppResp.Enum(), From: &one, To: &two, Term: &five, Index: &five, Reject: proto.Bool(true), RejectHint: &one},
		{Type: raftpb.MsgApp.Enum(), From: &one, To: &two, Term: &five, Entries: []*raftpb.Entry{
			{Term: &five, Index: &five},
			{Term: &five, Index: &five, Type: raftpb.EntryConfChangeV2.Enum(), Data: bytes.Repeat([]byte{7}, 1000)},
		}},
		{Type: raftpb.MsgSnap.Enum(), From: &one, To: &two, Term: &five, Snapshot: &raftpb.Snapshot{
			Data: []byte("descriptor"),
			Metadata: &raftpb.SnapshotMetadata{
				Index: &five, Term: &two, ConfState: &raftpb.ConfState{Voters: []uint64{1, 2}},
			},
		}},
	}
}

func TestMessagesSurviveTheWire(t *testing.T) {
	for _, m := range sampleMessages() {
		b := fixture.Must(consensus.MarshalMessage(m))(t)
		got, err := consensus.UnmarshalMessage(b)
		if err != nil || !proto.Equal(got, m) {
			t.Errorf("%v comes as %v: %v", m, got, err)
		}
		for cut := range b {
			if got, err := consensus.UnmarshalMessage(b[:cut]); err == nil && proto.Equal(got, m) {
				t.Errorf("%d of %d bytes of %v are enough", cut, len(b), m.GetType())
			}
		}
	}
}

func TestMessagesAreBounded(t *testing.T) {
	one := uint64(1)
	head := fixture.Must(consensus.MarshalMessage(&consensus.Message{
		Type: raftpb.MsgApp.Enum(), From: &one, To: &one,
	}))(t)
	field := func(n protowire.Number, b []byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(nil, n, protowire.BytesType), b)
	}
	for name, b := range map[string][]byte{
		"nothing":     {},
		"no receiver": head[:len(head)-2],
		"many entries": append(head,
			bytes.Repeat(field(7, nil), consensus.MaxMessageEntries+1)...),
		"a large snapshot": append(head, field(9, field(1, make([]byte, 5<<20)))...),
		"a snapshot in pieces": append(head,
			bytes.Repeat(field(9, field(1, make([]byte, 1<<20))), 5)...),
		"a large context":  append(head, field(12, make([]byte, 2000))...),
		"responses":        append(head, field(14, head)...),
		"an unknown field": append(head, field(15, nil)...),
		"half a field":     append(head, 7<<3|2, 200),
	} {
		if m, err := consensus.UnmarshalMessage(b); !errors.Is(err, consensus.ErrMessage) {
			t.Errorf("%s: %v, %v", name, m, err)
		}
	}
}

func FuzzUnmarshalMessage(f *testing.F) {
	for _, m := range sampleMessages() {
		b := fixture.Must(consensus.MarshalMessage(m))(f)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := consensus.UnmarshalMessage(b)
		if err != nil {
			fixture.Fails(t, err, consensus.ErrMessage, "an error of another kind")
			return
		}
		again := fixture.Must(consensus.MarshalMessage(m))(t)
		if got, err := consensus.UnmarshalMessage(again); err != nil || !proto.Equal(got, m) {
			t.Errorf("%v comes back as %v: %v", m, got, err)
		}
	})
}
