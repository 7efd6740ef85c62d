package scheduler

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"concordat/ledger/base/retry"
	"concordat/ledger/base/silence"
	"concordat/ledger/txtime"
	"concordat/node/serve/http/frontend"
)

const (
	// maxSkewMillis is how far a node's clock may be from the majority's, and still be used.
	maxSkewMillis = 5_000
	// surveyLifetimeMillis is how far the node's clock may carry the time on from one survey.
	surveyLifetimeMillis = 10_000
	surveyTimeout        = 2 * time.Second
	// driftInterval is the time between two comparisons of the ledger's time with the clock.
	driftInterval = 10 * time.Second
)

// Clock is the node's clock, as far as a majority of the voters confirms it. So no minority can
// move the ledger's time far ahead, which could never be undone. Any goroutine may use it, once the
// fields are set.
type Clock struct {
	NodeID string
	Local  func() time.Time
	// Voters returns their ids, and FetchPeer asks one for its Reading.
	Voters    func() []string
	FetchPeer func(ctx context.Context, id string, reading any) error
	Log       *slog.Logger

	surveying sync.Mutex
	last      atomic.Pointer[survey]
	lastGood  atomic.Pointer[survey] // the last that did not fail
	drift     atomic.Int64           // in seconds
}

// Reading is what a node tells about its clock.
type Reading struct {
	// Clock is in milliseconds since 1970. It is 0 if the node did not tell.
	Clock int64 `json:"clock"`
	// DriftSeconds is how far the ledger's time is ahead of that clock; 0 within a minute.
	DriftSeconds int64  `json:"drift_seconds"`
	NodeID       string `json:"node_id"`
}

// Reading returns that of this node. A clock before 1970 must not pass for one that is not told.
func (c *Clock) Reading() Reading {
	return Reading{max(c.Local().UnixMilli(), 1), c.drift.Load(), c.NodeID}
}

// survey is one instant by the node's clock and by the majority's.
type survey struct {
	local, agreed int64 // agreed is 0 after a failure
	// isShared is set if a majority of several voters is close to agreed. confirmed is the latest
	// time of such a survey, this one or an earlier one.
	isShared  bool
	confirmed int64
}

// reaches reports whether a reading of the node's clock is close enough to the survey.
func (s *survey) reaches(local time.Time) bool {
	return s != nil && local.UnixMilli()-s.local > -maxSkewMillis &&
		local.UnixMilli()-s.local < surveyLifetimeMillis
}

// timeAt returns the time for a reading of the node's clock, if the survey reaches so far.
func (s *survey) timeAt(local time.Time) (now time.Time, ok bool) {
	if !s.reaches(local) || s.agreed == 0 {
		return now, false
	}
	return time.UnixMilli(s.agreed + local.UnixMilli() - s.local), true
}

var errNoMajority = errors.New("no majority of the voters has told its clock")

// Now returns the time. It asks the other voters if the last survey is old, or the clock jumped.
func (c *Clock) Now() (time.Time, error) {
	last := c.last.Load()
	if now, ok := last.timeAt(c.Local()); ok {
		return now, nil
	}
	c.surveying.Lock()
	defer c.surveying.Unlock()
	if c.last.Load() == last { // else those who waited share the result, also a failure
		c.refresh()
	}
	if now, ok := c.last.Load().timeAt(c.Local()); ok {
		return now, nil
	}
	return time.Time{}, errNoMajority
}

// refresh makes a survey. The caller holds c.surveying.
func (c *Clock) refresh() {
	s, before := c.surveyVoters(), cmp.Or(c.lastGood.Load(), &survey{})
	if s.agreed != 0 {
		if s.confirmed = before.confirmed; s.isShared {
			s.confirmed = max(s.confirmed, s.agreed)
		}
		c.lastGood.Store(s)
		if s.local != s.agreed && before.local == before.agreed {
			c.Log.Warn("this node's clock differs from the majority's, which transactions get: check the nodes' clocks",
				"ahead_seconds", (s.local-s.agreed)/1000)
		}
	}
	c.last.Store(s)
}

func (c *Clock) surveyVoters() *survey {
	s := &survey{local: c.Local().UnixMilli()}
	readings := c.fetchReadings()
	var clocks []int64
	majority, settled := cap(readings)/2+1, false
	for left := cap(readings); left > 0 && !settled; left-- {
		if r := <-readings; r.Clock > 0 {
			clocks = append(clocks, r.Clock)
			s.agreed, settled = majorityClock(clocks, majority)
		}
	}
	s.isShared = settled && majority > 1
	if skew := s.local - s.agreed; s.agreed != 0 && max(skew, -skew) <= maxSkewMillis {
		s.agreed = s.local
	}
	return s
}

// majorityClock returns the latest time that a majority has reached, 0 if there are too few clocks.
// It is settled if a majority is close to it, so that a silent node need not be waited for.
func majorityClock(clocks []int64, majority int) (agreed int64, settled bool) {
	if len(clocks) < majority {
		return 0, false
	}
	slices.Sort(clocks)
	agreed = clocks[len(clocks)-majority]
	near := 0
	for _, clock := range clocks {
		if max(clock-agreed, agreed-clock) <= maxSkewMillis {
			near++
		}
	}
	return agreed, near >= majority
}

// fetchReadings returns a channel that gets one reading for each voter. That is its capacity.
func (c *Clock) fetchReadings() chan Reading {
	voters := c.Voters()
	readings := make(chan Reading, len(voters))
	for _, id := range voters {
		go func() { readings <- c.fetchReading(id) }()
	}
	return readings
}

func (c *Clock) fetchReading(id string) (r Reading) {
	if id == c.NodeID {
		return c.Reading()
	}
	ctx, timer := silence.WithTimeout(context.Background(), surveyTimeout)
	defer timer.Stop()
	if err := c.FetchPeer(ctx, id, &r); err != nil {
		return Reading{}
	}
	r.NodeID = id
	return r
}

// watchDrift compares the ledger's time with the node's clock until ctx ends.
func (c *Clock) watchDrift(ctx context.Context, l frontend.Ledger) {
	var drift txtime.Drift
	compare := func(ctx context.Context) {
		tx := l.Begin()
		local := c.Local().UnixMilli()
		seconds := drift.Observe(tx, local)
		tx.Release()
		before := c.drift.Swap(seconds)
		if before == 0 && seconds != 0 {
			c.Log.Warn("the time of transactions strays from this node's clock: check it and the primary's",
				"ahead_seconds", seconds)
		}
		ctx, cancel := context.WithTimeout(ctx, driftInterval)
		defer cancel()
		if committed, err := l.ReadIndex(ctx); err == nil {
			drift.Mark(committed, local)
		}
	}
	compare(ctx)
	retry.Every(ctx, driftInterval, compare)
}
