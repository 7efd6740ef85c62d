package core

import (
	"bytes"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"concordat/ledger"
	"concordat/ledger/prefix"
	"concordat/tests/fixture"
)

// laggingFollower returns three nodes. The third needs entries that the leader no longer has. The
// pointer snapshot is on its way.
func laggingFollower(t *testing.T) (n *network, offer *Message) {
	n = forgetful(t)
	n.partitionNode(3)
	for range 5 {
		n.writeAndDeliver(1, 1)
	}
	clear(n.cut)
	n.nodes[1].core.Tick(0)
	for range 20 {
		n.settle()
		for _, m := range n.wire {
			if m.GetType() == raftpb.MsgSnap {
				return n, n.sent(raftpb.MsgSnap, 1, 3)
			}
		}
		n.deliver(1, nil)
	}
	t.Fatal("nothing is offered")
	return nil, nil
}

func TestForgedStartingPointsAreRefused(t *testing.T) {
	n, offer := laggingFollower(t)
	m := n.nodes[3]
	m.takeEffects()
	honest := fixture.Must(prefix.ParseDescriptor(offer.GetSnapshot().GetData()))(t)
	for name, change := range map[string]func(x *Message, d *Descriptor){
		"another index": func(x *Message, d *Descriptor) { d.Index++ },
		"another view":  func(x *Message, d *Descriptor) { *x.Snapshot.Metadata.Term = 1 },
		"of a view to come": func(x *Message, d *Descriptor) {
			d.Term = 7
			*x.Snapshot.Metadata.Term = 7
		},
		"without this node": func(x *Message, d *Descriptor) {
			d.Group.Voters = []uint64{1, 2}
			x.Snapshot.Metadata.ConfState.Voters = []uint64{1, 2}
		},
		"of another group": func(x *Message, d *Descriptor) {
			d.Group.Voters = []uint64{1, 2, 3, 4}
		},
		"of another group, at the other": func(x *Message, d *Descriptor) {
			x.Snapshot.Metadata.ConfState.Voters = []uint64{3}
		},
		"with learners": func(x *Message, d *Descriptor) {
			x.Snapshot.Metadata.ConfState.Learners = []uint64{4}
		},
		"without a group": func(x *Message, d *Descriptor) {
			x.Snapshot.Metadata.ConfState = nil
		},
		"a node that votes twice": func(x *Message, d *Descriptor) {
			d.Group.Voters = []uint64{1, 2, 3, 3}
			x.Snapshot.Metadata.ConfState.Voters = d.Group.Voters
		},
		"nobody votes": func(x *Message, d *Descriptor) {
			d.Group.Voters, d.Group.Outgoing = []uint64{0, 3}, nil
			x.Snapshot.Metadata.ConfState.Voters = d.Group.Voters
		},
		"before what is committed": func(x *Message, d *Descriptor) {
			d.Last = n.nodes[3].core.Committed()
			d.Last.Seqno--
		},
		"no history":  func(x *Message, d *Descriptor) { d.Views = nil },
		"no metadata": func(x *Message, d *Descriptor) { x.Snapshot.Metadata = nil },
	} {
		t.Run(name, func(t *testing.T) {
			x, d := proto.CloneOf(offer), honest
			change(x, &d)
			x.Snapshot.Data = d.Marshal()
			expectForged(t, m, x)
		})
	}
	t.Run("cut off", func(t *testing.T) {
		x := proto.CloneOf(offer)
		x.Snapshot.Data = x.Snapshot.Data[:len(x.Snapshot.Data)-1]
		expectForged(t, m, x)
	})
}

