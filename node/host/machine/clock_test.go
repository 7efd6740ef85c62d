package machine

import (
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"concordat/tests/fixture"
)

// simulatedClock is a clock that drifts and slews as Linux does, with its server and keeper.
type simulatedClock struct {
	timekeeper
	behind, slewing time.Duration
	drift           time.Duration // in a second
	uncertainty     time.Duration
	serverErr       error
	stepsTaken      []time.Duration
	lines           []string
}

func newSimulatedClock(behind time.Duration) *simulatedClock {
	c := &simulatedClock{behind: behind}
	c.server = "time.example"
	c.fetch = func() (timeSample, error) { return timeSample{c.behind, c.uncertainty}, c.serverErr }
	c.step = func(offset time.Duration) error {
		c.behind, c.slewing = c.behind-offset, 0
		c.stepsTaken = append(c.stepsTaken, offset)
		return nil
	}
	c.slew = func(offset time.Duration) error {
		c.slewing = offset
		return nil
	}
	c.logf = func(format string, args ...any) {
		c.lines = append(c.lines, fmt.Sprintf(format, args...))
	}
	return c
}

// run polls for a time, and returns the clock's largest error.
func (c *simulatedClock) run(duration time.Duration) (worst time.Duration) {
	for start := time.Now(); time.Since(start) < duration; {
		delay := c.poll()
		time.Sleep(delay)
		slewed := max(-delay/2000, min(c.slewing, delay/2000))
		c.slewing -= slewed
		c.behind += c.drift*(delay/time.Second) - slewed
		worst = max(worst, c.behind.Abs())
	}
	return worst
}

// wantDelays polls once for each delay, in seconds.
func (c *simulatedClock) wantDelays(t *testing.T, delays ...time.Duration) {
	t.Helper()
	for i, want := range delays {
		fixture.Equal(t, c.poll(), want*time.Second, i)
	}
}

func TestADayOfDrift(t *testing.T) {
	for _, want := range []struct {
		drift, worst time.Duration
		slews        bool
		lines        int
	}{
		{400 * time.Microsecond, 30 * time.Millisecond, true, 1},
		{-400 * time.Microsecond, 30 * time.Millisecond, true, 1},
		{time.Millisecond, 200 * time.Millisecond, false, 25},
		{-10 * time.Millisecond, time.Second, false, 25},
		{500 * time.Millisecond, 40 * time.Second, false, 25},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newSimulatedClock(-time.Hour)
			c.drift = want.drift
			c.setAtBoot()
			fixture.Equal(t, c.behind, 0)
			worst := c.run(24 * time.Hour)
			if worst > want.worst || len(c.lines) > want.lines {
				t.Errorf("an error of %v, and %d lines; want %+v", worst, len(c.lines), want)
			}
			fixture.Equal(t, len(c.stepsTaken) == 1, want.slews, want)
			fixture.Equal(t, len(c.lines) == 1, want.slews, want)
		})
	}
}

func TestAStepNeedsTwoClearSamples(t *testing.T) {
	c := newSimulatedClock(0)
	c.uncertainty = time.Second
	for _, seconds := range []time.Duration{7, 9, 0, 9, -9, 1, 1, -5, -6, -9} {
		c.behind = seconds * time.Second
		c.poll()
	}
	fixture.SlicesEqual(t, c.stepsTaken, []time.Duration{7 * time.Second, -6 * time.Second})
}

func TestADeadServerDoesNotStopTheBoot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, start := newSimulatedClock(time.Minute), time.Now()
		c.serverErr = os.ErrDeadlineExceeded
		fixture.Equal(t, c.setAtBoot(), 16*time.Second)
		fixture.Equal(t, time.Since(start), (2+4+8)*time.Second)
		c.wantDelays(t, 32, 64, 128, 256, 512, 1024, 1024)
		c.serverErr = nil
		c.wantDelays(t, 64)
		time.Sleep(time.Hour)
		for range 3 {
			c.serverErr = os.ErrDeadlineExceeded
			c.wantDelays(t, 16, 32)
			c.serverErr = nil
			c.wantDelays(t, 64)
		}
		fixture.SlicesEqual(t, c.lines, []string{
			"no time from time.example: i/o timeout",
			"the node starts with the host's time, until time.example answers",
			"the clock is set from time.example, with a step of 1m0s",
			"no time from time.example: i/o timeout",
			"the clock follows time.example now",
		})
	})
}

func TestAKissOfDeathSlowsThePollsForGood(t *testing.T) {
	c, kiss := newSimulatedClock(0), goodResponse(t)
	kiss[atStratum] = 0
	copy(kiss[atKissCode:], "RATE")
	c.serverErr = kiss.validate()
	fixture.Equal(t, c.setAtBoot(), 128*time.Second)
	c.serverErr = nil
	c.wantDelays(t, 128, 128)
	c.serverErr = kiss.validate()
	c.wantDelays(t, 256, 512, 1024, 1024)
}

func TestAStepThatFailsIsNotClaimed(t *testing.T) {
	c := newSimulatedClock(time.Minute)
	c.step = func(time.Duration) error { return os.ErrInvalid }
	c.wantDelays(t, 2, 4)
	fixture.SlicesEqual(t, c.lines,
		[]string{"no time from time.example: the kernel refuses its time: invalid argument"})
}
