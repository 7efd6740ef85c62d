package core

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"concordat/ledger"
	"concordat/ledger/merkle"
	"concordat/tests/fixture"
)

// fingerprint returns all parts of a core that a refused message must not change.
func fingerprint(c *Core) string {
	s := c.rawNode.Status()
	var peers []string
	for _, id := range slices.Sorted(maps.Keys(s.Progress)) {
		p := s.Progress[id]
		peers = append(peers, fmt.Sprint(id, p.Match, p.Next, p.State))
	}
	return fmt.Sprintf("%v %v %v %v %v %v %v %+v %s next %d log %d-%d stable %d commit %d applied %d tip %x views %v group %+v voters %v prepared %d fetching %v quiet %v",
		s.GetTerm(), s.GetVote(), s.GetCommit(), s.Lead, s.RaftState, s.Applied, peers, c.Role(),
		describe(c), c.nextSeqno, c.log.baseIndex, c.log.lastIndex(), c.log.stableTo,
		c.commitIndex, c.applied, c.tip.Root(), c.views.startsUpTo(c.nextSeqno), c.group, c.voters,
		len(c.prepared), c.fetching != nil, c.HasNoEffects())
}

// expectForged sends a message that must be refused as forged, and must change nothing.
func expectForged(t *testing.T, m *member, forged *Message) {
	t.Helper()
	m.takeEffects()
	before := fingerprint(m.core)
	isForged(t, m.core.Step(forged))
	fixture.Equal(t, fingerprint(m.core), before, "it changed something")
}

// sent returns the last sent message of a type between two nodes.
func (n *network) sent(typ raftpb.MessageType, from, to uint64) *Message {
	n.t.Helper()
	for i := len(n.wire) - 1; i >= 0; i-- {
		if m := n.wire[i]; m.GetType() == typ && m.GetFrom() == from && m.GetTo() == to {
			return proto.CloneOf(m)
		}
	}
	n.t.Fatalf("no %v is on its way from %d to %d", typ, from, to)
	return nil
}

// nodesWithSegmentInFlight returns three nodes with a ledger up to 2.4, and a segment 5-6 that is
// being sent.
func nodesWithSegmentInFlight(t *testing.T) *network {
	n := threeNodes(t)
	for range 2 {
		n.writeAndDeliver(1, 1)
	}
	n.write(1, 1)
	return n
}

// forger makes segments like an attacker with the ledger secret.
type forger struct {
	t       *testing.T
	c       *Core
	view    ledger.View
	next    ledger.Seqno
	tree    merkle.Frontier
	from    ledger.Seqno
	leaves  []ledger.Digest
	peaks   merkle.Frontier
	entries [][]byte
}

// forge starts after the end of a core's log.
func forge(t *testing.T, c *Core) *forger {
	return &forger{
		t: t, c: c, view: c.tip.Last.View, next: c.tip.Last.Seqno + 1, tree: c.tip.Tree(),
		peaks: c.tip.Peaks,
		from:  c.tip.Last.Seqno, leaves: []ledger.Digest{c.tip.Leaf},
	}
}

func (f *forger) seal(ws ledger.WriteSet) *forger {
	secret, _ := f.c.cfg.Secrets.At(f.next)
	raw, _, leaf, err := ledger.AppendEntry(nil, ledger.TxID{View: f.view, Seqno: f.next}, 0,
		ledger.Digest{}, ws, secret)
	fixture.Check(f.t, err)
	f.entries, f.leaves = append(f.entries, raw), append(f.leaves, leaf)
	f.tree.Append(leaf)
	f.next++
	return f
}

func (f *forger) write(table, key, value string) *forger {
	return f.seal(ledger.WriteSet{{
		Name: table, Writes: []ledger.Write{{Key: []byte(key), Value: []byte(value)}},
	}})
}

// sign ends the segment. change modifies the row of the signature.
func (f *forger) sign(change func(*primarySignature)) *forger { return f.signWith(change, "") }

