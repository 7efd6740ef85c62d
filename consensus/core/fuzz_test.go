package core

import (
	"fmt"
	"math"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"concordat/tests/fixture"
)

// recordedMessages returns the messages of a run that has everything: elections, entries, a change
// of the group, a handover, reads, a starting point.
func recordedMessages(t testing.TB) (list [][]byte) {
	n := nodes(t, 3, shrinkLog)
	seen := map[string]bool{}
	n.hear = func(m *Message) {
		b := fixture.Must(proto.MarshalOptions{Deterministic: true}.Marshal(m))(t)
		if key := fmt.Sprint(m.GetType(), len(m.GetEntries()), m.GetTo()); !seen[key] {
			seen[key] = true
			list = append(list, b)
		}
	}
	n.nodes[2].core.Campaign()
	n.writeAndDeliver(1, 2)
	n.nodes[3].core.ReadIndex(func(uint64, bool) {})
	n.run()
	n.partitionNode(3)
	for range 4 {
		n.writeAndDeliver(1, 1)
	}
	n.heal(2)
	fixture.Check(t, n.install(3))
	n.tick(2, 0)
	tx := n.nodes[1].store.Begin()
	tx.Map(nodesTable).Put([]byte("3"), []byte("Retired"))
	fixture.Must(n.nodes[1].submitTx(Request{Tx: tx}))(t)
	tx.Release()
	n.run()
	n.nodes[1].core.Transfer(2)
	n.run()
	n.tick(3, 0)
	return list
}

// mutate changes a message: four bytes say what is changed, where, and to which value. It returns
// nil when the result is not a message.
func mutate(message, how []byte) *Message {
	var m Message
	if proto.Unmarshal(message, &m) != nil {
		return nil
	}
	for ; len(how) >= 4; how = how[4:] {
		if how[0]%2 == 0 {
			setField(&m, how[1], how[2], how[3])
			continue
		}
		b, err := proto.Marshal(&m)
		if err != nil || len(b) == 0 {
			return nil
		}
		m.Reset()
		if proto.Unmarshal(mutateBytes(b, (int(how[0])<<8|int(how[1]))%len(b), how[2], how[3]),
			&m) != nil {
			return nil
		}
	}
	return &m
}

func mutateBytes(b []byte, at int, kind, x byte) []byte {
	switch kind % 4 {
	case 0:
		b[at] ^= x
		return b
	case 1:
		return append(b[:at:at], b[at+1:]...)
	case 2:
		return append(b[:at:at], append([]byte{x}, b[at:]...)...)
	}
	return b[:at]
}

// setField sets a field to a small value, or to one near the largest.
func setField(m *Message, which, large, x byte) {
	v := uint64(x)
	if large%4 == 0 {
		v = math.MaxUint64 - v
	}
	fields := []**uint64{&m.Term, &m.Index, &m.LogTerm, &m.Commit, &m.RejectHint, &m.From, &m.Vote}
	if n := len(m.GetEntries()); n > 0 {
		e := m.Entries[int(large)%n]
		fields = append(fields, &e.Term, &e.Index)
	}
	if meta := m.GetSnapshot().GetMetadata(); meta != nil {
		fields = append(fields, &meta.Term, &meta.Index)
	}
	switch i := int(which) % (len(fields) + 4); {
	case i < len(fields):
		*fields[i] = &v
	case i == len(fields):
		m.Type = raftpb.MessageType(x % 32).Enum()
	case i == len(fields)+1:
		m.Reject = proto.Bool(x%2 == 0)
	case i == len(fields)+2 && len(m.GetEntries()) > 0:
		m.Entries[int(large)%len(m.Entries)].Type = raftpb.EntryType(x % 4).Enum()
	case len(m.GetEntries()) > 0: // twice
		m.Entries = append(m.Entries, proto.CloneOf(m.Entries[int(x)%len(m.Entries)]))
	}
}

// fuzzTarget returns a node that follows, leads, stands for election, is in a change of the group,
// or hands over. It has entries in its log and others under way, at a point of the run where the
// recorded messages match.
func fuzzTarget(t testing.TB, state uint8) *member {
	n := nodesAfterFirstWrite(t, 3, nil)
	leader, follower := n.nodes[1], n.nodes[2]
	switch state % 5 {
	case 1:
		n.write(1, 1)
		return leader
	case 2:
		n.tick(10, 2)
		follower.core.Campaign()
		follower.takeEffects()
	case 3:
		tx := leader.store.Begin()
		tx.Map(nodesTable).Put([]byte("3"), []byte("Retired"))
		fixture.Must(leader.submitTx(Request{Tx: tx}))(t)
		tx.Release()
		for !follower.core.Group().Joint() && n.deliver(1, nil) {
		}
	case 4:
		leader.core.Transfer(3)
		leader.takeEffects()
		return leader
	default:
		n.write(1, 1)
	}
	return follower
}

// Sends changed messages to a node. It must never panic, and its committed entries stay.
func FuzzStep(f *testing.F) {
	messages := recordedMessages(f)
	if len(messages) < 20 {
		f.Fatalf("%d kinds of messages are recorded", len(messages))
	}
	for i := range messages {
		f.Add(uint8(i), uint8(i), []byte{})
		f.Add(uint8(i), uint8(i+1), []byte{0, 1, 1, 4})
		f.Add(uint8(i), uint8(0), []byte{1, byte(i), 0, 255, 1, 20, 1, 0})
	}
	f.Fuzz(func(t *testing.T, which, state uint8, how []byte) {
		m := mutate(messages[int(which)%len(messages)], how)
		if m == nil {
			return
		}
		to := fuzzTarget(t, state)
		m.To = &to.id // the channel delivers no others
		if m.GetFrom() == to.id {
			m.From = proto.Uint64(3)
		}
		committed := to.core.Committed()
		_ = to.core.Step(m)
		to.takeEffects()
		for to.work() {
		}
		if c := to.core.Committed(); c.Seqno < committed.Seqno ||
			to.core.TxStatus(committed) != StatusCommitted {
			t.Errorf("%v is committed no more: %v", committed, c)
		}
	})
}
