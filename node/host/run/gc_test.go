package run

import (
	"runtime"
	"testing"

	"concordat/tests/fixture"
)

func TestGarbageIsBounded(t *testing.T) {
	for live, bound := range map[uint64]uint64{
		100 << 20: 400 << 20, 1 << 30: maxGarbage, 3 << 30: maxGarbage, 100 << 30: 25 << 30,
	} {
		if got := live / 100 * uint64(chooseGCPercent(live, maxGarbage)); got > bound ||
			got < bound/2 {
			t.Errorf("%d MiB live: %d %%, which is %d MiB of garbage; want up to %d", live>>20,
				chooseGCPercent(live, maxGarbage), got>>20, bound>>20)
		}
	}
}

// The percentage goes down when the live heap is large, and up again.
func TestCollectionFollowsTheHeap(t *testing.T) {
	LimitGarbage(maxGarbage)
	reaches := func(what string, ok func(uint64) bool) {
		t.Helper()
		fixture.Eventually(t, what, func() bool {
			runtime.GC()
			return ok(readRuntimeMetric("/gc/gogc:percent"))
		})
	}
	big := make([]byte, 600<<20) // never touched, so it takes no memory
	reaches("600 MiB are alive", func(p uint64) bool { return p < 200 })
	runtime.KeepAlive(big)
	big = nil
	reaches("hardly anything is alive", func(p uint64) bool { return p == maxGCPercent })
}