// A peer may send anything when it is asked for entries, since its disk is not trusted. Wrong
// entries are refused, and the offer is made again.
func TestForgedFetchesAreRefused(t *testing.T) {
	n, offer := laggingFollower(t)
	m := n.nodes[3]
	other := forge(t, m.core).write("m", "k", "other").sign(nil).data()[segmentHeaderSize:]
	for name, change := range map[string]func(b []byte) []byte{
		"a bit of it":  func(b []byte) []byte { b[100] ^= 1; return b },
		"the last bit": func(b []byte) []byte { b[len(b)-1] ^= 1; return b },
		"cut off":      func(b []byte) []byte { return b[:len(b)-1] },
		"an entry less": func(b []byte) []byte {
			return n.nodes[1].files.read(3, uint64(len(n.nodes[1].files))-1)
		},
		"a segment less": func(b []byte) []byte {
			return n.nodes[1].files.read(3, uint64(len(n.nodes[1].files))-2)
		},
		"an entry more":  func(b []byte) []byte { return append(b, b[:200]...) },
		"nothing":        func(b []byte) []byte { return nil },
		"another ledger": func(b []byte) []byte { return other },
		"from the beginning": func(b []byte) []byte {
			return n.nodes[1].files.read(1, uint64(len(n.nodes[1].files)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			m.fetch = nil
			n.deliverCopy(m, offer)
			m.takeEffects()
			f := m.expectFetch()
			before := fingerprint(m.core)
			honest := n.nodes[1].files.read(f.From, f.To.Last.Seqno)
			isForged(t, m.core.Install(f, change(bytes.Clone(honest))))
			m.core.fetching = f // before has changed the fetch
			fixture.Equal(t, fingerprint(m.core), before, "it changed something")
			m.core.fetching = nil
			fixture.Fails(t, m.core.Install(f, honest), ErrStale,
				"a fetch that failed is taken later")
		})
	}
	t.Run("to another root", func(t *testing.T) {
		d := fixture.Must(prefix.ParseDescriptor(offer.GetSnapshot().GetData()))(t)
		d.Root[0] ^= 1
		x := proto.CloneOf(offer)
		x.Snapshot.Data = d.Marshal()
		n.deliverCopy(m, x)
		m.takeEffects()
		isForged(t, n.install(3))
	})
	m.fetch = nil
	n.deliverCopy(m, offer)
	m.takeEffects()
	fixture.Check(t, n.install(3))
	n.tick(3, 0)
	n.agree(t)
}

// A starting point may lie at the end of this node's ledger. Raft's log then continues with entries
// that have nothing of the ledger.
func TestAStartingPointWithoutNewEntries(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	m := n.nodes[3]
	c := m.core
	d := Descriptor{
		Index: c.log.lastIndex() + 1, Term: 3, Last: c.Committed(), Root: c.tip.Root(),
		Views: c.Views(), Group: c.Group(),
	}
	fixture.Check(t, c.Step(&Message{
		Type: raftpb.MsgSnap.Enum(), From: proto.Uint64(2), To: proto.Uint64(3),
		Term: proto.Uint64(3),
		Snapshot: &raftpb.Snapshot{
			Data: d.Marshal(),
			Metadata: &raftpb.SnapshotMetadata{
				Index: &d.Index, Term: &d.Term, ConfState: confState(d.Group),
			},
		},
	}))
	m.takeEffects()
	if m.fetch != nil {
		fixture.Check(t, m.core.Install(m.fetch, nil))
	}
	n.settle()
	if c.commitIndex != d.Index || c.log.lastIndex() != d.Index || c.Committed() != d.Last {
		t.Errorf("raft index %d of %d, %s", c.commitIndex, c.log.lastIndex(), describe(c))
	}
}

// A missing or unreadable ledger file does not depose the leader. A node that needs its entries
// gets a starting point, as for entries that are no longer in the log.
func TestAFileThatCannotBeReadBack(t *testing.T) {
	n := nodes(t, 3, func(c *Config) { c.TailBytes = 1 })
	n.nodes[1].held["files"] = true
	n.partitionNode(3)
	for range 4 {
		n.writeAndDeliver(1, 1)
	}
	clear(n.cut)
	for range 5 * ElectionTick {
		if n.tick(1, 0); n.nodes[3].fetch != nil {
			break
		}
	}
	if n.nodes[3].fetch == nil {
		t.Fatal("the node that fell behind is offered no starting point")
	}
	fixture.Check(t, n.install(3))
	n.write(1, 1)
	n.tick(2, 0)
	fixture.Equal(t, n.nodes[3].core.Committed(), n.nodes[1].core.Committed(), "committed")
}

// Between the installation and its append, the ledger files still have the rolled-back entries.
// Readers already get the installed ones.
func TestInstalledEntriesAreReadBeforeTheDiskHasThem(t *testing.T) {
	n, offer := laggingFollower(t)
	m := n.nodes[3]
	m.takeEffects()
	fixture.Check(t, m.core.Step(offer))
	m.takeEffects()
	f := m.expectFetch()
	entries := n.nodes[1].files.read(f.From, f.To.Last.Seqno)
	fixture.Check(t, m.core.Install(f, entries))
	var got []byte
	for s := f.From; s <= f.To.Last.Seqno; s++ {
		raw, ok := m.core.Entry(s)
		if !ok {
			t.Fatalf("entry %d, which is committed, is neither in memory nor on the disk", s)
		}
		got = append(got, raw...)
	}
	fixture.SlicesEqual(t, got, entries, "the entries are not those that were installed")
	m.takeEffects()
	m.ackAppends(-1)
	if _, ok := m.core.Entry(f.From); ok {
		t.Error("memory keeps what the disk has")
	}
}

// Entries committed before the installation, but not yet on the disk, remain readable when the log
// is replaced.
func TestCommittedEntriesOutliveTheLogUntilTheDiskHasThem(t *testing.T) {
	n := nodes(t, 3, shrinkLog)
	m := n.nodes[1]
	m.held["disk"] = true
	n.writeAndDeliver(1, 2)
	n.tick(1, 0)
	committed := m.core.Committed()
	if committed.Seqno < 4 {
		t.Fatalf("committed is %v", committed)
	}
	n.partitionNode(1)
	for range 5 * ElectionTick {
		if n.tick(1, 0); n.nodes[2].core.IsLeader() || n.nodes[3].core.IsLeader() {
			break
		}
	}
	next := n.leader()
	for range 5 {
		n.writeAndDeliver(next, 1)
	}
	clear(n.cut)
	for range 5 * ElectionTick {
		if n.tick(1, 0); m.fetch != nil {
			break
		}
	}
	f := m.expectFetch()
	fixture.Check(t, m.core.Install(f, n.nodes[next].files.read(f.From, f.To.Last.Seqno)))
	for s := ledger.Seqno(1); s <= f.To.Last.Seqno; s++ {
		raw, ok := m.core.Entry(s)
		if !ok {
			raw = m.files.read(s, s)
		}
		if want := n.nodes[next].files.read(s, s); !bytes.Equal(raw, want) {
			t.Errorf("entry %d of %d, committed before was %v, in memory: %v", s,
				f.To.Last.Seqno, committed, ok)
		}
	}
}
