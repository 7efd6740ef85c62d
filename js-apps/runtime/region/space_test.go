//go:build linux && amd64

package region

import (
	"bytes"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"concordat/tests/fixture"
)

// newRegion returns a region as an engine of some form would have it, without limits.
func newRegion(t *testing.T, f Form) *Region {
	Install(f, "constant", Guard+8, Guard+PageSize)
	grant := func(int) bool { return true }
	r := New(Host{MayMove: grant, MayUseStack: grant})
	t.Cleanup(r.Close)
	return r
}

func inBothForms(t *testing.T, test func(*testing.T, *Region)) {
	for _, f := range []Form{Masked, Wide} {
		t.Run(string(f), func(t *testing.T) { test(t, newRegion(t, f)) })
	}
}

func mustMap(t *testing.T, r *Region, n int) Span {
	s, ok := r.Map(n)
	fixture.Equal(t, ok, true, "a span of", n)
	return s
}

func isFilled(memory []byte, c byte) bool { return bytes.Count(memory, []byte{c}) == len(memory) }

func halts(f func()) (halted bool) {
	defer func() { halted = recover() == Damaged }()
	f()
	return false
}

func TestSpansAreWipedAndKeepTheirContent(t *testing.T) {
	inBothForms(t, func(t *testing.T, r *Region) {
		random, emptyTop := rand.New(rand.NewPCG(1, 2)), r.top
		mark := func(s Span) byte { return byte(s.At/PageSize) | 1 }
		var spans []Span
		for round := 0; round < 300 || len(spans) > 0; round++ {
			if len(spans) == 0 || round < 300 && random.IntN(3) > 0 {
				s := mustMap(t, r, 1+random.IntN(100<<10))
				fixture.Equal(t, isFilled(r.Pages(s), 0), true, "wiped")
				copy(r.Pages(s), bytes.Repeat([]byte{mark(s)}, s.Size))
				spans = append(spans, s)
				continue
			}
			k := random.IntN(len(spans))
			fixture.Equal(t, isFilled(r.Pages(spans[k]), mark(spans[k])), true, "kept")
			r.Unmap(spans[k])
			spans = slices.Delete(spans, k, k+1)
		}
		fixture.Equal(t, r.top, emptyTop)
		fixture.Equal(t, len(r.free), 0)
		_, ok := r.Map(maxBytes - PageSize)
		fixture.Equal(t, ok, false, "a span beyond the largest region")
	})
}

func TestRangesBeyondTheRegionHalt(t *testing.T) {
	inBothForms(t, func(t *testing.T, r *Region) {
		first, gap, last := mustMap(t, r, 1), mustMap(t, r, 1), mustMap(t, r, 1)
		r.Unmap(gap)
		r.Bytes(r.extent-1, 1)[0] = 'x'
		fixture.Equal(t, len(r.Bytes(r.extent+PageSize, 0)), 0)
		fixture.Equal(t, len(r.View(first.At, PageSize))+len(r.View(last.At, PageSize)), 2*PageSize)
		for name, access := range map[string]func(){
			"one byte more":           func() { r.Bytes(r.extent-1, 2) },
			"a negative length":       func() { r.Bytes(first.At, -1) },
			"a length that wraps":     func() { Slice[uint64](r, first.At, 1<<61) },
			"a text without an end":   func() { r.Text(r.extent-1, math.MaxInt) },
			"a view of the constants": func() { r.View(Guard, 1) },
			"a view into a gap":       func() { r.View(first.At, PageSize+1) },
			"a view from a gap":       func() { r.View(last.At-1, 2) },
			"a view beyond the spans": func() { r.View(last.At, PageSize+1) },
		} {
			fixture.Equal(t, halts(access), true, name)
		}
	})
}

func TestAViewHoldsItsMemoryUntilItEnds(t *testing.T) {
	r := newRegion(t, Masked)
	view, first := r.View(mustMap(t, r, 1).At, 4), r.HeldBytes()
	copy(view, "kept")
	mustMap(t, r, minBytes)
	mustMap(t, r, minBytes)
	fixture.Equal(t, string(view), "kept")
	fixture.Equal(t, r.HeldBytes(), first+4*minBytes+2*Guard, "the first and the third")
	r.EndViews(0)
	fixture.Equal(t, r.HeldBytes(), 4*minBytes+2*Guard)
}

func TestARegionBeginsWithTheSizeThatItLastNeeded(t *testing.T) {
	r := newRegion(t, Masked)
	for _, c := range []struct{ used, kept int }{
		{3 << 20, 4 << 20}, {3 << 20, 4 << 20}, {1, minBytes}, {maxKeptBytes, minBytes},
	} {
		r.Unmap(mustMap(t, r, c.used))
		r.Reset()
		fixture.Equal(t, r.HeldBytes(), c.kept+2*Guard, c)
	}
}
