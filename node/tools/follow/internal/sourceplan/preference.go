package sourceplan

import (
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
)

const (
	// LagTimeout is how long the own node may lack what another source claims. It is below the
	// default time after which a follower raises an alert about its lag.
	LagTimeout = 20 * time.Second
	// maxLagCredit bounds the further time that the own node earns with the bytes that it sends.
	maxLagCredit = 2 * time.Minute
	// returnWindow is how far the own node may be behind the copy, to be read again.
	returnWindow = 10 * time.Second
)

// preference decides whether the follower reads only the organisation's own node, which has the
// ledger without another copy on the links between sites. It is home while it does, and else away.
type preference struct {
	away bool
	// At home, the head has to reach the mark by the deadline. Away, the own node's claim has to.
	mark     ledger.Seqno
	deadline time.Time
	head     ledger.Seqno // at the last update
	received uint64       // of all own sources, when the head last moved

	// Away, the follower stays until the head is at overdue, or until stayUntil.
	overdue   ledger.Seqno
	stayUntil time.Time
	// An own node with a ReadFault gets another chance at retryAt.
	retryAt time.Time
	backoff retry.Backoff
}

// findOwn returns the index of the best own source that is ready, or -1.
func findOwn(o Observation) int {
	best := -1
	for i, s := range o.Sources {
		if s.IsOwn && s.isReady(o.Now) && (best < 0 || s.isBetterThan(o.Sources[best])) {
			best = i
		}
	}
	return best
}

func (s Source) isBetterThan(other Source) bool {
	if (s.ReadFault == nil) != (other.ReadFault == nil) {
		return s.ReadFault == nil
	}
	return s.Claim.Commit.Seqno > other.Claim.Commit.Seqno
}

// update returns the index of the own source to read, or -1 if the follower is away.
func (p *preference) update(o Observation) int {
	own, credit := findOwn(o), p.takeCredit(o)
	switch {
	case own < 0 || isSuperseded(o, own):
		p.leave(o)
	case p.away:
		p.considerReturn(o, own)
	default:
		p.watchLag(o, own, credit)
	}
	if p.away {
		return -1
	}
	return own
}

// takeCredit returns the time that the own node has earned since the last call. Its bytes count
// only once the head moves, since it could send others without end.
func (p *preference) takeCredit(o Observation) time.Duration {
	if o.Head == p.head {
		return 0
	}
	before := p.received
	p.head, p.received = o.Head, 0
	for _, s := range o.Sources {
		if s.IsOwn {
			p.received += s.received
		}
	}
	return transferTime(p.received - min(before, p.received))
}

// isSuperseded reports whether another source has more, of a later service. A recovery must not
// wait for a node that takes no part in it.
func isSuperseded(o Observation, own int) bool {
	for _, s := range o.Sources {
		if s.probed && s.ProbeFault == nil && s.Claim.Commit.Seqno > o.Head &&
			s.Claim.Began.Seqno > o.Sources[own].Claim.Began.Seqno {
			return true
		}
	}
	return false
}

func (p *preference) leave(o Observation) {
	if p.away {
		return
	}
	p.backoff.Min, p.backoff.Max = MinStallTimeout, maxBackoff
	p.away, p.retryAt = true, o.Now.Add(p.backoff.Next())
	p.mark, p.deadline = o.Head, o.Now.Add(returnWindow)
}

// watchLag leaves an own node that neither reaches what others claimed nor sends at minRate.
func (p *preference) watchLag(o Observation, own int, credit time.Duration) {
	if o.Sources[own].ReadFault == nil {
		p.backoff.Reset()
	}
	if o.Head >= p.mark || o.Blocked {
		p.mark, p.deadline = rivalClaim(o, own), o.Now.Add(LagTimeout)
		return
	}
	p.deadline = o.Now.Add(min(p.deadline.Sub(o.Now)+credit, LagTimeout+maxLagCredit))
	if o.Now.After(p.deadline) && !o.Writing {
		overdue := p.mark
		p.leave(o)
		p.mark, p.overdue, p.stayUntil = overdue, overdue, o.Now.Add(returnWindow)
	}
}

// considerReturn goes home once the own node has what the copy had a short time ago.
func (p *preference) considerReturn(o Observation, at int) {
	own := o.Sources[at]
	switch claimed := own.Claim.Commit.Seqno; {
	case o.Head < p.overdue && o.Now.Before(p.stayUntil):
	case own.ReadFault != nil && o.Now.Before(p.retryAt):
	case claimed > o.Head, claimed == o.Head && !isHealthyRivalAhead(o, at),
		claimed >= p.mark && !o.Now.After(p.deadline):
		p.away, p.mark = false, 0
	case o.Now.After(p.deadline):
		p.mark, p.deadline = max(o.Head, claimed+1), o.Now.Add(returnWindow)
	}
}
