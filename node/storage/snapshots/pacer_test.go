package snapshots

import (
	"testing"
	"time"

	"concordat/ledger/base/clock"
)

func TestPacerYieldsWithFineAndCoarseClocks(t *testing.T) {
	const piece = 100 * time.Microsecond
	for _, step := range []time.Duration{time.Nanosecond, clock.CoarseStep} {
		var now, worked, stretch, longest time.Duration
		p := pacer{
			now:   func() time.Duration { return now.Truncate(step) },
			yield: func() { stretch = 0 },
			sleep: func(d time.Duration) { now, stretch = (now + d + step - 1).Truncate(step), 0 },
		}
		for now < time.Second {
			now, worked, stretch = now+piece, worked+piece, stretch+piece
			longest = max(longest, stretch)
			p.throttle()
		}
		share := float64(worked) / float64(now)
		if share < 0.45 || share > 0.51 || longest > workSlice {
			t.Errorf("steps of %s: the work had %.2f of the time, up to %s at once", step, share, longest)
		}
	}
}
