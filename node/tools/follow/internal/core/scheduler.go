package core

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
	lossCheckedAt time.Time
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

// Next begins the read of the next ready source. It returns nil if none is ready.
func (c *Scheduler) Next(o Observation) *Read {
	for range o.Sources {
		i := c.next
		c.next = (i + 1) % len(o.Sources)
		if o.Sources[i].isReady(o.Now) {
			r := &Read{Source: i, reachedBefore: o.Sources[i].reached}
			r.beginRound(o, cmp.Or(c.stallTimeout, MinStallTimeout))
			return r
		}
	}
	return nil
}

// Finish ends a read, and adapts the stall timeout. s is its source as it is now. It returns the
// fault of a source that stalled, else nil.
func (c *Scheduler) Finish(r *Read, s Source) *Fault {
	if s.reached != r.reachedBefore {
		c.stallTimeout = MinStallTimeout
	} else if r.stall != nil {
		c.stallTimeout = min(2*cmp.Or(c.stallTimeout, MinStallTimeout), maxStallTimeout)
	}
	return r.stall
}

// Read decides when the read of one source ends. It runs in rounds. The first lasts for the stall
// timeout, and each later one half as long as the one before, down to MinStallTimeout. A source is
// judged at the end of a round, by what was claimed at its beginning.
type Read struct {
	// Source is the index of the source that is read.
	Source int

	reachedBefore ledger.Seqno // the source's, when the read began
	round         round
	stall         *Fault
}

// round has the state of the follower at the beginning of a round.
type round struct {
	timeout          time.Duration
	deadline         time.Time
	head             ledger.Seqno
	claimed, reached ledger.Seqno // of the source that is read
	rivalClaim       ledger.Seqno // the furthest one of the other ready sources
	writing          bool
}

func (r *Read) beginRound(o Observation, timeout time.Duration) {
	s := o.Sources[r.Source]
	r.round = round{
		timeout: timeout, deadline: o.Now.Add(timeout), head: o.Head, writing: o.Writing,
		claimed: s.Claim.Commit.Seqno, reached: s.reached,
	}
	for i, other := range o.Sources {
		if i != r.Source && other.isReady(o.Now) {
			r.round.rivalClaim = max(r.round.rivalClaim, other.Claim.Commit.Seqno)
		}
	}
}

// Tick reports whether the read must end now.
func (r *Read) Tick(o Observation) (stop bool) {
	if o.Sources[r.Source].ProbeFault != nil {
		return true
	}
	// a long round is for a slow network, and is not needed if a healthy source has more
	if r.round.deadline.Sub(o.Now) > MinStallTimeout && r.isHealthyRivalAhead(o) {
		r.round.deadline = o.Now.Add(MinStallTimeout)
	}
	if o.Now.Before(r.round.deadline) {
		return false
	}
	switch {
	case o.Blocked: // no other source would help
	case r.hasStalled(o):
		r.stall = StallFault(r.round.claimed)
		return true
	case r.round.rivalClaim > o.Head, slices.ContainsFunc(o.Sources, Source.dropsEntries):
		return true
	}
	r.beginRound(o, max(r.round.timeout/2, MinStallTimeout))
	return false
}

func (r *Read) isHealthyRivalAhead(o Observation) bool {
	for i, other := range o.Sources {
		if i != r.Source && other.Fault() == nil && other.Claim.Commit.Seqno > o.Head {
			return true
		}
	}
	return false
}

// hasStalled reports whether the source sent nothing in this round of what it had claimed. If the
// follower was writing, its own disk may be what is slow.
func (r *Read) hasStalled(o Observation) bool {
	return !r.round.writing && !o.Writing && r.round.claimed > o.Head &&
		o.Head == r.round.head && o.Sources[r.Source].reached == r.round.reached
}
