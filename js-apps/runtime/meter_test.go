package runtime

import (
	"fmt"
	"testing"
	"time"

	"concordat/js-apps/runtime/region"
	"concordat/tests/fixture"
)

// A buffer of 20 MiB follows one of 10. So a masked region of 16 MiB moves to one of 32.
func TestALargeRegionCountsOnceWhileItMoves(t *testing.T) {
	const script = "var a = [new ArrayBuffer(10 << 20), new ArrayBuffer(20 << 20)]; a.length"
	want := int64(32 << 20)
	if Form() == MaskedForm {
		want = 33 << 20
	}
	i := newTestIsolate(t)
	fixture.Check(t, i.SaveBaseline())
	idle := i.Footprint()
	i.SetMeter(func(bytes int64) bool { return bytes <= want })
	fixture.Equal(t, runIn(t, i, generous, script), "2")
	i.Reset()
	fixture.Equal(t, i.Footprint(), idle)
	i.SetMeter(func(bytes int64) bool { return bytes < want })
	fixture.Equal(t, runIn(t, i, generous, script), "error "+ErrOverBudget.Error())
}

// The limit of the heap comes before that of a region, also if growing blocks leave gaps.
func TestAFullHeapFitsItsRegion(t *testing.T) {
	for _, script := range []string{
		"for (const a = [], b = Array(5000).fill(0); ; ) a.push(...b)",
		"for (let n = 1e6, a; ; n *= 1.2) a = new ArrayBuffer(n)",
	} {
		i := newTestIsolate(t)
		fixture.Contains(t, runIn(t, i, generous, script), "out of memory")
		fixture.Equal(t, i.Usage().OutOfHeap && !i.Usage().Aborted, true, script, i.Usage())
		i.Close()
	}
}

// A ballot in a replay has no meter, and two Runs: its top level and its function. Here each Run
// fills a part of the arena with free blocks that the next cannot use.
func TestARegionHasOneBoundForAllRuns(t *testing.T) {
	limits := Limits{HeapBytes: 8 << 20, StackBytes: 1 << 20, Time: time.Minute}
	const bound = 64<<20 + 2*region.Guard
	i := newTestIsolate(t)
	for size := 1000; size < largeBytes; size += size / 3 {
		script := fmt.Sprintf("Array.from({ length: %d }, () => new ArrayBuffer(%d)).length > 0",
			6<<20/size, size)
		if got := runIn(t, i, limits, script); got != "true" {
			fixture.Equal(t, Form() == MaskedForm && i.Usage().Aborted, true, got)
			break
		}
	}
	fixture.Equal(t, i.region.HeldBytes() <= bound, true, i.region.HeldBytes())
}

// A growing list leaves gaps behind it, so a masked region is far larger than the heap.
func TestAFullHeapFitsTheSmallestEnclave(t *testing.T) {
	i := newTestIsolate(t)
	i.SetMeter(func(bytes int64) bool { return bytes <= 260<<20 })
	limits := Limits{HeapBytes: 100 << 20, StackBytes: 1 << 20, Time: time.Minute}
	const script = "for (const a = [], b = Array(5000).fill(0); ; ) a.push(...b)"
	fixture.Contains(t, runIn(t, i, limits, script), "out of memory")
}

func TestATextCountsBeforeItIsCopied(t *testing.T) {
	for _, script := range []string{`"é".repeat(6e6)`, `"€".repeat(3e6)`} {
		i := newTestIsolate(t)
		i.SetMeter(func(bytes int64) bool { return bytes <= 12<<20 })
		fixture.Equal(t, runIn(t, i, generous, script+".length > 0"), "true")
		fixture.Equal(t, runIn(t, i, generous, script) == "error "+ErrOverBudget.Error(), true, script)
	}
}
