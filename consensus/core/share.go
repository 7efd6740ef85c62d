package core

import (
	"maps"
	"slices"
)

// This file divides a leader's own link among its peers (DESIGN.md, Replication). Admission follows
// the fastest quorum, so a peer to which TCP gives less would fall behind without bound. The leader
// slows the other peers while that makes the lagging ones faster, and only then.

const (
	// A trial that helps no peer is repeated after a number of rounds that doubles in this range.
	minRestRounds, maxRestRounds = 4, 16
	// Each round leaves a slowed peer this part of its rate, down to a part of an equal share.
	stepPercent, floorPercent = 70, 80
)

// linkSharing is a leader's state for that. It decides once in each round, which is half a run of
// raft's election timer. All rates are in bytes per round.
type linkSharing struct {
	ticks      int    // of this round
	roundStart uint64 // the commit index at its beginning
	// limit is the rate of each slowed peer, and 0 while none is slowed.
	limit, floor int
	// before has the rates of the last round without a limit.
	before rates
	// rest counts the rounds until the next trial, and lastRest is what it began with.
	rest, lastRest int
}

// rates are sums over the peers that lag, or did when the limit began, and over the others.
type rates struct{ lagging, ahead int }

// linkShare is one peer's part of that state.
type linkShare struct {
	acked, idleTicks int // in this round
	isSlowed         bool
	credit           int // the bytes that a slowed peer may still get
}

func (s *linkShare) allowsAppend() bool { return !s.isSlowed || s.credit > 0 }

func (c *Core) ticksPerRound() int { return max(c.cfg.ElectionTick/2, 1) }

func (c *Core) tickSharing() {
	s := &c.lead.sharing
	for _, f := range c.flows {
		if len(f.unacked) == 0 {
			f.share.idleTicks++
		}
	}
	wasLimited := s.limit > 0
	if s.ticks++; c.transfer != nil { // the successor needs the whole log
		s.limit = 0
	} else if s.ticks >= c.ticksPerRound() {
		c.endRound()
	}
	if !wasLimited {
		return
	}
	for _, peer := range slices.Sorted(maps.Keys(c.flows)) {
		f, perTick := c.flows[peer], s.limit/c.ticksPerRound()+1
		f.share.isSlowed = f.share.isSlowed && s.limit > 0
		f.share.credit = min(f.share.credit, perTick) + perTick
		c.releaseAppends(f)
	}
}

// lags reports whether a peer lacks entries that were committed a round ago, although it gets some.
func (c *Core) lags(peer uint64, f *appendFlow) bool {
	p, _ := c.progressOf(peer)
	return p.Match < c.lead.sharing.roundStart && f.share.acked > 0 &&
		!c.reportOn(peer).Stall.IsLocal()
}

func (c *Core) endRound() {
	s := &c.lead.sharing
	var now rates
	var ahead []*appendFlow
	anyLags, isLinkBusy := false, true
	for peer, f := range c.flows {
		lags := c.lags(peer, f)
		anyLags = anyLags || lags
		if !f.share.isSlowed && (lags || s.limit > 0) {
			now.lagging += f.share.acked
		} else if f.share.acked > 0 {
			now.ahead, ahead = now.ahead+f.share.acked, append(ahead, f)
			isLinkBusy = isLinkBusy && f.share.idleTicks <= s.ticks/4
		}
		// A debt ends with the round, so a large append delays the next by less than a timeout.
		f.share = linkShare{isSlowed: f.share.isSlowed}
	}
	s.ticks, s.roundStart = 0, c.commitIndex
	switch {
	case !anyLags:
		s.limit, s.rest = 0, max(s.rest-1, 0)
	case s.limit > 0:
		s.judgeLimit(now)
	case s.rest > 0:
		s.rest--
	case isLinkBusy && len(ahead) > 0:
		s.beginLimit(now, ahead, len(c.flows))
	}
}

// beginLimit slows the peers that are ahead, if they get more than an equal share.
func (s *linkSharing) beginLimit(now rates, ahead []*appendFlow, peers int) {
	each, equal := now.ahead/len(ahead), (now.ahead+now.lagging)/peers
	if each <= equal {
		return
	}
	s.before, s.floor = now, equal*floorPercent/100+1
	s.limit = max(each*stepPercent/100, s.floor)
	for _, f := range ahead {
		f.share.isSlowed, f.share.credit = true, -f.unackedBytes
	}
}

// judgeLimit ends the limit unless the lagging peers gained half of what the others gave up.
func (s *linkSharing) judgeLimit(now rates) {
	if 2*(now.lagging-s.before.lagging) >= s.before.ahead-now.ahead {
		s.limit, s.lastRest = max(s.limit*stepPercent/100, s.floor), 0
		return
	}
	s.lastRest = min(max(2*s.lastRest, minRestRounds), maxRestRounds)
	s.limit, s.rest = 0, s.lastRest
}
