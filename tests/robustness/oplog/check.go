package oplog

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"concordat/ledger"
)

// Check returns everything in a history that a correct service would never show, given the final
// ledger. timeout bounds the search for a linearization. Not finding out in time is a failure too.
func Check(h *History, l *Ledger, timeout time.Duration) error {
	c := newChecker(h, l)
	c.checkStatuses()
	c.checkLedgerWrites()
	c.checkOutcomes()
	c.checkTicks()
	c.checkReplays()
	c.checkReads()
	c.checkRealTimeOrder()
	if len(c.violations) == 0 { // this check relies on the earlier ones
		c.checkLinearizable(timeout)
	}
	c.checkSerialOrder()
	return errors.Join(c.violations...)
}

// maxViolations bounds the number of reported violations.
const maxViolations = 20

type historyChecker struct {
	h             *History
	l             *Ledger
	byValue       map[string]*Op                 // the operation that wrote a value
	changeByValue map[string]Change              // its change in the ledger
	states        map[string][]Change            // of each register, in order
	observed      map[string]bool                // values that some read or swap returned
	finalStatus   map[ledger.TxID]reportedStatus // as reported in status responses
	violations    []error
}

type reportedStatus struct{ committed, invalid bool }

func newChecker(h *History, l *Ledger) *historyChecker {
	c := &historyChecker{
		h: h, l: l, byValue: map[string]*Op{}, changeByValue: map[string]Change{},
		states:   map[string][]Change{},
		observed: map[string]bool{}, finalStatus: map[ledger.TxID]reportedStatus{},
	}
	for i := range h.Ops {
		op := &h.Ops[i]
		if op.Kind.isWrite() && op.Kind != Tick {
			if other := c.byValue[op.Value]; other != nil {
				c.addViolation("the harness wrote %q twice", op.Value)
			}
			c.byValue[op.Value] = op
		}
		if op.Kind != Write && op.Answer != 0 {
			c.observed[op.Got] = true
		}
	}
	for _, w := range l.Changes {
		c.states[w.Key] = append(c.states[w.Key], w)
	}
	return c
}

func (c *historyChecker) addViolation(format string, args ...any) {
	if len(c.violations) < maxViolations {
		c.violations = append(c.violations, fmt.Errorf(format, args...))
	}
}

// checkStatuses: an id is never both Committed and Invalid, on any node. If v.s is Committed, every
// v.t with t < s is committed, and every smaller view is invalid from s on. If v.s is Invalid,
// every later v.t is invalid.
func (c *historyChecker) checkStatuses() {
	for _, o := range c.h.Statuses {
		d := c.finalStatus[o.ID]
		d.committed = d.committed || o.Status == "Committed"
		d.invalid = d.invalid || o.Status == "Invalid"
		if d.committed && d.invalid && c.finalStatus[o.ID] != d {
			c.addViolation("%s was reported both Committed and Invalid", o.ID)
		}
		c.finalStatus[o.ID] = d
	}
	newest := map[ledger.View]ledger.Seqno{}       // committed
	firstInvalid := map[ledger.View]ledger.Seqno{} // invalid
	for id, d := range c.finalStatus {
		if d.committed {
			newest[id.View] = max(newest[id.View], id.Seqno)
		}
		if s, ok := firstInvalid[id.View]; d.invalid && (!ok || id.Seqno < s) {
			firstInvalid[id.View] = id.Seqno
		}
	}
	for view, s := range firstInvalid {
		if newest[view] >= s {
			c.addViolation("%d.%d is Invalid and %d.%d is Committed", view, s, view, newest[view])
		}
	}
	for id, d := range c.finalStatus {
		for view, s := range newest {
			if d.committed && id.View < view && id.Seqno >= c.viewStart(view, s) {
				c.addViolation("%s and %d.%d are both Committed", id, view, s)
			}
		}
	}
}

// viewStart returns where a view began, as far as the ledger tells. From there on the view's
// entries replace everything of older views.
func (c *historyChecker) viewStart(view ledger.View, committed ledger.Seqno) ledger.Seqno {
	at, ok := slices.BinarySearchFunc(c.l.IDs, view, func(id ledger.TxID, v ledger.View) int {
		return int(int64(id.View) - int64(v))
	})
	if !ok {
		return committed
	}
	return ledger.Seqno(at + 1)
}

