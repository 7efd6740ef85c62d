package scheduler

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/tests/fixture"
)

func TestTheTimeOfASignature(t *testing.T) {
	type skews = []time.Duration
	const before = -time.Hour
	for name, c := range map[string]struct {
		// The clocks are first surveyed as earlier, if that is set.
		earlier, voters          skews
		previous, recorded, want time.Duration
	}{
		"the primary is behind":       {nil, skews{-years, 0, 0}, before, before, 0},
		"the primary is ahead":        {nil, skews{years, 0, 0}, before, before, 0},
		"its clock has just jumped":   {skews{0, 0, 0}, skews{years, 0, 0}, before, before, 0},
		"it cuts a backup off":        {nil, skews{-years, 0, silent}, before, -years, before},
		"it cuts both off":            {nil, skews{years, silent, silent}, before, -years, before},
		"all clocks are set back":     {skews{0, 0, 0}, skews{-years, -years, -years}, 0, before, 0},
		"the only clock is set back":  {nil, skews{-years}, before, -years, before},
		"one host has signed ahead":   {nil, skews{0, 0, years}, years, before, 0},
		"a transaction has that time": {nil, skews{0, 0, 0}, years, years, years},
		"the others tell no clock":    {nil, skews{0, empty, empty}, before, before, before},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, voters := time.Now(), slices.Clone(c.voters)
			at := func(d time.Duration) int64 { return began.Add(d).UnixMilli() }
			clock := newSkewedClock(voters, new(atomic.Int64))
			if copy(voters, c.earlier) > 0 {
				fixture.Must(clock.Now())(t)
				synctest.Wait()
				copy(voters, c.voters)
			}
			fixture.Equal(t, clock.SignatureTime(at(c.previous), at(c.recorded)), at(c.want), name)
			time.Sleep(surveyTimeout)
		})
	}
}

func TestASignatureWaitsForNoOtherNode(t *testing.T) {
	for _, other := range []time.Duration{0, silent} {
		synctest.Test(t, func(t *testing.T) {
			var calls atomic.Int64
			clock := newSkewedClock([]time.Duration{0, other, silent}, &calls)
			ctx, stop := context.WithCancel(t.Context())
			go clock.keepSurveying(ctx)
			for range 100 {
				time.Sleep(700 * time.Millisecond)
				synctest.Wait()
				before := calls.Load()
				clock.SignatureTime(1, 0)
				fixture.Equal(t, calls.Load(), before)
			}
			stop()
			time.Sleep(2 * surveyTimeout)
		})
	}
}

func TestOneBackupDatesNothingBeforeAConfirmedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		voters := []time.Duration{0, 0, 0}
		clock := newSkewedClock(voters, new(atomic.Int64))
		confirmed := fixture.Must(clock.Now())(t)
		synctest.Wait()
		voters[1], voters[2] = -years, silent
		time.Sleep(3 * surveyInterval)
		fixture.Equal(t, clock.SignatureTime(1, 0), confirmed.UnixMilli())
	})
}

// The first node of a recovery is alone, and its clock must not count once others have joined.
func TestALoneNodesClockDoesNotOutlastAJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clock := newSkewedClock([]time.Duration{years, 0, 0}, new(atomic.Int64))
		all := clock.Voters
		clock.Voters = func() []string { return all()[:1] }
		go clock.keepSurveying(t.Context())
		clock.SignatureTime(1, 0)
		synctest.Wait()
		clock.Voters = all
		fixture.Equal(t, time.Until(fixture.Must(clock.Now())(t)), 0)
	})
}

// A clock before 1970 must not pass for a release that tells none, beside which the primary's own
// clock dates the signatures.
func TestAClockBefore1970DoesNotFreeThePrimary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		voters := []time.Duration{-10 * years, 0, silent}
		clock, previous := newSkewedClock(voters, new(atomic.Int64)), time.Now().UnixMilli()
		clock.SignatureTime(previous, 0)
		go clock.keepSurveying(t.Context())
		synctest.Wait() // that survey waits for the silent node
		voters[0] = years
		fixture.Equal(t, clock.SignatureTime(previous, 0), previous)
		time.Sleep(surveyTimeout)
	})
}
