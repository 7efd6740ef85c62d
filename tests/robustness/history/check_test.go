package history

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
)

const checkLimit = 30 * time.Second

// story builds a history and its ledger by hand.
type story struct {
	h  History
	l  Ledger
	at time.Duration
}

func id(view ledger.View, seqno ledger.Seqno) ledger.TxID {
	return ledger.TxID{View: view, Seqno: seqno}
}

// entry appends to the ledger.
func (s *story) entry(view ledger.View, key, value string) ledger.TxID {
	at := id(view, ledger.Seqno(len(s.l.IDs)+1))
	s.l.IDs = append(s.l.IDs, at)
	s.l.Entries = append(s.l.Entries, fmt.Appendf(nil, "%s %s %s", at, key, value))
	if key != "" {
		s.l.Changes = append(s.l.Changes, Change{at, key, value})
	}
	return at
}

// op appends an operation that took ten units, with an outcome that was known at once.
func (s *story) op(o Op) *Op {
	o.Call, o.Answer, o.Return = s.at+1, s.at+9, s.at+10
	if o.Outcome == Unknown {
		o.Return = 0
	}
	s.at += 10
	s.h.Ops = append(s.h.Ops, o)
	return &s.h.Ops[len(s.h.Ops)-1]
}

func (s *story) write(value string, at ledger.TxID, o Outcome) *Op {
	return s.op(Op{Kind: Write, Key: "k", Value: value, ID: at, Outcome: o})
}

func (s *story) wrote(value string) ledger.TxID {
	at := s.entry(2, "k", value)
	s.write(value, at, Committed)
	s.status(at, "Committed")
	return at
}

func (s *story) read(got string) *Op {
	return s.op(Op{Kind: ReadLatest, Key: "k", Got: got, Outcome: Answered})
}

func (s *story) status(at ledger.TxID, status string) {
	s.h.Statuses = append(s.h.Statuses, Observation{ID: at, Status: status, At: s.at})
}

// stories are histories with the fault that the checker must report; "" is none.
var stories = map[string]struct {
	tell func(*story)
	want string
}{
	"nothing happened": {func(*story) {}, ""},
	"writes and reads in turn": {func(s *story) {
		s.read("")
		s.wrote("a")
		s.read("a")
		s.wrote("b")
		s.read("b")
	}, ""},
	"a stale linearizable read": {func(s *story) {
		s.wrote("a")
		s.wrote("b")
		s.read("a")
	}, "not linearizable"},
	"a read during a write may see either": {func(s *story) {
		s.wrote("a")
		s.wrote("b")
		read := s.read("a")
		read.Call = s.h.Ops[1].Call
	}, ""},
	"reads that go back": {func(s *story) {
		s.wrote("a")
		s.wrote("b")
		s.h.Ops[1].Return = 1000 // still running while both read
		s.read("b")
		s.read("a")
	}, "not linearizable"},
	"a stale plain read is what it says": {func(s *story) {
		at := s.wrote("a")
		s.wrote("b")
		s.op(Op{Kind: ReadPlain, Key: "k", Got: "a", ID: at, Outcome: Committed})
	}, ""},
	"a plain read that is not the state at its place": {func(s *story) {
		s.wrote("a")
		at := s.wrote("b")
		s.op(Op{Kind: ReadPlain, Key: "k", Got: "a", ID: at, Outcome: Committed})
	}, `the ledger says "b"`},
	"swaps in turn": {func(s *story) {
		for i, v := range []string{"a", "b", "c"} {
			got := []string{"", "a", "b"}[i]
			at := s.entry(2, "k", v)
			s.op(Op{Kind: Swap, Key: "k", Value: v, Got: got, ID: at, Outcome: Committed})
		}
	}, ""},
	"a lost update": {func(s *story) {
		s.wrote("a")
		for _, v := range []string{"b", "c"} {
			s.op(Op{
				Kind: Swap, Key: "k", Value: v, Got: "a", ID: s.entry(2, "k", v),
				Outcome: Committed,
			})
		}
	}, `the ledger says "b"`},
	"committed and gone": {func(s *story) {
		s.wrote("a")
		s.l = Ledger{}
		s.entry(3, "", "")
	}, "was reported Committed"},
	"committed and elsewhere": {func(s *story) {
		s.entry(2, "k", "a")
		s.write("a", id(3, 1), Committed)
	}, "the ledger has it at 2.1"},
	"invalid and gone": {func(s *story) {
		s.write("a", id(2, 1), Invalid)
		s.status(id(2, 1), "Pending")
		s.status(id(2, 1), "Invalid")
		s.entry(3, "", "")
		s.read("")
	}, ""},
	"invalid and there": {func(s *story) {
		s.write("a", s.entry(2, "k", "a"), Invalid)
	}, "was reported Invalid"},
	"invalid and there, by status only": {func(s *story) {
		s.status(s.entry(2, "", ""), "Invalid")
	}, "was reported Invalid"},
	"invalid and read": {func(s *story) {
		s.write("a", id(2, 1), Invalid)
		s.entry(3, "", "")
		s.read("a")
	}, "which is not in the final ledger"},
	"a status that flips": {func(s *story) {
		at := s.wrote("a")
		s.status(at, "Invalid")
	}, "both Committed and Invalid"},
	"invalid below committed": {func(s *story) {
		first := s.entry(2, "", "")
		s.status(first, "Invalid")
		s.wrote("a")
	}, "2.1 is Invalid and 2.2 is Committed"},
	"two committed histories": {func(s *story) {
		s.wrote("a")
		s.status(id(1, 1), "Committed")
	}, "both Committed"},
	"an id for two writes": {func(s *story) {
		at := s.wrote("a")
		s.write("b", at, Unknown)
	}, "was given to both"},
	"written twice": {func(s *story) {
		s.wrote("a")
		s.entry(2, "k", "a")
	}, "was written twice"},
	"written by nobody": {func(s *story) { s.entry(2, "k", "x") }, "which no client sent"},
	"read from nobody":  {func(s *story) { s.read("x") }, "which no client sent"},
	"written to another register": {func(s *story) {
		s.op(Op{Kind: Write, Key: "j", Value: "a", ID: s.entry(2, "k", "a"), Outcome: Committed})
	}, "the client said j"},
	"read before it was sent": {func(s *story) {
		s.read("a")
		s.wrote("a")
	}, "before it was sent"},
	"an unknown write that happened": {func(s *story) {
		s.entry(2, "k", "a")
		s.write("a", ledger.TxID{}, Unknown)
		s.read("")
		s.read("a")
	}, ""},
	"an unknown write that did not happen": {func(s *story) {
		s.write("a", ledger.TxID{}, Unknown)
		s.read("")
		s.wrote("b")
		s.read("b")
	}, ""},
	"an unknown write that happened twice": {func(s *story) {
		s.entry(2, "k", "a")
		s.write("a", ledger.TxID{}, Unknown)
		s.read("a")
		s.wrote("b")
		s.read("b")
		s.read("a")
	}, "not linearizable"},
	"order against the answers": {func(s *story) {
		s.entry(2, "k", "b")
		s.entry(2, "k", "a")
		for i, v := range []string{"a", "b"} {
			op := s.write(v, id(2, ledger.Seqno(2-i)), Committed)
			op.Return = 1000 // committed later, so that linearizability alone allows it
		}
	}, "and comes after it"},
}