func (f *forger) signWith(change func(*primarySignature), table string) *forger {
	row := primarySignature{
		Cert: "c", HashedNonce: noNonce, Node: "n", Root: f.tree.Root().Hex(), Seqno: f.next,
		View: f.view, Sig: []byte{1},
	}
	if change != nil {
		change(&row)
	}
	b := fixture.Must(encodeJSON(row))(f.t)
	ws := ledger.WriteSet{
		singletonWrite(CoseSignaturesTable,
			[]byte(`"`+base64.StdEncoding.EncodeToString([]byte("x"))+`"`)),
		singletonWrite(SignaturesTable, b),
		singletonWrite(TreeTable, merkle.MarshalTable(f.from, f.peaks, f.leaves)),
	}
	if table != "" {
		ws = append(ws, singletonWrite(table, []byte("1")))
	}
	return f.seal(ws)
}

func (f *forger) data() []byte {
	return append(appendSegmentHeader(nil, f.c.tip.Last.Seqno+1, len(f.entries)),
		bytes.Join(f.entries, nil)...)
}

// message returns data as the leader's next entry.
func (f *forger) message(typ raftpb.EntryType, data []byte) *Message {
	s, last := f.c.rawNode.BasicStatus(), f.c.log.lastIndex()
	return &Message{
		Type: raftpb.MsgApp.Enum(), From: proto.Uint64(s.Lead), To: proto.Uint64(f.c.cfg.ID),
		Term:  proto.Uint64(s.GetTerm()),
		Index: proto.Uint64(last), LogTerm: proto.Uint64(f.c.log.lastTerm()),
		Commit: proto.Uint64(0),
		Entries: []*raftpb.Entry{{
			Type: typ.Enum(), Index: proto.Uint64(last + 1),
			Term: proto.Uint64(s.GetTerm()), Data: data,
		}},
	}
}

func (f *forger) normal() *Message { return f.message(raftpb.EntryNormal, f.data()) }

// A malicious node with the ledger secrets sends its best forgeries.
func TestForgedSegmentsAreRefused(t *testing.T) {
	n := nodesWithSegmentInFlight(t)
	m := n.nodes[2]
	written := func() *forger { return forge(t, m.core).write("m", "k", "v") }
	honest := func() *forger { return written().sign(nil) }
	otherView := forge(t, m.core)
	otherView.view++
	later := forge(t, m.core)
	later.next++
	for name, forged := range map[string]*Message{
		"another view":     otherView.write("m", "k", "v").sign(nil).normal(),
		"a seqno left out": later.write("m", "k", "v").sign(nil).normal(),
		"another root": written().sign(func(s *primarySignature) {
			s.Root = s.Root[1:] + s.Root[:1]
		}).normal(),
		"no root": written().sign(func(s *primarySignature) {
			s.Root = ""
		}).normal(),
		"a signature of another seqno": written().sign(func(s *primarySignature) {
			s.Seqno--
		}).normal(),
		"a signature of another view": written().sign(func(s *primarySignature) {
			s.View++
		}).normal(),
		"a signature that does more": forge(t, m.core).signWith(nil, "public:zz").normal(),
		"two signatures":             honest().sign(nil).normal(),
		"no signature":               written().normal(),
		"something behind it":        honest().write("m", "k", "v").normal(),
		"no entries":                 forge(t, m.core).normal(),
		"cut off":                    honest().message(raftpb.EntryNormal, honest().data()[:100]),
		"too long": honest().message(raftpb.EntryNormal,
			append(honest().data(), 0)),
		"a huge number of entries": honest().message(raftpb.EntryNormal, append(
			appendSegmentHeader(nil, m.core.tip.Last.Seqno+1, 1<<32-1),
			honest().data()[segmentHeaderSize:]...)),
		"another magic": honest().message(raftpb.EntryNormal,
			append([]byte{0}, honest().data()[1:]...)),
		"another version": honest().message(raftpb.EntryNormal,
			append([]byte{segmentMagic, 9}, honest().data()[2:]...)),
		"an old kind of entry": honest().message(raftpb.EntryConfChange, honest().data()),
		"an unknown kind":      honest().message(raftpb.EntryType(7), honest().data()),
		"nothing":              honest().message(raftpb.EntryNormal, nil),
	} {
		t.Run(name, func(t *testing.T) { expectForged(t, m, forged) })
	}
	fixture.NoError(t, m.core.Step(honest().normal()), "what is not forged")
}

