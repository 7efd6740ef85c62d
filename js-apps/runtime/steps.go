package runtime

import lib "modernc.org/libquickjs"

// Usage describes the work of a Run that has Limits.Steps.
type Usage struct {
	// Steps counts branches, calls, the work of regular expressions and large allocations. The
	// same script with the same input takes the same number on every machine.
	Steps uint64
	// OutOfSteps and OutOfHeap: the script reached that limit.
	OutOfSteps, OutOfHeap bool
	// Aborted: the machine interfered, by the time limit, a lack of memory or a fault; or the
	// script reached a limit at which earlier releases went on. Another run may have another
	// result.
	Aborted bool
}

// Add adds the usage of another Run.
func (u *Usage) Add(other Usage) {
	u.Steps += other.Steps
	u.OutOfSteps = u.OutOfSteps || other.OutOfSteps
	u.OutOfHeap = u.OutOfHeap || other.OutOfHeap
	u.Aborted = u.Aborted || other.Aborted
}

const (
	// regexpSteps is what the engine counts in a regular expression between two checks.
	regexpSteps = 10000
	// A block above smallBlock costs a step for each bytesPerStep. Smaller ones hold small objects.
	smallBlock   = 4 << 10
	bytesPerStep = 64
	// extendSteps are the additional steps of ExtendLimits.
	extendSteps = 1 << 20
)

// Usage returns the usage of the present or the last Run.
func (i *Isolate) Usage() Usage {
	u := i.run.usage
	u.Aborted = u.Aborted || i.IsDead()
	return u
}

// AddUsage counts work that a host function did for the script in another isolate.
func (i *Isolate) AddUsage(u Usage) {
	i.run.usage.Add(u)
	i.spendSteps(0)
}

// StepsLeft returns the steps that the present Run has left, at least 1. It is 0 without a limit.
func (i *Isolate) StepsLeft() uint64 {
	if r := &i.run; r.maxSteps != 0 {
		return max(r.maxSteps-min(r.usage.Steps, r.maxSteps), 1)
	}
	return 0
}

// spendSteps counts steps between two checks. Above the limit the script ends at its next branch.
func (i *Isolate) spendSteps(steps uint64) {
	r := &i.run
	if r.usage.Steps += steps; r.maxSteps != 0 && r.usage.Steps > r.maxSteps {
		ptrAt[lib.TJSContext](i, i.ctx).Finterrupt_counter = 0
	}
}

// countSteps counts the steps since the last poll, and returns those until the next count. The
// interpreter refills its counter before it polls. A regular expression has a counter of its own,
// and leaves this one alone.
func (i *Isolate) countSteps(counter int32) (next int32) {
	deferred, steps := i.stack.deferredSteps, uint64(stepsPerPoll)
	i.stack.deferredSteps = 0
	if counter <= stepsPerPoll {
		steps = regexpSteps
	} else if deferred > 0 {
		return deferred
	}
	if i.run.maxSteps != 0 {
		i.run.usage.Steps += steps
	}
	return stepsPerPoll
}

// exceedsStepLimit reports whether the steps exceed Limits.Steps.
func (i *Isolate) exceedsStepLimit() bool {
	r := &i.run
	if r.maxSteps == 0 || r.usage.Steps <= r.maxSteps {
		return false
	}
	r.timedOut, r.usage.OutOfSteps = true, true
	return true
}
