package core

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	mrand "math/rand/v2"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"concordat/ledger"
	"concordat/ledger/prefix"
	"concordat/tests/fixture"
)

// nodesTable has a row for each node: its raft id, and whether it votes.
const nodesTable = "public:nodes"

func nodeChanges(ws ledger.WriteSet) (list []NodeChange) {
	for _, w := range ws {
		if w.Name != nodesTable {
			continue
		}
		for _, x := range w.Writes {
			var id uint64
			if _, err := fmt.Sscan(string(x.Key), &id); err == nil {
				list = append(list, NodeChange{ID: id, Voter: string(x.Value) == "Trusted"})
			}
		}
	}
	return list
}

// network has several cores. All work on a node is done at once, unless it is held there: "sign",
// "disk", "verify". Messages are delivered only when the test says so, in the order in which they
// were sent.
type network struct {
	t     testing.TB
	nodes map[uint64]*member
	wire  []*Message
	cut   map[[2]uint64]bool
	quiet bool // heartbeats and their answers are not printed
	say   func(format string, args ...any)
	hear  func(*Message) // called for each delivered message; nil for none

	// truth has the bytes of each view and seqno that any node ever had (I3).
	truth map[ledger.TxID][]byte
	// leaders has the leader of each view (I2).
	leaders map[ledger.View]uint64
}

type member struct {
	*harness
	id   uint64
	held map[string]bool
	role Role
	told ledger.Seqno // a held segment is retried often, but printed once
}

func newNetwork(t testing.TB) *network {
	// The jitter of elections (S13).
	before := rand.Reader
	rand.Reader = mrand.NewChaCha8([32]byte{7})
	t.Cleanup(func() { rand.Reader = before })
	return &network{
		t: t, nodes: map[uint64]*member{}, cut: map[[2]uint64]bool{}, say: func(string, ...any) {},
		truth: map[ledger.TxID][]byte{}, leaders: map[ledger.View]uint64{},
	}
}

func (n *network) add(id uint64, change func(*Config)) *member {
	m := &member{id: id, held: map[string]bool{}}
	m.harness = newHarness(n.t, func(c *Config) {
		c.ID, c.SigRate, c.Nodes = id, -1, nodeChanges
		c.Trace = func(e SegmentEvent) {
			if e.To == Held && e.First > m.told || e.To == Discarded && e.Last != 0 ||
				e.To == RolledBack {
				m.told = e.First
				n.say("  %d: segment %d-%d of view %d: %v", id, e.First, e.Last, e.View, e.To)
			}
		}
		if change != nil {
			change(c)
		}
	})
	m.say = func(format string, args ...any) {
		if strings.HasPrefix(format, "to the signer") && !m.held["sign"] {
			return // it comes back at once
		}
		n.say("  %d: "+format, append([]any{id}, args...)...)
	}
	n.nodes[id] = m
	m.role = m.core.Role()
	return m
}

func (n *network) ids() []uint64 { return slices.Sorted(maps.Keys(n.nodes)) }

// settle does all work on every node that is not held.
func (n *network) settle() {
	for busy := true; busy; {
		busy = false
		for _, id := range n.ids() {
			m := n.nodes[id]
			m.takeEffects()
			for m.work() {
				busy = true
			}
			m.printRole()
			n.wire = append(n.wire, m.sent...)
			m.sent = nil
		}
	}
	n.check()
}

// work does one step; false when there is nothing to do.
func (m *member) work() bool {
	switch {
	case len(m.slots) > 0 && !m.held["seal"]:
		m.seal(1)
	case len(m.jobs) > 0 && !m.held["sign"]:
		m.sign()
	case len(m.appends) > 0 && !m.held["disk"]:
		m.ackAppends(1)
	case len(m.verify) > 0 && !m.held["verify"]:
		m.finishVerification()
	case len(m.reads) > 0 && !m.held["read"]:
		m.finishRead()
	default:
		return false
	}
	return true
}