// change wraps a segment into a change of the group.
func (f *forger) change(transition raftpb.ConfChangeTransition,
	list ...*raftpb.ConfChangeSingle) *Message {
	cc := &raftpb.ConfChangeV2{Transition: transition.Enum(), Changes: list}
	if len(f.entries) > 0 {
		cc.Context = f.data()
	}
	b := fixture.Must(proto.Marshal(cc))(f.t)
	return f.message(raftpb.EntryConfChangeV2, b)
}

func single(typ raftpb.ConfChangeType, id uint64) *raftpb.ConfChangeSingle {
	return &raftpb.ConfChangeSingle{Type: typ.Enum(), NodeId: &id}
}

// The group changes only as a transaction says.
func TestForgedChangesOfTheGroupAreRefused(t *testing.T) {
	n := nodesWithSegmentInFlight(t)
	m := n.nodes[2]
	const joint, auto, explicit = raftpb.ConfChangeTransitionJointImplicit,
		raftpb.ConfChangeTransitionAuto, raftpb.ConfChangeTransitionJointExplicit
	const add, remove, learner = raftpb.ConfChangeAddNode, raftpb.ConfChangeRemoveNode,
		raftpb.ConfChangeAddLearnerNode
	trusts := func() *forger { return forge(t, m.core).write(nodesTable, "4", "Trusted").sign(nil) }
	plain := func() *forger { return forge(t, m.core).write("m", "k", "v").sign(nil) }
	both := func() *forger {
		return forge(t, m.core).write(nodesTable, "4", "Trusted").write(nodesTable,
			"5", "Trusted").sign(nil)
	}
	for name, forged := range map[string]*Message{
		"nobody says so":               plain().change(joint, single(add, 4)),
		"not as a change":              trusts().normal(),
		"another node":                 trusts().change(joint, single(add, 5)),
		"one more":                     trusts().change(joint, single(add, 4), single(add, 5)),
		"one more is removed":          trusts().change(joint, single(add, 4), single(remove, 3)),
		"removed, not added":           trusts().change(joint, single(remove, 4)),
		"a learner":                    trusts().change(joint, single(learner, 4)),
		"not by a joint group":         trusts().change(auto, single(add, 4)),
		"not left by itself":           trusts().change(explicit, single(add, 4)),
		"two changes in one segment":   both().change(joint, single(add, 4)),
		"without a segment":            forge(t, m.core).change(joint, single(add, 4)),
		"left and not entered":         forge(t, m.core).change(auto),
		"left with a segment":          plain().change(auto),
		"a change that cannot be read": plain().message(raftpb.EntryConfChangeV2, []byte{0xff}),
	} {
		t.Run(name, func(t *testing.T) { expectForged(t, m, forged) })
	}
	fixture.Check(t, m.core.Step(trusts().change(joint, single(add, 4))), "what is not forged")
	// The log enters a joint configuration now, and only its end may follow.
	another := forge(t, m.core).write(nodesTable,
		"5", "Trusted").sign(nil).change(joint, single(add, 5))
	t.Run("entered twice", func(t *testing.T) { expectForged(t, m, another) })
	leave := forge(t, m.core).change(auto)
	twice := proto.CloneOf(leave)
	again := proto.CloneOf(leave.GetEntries()[0])
	again.Index = proto.Uint64(again.GetIndex() + 1)
	twice.Entries = append(twice.Entries, again)
	t.Run("left twice", func(t *testing.T) { expectForged(t, m, twice) })
	fixture.NoError(t, m.core.Step(leave), "its end")
}

