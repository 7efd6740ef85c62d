package runtime

import (
	"testing"
	"time"

	"concordat/ledger/base/clock"
)

// The timer outlasts a script. It must not act early on the next one, nor be late for it.
func TestTheWatchdogTimerFollowsTheCurrentDeadline(t *testing.T) {
	i := newTestIsolate(t)
	w, now := &i.watchdog, clock.Now()
	state := func() (fires time.Duration, pokes int) {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.firesAt - now - interruptGrace, w.interrupts
	}
	w.onTimer() // as if the timer of the isolate's creation had fired
	for _, c := range []struct{ limit, fires time.Duration }{
		{2 * time.Hour, 2 * time.Hour}, {time.Hour, time.Hour}, {3 * time.Hour, time.Hour},
	} {
		w.disarm()
		w.arm(i, now, c.limit)
		if fires, _ := state(); fires != c.fires {
			t.Errorf("with a limit of %s the timer fires after %s, want %s", c.limit, fires, c.fires)
		}
	}
	w.onTimer()
	if fires, pokes := state(); fires != 3*time.Hour || pokes != 0 {
		t.Errorf("after an early timer: %d pokes, and the next timer after %s", pokes, fires)
	}
	w.disarm()
}