// checkLedgerWrites: a client sent each write in the ledger, once.
func (c *historyChecker) checkLedgerWrites() {
	for _, w := range c.l.Changes {
		op := c.byValue[w.Value]
		switch {
		case !c.l.Has(w.ID):
			c.addViolation("%q is listed at %s, which is not in the final ledger", w.Value, w.ID)
		case w.Key == Ticks:
		case op == nil:
			c.addViolation("%s wrote %q, which no client sent", w.ID, w.Value)
		case op.Key != w.Key:
			c.addViolation("%s wrote %q to %s, but the client said %s", w.ID, w.Value, w.Key,
				op.Key)
		case !c.changeByValue[w.Value].ID.IsZero():
			c.addViolation("%q was written twice, by %s and %s", w.Value,
				c.changeByValue[w.Value].ID, w.ID)
		}
		c.changeByValue[w.Value] = w
	}
}

// checkOutcomes: a write reported as Committed is in the ledger under its id. One reported as
// Invalid is not there at all. An id stands for one write only.
func (c *historyChecker) checkOutcomes() {
	ids := map[ledger.TxID]*Op{}
	for i := range c.h.Ops {
		op := &c.h.Ops[i]
		if !op.Kind.isWrite() || op.Kind == Tick {
			continue
		}
		if other := ids[op.ID]; other != nil && !op.ID.IsZero() {
			c.addViolation("%s was given to both %q and %q", op.ID, other.Value, op.Value)
		}
		ids[op.ID] = op
		at := c.changeByValue[op.Value].ID
		switch {
		case op.Outcome == Committed && at != op.ID:
			c.addViolation("%s, which wrote %q, was reported Committed; the ledger has it at %s",
				op.ID, op.Value, at)
		case op.Outcome == Invalid && !at.IsZero():
			c.addViolation("%s, which wrote %q, was reported Invalid; the ledger has it at %s",
				op.ID, op.Value, at)
		case !op.ID.IsZero() && !at.IsZero() && at != op.ID:
			c.addViolation("%q was answered with %s; the ledger has it at %s", op.Value, op.ID, at)
		}
	}
	for id, d := range c.finalStatus {
		if d.committed && !c.l.Has(id) {
			c.addViolation("%s was reported Committed and is not in the final ledger", id)
		}
		if d.invalid && c.l.Has(id) {
			c.addViolation("%s was reported Invalid and is in the final ledger", id)
		}
	}
}

// checkReads: clients only read values that a client sent. A committed read or swap saw exactly
// the state at its position in the ledger, and so nothing that is invalid.
func (c *historyChecker) checkReads() {
	for i := range c.h.Ops {
		op := &c.h.Ops[i]
		if op.Kind == Write || op.Kind == Tick || op.Answer == 0 {
			continue
		}
		from := c.byValue[op.Got]
		switch {
		case op.Got != "" && from == nil:
			c.addViolation("%s of %s returned %q, which no client sent", op.Kind, op.Key, op.Got)
		case op.Got != "" && from.Call > op.Answer:
			c.addViolation("%s of %s returned %q before it was sent", op.Kind, op.Key, op.Got)
		case op.Kind == ReadLatest && op.Got != "" && c.changeByValue[op.Got].ID.IsZero():
			c.addViolation(
				"a linearizable read of %s returned %q, which is not in the final ledger",
				op.Key, op.Got)
		}
		if op.Outcome != Committed || op.ID.IsZero() {
			continue
		}
		at := op.ID.Seqno
		if op.Kind == Swap {
			at-- // the state before its own write
		}
		if want := c.stateAt(op.Key, at); op.Got != want && op.Kind != ReadLatest {
			c.addViolation("%s %s of %s returned %q; the ledger says %q", op.ID, op.Kind,
				op.Key, op.Got, want)
		}
	}
}

// stateAt returns a register's value after everything up to a seqno.
func (c *historyChecker) stateAt(key string, seqno ledger.Seqno) string {
	list := c.states[key]
	n := countUpTo(list, seqno)
	if n == 0 {
		return ""
	}
	return list[n-1].Value
}

// countUpTo returns how many of a register's changes are at or before a seqno.
func countUpTo(list []Change, seqno ledger.Seqno) int {
	n, _ := slices.BinarySearchFunc(list, seqno+1, func(w Change, s ledger.Seqno) int {
		return int(int64(w.ID.Seqno) - int64(s))
	})
	return n
}