// Raft itself does not check whether the entries of a message match each other.
func TestForgedRaftEntriesAreRefused(t *testing.T) {
	n := nodesWithSegmentInFlight(t)
	m := n.nodes[2]
	app := n.sent(raftpb.MsgApp, 1, 2)
	two := proto.CloneOf(app)
	second := proto.CloneOf(app.Entries[0])
	second.Index = proto.Uint64(second.GetIndex() + 1)
	two.Entries = append(two.Entries, second)
	for name, change := range map[string]func(x *Message){
		"an index is left out":    func(x *Message) { *x.Entries[0].Index++ },
		"an index comes twice":    func(x *Message) { *x.Entries[1].Index-- },
		"a later view":            func(x *Message) { *x.Entries[0].Term++ },
		"an earlier view":         func(x *Message) { *x.Entries[1].Term-- },
		"what is before is later": func(x *Message) { *x.LogTerm++ },
	} {
		t.Run(name, func(t *testing.T) {
			x := proto.CloneOf(two)
			change(x)
			expectForged(t, m, x)
		})
	}
}

// For committed indexes raft only answers what it has, and ignores the received entries.
func TestWhatIsCommittedIsNotOverwritten(t *testing.T) {
	n := nodesWithSegmentInFlight(t)
	c := n.nodes[2].core
	before := c.Committed()
	err := c.Step(&Message{
		Type: raftpb.MsgApp.Enum(), From: proto.Uint64(3), To: proto.Uint64(2),
		Term: proto.Uint64(3), Index: proto.Uint64(1), LogTerm: proto.Uint64(2),
		Commit: proto.Uint64(9), Entries: []*raftpb.Entry{{
			Index: proto.Uint64(2), Term: proto.Uint64(3),
		}},
	})
	if err != nil || c.Committed() != before || c.Last() != before {
		t.Errorf("%v; %s", err, describe(c))
	}
}

func TestForgedMessagesAreRefused(t *testing.T) {
	n := nodesWithSegmentInFlight(t)
	leader, follower := n.nodes[1], n.nodes[2]
	view := leader.core.Role().View
	to := func(to, from uint64, typ raftpb.MessageType, change func(*Message)) *Message {
		m := &Message{Type: typ.Enum(), From: &from, To: &to, Term: proto.Uint64(view)}
		if change != nil {
			change(m)
		}
		return m
	}
	last := leader.core.log.lastIndex()
	for name, c := range map[string]struct {
		to     *member
		forged *Message
	}{
		"a commit beyond the log": {follower, to(2, 1, raftpb.MsgHeartbeat, func(m *Message) { m.Commit = proto.Uint64(follower.core.log.lastIndex() + 1) })},
		"a commit beyond the log, later": {follower,
			to(2, 3, raftpb.MsgHeartbeat, func(m *Message) {
				m.Commit, *m.Term = proto.Uint64(99), 3
			})},
		"an acknowledgement beyond the log":  {leader, to(1, 2, raftpb.MsgAppResp, func(m *Message) { m.Index = proto.Uint64(last + 1) })},
		"a second leader's heartbeat":        {follower, to(2, 3, raftpb.MsgHeartbeat, nil)},
		"a second leader's entries":          {follower, to(2, 3, raftpb.MsgApp, nil)},
		"a second leader's entries, to it":   {leader, to(1, 3, raftpb.MsgApp, nil)},
		"a view that does not fit":           {follower, to(2, 1, raftpb.MsgHeartbeat, func(m *Message) { *m.Term = 1 << 31 })},
		"a vote in a view that does not fit": {follower, to(2, 3, raftpb.MsgVote, func(m *Message) { *m.Term = 1 << 40 })},
		"the last view there can be":         {follower, to(2, 3, raftpb.MsgPreVote, func(m *Message) { *m.Term = 1<<64 - 1 })},
		"no view":                            {follower, to(2, 1, raftpb.MsgHeartbeat, func(m *Message) { m.Term = nil })},
		"a vote in no view":                  {follower, to(2, 3, raftpb.MsgVote, func(m *Message) { m.Term = nil })},
		"from itself":                        {follower, to(2, 2, raftpb.MsgHeartbeat, nil)},
		"from nobody":                        {follower, to(2, 0, raftpb.MsgHeartbeat, nil)},
		"from a thread":                      {follower, to(2, raft.LocalAppendThread, raftpb.MsgStorageAppendResp, nil)},
		"from the other thread":              {follower, to(2, raft.LocalApplyThread, raftpb.MsgAppResp, nil)},
		"to somebody else":                   {follower, to(3, 1, raftpb.MsgHeartbeat, nil)},
		"with answers of storage":            {follower, to(2, 1, raftpb.MsgHeartbeat, func(m *Message) { m.Responses = []*Message{{}} })},
		"with a long context":                {follower, to(2, 1, raftpb.MsgHeartbeat, func(m *Message) { m.Context = make([]byte, 1000) })},
		"a read in a view":                   {follower, to(2, 3, raftpb.MsgReadIndex, func(m *Message) { m.Entries = []*raftpb.Entry{{}} })},
		"a read of nothing":                  {leader, to(1, 2, raftpb.MsgReadIndex, func(m *Message) { m.Term = nil })},
		"a read of two":                      {leader, to(1, 2, raftpb.MsgReadIndex, func(m *Message) { m.Term, m.Entries = nil, []*raftpb.Entry{{}, {}} })},
		"a long read":                        {leader, to(1, 2, raftpb.MsgReadIndex, func(m *Message) { m.Term, m.Entries = nil, []*raftpb.Entry{{Data: make([]byte, 1000)}} })},
		"an answer to a read of nothing":     {follower, to(2, 1, raftpb.MsgReadIndexResp, nil)},
		"a proposal":                         {leader, to(1, 2, raftpb.MsgProp, func(m *Message) { m.Entries = []*raftpb.Entry{{Data: []byte("x")}} })},
		"an empty proposal":                  {leader, to(1, 2, raftpb.MsgProp, nil)},
		"a starting point that is none":      {follower, to(2, 1, raftpb.MsgSnap, nil)},
	} {
		t.Run(name, func(t *testing.T) { expectForged(t, c.to, c.forged) })
	}
	for _, typ := range []raftpb.MessageType{
		raftpb.MsgHup, raftpb.MsgBeat, raftpb.MsgUnreachable, raftpb.MsgSnapStatus,
		raftpb.MsgCheckQuorum, raftpb.MsgTransferLeader,
		raftpb.MsgStorageAppend, raftpb.MsgStorageAppendResp, raftpb.MsgStorageApply,
		raftpb.MsgStorageApplyResp, raftpb.MsgForgetLeader, 99,
	} {
		for _, m := range []*member{leader, follower} {
			t.Run(fmt.Sprintf("%v to %d", typ, m.id), func(t *testing.T) {
				expectForged(t, m, to(m.id, 3, typ, nil))
			})
		}
	}
}

