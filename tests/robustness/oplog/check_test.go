package oplog

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
)

const checkTimeout = 30 * time.Second

// historyBuilder builds a history and its ledger by hand.
type historyBuilder struct {
	h  History
	l  Ledger
	at time.Duration
}

func id(view ledger.View, seqno ledger.Seqno) ledger.TxID {
	return ledger.TxID{View: view, Seqno: seqno}
}

// appendEntry appends to the ledger.
func (s *historyBuilder) appendEntry(view ledger.View, key, value string) ledger.TxID {
	at := id(view, ledger.Seqno(len(s.l.IDs)+1))
	s.l.IDs = append(s.l.IDs, at)
	s.l.Entries = append(s.l.Entries, fmt.Appendf(nil, "%s %s %s", at, key, value))
	if key != "" {
		s.l.Changes = append(s.l.Changes, Change{at, key, value})
	}
	return at
}

// addOp appends an operation that took ten units, with an outcome that was known at once.
func (s *historyBuilder) addOp(o Op) *Op {
	o.Call, o.Answer, o.Return = s.at+1, s.at+9, s.at+10
	if o.Outcome == Unknown {
		o.Return = 0
	}
	s.at += 10
	s.h.Ops = append(s.h.Ops, o)
	return &s.h.Ops[len(s.h.Ops)-1]
}

func (s *historyBuilder) addWrite(value string, at ledger.TxID, o Outcome) *Op {
	return s.addOp(Op{Kind: Write, Key: "k", Value: value, ID: at, Outcome: o})
}

func (s *historyBuilder) addCommittedWrite(value string) ledger.TxID {
	at := s.appendEntry(2, "k", value)
	s.addWrite(value, at, Committed)
	s.addStatus(at, "Committed")
	return at
}

func (s *historyBuilder) addRead(got string) *Op {
	return s.addOp(Op{Kind: ReadLatest, Key: "k", Got: got, Outcome: Answered})
}

func (s *historyBuilder) addStatus(at ledger.TxID, status string) {
	s.h.Statuses = append(s.h.Statuses, Observation{ID: at, Status: status, At: s.at})
}

