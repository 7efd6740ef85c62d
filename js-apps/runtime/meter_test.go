package runtime

import (
	"testing"

	"concordat/tests/fixture"
)

// A buffer of 20 MiB follows one of 10. So a masked region of 16 MiB moves to one of 32.
func TestARegionCountsTwiceWhileItMoves(t *testing.T) {
	const script = "var a = [new ArrayBuffer(10 << 20), new ArrayBuffer(20 << 20)]; a.length"
	want := int64(32 << 20)
	if Form() == MaskedForm {
		want = 49 << 20
	}
	i := newTestIsolate(t)
	fixture.Check(t, i.SaveBaseline())
	idle := i.Footprint()
	i.SetMeter(func(bytes int64) bool { return bytes <= want })
	fixture.Equal(t, runIn(t, i, unhurried, script), "2")
	i.Reset()
	fixture.Equal(t, i.Footprint(), idle)
	i.SetMeter(func(bytes int64) bool { return bytes < want })
	fixture.Equal(t, runIn(t, i, unhurried, script), "error "+ErrOverBudget.Error())
}

// The limit of the heap comes before that of a region, also if growing blocks leave gaps.
func TestAFullHeapFitsItsRegion(t *testing.T) {
	for _, script := range []string{
		"for (const a = [], b = Array(5000).fill(0); ; ) a.push(...b)",
		"for (let n = 1e6, a; ; n *= 1.2) a = new ArrayBuffer(n)",
	} {
		i := newTestIsolate(t)
		fixture.Contains(t, runIn(t, i, unhurried, script), "out of memory")
		fixture.Equal(t, i.Usage().OutOfHeap && !i.Usage().Aborted, true, script, i.Usage())
		i.Close()
	}
}
