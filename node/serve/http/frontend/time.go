package frontend

import (
	"errors"
	"time"

	"concordat/ledger/txtime"
)

// This file gives a run the time of its transaction (docs/spec/time.md).

// CodeTimeUnavailable is the code of the 503 for a request whose time no majority has confirmed.
const CodeTimeUnavailable = "TimeUnavailable"

var errNoTime = errors.New("no majority of the nodes has told its clock")

// runTime is the time of a request that has asked for it.
type runTime struct {
	lease     txtime.Lease
	millis    int64
	asked     bool // in this run
	leased    bool
	failed    bool // the clock, in this run
	overtaken bool // an earlier run, by a later time
}

// Now returns the time of the request's transaction, the same throughout a run. It is recorded if
// the transaction writes. After an error the run is dropped, whatever the handler makes of it.
func (c *Context) Now() (time.Time, error) {
	if c.time == nil {
		c.time = new(runTime)
	}
	t := c.time
	if !t.asked {
		c.chooseTime()
	}
	if t.failed {
		return time.Time{}, errNoTime
	}
	return time.UnixMilli(t.millis).UTC(), nil
}

func (c *Context) chooseTime() {
	t := c.time
	clock, err := c.Frontend.readClock()
	t.asked, t.failed = true, err != nil
	if t.failed {
		return
	}
	t.lease, t.leased = c.Frontend.times.Acquire(clock, t.overtaken), true
	t.millis = max(t.lease.Millis, txtime.Recorded(c.Tx()))
}

// readClock returns the service's clock in milliseconds since 1970.
func (f *Frontend) readClock() (int64, error) {
	if f.cfg.Clock == nil {
		return time.Now().UnixMilli(), nil
	}
	now, err := f.cfg.Clock()
	if err != nil {
		return 0, errNoTime
	}
	return min(now.UnixMilli(), txtime.Max), nil
}

// lacksTime reports whether this run asked for the time in vain.
func (c *Context) lacksTime() bool { return c.time != nil && c.time.failed }

// recordTime adds the time to a transaction that writes, if the run has asked for it.
func (c *Context) recordTime() {
	if t := c.time; t != nil && t.asked && !t.failed {
		txtime.Record(c.tx, t.millis)
	}
}

// releaseTime ends the run's share of its time.
func (c *Context) releaseTime() {
	if t := c.time; t != nil && t.leased {
		t.leased = false
		overtaken := c.Frontend.times.Release(t.lease)
		t.overtaken = t.overtaken || overtaken
	}
}

// resetTime lets the next run choose its own time.
func (c *Context) resetTime() {
	if t := c.time; t != nil {
		c.releaseTime()
		t.asked, t.failed = false, false
	}
}
