package scheduler

import (
	"context"
	"time"

	"concordat/ledger/base/retry"
	"concordat/ledger/txtime"
)

// signatures.go gives signatures their time (docs/spec/time.md).

// surveyInterval keeps a survey at hand, so that a commit need not wait for one.
const surveyInterval = surveyLifetimeMillis / 2 * time.Millisecond

// keepSurveying surveys the voters until ctx ends.
func (c *Clock) keepSurveying(ctx context.Context) {
	survey := func(context.Context) {
		if !c.isAlone() && c.surveying.TryLock() {
			defer c.surveying.Unlock()
			c.refresh()
		}
	}
	survey(ctx)
	retry.Every(ctx, surveyInterval, survey)
}

// isAlone reports whether a survey would only repeat this node's clock. None is kept for signatures
// then, since it would outlast the joins of a recovery.
func (c *Clock) isAlone() bool { return len(c.Voters()) <= 1 }

// SignatureTime returns the time of a signature, given that of the one before it and the newest
// that a transaction has recorded. All are in milliseconds. It never fails: without a majority's
// word the time stands still.
//
// It is earlier than previous only if a majority refutes that, and none has ever confirmed it to
// this node. A primary before it, or the only node of a recovery, could otherwise stop the time for
// ever with one signature.
func (c *Clock) SignatureTime(previous, recorded int64) int64 {
	if c.isAlone() {
		return max(c.Local().UnixMilli(), previous, recorded)
	}
	if !c.last.Load().reaches(c.Local()) && c.surveying.TryLock() { // the node's clock has jumped
		c.refresh()
		c.surveying.Unlock()
	}
	local, good := c.Local(), c.lastGood.Load()
	switch {
	case good == nil && previous == 0:
		return max(local.UnixMilli(), previous, recorded)
	case good == nil:
		return max(previous, recorded)
	}
	if good.isShared && good.reaches(local) && previous > good.confirmed+txtime.MaxDrift {
		previous = 0
	}
	age := min(max(local.UnixMilli()-good.local, 0), surveyLifetimeMillis)
	return max(good.agreed+age, good.confirmed, previous, recorded)
}
