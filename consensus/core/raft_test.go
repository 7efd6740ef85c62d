package core

import (
	"crypto/rand"
	mrand "math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"concordat/tests/fixture"
)

// The tests in this file and in raft_*_test.go are about the raft library alone. They check the
// facts that DESIGN.md numbers and the core depends on, and fail when an upgrade changes one.

// bareRaft is one raft node on a memory store. The test does the work of the storage threads.
type bareRaft struct {
	t       *testing.T
	id      uint64
	rn      *raft.RawNode
	store   *swappableStorage
	appends []*Message
	entries []*raftpb.Entry // all seen in Ready
	applied []*raftpb.Entry
	slow    bool // the disk delays its answers
	lazy    bool // the apply thread delays its answers
	applies []*Message
	sent    []*Message // to peers
}

// swappableStorage lets a test replace the log of a running node.
type swappableStorage struct{ *raft.MemoryStorage }

func newBare(t *testing.T, voters []uint64, change func(*raft.Config)) *bareRaft {
	t.Helper()
	b := &bareRaft{t: t, id: 1, store: &swappableStorage{raft.NewMemoryStorage()}}
	fixture.Check(t, b.store.ApplySnapshot(&raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
		Index: proto.Uint64(1), Term: proto.Uint64(1), ConfState: &raftpb.ConfState{Voters: voters},
	}}))
	fixture.Check(t, b.store.SetHardState(&raftpb.HardState{
		Term: proto.Uint64(1), Vote: proto.Uint64(0), Commit: proto.Uint64(1),
	}))
	cfg := &raft.Config{
		ID: 1, ElectionTick: 10, HeartbeatTick: 1, Storage: b.store, Logger: raftLogger{},
		MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 16,
		CheckQuorum: true, PreVote: true, AsyncStorageWrites: true, DisableProposalForwarding: true,
	}
	if change != nil {
		change(cfg)
	}
	rn := fixture.Must(raft.NewRawNode(cfg))(t)
	b.rn, b.id = rn, cfg.ID
	return b
}

func (b *bareRaft) drain() {
	for b.rn.HasReady() {
		rd := b.rn.Ready()
		b.entries = append(b.entries, rd.Entries...)
		for _, m := range rd.Messages {
			switch m.GetTo() {
			case raft.LocalAppendThread:
				b.appends = append(b.appends, m)
			case raft.LocalApplyThread:
				b.applied = append(b.applied, m.GetEntries()...)
				b.applies = append(b.applies, m)
			default:
				b.sent = append(b.sent, m)
			}
		}
		if !b.lazy {
			b.apply()
		}
		if !b.slow {
			b.write()
		}
	}
}

// write does the work of the disk.

func (b *bareRaft) write() {
	for len(b.appends) > 0 {
		m := b.appends[0]
		b.appends = b.appends[1:]
		if m.GetSnapshot() != nil {
			fixture.Check(b.t, b.store.ApplySnapshot(m.GetSnapshot()))
		}
		fixture.Check(b.t, b.store.Append(m.GetEntries()))
		b.answer(m)
	}
}

func (b *bareRaft) apply() {
	for len(b.applies) > 0 {
		m := b.applies[0]
		b.applies = b.applies[1:]
		for _, e := range m.GetEntries() {
			if e.GetType() == raftpb.EntryConfChangeV2 {
				var cc raftpb.ConfChangeV2
				fixture.Check(b.t, proto.Unmarshal(e.GetData(), &cc))
				b.rn.ApplyConfChange(&cc)
			}
		}
		b.answer(m)
	}
}

func (b *bareRaft) answer(m *Message) {
	for _, r := range m.GetResponses() {
		if r.GetTo() != b.id {
			b.sent = append(b.sent, r)
		} else if err := b.rn.Step(r); err != nil {
			b.t.Fatal(err)
		}
	}
}

func (b *bareRaft) lead() *bareRaft {
	b.t.Helper()
	fixture.Check(b.t, b.rn.Campaign())
	b.drain()
	if b.rn.BasicStatus().RaftState != raft.StateLeader {
		b.t.Fatal("a lone node does not lead at once")
	}
	return b
}

// last returns the last sent message of a type to a peer; nil for none.
func (b *bareRaft) last(typ raftpb.MessageType, to uint64) (found *Message) {
	for _, m := range b.sent {
		if m.GetType() == typ && m.GetTo() == to {
			found = m
		}
	}
	return found
}

// group has several of them. Their messages stay in sent until a test delivers them.
type group map[uint64]*bareRaft

func newGroup(t *testing.T, ids ...uint64) group {
	g := group{}
	for _, id := range ids {
		g[id] = newBare(t, ids, func(c *raft.Config) { c.ID = id })
	}
	return g
}

func (g group) pass(from, to uint64, m *Message) {
	m.From, m.To = &from, &to
	fixture.Check(g[to].t, g[to].rn.Step(m))
	g[to].drain()
}

// deliver delivers all messages between some of them, copied as over a connection, until there are
// no more, or until they repeat for ever. Other messages are lost.
func (g group) deliver(among ...uint64) {
	for round, busy := 0, true; busy && round < 20; round++ {
		busy = false
		for _, from := range among {
			g[from].drain()
			sent := g[from].sent
			g[from].sent = nil
			for _, m := range sent {
				if slices.Contains(among, m.GetTo()) {
					busy = true
					g.pass(from, m.GetTo(), proto.CloneOf(m))
				}
			}
		}
	}
}