// historyCases are histories with the fault that the checker must report; "" is none.
var historyCases = map[string]struct {
	tell func(*historyBuilder)
	want string
}{
	"nothing happened": {func(*historyBuilder) {}, ""},
	"writes and reads in turn": {func(s *historyBuilder) {
		s.addRead("")
		s.addCommittedWrite("a")
		s.addRead("a")
		s.addCommittedWrite("b")
		s.addRead("b")
	}, ""},
	"a stale linearizable read": {func(s *historyBuilder) {
		s.addCommittedWrite("a")
		s.addCommittedWrite("b")
		s.addRead("a")
	}, "not linearizable"},
	"a read during a write may see either": {func(s *historyBuilder) {
		s.addCommittedWrite("a")
		s.addCommittedWrite("b")
		read := s.addRead("a")
		read.Call = s.h.Ops[1].Call
	}, ""},
	"reads that go back": {func(s *historyBuilder) {
		s.addCommittedWrite("a")
		s.addCommittedWrite("b")
		s.h.Ops[1].Return = 1000 // still running while both read
		s.addRead("b")
		s.addRead("a")
	}, "not linearizable"},
	"a stale plain read is what it says": {func(s *historyBuilder) {
		at := s.addCommittedWrite("a")
		s.addCommittedWrite("b")
		s.addOp(Op{Kind: ReadPlain, Key: "k", Got: "a", ID: at, Outcome: Committed})
	}, ""},
	"a plain read that is not the state at its place": {func(s *historyBuilder) {
		s.addCommittedWrite("a")
		at := s.addCommittedWrite("b")
		s.addOp(Op{Kind: ReadPlain, Key: "k", Got: "a", ID: at, Outcome: Committed})
	}, `the ledger says "b"`},
	"swaps in turn": {func(s *historyBuilder) {
		for i, v := range []string{"a", "b", "c"} {
			got := []string{"", "a", "b"}[i]
			at := s.appendEntry(2, "k", v)
			s.addOp(Op{Kind: Swap, Key: "k", Value: v, Got: got, ID: at, Outcome: Committed})
		}
	}, ""},
	"a lost update": {func(s *historyBuilder) {
		s.addCommittedWrite("a")
		for _, v := range []string{"b", "c"} {
			s.addOp(Op{
				Kind: Swap, Key: "k", Value: v, Got: "a", ID: s.appendEntry(2, "k", v),
				Outcome: Committed,
			})
		}
	}, `the ledger says "b"`},
	"committed and gone": {func(s *historyBuilder) {
		s.addCommittedWrite("a")
		s.l = Ledger{}
		s.appendEntry(3, "", "")
	}, "was reported Committed"},
	"committed and elsewhere": {func(s *historyBuilder) {
		s.appendEntry(2, "k", "a")
		s.addWrite("a", id(3, 1), Committed)
	}, "the ledger has it at 2.1"},
	"invalid and gone": {func(s *historyBuilder) {
		s.addWrite("a", id(2, 1), Invalid)
		s.addStatus(id(2, 1), "Pending")
		s.addStatus(id(2, 1), "Invalid")
		s.appendEntry(3, "", "")
		s.addRead("")
	}, ""},
	"invalid and there": {func(s *historyBuilder) {
		s.addWrite("a", s.appendEntry(2, "k", "a"), Invalid)
	}, "was reported Invalid"},
	"invalid and there, by status only": {func(s *historyBuilder) {
		s.addStatus(s.appendEntry(2, "", ""), "Invalid")
	}, "was reported Invalid"},
	"invalid and read": {func(s *historyBuilder) {
		s.addWrite("a", id(2, 1), Invalid)
		s.appendEntry(3, "", "")
		s.addRead("a")
	}, "which is not in the final ledger"},
	"a status that flips": {func(s *historyBuilder) {
		at := s.addCommittedWrite("a")
		s.addStatus(at, "Invalid")
	}, "both Committed and Invalid"},
	"invalid below committed": {func(s *historyBuilder) {
		first := s.appendEntry(2, "", "")
		s.addStatus(first, "Invalid")
		s.addCommittedWrite("a")
	}, "2.1 is Invalid and 2.2 is Committed"},
	"two committed histories": {func(s *historyBuilder) {
		s.addCommittedWrite("a")
		s.addStatus(id(1, 1), "Committed")
	}, "both Committed"},
	"an id for two writes": {func(s *historyBuilder) {
		at := s.addCommittedWrite("a")
		s.addWrite("b", at, Unknown)
	}, "was given to both"},
	"written twice": {func(s *historyBuilder) {
		s.addCommittedWrite("a")
		s.appendEntry(2, "k", "a")
	}, "was written twice"},
	"written by nobody": {func(s *historyBuilder) {
		s.appendEntry(2, "k", "x")
	}, "which no client sent"},
	"read from nobody": {func(s *historyBuilder) { s.addRead("x") }, "which no client sent"},
	"written to another register": {func(s *historyBuilder) {
		s.addOp(Op{Kind: Write, Key: "j", Value: "a", ID: s.appendEntry(2, "k",
			"a"), Outcome: Committed})
	}, "the client said j"},
	"read before it was sent": {func(s *historyBuilder) {
		s.addRead("a")
		s.addCommittedWrite("a")
	}, "before it was sent"},
	"an unknown write that happened": {func(s *historyBuilder) {
		s.appendEntry(2, "k", "a")
		s.addWrite("a", ledger.TxID{}, Unknown)
		s.addRead("")
		s.addRead("a")
	}, ""},
	"an unknown write that did not happen": {func(s *historyBuilder) {
		s.addWrite("a", ledger.TxID{}, Unknown)
		s.addRead("")
		s.addCommittedWrite("b")
		s.addRead("b")
	}, ""},
	"an unknown write that happened twice": {func(s *historyBuilder) {
		s.appendEntry(2, "k", "a")
		s.addWrite("a", ledger.TxID{}, Unknown)
		s.addRead("a")
		s.addCommittedWrite("b")
		s.addRead("b")
		s.addRead("a")
	}, "not linearizable"},
	"order against the answers": {func(s *historyBuilder) {
		s.appendEntry(2, "k", "b")
		s.appendEntry(2, "k", "a")
		for i, v := range []string{"a", "b"} {
			op := s.addWrite(v, id(2, ledger.Seqno(2-i)), Committed)
			op.Return = 1000 // committed later, so that linearizability alone allows it
		}
	}, "and comes after it"},
}

