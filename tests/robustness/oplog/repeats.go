package oplog

import "concordat/ledger"

// Ticks is the collection of the operations of kind Tick.
const Ticks = "ticks"

// checkTicks: each tick that was answered has an entry of its own, and none has two.
func (c *historyChecker) checkTicks() {
	unclaimed, unanswered := map[ledger.TxID]bool{}, 0
	for _, w := range c.states[Ticks] {
		unclaimed[w.ID] = true
	}
	for i := range c.h.Ops {
		switch op := &c.h.Ops[i]; {
		case op.Kind != Tick:
		case op.Answer == 0:
			unanswered++
		case unclaimed[op.ID]:
			delete(unclaimed, op.ID)
		default:
			c.addViolation("a write was dropped: the tick %s has no entry of its own", op.ID)
		}
	}
	if len(unclaimed) > unanswered {
		c.addViolation("a write was repeated: %d ticks got no answer, and %d entries are left",
			unanswered, len(unclaimed))
	}
}

// checkReplays: all answers under one key are the same.
func (c *historyChecker) checkReplays() {
	for i := range c.h.Ops {
		op := &c.h.Ops[i]
		if r := op.Replay; r != nil && (r.ID != op.ID || r.Got != op.Got) {
			c.addViolation("%q was answered with %s %q, and its retry with %s %q",
				op.Value, op.ID, op.Got, r.ID, r.Got)
		}
	}
}