func (m *member) finishRead() {
	j := m.reads[0]
	m.reads = m.reads[1:]
	_ = j.Run(func(first ledger.Seqno, count int) ([]byte, error) {
		if m.held["files"] {
			return nil, errors.New("no such file")
		}
		return m.files.read(first, first+uint64(count)-1), nil
	})
	m.core.Read(j)
	m.takeEffects()
}

func (m *member) printRole() {
	was, r := m.role, m.core.Role()
	m.role = r
	switch {
	case r == was:
	case r.Name == "Leader" && r.Serving:
		m.say("leads view %d", r.View)
	case r.Name == "Leader" && r.Retiring:
		m.say("leads view %d and sequences nothing more: it retires", r.View)
	case r.Name == "Leader":
		m.say("leads view %d and sequences nothing more", r.View)
	case r.Name == "Follower" && r.Leader != 0 && (was.Leader != r.Leader || was.View != r.View):
		m.say("follows %d in view %d", r.Leader, r.View)
	case r.Name == "Follower" && r.Leader == 0 &&
		(was.Leader != 0 || was.Name != "Follower" || was.View != r.View):
		m.say("follows nobody, in view %d", r.View)
	case r.Name != was.Name || r.View != was.View:
		m.say("stands for election: %s in view %d", r.Name, r.View)
	}
	if r.Retiring && !was.Retiring && r.Name != "Leader" {
		m.say("is left out of the newest group")
	}
}

// deliver delivers messages that want accepts, and those that follow from them; a nil want accepts
// all. Messages across a cut are lost. It stops after limit messages, and reports whether there
// were any.
func (n *network) deliver(limit int, want func(*Message) bool) (any bool) {
	n.settle()
	for i := 0; i < len(n.wire) && limit > 0; {
		m := n.wire[i]
		if want != nil && !want(m) {
			i++
			continue
		}
		n.wire = slices.Delete(n.wire, i, i+1)
		to, ok := n.nodes[m.GetTo()]
		if n.cut[[2]uint64{m.GetFrom(), m.GetTo()}] || !ok {
			continue
		}
		if !n.quiet || !isHeartbeat(m) {
			n.say("%s", describeMessage(m))
		}
		if n.hear != nil {
			n.hear(m)
		}
		any = true
		limit--
		n.deliverCopy(to, m)
		n.settle()
		i = 0
	}
	return any
}

// deliverCopy delivers a copy, as over a connection, since raft keeps its messages.
func (n *network) deliverCopy(to *member, m *Message) {
	b := fixture.Must(proto.Marshal(m))(n.t)
	var copied Message
	fixture.Check(n.t, proto.Unmarshal(b, &copied))
	if err := to.core.Step(&copied); err != nil {
		n.say("  %d: refused: %v", to.id, err)
	}
}

// tick lets time pass on every node, or on one, and delivers everything after each tick.
func (n *network) tick(times int, only uint64) {
	n.quiet = true
	defer func() { n.quiet = false }()
	for range times {
		for _, id := range n.ids() {
			if m := n.nodes[id]; only == 0 || only == id {
				m.now += 1e8
				m.core.Tick(m.now)
			}
		}
		n.deliver(1000, nil)
	}
}

// run delivers everything without output.
func (n *network) run() { n.silently(func() { n.deliver(10_000, nil) }) }

func (n *network) silently(f func()) {
	say := n.say
	n.say = func(string, ...any) {}
	f()
	n.say = say
}

// cutOff separates two sides, in both directions.
func (n *network) cutOff(a, b []uint64) {
	for _, x := range a {
		for _, y := range b {
			n.cut[[2]uint64{x, y}], n.cut[[2]uint64{y, x}] = true, true
		}
	}
}

