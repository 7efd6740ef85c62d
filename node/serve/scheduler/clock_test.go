package scheduler

import (
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/tests/fixture"
)

const (
	years = 30_000 * time.Hour
	// In the place of a skew: a node that does not respond, and one that tells no clock.
	silent, empty = time.Duration(1), time.Duration(2)
)

// newSkewedClock returns the clock of the first of some voters, and counts its calls.
func newSkewedClock(skews []time.Duration, calls *atomic.Int64) *Clock {
	return &Clock{
		NodeID: "0", Log: fixture.Quiet,
		Local:  func() time.Time { return time.Now().Add(skews[0]) },
		Voters: func() []string { return []string{"0", "1", "2", "3", "4"}[:len(skews)] },
		FetchPeer: func(ctx context.Context, id string, reading any) error {
			calls.Add(1)
			switch i, _ := strconv.Atoi(id); skews[i] {
			case silent:
				<-ctx.Done()
			case empty:
			default:
				reading.(*Reading).Clock = time.Now().Add(skews[i]).UnixMilli()
			}
			return ctx.Err()
		},
	}
}

func TestNoMinorityMovesTheTimeAhead(t *testing.T) {
	type skews = []time.Duration
	for _, c := range []struct {
		voters      skews
		want, waits time.Duration
		fails       bool
	}{
		{voters: skews{time.Second, 0, 0}, want: time.Second},
		{voters: skews{years, 0, 0}},
		{voters: skews{-years, 0, 0}},
		{voters: skews{0, years, -years}},
		{voters: skews{0, -years, 0}},
		{voters: skews{0, 0, silent}},
		{voters: skews{0, 0, empty}},
		{voters: skews{years, 0}},
		{voters: skews{years, years, 0, 0, 0}},
		{voters: skews{years, 0, silent}, waits: surveyTimeout},
		{voters: skews{years, years, 0}, want: years},
		{voters: skews{years}, want: years},
		{voters: skews{years, silent, empty}, waits: surveyTimeout, fails: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			now, err := newSkewedClock(c.voters, new(atomic.Int64)).Now()
			fixture.Equal(t, err != nil, c.fails, c.voters)
			fixture.Equal(t, time.Since(began), c.waits, c.voters)
			if err == nil {
				fixture.Equal(t, time.Until(now), c.want, c.voters)
			}
			time.Sleep(surveyTimeout)
		})
	}
}

func TestAClockThatJumpsIsSurveyedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		skews := make([]time.Duration, 3)
		clock := newSkewedClock(skews, &calls)
		for _, skew := range []time.Duration{0, 0, years, years, 0, -years} {
			skews[0] = skew
			fixture.Equal(t, time.Until(fixture.Must(clock.Now())(t)), 0, skew)
			synctest.Wait()
			time.Sleep(time.Second)
		}
		fixture.Equal(t, calls.Load(), 4*2)
	})
}