// Messages of a node that is not a member change nothing.
func TestMessagesOfNonMembersAreIgnored(t *testing.T) {
	n := nodesWithSegmentInFlight(t)
	m := n.nodes[1]
	m.takeEffects()
	before := fingerprint(m.core)
	for _, typ := range []raftpb.MessageType{
		raftpb.MsgAppResp, raftpb.MsgVoteResp, raftpb.MsgPreVoteResp, raftpb.MsgHeartbeatResp,
	} {
		fixture.Fails(t, m.core.Step(&Message{
			Type: typ.Enum(), From: proto.Uint64(9), To: proto.Uint64(1), Term: proto.Uint64(2),
			Index: proto.Uint64(1),
		}), ErrUnknownPeer, typ)
	}
	fixture.Equal(t, fingerprint(m.core), before, "it changed something")
}

// Only the present leader may ask a follower to stand for election. Otherwise any node could depose
// the leader.
func TestOnlyTheLeaderMayHandOver(t *testing.T) {
	n := nodesWithSegmentInFlight(t)
	c := n.nodes[2].core
	before := c.Role()
	for _, from := range []uint64{3, 9} {
		fixture.NoError(t, c.Step(&Message{
			Type: raftpb.MsgTimeoutNow.Enum(), From: &from, To: proto.Uint64(2),
			Term: proto.Uint64(before.View),
		}))
	}
	fixture.Equal(t, c.Role(), before)
}

func isForged(t *testing.T, err error) {
	t.Helper()
	if !errors.As(err, new(*Forged)) {
		t.Fatalf("want a *Forged, got %v", err)
	}
	t.Log(err)
}
