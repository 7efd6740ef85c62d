package consensus

import (
	"sync/atomic"
	"time"

	"concordat/consensus/core"
	"concordat/consensus/wellness"
)

// Health is what a node knows of its own health, of that of the other voters, and of commits.
type Health = core.Health

// Health returns the judgement of the last tick. It takes no lock. The caller must not change it.
func (r *Replica) Health() Health { return *r.health.Load() }

// SetStandby says whether the operator keeps this node from leading. A primary on standby hands
// over as soon as another node can lead. A backup stands for election only as a last resort.
func (r *Replica) SetStandby(standby bool) {
	r.withCore(func(c *core.Core) {
		c.SetStandby(standby)
		r.publishHealth(c)
	})
}

// SetOpposed names the voters that this node's operator keeps from leading. That takes effect once
// a quorum names the same one.
func (r *Replica) SetOpposed(ids []uint64) { r.withCore(func(c *core.Core) { c.SetOpposed(ids) }) }

// SetLimits gives this node's health.LeaderObjections.Limits.
func (r *Replica) SetLimits(limits []uint64) {
	r.withCore(func(c *core.Core) { c.SetLimits(limits) })
}

// NoticeFor returns what this node tells a peer of its health.
func (r *Replica) NoticeFor(peer uint64) (n wellness.Notice) {
	r.withCore(func(c *core.Core) { n = c.NoticeFor(peer) })
	return n
}

// ObserveNotice reports what a peer has told.
func (r *Replica) ObserveNotice(peer uint64, n wellness.Notice) {
	r.withCore(func(c *core.Core) { c.ObserveNotice(peer, n) })
}

// ObserveLink reports for how long a peer that answers pings has got none of the bytes sent to it.
func (r *Replica) ObserveLink(peer uint64, age time.Duration) {
	r.withCore(func(c *core.Core) { c.ObserveLink(peer, age) })
}

// Stopwatch has the age of one piece of work at a time, for a goroutine that must not wait for it.
type Stopwatch struct{ began atomic.Pointer[time.Time] }

// Time runs the work.
func (s *Stopwatch) Time(work func()) {
	began := new(time.Now())
	s.began.Store(began)
	work()
	s.began.CompareAndSwap(began, nil)
}

// Age returns for how long the work has run, zero if none does.
func (s *Stopwatch) Age() time.Duration {
	if began := s.began.Load(); began != nil {
		return time.Since(*began)
	}
	return 0
}

// tick advances the core's clock, and gives it the ages of the work that it does not see.
func (r *Replica) tick() {
	var ages wellness.Ages
	if r.cfg.Ages != nil {
		ages = r.cfg.Ages()
	}
	ages[wellness.Disk] = max(ages[wellness.Disk], r.reading.Age())
	ages[wellness.Applying] = max(ages[wellness.Applying], r.notifying.Age(), r.congestion.Age())
	r.withCore(func(c *core.Core) {
		c.ObserveAges(ages)
		c.Tick(r.now())
		r.publishHealth(c)
	})
}

// publishHealth makes the core's judgement visible to readers. The caller holds the lock.
func (r *Replica) publishHealth(c *core.Core) {
	now := c.Health()
	if before := r.health.Swap(&now); before != nil && before.Own.Stall.Part != now.Own.Stall.Part {
		notify(r.wakeLog)
	}
}

// runLog logs each change of the role and of the health, so that no other goroutine of the replica
// waits for the log. Changes that follow each other within one line are logged as one.
func (r *Replica) runLog(role core.Role) {
	var stalled wellness.Part
	for {
		select {
		case <-r.quit:
			return
		case <-r.wakeLog:
		}
		switch s := r.Health().Own.Stall; {
		case s.Part == stalled:
		case s.IsZero():
			r.log.Info("this node keeps up again", "part", stalled.String())
			stalled = 0
		default:
			r.log.Warn("a part of this node does not keep up: run `concordat status`",
				"part", s.Part.String(), "for", s.Age.Round(time.Second).String())
			stalled = s.Part
		}
		if s := r.state.Load(); s.role.Name != role.Name || s.role.View != role.View {
			role = s.role
			r.log.Info("consensus role", "role", role.Name, "view", role.View,
				"committed", s.committed.String())
		}
	}
}
