package sourceplan

import (
	"cmp"
	"slices"
	"time"

	"concordat/ledger"
)

const (
	// MinStallTimeout is how long a source may keep the follower waiting for entries that it
	// claims. The timeout doubles up to maxStallTimeout while no source delivers, because the
	// network may be slow.
	MinStallTimeout, maxStallTimeout = 2 * time.Second, 10 * time.Minute
	// MinTurnTimeout is how long a source whose bytes flow is read while another one has more. The
	// timeout doubles up to maxTurnTimeout while no source delivers, because an entry may be large.
	MinTurnTimeout, maxTurnTimeout = 20 * time.Second, 160 * time.Second
	// minRate is the bytes per second from which a source counts as slow, and not as silent.
	minRate = 4 << 10
	// TickInterval is the time between two calls of Read.Tick.
	TickInterval = ProbeInterval / 4
)

// Observation is the follower at one moment.
type Observation struct {
	Now     time.Time
	Head    ledger.Seqno
	Sources []Source // always in the same order
	// Writing says that the follower is storing entries, and so requests none. Blocked says that it
	// cannot go on for a reason of its own, such as a full disk.
	Writing, Blocked bool
}

// Scheduler chooses the source to read. The zero value is ready for use. One goroutine owns it.
type Scheduler struct {
	next          int           // the index of the source to consider first
	stallTimeout  time.Duration // of the first round of the next read; 0 means MinStallTimeout
	turnTimeout   time.Duration // of the next read; 0 means MinTurnTimeout
	lossCheckedAt time.Time
	firstAt       time.Time // of the first call of Next
	preference    preference
}

// BeginLossCheck reports whether it is time to check again if the organisation has accepted a
// Source.ProposedLoss. If so, it takes the check as done.
func (c *Scheduler) BeginLossCheck(now time.Time) bool {
	due := now.Sub(c.lossCheckedAt) >= ProbeInterval
	if due {
		c.lossCheckedAt = now
	}
	return due
}

// Next begins the read of the own node, or else of the next ready source. It returns nil if none is
// ready.
func (c *Scheduler) Next(o Observation) *Read {
	if c.firstAt.IsZero() {
		c.firstAt = o.Now
	}
	isAwaited := func(s Source) bool { return s.IsOwn && !s.probed }
	if o.Now.Sub(c.firstAt) < MinStallTimeout && slices.ContainsFunc(o.Sources, isAwaited) {
		return nil
	}
	if own := c.preference.update(o); own >= 0 {
		return c.beginRead(o, own)
	}
	for n := range o.Sources {
		if i := (c.next + n) % len(o.Sources); o.Sources[i].isReady(o.Now) {
			return c.beginRead(o, i)
		}
	}
	return nil
}

func (c *Scheduler) beginRead(o Observation, source int) *Read {
	c.next = (source + 1) % len(o.Sources)
	r := &Read{
		Source: source, preference: &c.preference, isHome: !c.preference.away,
		reachedBefore: o.Sources[source].reached,
		turnTimeout:   cmp.Or(c.turnTimeout, MinTurnTimeout), unrivalledAt: o.Now,
	}
	r.beginRound(o, cmp.Or(c.stallTimeout, MinStallTimeout))
	return r
}

// Finish ends a read, and adapts the timeouts. s is its source as it is now. It returns the fault
// of a source that stalled, else nil.
func (c *Scheduler) Finish(r *Read, s Source) *Fault {
	switch {
	case s.reached != r.reachedBefore:
		c.stallTimeout, c.turnTimeout = MinStallTimeout, MinTurnTimeout
	case r.stall != nil:
		c.stallTimeout = min(2*cmp.Or(c.stallTimeout, MinStallTimeout), maxStallTimeout)
	case r.usedTurn:
		c.turnTimeout = min(2*r.turnTimeout, maxTurnTimeout)
	}
	return r.stall
}