func TestChecker(t *testing.T) {
	for name, story_ := range historyCases {
		t.Run(name, func(t *testing.T) {
			s := &historyBuilder{}
			story_.tell(s)
			err := Check(&s.h, &s.l, checkTimeout)
			switch {
			case story_.want == "" && err != nil:
				t.Errorf("a good history was refused: %v", err)
			case story_.want != "" && err == nil:
				t.Errorf("accepted; want %q", story_.want)
			case story_.want != "" && !strings.Contains(err.Error(), story_.want):
				t.Errorf("got %v; want %q", err, story_.want)
			}
		})
	}
}

// TestUndecidedIsFailure: a search that runs out of time proves nothing.
func TestUndecidedIsFailure(t *testing.T) {
	s := &historyBuilder{}
	// all at once, with a read that none explains: the search cannot end in time
	for i := range 200 {
		v := fmt.Sprint("v", i)
		s.appendEntry(2, "k", v)
		op := s.addWrite(v, id(2, ledger.Seqno(i+1)), Committed)
		op.Call, op.Answer, op.Return = 1, 1<<40, 1<<40
	}
	for _, got := range []string{"v0", "v1", "v0"} {
		op := s.addRead(got)
		op.Call = 2 + s.at
	}
	fixture.Fails(t, Check(&s.h, &s.l, time.Nanosecond), "did not decide")
}

// A correct simulated history of realistic size is accepted within the limit of a real one. With
// one value exchanged it is refused.
func TestCheckerOnALargeHistory(t *testing.T) {
	s, reads := simulate(rand.New(rand.NewPCG(1, 2)), 3000)
	fixture.Check(t, Check(&s.h, &s.l, checkTimeout))
	wrong := 0
	for _, i := range reads[len(reads)/2:] {
		was := s.h.Ops[i].Got
		s.h.Ops[i].Got = s.l.Changes[0].Value // overwritten long ago
		if Check(&s.h, &s.l, checkTimeout) != nil {
			wrong++
		}
		s.h.Ops[i].Got = was
		if wrong == 3 {
			return
		}
	}
	t.Error("stale reads were accepted")
}

// simulate runs overlapping clients on a correct register.
func simulate(r *rand.Rand, n int) (s *historyBuilder, reads []int) {
	s = &historyBuilder{}
	free := make([]time.Duration, 8)
	value := ""
	for i := range n {
		client := r.IntN(len(free))
		point := s.at + 10 // operations take effect in this order
		s.at = point
		call, end := max(free[client]+1, point-time.Duration(r.IntN(60))),
			point+1+time.Duration(r.IntN(60))
		free[client] = end
		op := Op{Client: client, Key: "k", Call: call, Answer: end, Return: end, Outcome: Committed}
		switch r.IntN(3) {
		case 0:
			op.Kind, op.Value = Write, fmt.Sprint("v", i)
		case 1:
			op.Kind, op.Value, op.Got = Swap, fmt.Sprint("v", i), value
		default:
			op.Kind, op.Got, op.Outcome = ReadLatest, value, Answered
			reads = append(reads, len(s.h.Ops))
		}
		if call >= point { // the client was busy and missed its turn
			s.at -= 10
			continue
		}
		if op.Kind.isWrite() {
			value = op.Value
			op.ID = s.appendEntry(2, "k", value)
		}
		s.h.Ops = append(s.h.Ops, op)
	}
	for len(reads) > 0 && reads[len(reads)-1] >= len(s.h.Ops) {
		reads = reads[:len(reads)-1]
	}
	return s, reads
}

func TestSamePrefix(t *testing.T) {
	var a, b historyBuilder
	for i := range 5 {
		a.appendEntry(2, "k", fmt.Sprint(i))
		b.appendEntry(2, "k", fmt.Sprint(i))
	}
	a.appendEntry(2, "k", "more")
	fixture.NoError(t, SamePrefix(&a.l, &b.l))
	b.l.Entries[3] = []byte("x")
	fixture.Fails(t, SamePrefix(&a.l, &b.l), "seqno 4")
	a.l.Truncate(2)
	if a.l.Last() != 2 || len(a.l.Changes) != 2 || len(a.l.Entries) != 2 {
		t.Errorf("cut to %d entries, %d changes", a.l.Last(), len(a.l.Changes))
	}
}
