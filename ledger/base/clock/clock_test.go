package clock

import (
	"testing"
	"time"

	_ "concordat/tests/fixture/watchdog"
)

func TestWallFollowsAClockThatIsSet(t *testing.T) {
	boot := time.Unix(1_800_000_000, 0)
	var now time.Duration
	reads := 0
	w := wallClock{read: func() wallAnchor { reads++; return wallAnchor{now, boot.Add(now)} }}
	for ; now < anchorLifetime; now += time.Millisecond {
		if got := w.timeAt(now); !got.Equal(boot.Add(now)) || reads != 1 {
			t.Fatalf("at %s: %s after %d readings of the wall clock", now, got, reads)
		}
	}
	boot = boot.Add(-time.Hour)
	if got := w.timeAt(now); !got.Equal(boot.Add(now)) {
		t.Errorf("the clock was set back by an hour: %s, want %s", got, boot.Add(now))
	}
}

func TestReadingsAreOnTheClockOfPackageTime(t *testing.T) {
	before := time.Now()
	times := []time.Time{Time(Now()), Wall()}
	after := time.Now()
	for _, got := range times {
		if got.Before(before) || got.After(after) {
			t.Errorf("%s is not between %s and %s", got, before, after)
		}
	}
}

func TestACachedReadingLastsUntilItExpires(t *testing.T) {
	var reads, expiries time.Duration
	c := readingCache{
		read:           func() time.Duration { reads++; return reads },
		scheduleExpiry: func() { expiries++ },
	}
	for step := range time.Duration(3) {
		if a, b := c.currentReading(), c.currentReading(); a != step+1 || b != a ||
			expiries != reads {
			t.Errorf("step %d: %d and %d, after %d readings and %d timers", step, a, b, reads, expiries)
		}
		c.expire()
	}
}

// Without expiry this test would not end.
func TestRecentAdvancesWithACache(t *testing.T) {
	for sharedCache.Load() == nil {
		CacheReadings()
	}
	defer sharedCache.Store(nil)
	for range 3 {
		before := Now()
		for Recent() < before {
			time.Sleep(time.Millisecond)
		}
		if recent, now := Recent(), Now(); recent > now {
			t.Errorf("%s is after %s", recent, now)
		}
	}
}
