package core

import (
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"concordat/tests/fixture"
)

const largeValue = 100_000

// writeLarge makes segments of one large transaction each, and delivers nothing to node 3.
func (n *network) writeLarge(count int) {
	for range count {
		fixture.Must(n.nodes[1].submit("m", "k", strings.Repeat("x", largeValue), Request{}))(n.t)
		n.deliver(1000, func(m *Message) bool { return m.GetTo() != 3 })
	}
}

// largeEntries counts the large entries in messages to node 3.
func largeEntries(messages ...*Message) (count int) {
	for _, m := range messages {
		for _, e := range m.GetEntries() {
			if m.GetTo() == 3 && len(e.GetData()) > largeValue {
				count++
			}
		}
	}
	return count
}

func TestTheWindowFollowsWhatTheLinkCarries(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, func(c *Config) { c.MinWindow = 3 * largeValue / 2 })
	n.writeLarge(20)
	fixture.Equal(t, largeEntries(n.wire...), 2, "on a link that has carried nothing")
	fixture.Equal(t, n.nodes[1].core.AllCommitted(), true, "the slow node delays no commit")
	n.run()
	n.writeLarge(10)
	fixture.Equal(t, largeEntries(n.wire...), 10, "on a link that has just carried more")
	n.tick(20, 0)
	n.writeLarge(10)
	fixture.Equal(t, largeEntries(n.wire...), 2, "after a pause")
	n.run()
	n.agree(t)
}

// A node has got five entries and not yet stored them, and three more are lost with the connection.
func TestOnlyLostEntriesAreSentAgain(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, nil)
	delivered := 0
	n.hear = func(m *Message) { delivered += largeEntries(m) }
	n.nodes[3].held["disk"] = true
	n.writeLarge(5)
	n.run()
	n.writeLarge(3)
	n.wire = nil
	n.nodes[1].core.Unreachable(3)
	n.tick(5, 0)
	fixture.Equal(t, delivered, 5, "probes carry no entries")
	n.nodes[3].held["disk"] = false
	n.tick(1, 0)
	fixture.Equal(t, delivered, 8)
	n.agree(t)
}

// An acknowledgement ends the probing before any probe has left.
func TestHeldAppendsAreNotSentBesideTheirRepeats(t *testing.T) {
	n := nodesAfterFirstWrite(t, 3, func(c *Config) { c.MinWindow = 1 })
	delivered := 0
	n.hear = func(m *Message) { delivered += largeEntries(m) }
	n.writeLarge(4)
	n.nodes[1].core.Unreachable(3)
	n.run()
	fixture.Equal(t, delivered, 4)
	n.agree(t)
}

func TestOnlyAppendsAndOffersKeepTheirOrder(t *testing.T) {
	for kind := range raftpb.MessageType_name {
		m := &Message{Type: raftpb.MessageType(kind).Enum(), Entries: []*raftpb.Entry{{}}}
		want := m.GetType() == raftpb.MsgApp || m.GetType() == raftpb.MsgSnap
		fixture.Equal(t, IsOrdered(m), want, m.GetType())
		fixture.Equal(t, IsOrdered(&Message{Type: m.Type}), want, m.GetType())
	}
}

func TestAFarQuorumGetsMoreSegmentsAtOnce(t *testing.T) {
	for _, c := range []struct {
		second, third time.Duration
		inFlight      int
	}{
		{time.Millisecond, time.Millisecond, 4}, {time.Millisecond, 300 * time.Millisecond, 4},
		{80 * time.Millisecond, 300 * time.Millisecond, 17}, {time.Hour, time.Hour, 68},
	} {
		n := nodesAfterFirstWrite(t, 3, nil)
		leader := n.nodes[1]
		leader.core.ObserveRoundTrip(2, c.second)
		leader.core.ObserveRoundTrip(3, c.third)
		n.tick(1, 0)
		for range 100 {
			n.write(1, 1)
			leader.now += segmentInterval
			leader.core.Wake(leader.now)
		}
		n.settle()
		fixture.Equal(t, leader.core.inFlight(), c.inFlight, c)
	}
}