// elect makes one lead with the votes of all others, and leaves its next messages in sent.
func (g group) elect(id uint64) {
	b := g[id]
	b.t.Helper()
	fixture.Check(b.t, b.rn.Campaign())
	b.drain()
	view := b.rn.BasicStatus().GetTerm() + 1
	for _, typ := range []raftpb.MessageType{raftpb.MsgPreVoteResp, raftpb.MsgVoteResp} {
		for from := range g {
			if from != id {
				g.pass(from, id, &Message{Type: typ.Enum(), Term: &view})
			}
		}
	}
	if s := b.rn.BasicStatus(); s.RaftState != raft.StateLeader || s.GetTerm() != view {
		b.t.Fatalf("node %d is %v in term %d", id, s.RaftState, s.GetTerm())
	}
}

func TestS1ElectionAppendsAnEmptyEntry(t *testing.T) {
	b := newBare(t, []uint64{1}, nil).lead()
	if len(b.entries) != 1 || b.entries[0].GetTerm() != 2 || b.entries[0].GetIndex() != 2 ||
		b.entries[0].GetData() != nil {
		t.Errorf("after the election: %v", b.entries)
	}
}

func TestS5AfterARefusalASmallerProposalIsTaken(t *testing.T) {
	b := newBare(t, []uint64{1}, func(c *raft.Config) { c.MaxUncommittedEntriesSize = 20 })
	b.lead()
	b.slow = true
	for _, p := range []struct {
		bytes int
		want  error
	}{{12, nil}, {12, raft.ErrProposalDropped}, {2, nil}} {
		fixture.Fails(t, b.rn.Propose(make([]byte, p.bytes)), p.want, p.bytes, "bytes")
		b.drain()
	}
}

func TestS7AProposalIsCopied(t *testing.T) {
	b := newBare(t, []uint64{1}, nil).lead()
	data := []byte("segment")
	fixture.Check(t, b.rn.Propose(data))
	data[0] = 'X' // segments reuse their buffer at once
	b.drain()
	fixture.Equal(t, string(b.entries[1].GetData()), "segment", "the log holds")
}

func TestS13ElectionJitterComesFromTheGlobalReader(t *testing.T) {
	before := rand.Reader
	defer func() { rand.Reader = before }()
	elections := func(seed byte) (ticks []int) {
		rand.Reader = mrand.NewChaCha8([32]byte{seed})
		for range 8 {
			b := newBare(t, []uint64{1}, nil)
			n := 0
			for b.rn.BasicStatus().RaftState != raft.StateLeader {
				b.rn.Tick()
				b.drain()
				n++
			}
			ticks = append(ticks, n)
		}
		return ticks
	}
	first, again, other := elections(1), elections(1), elections(2)
	same := true
	for i := range first {
		if first[i] != again[i] {
			t.Fatalf("the same source gives %v and %v", first, again)
		}
		same = same && first[i] == other[i]
	}
	if same {
		t.Error("another source gives the same jitter")
	}
}

// The library cannot report the end of the log, nor cut it. So the core counts the entries in
// Ready, and removes none that a leader did not overwrite. A new method here may change a decision.
func TestS12TheLibraryOffersNoMoreThanTheCoreWasBuiltOn(t *testing.T) {
	want := "Advance ApplyConfChange BasicStatus Bootstrap Campaign ForgetLeader HasReady Propose ProposeConfChange ReadIndex Ready " +
		"ReportSnapshot ReportUnreachable Status Step Tick TickQuiesced TransferLeader WithProgress"
	fixture.Equal(t, methods(reflect.TypeFor[*raft.RawNode]()), want, "a raft node offers")
	fixture.Equal(t, methods(reflect.TypeFor[raft.Storage]()),
		"Entries FirstIndex InitialState LastIndex Snapshot Term", "a store is asked for")
}

func methods(t reflect.Type) string {
	var names []string
	for i := range t.NumMethod() {
		names = append(names, t.Method(i).Name)
	}
	return strings.Join(names, " ")
}

// Ready, the messages and the log share each entry. So entries must never be modified, and a
// message that is not sent over a connection must be copied.
func TestS15AnEntryInReadyInAMessageAndInTheLogIsTheSame(t *testing.T) {
	g := newGroup(t, 1, 2, 3)
	g[1].slow = true // the log still holds the entry itself
	g.elect(1)
	first := g[1].entries[0]
	if m := g[1].last(raftpb.MsgApp, 2); len(m.GetEntries()) != 1 || m.GetEntries()[0] != first {
		t.Fatalf("the message carries %v", m)
	}
	first.Data = []byte("filled in later")
	g[1].sent = nil
	g.pass(3, 1, &Message{Type: raftpb.MsgHeartbeatResp.Enum(), Term: proto.Uint64(2)})
	g[1].drain()
	if m := g[1].last(raftpb.MsgApp, 3); len(m.GetEntries()) != 1 ||
		string(m.GetEntries()[0].GetData()) != "filled in later" {
		t.Errorf("sent again: %v", m)
	}
}
