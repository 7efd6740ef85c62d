package disclosed

import (
	"testing"
	"time"

	"concordat/ledger/disclosure"
	"concordat/ledger/txtime"
	"concordat/tests/fixture"
)

func TestAGapIsOutsideThePeriodOnlyIfBothItsEndsAre(t *testing.T) {
	var none time.Time
	for _, c := range []struct {
		after, before time.Time
		outside       bool
	}{
		{none, march(0), true}, {march(-1), march(0), true}, {march(32), march(33), true},
		{march(0), march(1), false}, {march(31), march(32), false}, {march(0), march(32), false},
		{none, march(32), false}, {march(0), none, false}, {march(32), march(0), false},
	} {
		// The gap fills one page, whose signature has no time, and goes on in the next.
		first, second, third := newDraft(1).header, newDraft(2).header, newDraft(3).header
		second.Previous.SignedAt, second.Signature.SignedAt = c.after, none
		third.Previous.SignedAt, third.Signature.SignedAt = none, c.before
		third.ReadAt = march(99)
		second.Gap = &disclosure.Gap{First: 11, Last: 20, Reason: disclosure.GapUndated}
		third.Gap = &disclosure.Gap{First: 21, Last: 25, Reason: disclosure.GapUndated}
		var chain Chain
		for _, h := range []*disclosure.Header{&first, &second, &third} {
			fixture.Check(t, chain.Add(&Page{Header: h}))
		}
		fixture.Equal(t, chain.Gaps[0].String(), "seqnos 11 to 25: their signatures have no time")
		fixture.Equal(t, len(chain.GapsInPeriod()) == 0, c.outside, c)
	}
}

func TestAStepIsAGapIfItMayHaveMovedARowOutOfThePeriod(t *testing.T) {
	for _, c := range []struct {
		earliest, latest int
		isRecorded       bool
		gaps             int
	}{
		{-2, 1, false, 1}, {31, 32, false, 1}, {-9, 99, true, 1},
		{1, 31, true, 0}, {-2, 0, true, 0}, {32, 40, true, 0}, {-9, 99, false, 0},
	} {
		h := newDraft(1).header
		h.Steps = []txtime.Step{
			{Earliest: march(c.earliest), Latest: march(c.latest), HasInnerTimes: c.isRecorded},
		}
		var chain Chain
		fixture.Check(t, chain.Add(&Page{Header: &h}))
		fixture.Equal(t, len(chain.Steps), 1)
		fixture.Equal(t, len(chain.GapsInPeriod()), c.gaps, c)
	}
}

func TestNoClockHidesItsGap(t *testing.T) {
	future := time.Now().AddDate(9, 0, 0)
	for name, change := range map[string]func(*disclosure.Header){
		"two steps that meet in the period": func(h *disclosure.Header) {
			h.Steps = []txtime.Step{
				{Earliest: march(-9), Latest: march(10)}, {Earliest: march(10), Latest: march(99)},
			}
		},
		"a signature after the read": func(h *disclosure.Header) { h.Signature.SignedAt = h.To },
		"both are from the future": func(h *disclosure.Header) {
			h.Signature.SignedAt, h.ReadAt = future, future
		},
	} {
		h := newDraft(1).header
		change(&h)
		var c Chain
		fixture.Check(t, c.Add(&Page{Header: &h}))
		fixture.Equal(t, len(c.GapsInPeriod()), 1, name)
	}
}
