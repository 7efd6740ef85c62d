package oplog

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"concordat/ledger"
)

// This file checks that all final answers fit one serial order, across registers. The ledger gives
// the order of the writes, so there is nothing to search: each other answer is true during one span
// of the ledger, and takes the earliest place there that real time allows.

// span is the states after the seqnos from first to last.
type span struct{ first, last ledger.Seqno }

var (
	always = span{0, math.MaxUint64}
	never  = span{math.MaxUint64, 0}
)

func (s span) intersect(o span) span { return span{max(s.first, o.first), min(s.last, o.last)} }

// step is an operation in the serial order.
type step struct {
	op    *Op
	sees  span          // the states on which it can have run
	end   time.Duration // when its client knew that it is final
	after ledger.Seqno  // the state that it leaves, once it has its place
}

// checkSerialOrder: no operation ran on an older state than one that had ended before it began.
func (c *historyChecker) checkSerialOrder() {
	steps := c.collectSteps()
	ended := slices.Clone(steps)
	slices.SortFunc(steps, func(a, b *step) int { return cmp.Compare(a.op.Call, b.op.Call) })
	slices.SortFunc(ended, func(a, b *step) int { return cmp.Compare(a.end, b.end) })
	var reached ledger.Seqno
	reported := map[Kind]bool{} // once, so that no kind hides another
	for _, s := range steps {
		for ; len(ended) > 0 && ended[0].end < s.op.Call; ended = ended[1:] {
			reached = max(reached, ended[0].after)
		}
		switch at := max(reached, s.sees.first); {
		case at > s.sees.last && reported[s.op.Kind]:
		case at > s.sees.last:
			reported[s.op.Kind] = true
			c.violations = append(c.violations, fmt.Errorf(
				"a %s fits no serial order; seqno %d was known before it: %+v",
				s.op.Kind, reached, *s.op))
		case s.op.Kind.isWrite():
			s.after = at + 1
		default:
			s.after = at
		}
	}
}

func (c *historyChecker) collectSteps() (steps []*step) {
	for i := range c.h.Ops {
		op := &c.h.Ops[i]
		switch at := c.placeOfWrite(op); {
		case at != 0:
			end := cmp.Or(op.Return, forever)
			steps = append(steps, &step{op: op, sees: span{at - 1, at - 1}, end: end})
		case !op.Kind.isWrite() && op.Kind != ReadPlain && op.Answer != 0:
			steps = append(steps, &step{op: op, sees: c.spanOfAnswer(op), end: op.Answer})
		}
	}
	return steps
}

// placeOfWrite returns the seqno at which the ledger has an operation's write, 0 for none.
func (c *historyChecker) placeOfWrite(op *Op) ledger.Seqno {
	if op.Kind == Tick {
		return op.ID.Seqno
	}
	return c.changeByValue[op.Value].ID.Seqno
}

// spanOfAnswer returns the states in which the answer to a read or a refusal is true.
func (c *historyChecker) spanOfAnswer(op *Op) span {
	switch op.Kind {
	case ReadRange:
		return c.spanOfRange(op)
	case ReadList:
		all, n := c.states[op.Key], len(op.Entries)
		if n > len(all) || !slices.Equal(all[:n], op.Entries) {
			return never
		}
		return spanAfter(all, n)
	}
	return c.spanOfValue(op.Key, op.Got)
}

func (c *historyChecker) spanOfRange(op *Op) span {
	s, rest := always, maps.Clone(op.Rows)
	for key := range c.states {
		if strings.HasPrefix(key, op.Key) {
			s = s.intersect(c.spanOfValue(key, op.Rows[key]))
			delete(rest, key)
		}
	}
	if len(rest) > 0 {
		return never
	}
	return s
}

func (c *historyChecker) spanOfValue(key, value string) span {
	all := c.states[key]
	if value == "" {
		return spanAfter(all, 0)
	}
	w := c.changeByValue[value]
	if w.Key != key {
		return never
	}
	return spanAfter(all, countUpTo(all, w.ID.Seqno))
}

// spanAfter returns the states that have exactly the first n changes of a register.
func spanAfter(changes []Change, n int) span {
	s := always
	if n > 0 {
		s.first = changes[n-1].ID.Seqno
	}
	if n < len(changes) {
		s.last = changes[n].ID.Seqno - 1
	}
	return s
}
