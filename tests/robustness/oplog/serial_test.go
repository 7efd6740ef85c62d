package oplog

import (
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// Each case follows the writes k=a, k2=x and k=b, whose seqnos are 1 to 3.
func TestFinalAnswers(t *testing.T) {
	type rows = map[string]string
	refusal := func(key, got string) Op { return Op{Kind: Refusal, Key: key, Got: got} }
	scan := func(r rows) Op { return Op{Kind: ReadRange, Key: "k", Rows: r} }
	list := func(e ...Change) Op { return Op{Kind: ReadList, Key: "k", Entries: e} }
	a, b := Change{id(2, 1), "k", "a"}, Change{id(2, 3), "k", "b"}
	for name, c := range map[string]struct {
		ops []Op
		// whether they fit before the writers know of the commit, and afterwards
		during, after bool
	}{
		"a refusal":           {[]Op{refusal("k", "b")}, true, true},
		"an old refusal":      {[]Op{refusal("k", "a")}, true, false},
		"a lost write":        {[]Op{refusal("k", "lost")}, false, false},
		"another's value":     {[]Op{refusal("k", "x")}, false, false},
		"forward across keys": {[]Op{refusal("k2", ""), refusal("k", "b")}, true, false},
		"back across keys":    {[]Op{refusal("k", "b"), refusal("k2", "")}, false, false},
		"a range":             {[]Op{scan(rows{"k": "b", "k2": "x"})}, true, true},
		"an old range":        {[]Op{scan(rows{"k": "a"})}, true, false},
		"a torn range":        {[]Op{scan(rows{"k": "b"})}, false, false},
		"a phantom":           {[]Op{scan(rows{"k": "b", "k2": "x", "k3": "lost"})}, false, false},
		"a list":              {[]Op{list(a, b)}, true, true},
		"an old list":         {[]Op{list(a)}, true, false},
		"a list with a gap":   {[]Op{list(b)}, false, false},
		"a list too long":     {[]Op{list(a, b, b)}, false, false},
	} {
		for during, fits := range map[bool]bool{true: c.during, false: c.after} {
			s := &historyBuilder{}
			s.addCommittedWrite("a")
			s.addWrite("x", s.appendEntry(2, "k2", "x"), Committed).Key = "k2"
			s.addCommittedWrite("b")
			if during {
				s.h.Ops[1].Return, s.h.Ops[2].Return = 1000, 1000
			}
			s.addWrite("lost", ledger.TxID{}, Unknown)
			for _, op := range c.ops {
				s.addOp(op)
			}
			if err := Check(&s.h, &s.l, checkTimeout); fits {
				fixture.NoError(t, err, name, during)
			} else {
				fixture.Fails(t, err, "fits no serial order", name, during)
			}
		}
	}
}

func TestDroppedAndRepeatedWrites(t *testing.T) {
	s := &historyBuilder{}
	check := func() error { return Check(&s.h, &s.l, checkTimeout) }
	tick := func(at ledger.TxID) *Op {
		return s.addOp(Op{Kind: Tick, Key: Ticks, Value: "tick", ID: at, Outcome: Committed})
	}
	first := s.appendEntry(2, Ticks, "tick")
	tick(first)
	s.appendEntry(2, Ticks, "tick")
	fixture.Fails(t, check(), "a write was repeated")
	op := tick(ledger.TxID{})
	op.Answer, op.Return, op.Outcome = 0, 0, Unknown
	fixture.NoError(t, check())

	op = s.addWrite("a", s.appendEntry(2, "k", "a"), Committed)
	for _, other := range []Replay{{ID: first}, {ID: op.ID, Got: "b"}} {
		op.Replay = &other
		fixture.Fails(t, check(), "and its retry")
	}
	op.Replay = &Replay{ID: op.ID}
	fixture.NoError(t, check())
	tick(first)
	fixture.Fails(t, check(), "a write was dropped")
}
