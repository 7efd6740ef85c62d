package sim

import (
	"errors"
	"hash/crc32"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"concordat/consensus/core"
	"concordat/ledger"
)

// network connects the nodes.
type network struct {
	blocks  []linkBlock
	sent    int
	arrived map[[2]int]int   // for each link, the latest message that arrived
	links   map[[2]int]*link // in a run with a linkPlan
}

// linkBlock stops messages on some links for some time.
type linkBlock struct {
	until   time.Duration
	blocked func(from, to *node) bool
}

// isBlocked reports whether a message between two nodes is lost now.
func (w *world) isBlocked(from, to *node) bool {
	w.net.blocks = slices.DeleteFunc(w.net.blocks, func(c linkBlock) bool {
		return c.until <= w.now
	})
	return slices.ContainsFunc(w.net.blocks, func(c linkBlock) bool { return c.blocked(from, to) })
}

// arePartitioned reports whether two nodes cannot communicate.
func (w *world) arePartitioned(a, b *node) bool { return w.isBlocked(a, b) || w.isBlocked(b, a) }

// drawLatency returns the time that a message takes.
func (w *world) drawLatency() time.Duration {
	d := time.Duration((0.5 + w.rng.Float64()) * float64(w.wire))
	if w.faultPerMille(w.tail) {
		w.stats.Delayed++
		d += time.Duration(w.rng.Float64() * 3 * float64(electionTimeout))
	}
	return d
}

// sendMessage sends a message.
func (w *world) sendMessage(from *node, m *core.Message) {
	w.stats.Messages++
	to := w.byID[m.GetTo()]
	if to == nil {
		w.failf("%s sends to %016x, which nobody has ever been", from, m.GetTo())
		return
	}
	if m.GetType() == raftpb.MsgTimeoutNow {
		w.stats.HandedOver++
		if own := from.core.Health().Own; own.Stall.Disables() || own.Isolated {
			w.stats.GaveWay++ // perhaps without draining, since it cannot commit
		} else if !from.core.AllCommitted() {
			w.failf("%s hands over at %v, and %v is sequenced and would be lost", from,
				from.core.Committed(), from.core.Last())
		}
	}
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		panic(err)
	}
	switch {
	case w.links != nil:
		w.sendOverLink(from, to, m, b)
		return
	case w.isBlocked(from, to):
		w.stats.Cut++
		w.reportDrop(from, m)
		return
	case w.faultPerMille(w.loss):
		w.stats.Lost++
		w.reportDrop(from, m)
		return
	}
	w.deliverMessage(from, to, b)
	if w.faultPerMille(w.dup) {
		w.stats.Duplicated++
		w.deliverMessage(from, to, b)
	}
}

func (w *world) deliverMessage(from, to *node, b []byte) {
	w.net.sent++
	mark, link := w.net.sent, [2]int{from.num, to.num}
	sum := crc32.ChecksumIEEE(b)
	to.scheduleAfter(w.drawLatency(), func() {
		if to.core == nil {
			return
		}
		if w.net.arrived[link] > mark {
			w.stats.Reordered++
		}
		w.net.arrived[link] = max(w.net.arrived[link], mark)
		w.tracef("from %s: %d bytes %08x", from, len(b), sum)
		if w.faultPerMille(20) {
			to.injectForgery(b)
		}
		to.receiveMessage(b)
	})
}

// reportDrop sometimes reports a lost message to its sender, as a broken connection would.
func (w *world) reportDrop(from *node, m *core.Message) {
	peer, snapshot := m.GetTo(), m.GetType() == raftpb.MsgSnap
	if !w.oneIn(3) {
		return
	}
	from.scheduleAfter(w.drawLatency(), func() {
		if snapshot {
			from.core.ReportSnapshot(peer, false)
		} else {
			from.core.Unreachable(peer)
		}
	})
}

// localMessageTypes are messages that a core only sends to itself, or never.
var localMessageTypes = []raftpb.MessageType{
	raftpb.MsgHup, raftpb.MsgBeat, raftpb.MsgProp, raftpb.MsgUnreachable, raftpb.MsgSnapStatus,
	raftpb.MsgCheckQuorum,
	raftpb.MsgTransferLeader, raftpb.MsgStorageAppend, raftpb.MsgStorageAppendResp,
	raftpb.MsgStorageApply,
	raftpb.MsgStorageApplyResp, raftpb.MsgForgetLeader, raftpb.MessageType(77),
}

// injectForgery gives a node a forged message, made from a real one. The node must detect it, and
// it must have no effect.
func (n *node) injectForgery(b []byte) {
	m := &core.Message{}
	if err := proto.Unmarshal(b, m); err != nil {
		panic(err)
	}
	must := n.forgeMessage(m)
	n.w.stats.Forged++
	n.w.tracef("forged: type %v", m.GetType())
	var forged *core.Forged
	if err := n.core.Step(m); must && !errors.As(err, &forged) {
		n.w.failf("%s takes a forged message of type %v from %s: %v", n, m.GetType(),
			n.w.byID[m.GetFrom()], err)
	}
}

// forgeMessage forges a message. It returns true if the node must detect the forgery whatever it
// knows.
func (n *node) forgeMessage(m *core.Message) (must bool) {
	rng := n.w.rng
	switch kind := rng.IntN(10); {
	case kind == 0:
		m.Type = localMessageTypes[rng.IntN(len(localMessageTypes))].Enum()
	case kind == 1:
		m.From = proto.Uint64([]uint64{0, n.id, 1<<64 - 1, 1<<64 - 2}[rng.IntN(4)])
	case kind == 2:
		m.To = proto.Uint64(n.id + 1)
	case kind == 3:
		m.Term = proto.Uint64(ledger.MaxView + 1 + rng.Uint64N(1<<40))
	case kind == 4:
		m.Context = make([]byte, 1<<10)
	case kind == 5:
		m.Responses = []*core.Message{{Type: raftpb.MsgHup.Enum()}}
	case kind == 6 && m.GetType() != raftpb.MsgReadIndex:
		m.Term = nil
	case kind == 7 && len(m.GetEntries()) > 0 && m.GetType() == raftpb.MsgApp:
		e := m.Entries[rng.IntN(len(m.Entries))]
		e.Index = proto.Uint64(e.GetIndex() + 1 + rng.Uint64N(5))
	case len(m.GetEntries()) > 0 && m.GetType() == raftpb.MsgApp:
		return n.forgeEntry(m)
	case len(m.GetSnapshot().GetData()) > 0:
		m.Snapshot.Data = m.Snapshot.Data[:rng.IntN(len(m.Snapshot.Data))]
	default:
		m.Type = raftpb.MsgProp.Enum()
	}
	return true
}

// forgeEntry damages the content of entries. A node that has them already, or does not need them,
// need not check them.
func (n *node) forgeEntry(m *core.Message) (must bool) {
	rng := n.w.rng
	m.Entries = m.Entries[:1+rng.IntN(len(m.Entries))]
	e := m.Entries[len(m.Entries)-1]
	if len(e.GetData()) == 0 {
		e.Data = []byte{1, 2, 3}
		return false
	}
	data := slices.Clone(e.Data)
	switch rng.IntN(5) {
	case 0:
		data = nil // like the entry that begins a view
	case 2:
		data = data[:rng.IntN(len(data))]
	case 1:
		data = append(data, data...)
	default:
		at := rng.IntN(len(data))
		data[at] ^= byte(1 + rng.IntN(255))
	}
	e.Data = data
	return false
}