// check checks the invariants over all nodes together.
func (n *network) check() {
	for _, id := range n.ids() {
		c := n.nodes[id].core
		if r := c.Role(); c.IsLeader() {
			if other, ok := n.leaders[r.View]; ok && other != id {
				n.t.Fatalf("I2: %d and %d lead view %d", other, id, r.View)
			}
			n.leaders[r.View] = id
		}
		for s := c.Last().Seqno; s > 0; s-- {
			raw, ok := c.Entry(s)
			if !ok {
				continue
			}
			tx := ledger.TxID{View: c.ViewAt(s), Seqno: s}
			if was, ok := n.truth[tx]; ok && !bytes.Equal(was, raw) {
				n.t.Fatalf("I3: %v stands for two entries", tx)
			}
			n.truth[tx] = raw
		}
	}
	n.checkCommitted()
}

// checkCommitted compares the committed entries of any two nodes (I8).
func (n *network) checkCommitted() {
	ids := n.ids()
	for i, a := range ids {
		for _, b := range ids[i+1:] {
			x, y := n.nodes[a].core, n.nodes[b].core
			for s := min(x.Committed().Seqno, y.Committed().Seqno); s > 0; s-- {
				if x.ViewAt(s) != y.ViewAt(s) {
					n.t.Fatalf("I8: %d is committed in view %d at node %d and in view %d at node %d", s, x.ViewAt(s), a, y.ViewAt(s), b)
				}
			}
			n.compareFiles(n.nodes[a], n.nodes[b])
		}
	}
}

func (n *network) compareFiles(a, b *member) {
	if len(a.appends)+len(b.appends) > 0 {
		return // not written yet
	}
	to := min(a.core.Committed().Seqno, b.core.Committed().Seqno)
	if !bytes.Equal(a.files.read(1, to), b.files.read(1, to)) {
		n.t.Fatalf("I8: the ledger files of %d and %d differ before %d", a.id, b.id, to)
	}
}

// leader returns the node that leads in the highest view, 0 for none.
func (n *network) leader() (leader uint64) {
	var view uint64
	for _, id := range n.ids() {
		if c := n.nodes[id].core; c.IsLeader() && c.Role().View > view {
			leader, view = id, c.Role().View
		}
	}
	return leader
}

// join makes a node that enters at a point of another one. It checks the entries up to there one by
// one, from the other's files.
func (n *network) join(id, from uint64, change func(*Config)) error {
	peer := n.nodes[from]
	d, ok := peer.core.Descriptor()
	if !ok {
		return fmt.Errorf("node %d knows no point to start at", from)
	}
	d, err := prefix.ParseDescriptor(d.Marshal())
	if err != nil {
		return err
	}
	var checked []prefix.VerifiedEntry
	p := prefix.New(Origin{}, testSecret(n.t), 0, d.ViewAt)
	for s := ledger.Seqno(1); s <= d.Last.Seqno; s++ {
		x, err := p.VerifyNext(peer.files[s-1])
		if err != nil {
			return err
		}
		checked = append(checked, x)
	}
	o := p.Origin()
	mark := o.Mark()
	if root := mark.Root(); root != d.Root {
		return fmt.Errorf("the entries lead to root %v and not to %v", root, d.Root)
	}
	o.Index, o.Term, o.Group = d.Index, d.Term, d.Group
	m := n.add(id, func(c *Config) {
		c.Origin = o
		if change != nil {
			change(c)
		}
	})
	for i := range checked {
		m.store.Apply(checked[i].Entry.ID(), checked[i].Writes)
		m.files.add(n.t, peer.files[i])
	}
	m.store.Commit(d.Last.Seqno)
	return nil
}

// install carries out a fetch, from the files of the peer that made the offer.
func (n *network) install(id uint64) error {
	m := n.nodes[id]
	f := m.fetch
	m.fetch = nil
	err := m.core.Install(f, n.nodes[f.Peer].files.read(f.From, f.To.Last.Seqno))
	n.settle()
	return err
}