// checkRealTimeOrder: if one committed write was answered before another one was sent, it comes
// first in the ledger, even if the response came before the commit.
func (c *historyChecker) checkRealTimeOrder() {
	var ops []*Op
	for i := range c.h.Ops {
		if op := &c.h.Ops[i]; op.Kind.isWrite() && op.Outcome == Committed {
			ops = append(ops, op)
		}
	}
	answered := slices.Clone(ops)
	slices.SortFunc(answered, func(a, b *Op) int { return int(a.Answer - b.Answer) })
	slices.SortFunc(ops, func(a, b *Op) int { return int(a.Call - b.Call) })
	var newest *Op // of the writes that were answered before
	for _, op := range ops {
		for len(answered) > 0 && answered[0].Answer < op.Call {
			if newest == nil || answered[0].ID.Seqno > newest.ID.Seqno {
				newest = answered[0]
			}
			answered = answered[1:]
		}
		if newest != nil && newest.ID.Seqno > op.ID.Seqno {
			c.addViolation("%s was answered before %s was sent, and comes after it", newest.ID,
				op.ID)
		}
	}
}

// registerModel is porcupine's model of one register. The state is its value.
var registerModel = porcupine.Model{
	Partition: func(ops []porcupine.Operation) [][]porcupine.Operation {
		byKey := map[string][]porcupine.Operation{}
		for _, op := range ops {
			key := op.Input.(*Op).Key
			byKey[key] = append(byKey[key], op)
		}
		var parts [][]porcupine.Operation
		for _, part := range byKey {
			parts = append(parts, part)
		}
		return parts
	},
	Init: func() any { return "" },
	Step: func(state, input, _ any) (bool, any) {
		op := input.(*Op)
		switch {
		case op.Kind == Write:
			return true, op.Value
		case op.Kind == Swap && op.Answer == 0: // it is unknown what it read
			return true, op.Value
		case op.Kind == Swap:
			return op.Got == state, op.Value
		default:
			return op.Got == state, state
		}
	},
	DescribeOperation: func(input, _ any) string {
		op := input.(*Op)
		return fmt.Sprintf("%s %s value=%q got=%q %s %s", op.Kind, op.Key, op.Value,
			op.Got, op.ID, op.Outcome)
	},
}

// checkLinearizable makes porcupine check committed writes and swaps and linearizable reads. A
// write with an unknown outcome takes part if it is in the ledger. Otherwise it happened after
// everything else, or never, which makes no difference.
func (c *historyChecker) checkLinearizable(timeout time.Duration) {
	var ops []porcupine.Operation
	for i := range c.h.Ops {
		op := &c.h.Ops[i]
		end := op.Return
		switch {
		case op.Kind == ReadRange || op.Kind == ReadList || op.Kind == Tick: // not of one value
			continue
		case op.Kind == ReadPlain || op.Kind == ReadLatest && op.Answer == 0:
			continue
		case op.Kind == ReadLatest || op.Kind == Refusal:
			end = op.Answer
		case op.Outcome == Invalid:
			continue
		case op.Outcome == Unknown && c.changeByValue[op.Value].ID.IsZero() &&
			!c.observed[op.Value]:
			continue
		case op.Outcome == Unknown:
			end = c.latestCommitTime(op)
		}
		ops = append(ops, porcupine.Operation{
			ClientId: op.Client, Input: op, Call: int64(op.Call), Return: int64(end),
		})
	}
	switch porcupine.CheckOperationsTimeout(registerModel, ops, timeout) {
	case porcupine.Illegal:
		c.addViolation("the history is not linearizable")
	case porcupine.Unknown:
		c.addViolation("porcupine did not decide %d operations within %s", len(ops), timeout)
	}
}

// latestCommitTime bounds a write with an unknown outcome, and so the search: it was committed when
// a later write to its register was.
func (c *historyChecker) latestCommitTime(op *Op) time.Duration {
	at, all := c.placeOfWrite(op), c.states[op.Key]
	if at == 0 {
		return forever
	}
	for _, w := range all[countUpTo(all, at):] {
		if later := c.byValue[w.Value]; later.Outcome == Committed {
			return max(later.Return, op.Call)
		}
	}
	return forever
}

// forever is later than everything in a history.
const forever = time.Duration(1<<63 - 1)
