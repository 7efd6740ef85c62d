package clock

import (
	"testing"
	"time"
)

func TestWallFollowsAClockThatIsSet(t *testing.T) {
	boot := time.Unix(1_800_000_000, 0)
	var now time.Duration
	reads := 0
	w := wallClock{read: func() anchor { reads++; return anchor{now, boot.Add(now)} }}
	for ; now < anchorLifetime; now += time.Millisecond {
		if got := w.at(now); !got.Equal(boot.Add(now)) || reads != 1 {
			t.Fatalf("at %s: %s after %d readings of the wall clock", now, got, reads)
		}
	}
	boot = boot.Add(-time.Hour)
	if got := w.at(now); !got.Equal(boot.Add(now)) {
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
