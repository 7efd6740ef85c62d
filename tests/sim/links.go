package sim

import (
	"encoding/binary"
	"math/rand/v2"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"concordat/consensus/core"
	"concordat/ledger"
)

// This file is the network of a service that spans sites. As between real nodes, each link has two
// connections, which keep the order of their messages and lose them only by breaking.

// linkPlan describes the links of a run.
type linkPlan struct {
	bytesPerSecond int           // of one connection
	delay          time.Duration // one way
	minWindow      int
	breaks         int // of a thousand messages, those at which a connection breaks
}

// drawLinks returns nil for a run whose network has no connections, and reorders all messages.
func drawLinks(seed uint64) *linkPlan {
	rng := rand.New(rand.NewPCG(seed, 23))
	if rng.IntN(4) != 0 {
		return nil
	}
	one := func(choices ...int) int { return choices[rng.IntN(len(choices))] }
	return &linkPlan{
		bytesPerSecond: one(150_000, 500_000, 5_000_000), minWindow: one(1, 5000, 1<<20),
		delay: time.Duration(one(1, 6, 12)) * time.Millisecond, breaks: one(0, 2, 10),
	}
}

// link is the way from one node to another.
type link struct {
	// generation counts the breaks. A message arrives only in the generation in which it left.
	generation int
	downUntil  time.Duration
	// When the connections for ordered messages and for the others have sent all that they have.
	orderedFreeAt, urgentFreeAt time.Duration
	// copies has the last copy of each segment that left over the link.
	copies map[segmentKey]*segmentCopy
}

// segmentKey names a segment as the leader of one view sends it.
type segmentKey struct{ leaderView, index uint64 }

type segmentCopy struct {
	generation      int
	arrived, stored bool
}

func (w *world) linkBetween(from, to *node) *link {
	key := [2]int{from.num, to.num}
	if w.net.links[key] == nil {
		w.net.links[key] = &link{copies: map[segmentKey]*segmentCopy{}}
	}
	return w.net.links[key]
}

// sendOverLink queues a message on its connection.
func (w *world) sendOverLink(from, to *node, m *core.Message, b []byte) {
	l := w.linkBetween(from, to)
	if w.now >= l.downUntil && (w.isBlocked(from, to) || w.faultPerMille(w.links.breaks)) {
		w.breakLink(from, to)
	}
	if w.now < l.downUntil {
		return
	}
	copies := w.checkSentOnce(l, from, to, m)
	freeAt := &l.urgentFreeAt
	if core.IsOrdered(m) {
		freeAt = &l.orderedFreeAt
		*freeAt = max(*freeAt, w.now) + w.sickLinkDelay(from, to, len(b))
	}
	*freeAt = max(*freeAt, w.now) +
		time.Duration(len(b))*time.Second/time.Duration(w.links.bytesPerSecond)
	generation := l.generation
	w.scheduleAfter(*freeAt+w.links.delay-w.now, func() {
		if l.generation == generation && !to.dead {
			to.receiveInOrder(b, copies)
		}
	})
}

// arrivedMessage waits for a node to read it.
type arrivedMessage struct {
	bytes  []byte
	copies map[*segmentCopy]ledger.TxID // with the first transaction of each
}

// receiveInOrder lets the node read a message, after all that came during a pause.
func (n *node) receiveInOrder(b []byte, copies map[*segmentCopy]ledger.TxID) {
	n.inbox = append(n.inbox, arrivedMessage{b, copies})
	n.scheduleAfter(0, func() {
		m := n.inbox[0]
		if n.inbox = n.inbox[1:]; n.core != nil {
			n.receiveMessage(m.bytes)
		}
		for c, first := range m.copies {
			c.arrived, c.stored = true, n.core != nil && n.core.ViewAt(first.Seqno) == first.View
		}
	})
}

// breakLink ends both connections. The sender learns of that when it has connected again.
func (w *world) breakLink(from, to *node) {
	w.tracef("the connections from %s to %s break", from, to)
	w.stats.BrokenLinks++
	l, redial := w.linkBetween(from, to), 2*w.links.delay+w.jitter(tick)
	l.generation++
	l.downUntil, l.orderedFreeAt, l.urgentFreeAt = w.now+redial, 0, 0
	from.scheduleAfter(redial, func() { from.core.Unreachable(to.id) })
}

// checkSentOnce checks I18: a leader sends a segment again only if the last copy was lost or
// refused. It returns the copies in the message.
func (w *world) checkSentOnce(l *link, from, to *node,
	m *core.Message) map[*segmentCopy]ledger.TxID {
	if m.GetType() == raftpb.MsgSnap {
		clear(l.copies) // the leader no longer knows what it sent
	}
	copies := map[*segmentCopy]ledger.TxID{}
	for _, e := range m.GetEntries() {
		if m.GetType() != raftpb.MsgApp || e.GetType() != raftpb.EntryNormal ||
			len(e.GetData()) == 0 {
			continue
		}
		key := segmentKey{m.GetTerm(), e.GetIndex()}
		switch last := l.copies[key]; {
		case last == nil:
			w.stats.SegmentsOnLinks++
		case last.stored:
			w.failf("I18: %s sends raft index %d again, which %s has", from, key.index, to)
		case !last.arrived && last.generation == l.generation:
			w.failf("I18: %s sends raft index %d again, while it is on its way to %s", from,
				key.index, to)
		default:
			w.stats.SegmentsResent++
		}
		l.copies[key] = &segmentCopy{generation: l.generation}
		const firstSeqnoOffset = 8 // in the header of a segment
		copies[l.copies[key]] = ledger.TxID{
			View: e.GetTerm(), Seqno: binary.LittleEndian.Uint64(e.GetData()[firstSeqnoOffset:]),
		}
	}
	return copies
}

// measureRoundTrips tells the core what the pings of a real node would.
func (n *node) measureRoundTrips() {
	for _, id := range n.core.Group().Voters {
		if id != n.id {
			n.core.ObserveRoundTrip(id, 2*n.w.links.delay)
		}
	}
	n.scheduleAfter(electionTimeout, n.measureRoundTrips)
}
