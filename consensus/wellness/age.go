package wellness

import "time"

// maxSamples bounds the memory of a Backlog whose work never gets done.
const maxSamples = 1024

// Backlog finds the age of the oldest unfinished work in a sequence that is done in order. It gets
// a sample at each tick, so the work itself reads no clock.
type Backlog struct{ samples []sample }

// sample says that the work up to last had been requested at a time.
type sample struct {
	last uint64
	at   time.Duration
}

// Observe records how far the work is requested and done, and returns the age of the oldest work
// that is not done.
func (b *Backlog) Observe(now time.Duration, requested, done uint64) time.Duration {
	for len(b.samples) > 0 && b.samples[0].last <= done {
		b.samples = b.samples[1:]
	}
	if requested <= done {
		b.samples = nil // the rest, if any, was withdrawn
		return 0
	}
	switch n := len(b.samples); {
	case n == maxSamples:
		b.samples[n-1].last = requested
	case n == 0 || b.samples[n-1].last < requested:
		b.samples = append(b.samples, sample{requested, now})
	}
	return now - b.samples[0].at
}

// Silence has the time since a kind of message last came, as of the last tick. It is zero before
// the first message.
type Silence struct {
	hasBegun, isBroken bool
	since, age         time.Duration
}

// Break records a message.
func (s *Silence) Break() { s.hasBegun, s.isBroken = true, true }

// Tick brings the age up to date.
func (s *Silence) Tick(now time.Duration) {
	if s.isBroken || !s.hasBegun {
		s.isBroken, s.since = false, now
	}
	s.age = max(now-s.since, 0)
}

// HasBegun reports whether a message has ever come.
func (s *Silence) HasBegun() bool { return s.hasBegun }

// Age returns the length of the silence.
func (s *Silence) Age() time.Duration { return s.age }

// Clock is the time by which work ages. It advances at each tick, by at most a fourth of the
// timeout. So a process that was paused once does not find all its work overdue.
type Clock struct {
	Now time.Duration

	lastTick time.Duration
	hasTick  bool
	// tickAge is how far ticks have fallen behind the least pace of a working process.
	tickAge time.Duration
}

// ticksPerTimeout is that pace. It is less than half of any that a configuration can set.
const ticksPerTimeout = 12

// MaxTickInterval returns the longest average interval between the ticks of a working process.
func MaxTickInterval(timeout time.Duration) time.Duration { return timeout / ticksPerTimeout }

// TickAge returns the age of the part Processor, as of the last tick.
func (c *Clock) TickAge() time.Duration { return c.tickAge }

// Tick advances the clock, and returns the step and the age of the part Processor. One gap of any
// length is no stall, but two long ones are: a starved process may not get a third tick in time.
func (c *Clock) Tick(now, timeout time.Duration) (step, tickAge time.Duration) {
	var gap time.Duration
	if c.hasTick {
		gap = max(now-c.lastTick, 0)
	}
	c.lastTick, c.hasTick = now, true
	step = min(gap, timeout/4)
	c.Now += step
	c.tickAge = min(max(c.tickAge+min(gap, timeout)-MaxTickInterval(timeout), 0), 2*timeout)
	return step, c.tickAge
}

// Probation is the time after a stall in which a node is no successor of a sick primary. It lasts
// two timeouts, and doubles each time that the node gives way again for the same part. So the lead
// does not circle among nodes that each stall as soon as they have it.
type Probation struct {
	until time.Duration
	// gaveWays counts for each part, because parts that share a cause stall in any order.
	gaveWays [partCount]uint8
	// When the node last gave way, and for which part.
	gaveWayAt  time.Duration
	gaveWayFor Part
}

const (
	// maxDoublings makes the longest probation 512 timeouts: by default 43 minutes.
	maxDoublings = 8
	// A node that has not given way for this many probations begins anew.
	forgetAfterProbations = 16
)

func (p *Probation) length(timeout time.Duration) time.Duration {
	doublings := max(p.gaveWays[p.gaveWayFor], 1) - 1
	return 2 * timeout << doublings
}

// Observe records the node's present stall, and reports whether the node is on probation.
func (p *Probation) Observe(now time.Duration, s Stall, timeout time.Duration) bool {
	if now-p.gaveWayAt > forgetAfterProbations*p.length(timeout) {
		clear(p.gaveWays[:])
	}
	if s.Disables() {
		p.until = now + p.length(timeout)
	}
	return now < p.until
}

// GaveWay records that the node has given up the lead because a part stalled.
func (p *Probation) GaveWay(now time.Duration, part Part, timeout time.Duration) {
	p.gaveWays[part] = min(p.gaveWays[part]+1, maxDoublings+1)
	p.gaveWayAt, p.gaveWayFor = now, part
	p.until = now + p.length(timeout)
}