func TestChecker(t *testing.T) {
	for name, story_ := range stories {
		t.Run(name, func(t *testing.T) {
			s := &story{}
			story_.tell(s)
			err := Check(&s.h, &s.l, checkLimit)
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
	s := &story{}
	// all at once, with a read that none explains: the search cannot end in time
	for i := range 200 {
		v := fmt.Sprint("v", i)
		s.entry(2, "k", v)
		op := s.write(v, id(2, ledger.Seqno(i+1)), Committed)
		op.Call, op.Answer, op.Return = 1, 1<<40, 1<<40
	}
	for _, got := range []string{"v0", "v1", "v0"} {
		op := s.read(got)
		op.Call = 2 + s.at
	}
	fixture.Fails(t, Check(&s.h, &s.l, time.Nanosecond), "did not decide")
}

// A correct simulated history of realistic size is accepted within the limit of a real one. With
// one value exchanged it is refused.
func TestCheckerOnALargeHistory(t *testing.T) {
	s, reads := simulate(rand.New(rand.NewPCG(1, 2)), 3000)
	fixture.Check(t, Check(&s.h, &s.l, checkLimit))
	wrong := 0
	for _, i := range reads[len(reads)/2:] {
		was := s.h.Ops[i].Got
		s.h.Ops[i].Got = s.l.Changes[0].Value // overwritten long ago
		if Check(&s.h, &s.l, checkLimit) != nil {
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
func simulate(r *rand.Rand, n int) (s *story, reads []int) {
	s = &story{}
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
		if op.Kind.writes() {
			value = op.Value
			op.ID = s.entry(2, "k", value)
		}
		s.h.Ops = append(s.h.Ops, op)
	}
	for len(reads) > 0 && reads[len(reads)-1] >= len(s.h.Ops) {
		reads = reads[:len(reads)-1]
	}
	return s, reads
}

func TestSamePrefix(t *testing.T) {
	var a, b story
	for i := range 5 {
		a.entry(2, "k", fmt.Sprint(i))
		b.entry(2, "k", fmt.Sprint(i))
	}
	a.entry(2, "k", "more")
	fixture.Works(t, SamePrefix(&a.l, &b.l))
	b.l.Entries[3] = []byte("x")
	fixture.Fails(t, SamePrefix(&a.l, &b.l), "seqno 4")
	a.l.Cut(2)
	if a.l.Last() != 2 || len(a.l.Changes) != 2 || len(a.l.Entries) != 2 {
		t.Errorf("cut to %d entries, %d changes", a.l.Last(), len(a.l.Changes))
	}
}
