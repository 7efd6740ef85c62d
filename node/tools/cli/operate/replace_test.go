package operate

import (
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/tests/fixture"
)

// newNode returns a node. Its last sign of life is so many seconds ago, or it gave none if that is
// negative.
func newNode(id, address string, status tables.NodeStatus, seconds int64) *Node {
	n := &Node{ID: strings.Repeat(id, 64), Address: address, Status: status}
	if seconds >= 0 {
		ms, behind := seconds*1000, uint64(3)
		n.SilentMillis, n.Behind = &ms, &behind
	}
	return n
}

// The service tells enough in most cases, and otherwise the answer says what to name.
func TestChooseReplacement(t *testing.T) {
	const trusted, pending = tables.NodeTrusted, tables.NodePending
	living := []*Node{newNode("a", "a.example:1", trusted, 0), newNode("b", "b.example:1", trusted,
		2)}
	dead := newNode("c", "c.example:1", trusted, 60)
	of := func(operator string, n Node) *Node { n.Operator = operator; return &n }
	alices, stranger := of("alice", *dead), newNode("d", "c.example:1", pending, 0)
	longer := newNode("f", "f.example:1", trusted, 90)
	for _, l := range []struct {
		name        string
		more        []*Node
		leaves, new string
		want        string // ids of both, or a part of the error
	}{
		{"nothing is wrong", []*Node{newNode("d", "d.example:1", pending, 0)}, "", "", "no node is dead"},
		{"nothing waits", []*Node{dead}, "", "", "no node waits for the seat of cccccccc… at c.example:1"},
		{"the one that waited is gone", []*Node{dead, newNode("d", "c.example:1", pending, 60)}, "", "", "no node waits"},
		{"one that never came", []*Node{dead, newNode("d", "c.example:1", pending, -1)}, "", "", "no node waits"},
		{"on another machine", []*Node{dead, newNode("d", "d.example:1", pending, 0)}, "", "", "cd"},
		{"on the same machine", []*Node{dead, newNode("d", "d.example:1", pending, 0), newNode("e", "C.example:2", pending, 0)}, "", "", "ce"},
		{"several", []*Node{dead, newNode("d", "d.example:1", pending, 0), newNode("e", "e.example:2", pending, 0)}, "", "", "several nodes wait"},
		{"one of several", []*Node{dead, newNode("d", "d.example:1", pending, 0), newNode("e", "e.example:2", pending, 0)}, "", "EEEE…", "ce"},
		{"longest dead", []*Node{dead, newNode("d", "d.example:1", trusted, 90), newNode("e", "e.example:2", pending, 0)}, "", "", "de"},
		{"the dead one at its host", []*Node{dead, longer, newNode("e", "c.example:1", pending, 0)}, "", "", "ce"},
		{"the dead one at the named one's host", []*Node{dead, longer, newNode("d", "f.example:1", pending, 0), newNode("e", "c.example:1", pending, 0)}, "", "e", "ce"},
		{"a stranger is faster", []*Node{alices, stranger}, "", "", "no node that waits is of the operator"},
		{"a stranger with the same host", []*Node{alices, of("bob", *stranger), of("alice", *newNode("e", "e.example:1", pending, 0))}, "", "", "ce"},
		{"another operator by name", []*Node{alices, stranger}, "", "d", "cd"},
		{"one that lives", []*Node{dead, newNode("e", "e.example:2", pending, 0)}, "bb", "", "be"},
		{"a node that left", []*Node{dead, newNode("e", "e.example:2", tables.NodeRetired, 0)}, "e", "", "no node that members trust has an id that begins"},
		{"no id at all", []*Node{dead}, "…", "", "the ids of 3 nodes begin"},
	} {
		out, err := chooseReplacement(append(living[:2:2], l.more...), l.leaves, l.new)
		switch {
		case err != nil && (len(l.want) == 2 || !strings.Contains(err.Error(), l.want)):
			t.Errorf("%s: %v", l.name, err)
		case err == nil && out.Old.ID[:1]+out.New.ID[:1] != l.want:
			t.Errorf("%s: %s takes the place of %s, want %s", l.name, out.New, out.Old, l.want)
		}
	}
}

// TestJoinerAddressIsNotTrusted: a node that asks to join chooses its address.
func TestJoinerAddressIsNotTrusted(t *testing.T) {
	n := newNode("d", "\x1b[2J", tables.NodePending, 0)
	if got := n.String(); strings.Contains(got, "\x1b") {
		t.Errorf("a terminal gets %q", got)
	}
	if n.Behind = nil; n.isWaiting() {
		t.Error("a node of which nothing is known can take a place")
	}
}

func TestANodeThatHasJustStoppedIsReplaced(t *testing.T) {
	out := fixture.Must(chooseReplacement([]*Node{
		{ID: "a", Status: "Trusted", SilentMillis: new(int64), Stopped: true, Owner: "bob"},
		{ID: "b", Status: "Pending", SilentMillis: new(int64), Behind: new(uint64)},
	}, "", ""))(t)
	fixture.Contains(t, out.describeProposal(), "(bob's) has stopped")
}