// Read decides when the read of one source ends. It runs in rounds. The first lasts for the stall
// timeout, and each later one half as long as the one before, down to MinStallTimeout. Each is
// longer by the source's Slack. A source is judged at the end of a round, by what was claimed at
// its beginning.
type Read struct {
	// Source is the index of the source that is read.
	Source int

	preference    *preference  // the Scheduler's, which is not used during a read
	isHome        bool         // the source is read because it is the own node
	reachedBefore ledger.Seqno // the source's, when the read began
	round         round
	stall         *Fault

	turnTimeout  time.Duration
	unrivalledAt time.Time // the end of the last round after which no other source had more
	usedTurn     bool      // the read ended at the turn timeout
}

// round has the state of the follower at the beginning of a round.
type round struct {
	timeout         time.Duration
	began, deadline time.Time
	head            ledger.Seqno
	source          Source       // the one that is read
	rivalClaim      ledger.Seqno // the furthest one of the other ready sources
	writing         bool
}

func (r *Read) beginRound(o Observation, timeout time.Duration) {
	s := o.Sources[r.Source]
	r.round = round{
		timeout: timeout, began: o.Now, deadline: o.Now.Add(timeout + s.Slack()), head: o.Head,
		source: s, rivalClaim: rivalClaim(o, r.Source), writing: o.Writing,
	}
}

// rivalClaim returns the furthest claim of the ready sources apart from one.
func rivalClaim(o Observation, except int) (claimed ledger.Seqno) {
	for i, other := range o.Sources {
		if i != except && other.isReady(o.Now) {
			claimed = max(claimed, other.Claim.Commit.Seqno)
		}
	}
	return claimed
}

// Tick reports whether the read must end now.
func (r *Read) Tick(o Observation) (stop bool) {
	s, own := o.Sources[r.Source], r.preference.update(o)
	if s.ProbeFault != nil || r.isHome != (own >= 0) {
		return true
	}
	// a long round is for a slow network, and is not needed if a healthy source has more
	short := MinStallTimeout + s.Slack()
	if r.round.deadline.Sub(o.Now) > short && isHealthyRivalAhead(o, r.Source) {
		r.round.deadline = o.Now.Add(short)
	}
	if o.Now.Before(r.round.deadline) {
		return false
	}
	if !o.Blocked && r.endsWithRound(o, own) { // else no other source would help
		return true
	}
	r.beginRound(o, max(r.round.timeout/2, MinStallTimeout))
	return false
}

// endsWithRound judges the source at the end of a round. own is the own source to read, or -1.
func (r *Read) endsWithRound(o Observation, own int) bool {
	s, before := o.Sources[r.Source], r.round.source
	flows := transferTime(s.received-before.received) >= o.Now.Sub(r.round.began)
	// if the follower was writing, its own disk may be what is slow
	stoodStill := !r.round.writing && !o.Writing && o.Head == r.round.head &&
		s.reached == before.reached && !flows
	isRivalled := r.round.rivalClaim > o.Head
	if !isRivalled {
		r.unrivalledAt = o.Now
	}
	switch {
	case stoodStill && before.Claim.Commit.Seqno > o.Head:
		r.stall = StallFault(before.Claim.Commit.Seqno)
	case stoodStill && r.isHome && isRivalled && s.heard == before.heard:
		r.stall = NewFault(Stalls, "it does not answer, and another source has more")
	case slices.ContainsFunc(o.Sources, Source.dropsEntries):
		return true
	case r.isHome:
		return own != r.Source && o.Sources[own].Claim.Commit.Seqno > o.Head
	case isRivalled && flows:
		r.usedTurn = o.Now.Sub(r.unrivalledAt) >= r.turnTimeout
		return r.usedTurn
	default:
		return isRivalled
	}
	return true
}

func isHealthyRivalAhead(o Observation, except int) bool {
	for i, other := range o.Sources {
		if i != except && other.Fault() == nil && other.Claim.Commit.Seqno > o.Head {
			return true
		}
	}
	return false
}

// transferTime returns how long some bytes take at minRate.
func transferTime(bytes uint64) time.Duration {
	return time.Duration(bytes) * (time.Second / minRate)
}
