// chain.go decides whether pages leave anything out. It does no I/O.

package disclosed

import (
	"fmt"
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/disclosure"
	"concordat/ledger/txtime"
)

// gapTooLarge is the reason of a gap that is one row.
const gapTooLarge = "too-large"

// gapClock is the reason of a gap that is a step in time across the start or the end of the period.
const gapClock = "clock"

// Gap is a part of the ledger whose rows the pages lack.
type Gap struct {
	disclosure.Gap
	// After and Before are the times of the signatures around it, or zero.
	After  time.Time `json:"after,omitzero"`
	Before time.Time `json:"before,omitzero"`
	// OutsidePeriod: both times are on the same side of the period. The gap then has no row of the
	// period, unless a clock was set back.
	OutsidePeriod bool `json:"outside_period"`
}

var gapExplanations = map[string]string{
	disclosure.GapUnreadable: "the service could not read their ledger file",
	disclosure.GapLost:       "the service was recovered without their ledger files",
	disclosure.GapUndated:    "their signatures have no time",
	gapClock:                 "a clock was wrong, so rows of the period may be dated outside it, or the reverse",
	gapTooLarge:              "a row is too large for a page",
}

// String names the gap for a person.
func (g Gap) String() string {
	why, known := gapExplanations[g.Reason]
	if !known {
		why = fmt.Sprintf("%q", g.Reason)
	}
	return fmt.Sprintf("seqnos %d to %d: %s", g.First, g.Last, why)
}

// Chain is what adjacent pages from seqno 1 on prove together. The zero value has no pages.
type Chain struct {
	Pages int
	Rows  uint64
	Gaps  []Gap
	// Steps has the contradictions of time. LacksSteps is set if a page does not tell of them.
	Steps      []txtime.Step
	LacksSteps bool
	// Last is the header of the newest page, or nil.
	Last *disclosure.Header
}

// next returns where the next page must start, and the signature that it must name as previous.
func (c *Chain) next() (disclosure.Position, disclosure.Signature) {
	if c.Last == nil {
		return disclosure.Position{Seqno: 1}, disclosure.Signature{}
	}
	return c.Last.Next, c.Last.Signature
}

// Add appends a page, unless that does not continue the chain.
func (c *Chain) Add(p *Page) error {
	h := p.Header
	switch start, previous := c.next(); {
	case c.Last != nil && !isSameScope(h.Scope, c.Last.Scope):
		return notProvenf("the page is of another grant, table or period than those before it: fetch into a new folder")
	case h.Start != start:
		return notProvenf("the page starts at %s, and should at %s: a page is missing, repeated or out of order", h.Start, start)
	case h.Next == h.Start:
		return notProvenf("the page covers no part of the ledger")
	case h.Previous.Seqno != previous.Seqno || h.Previous.Root != previous.Root:
		return notProvenf("the page is of another history than those before it, as after a recovery that lost transactions: fetch into a new folder")
	}
	if h.Gap != nil {
		c.addGap(h)
	}
	c.addSteps(h)
	for _, row := range p.Rows {
		if row.TooLarge {
			gap := disclosure.Gap{First: row.Seqno, Last: row.Seqno, Reason: gapTooLarge}
			c.Gaps = append(c.Gaps, Gap{Gap: gap})
		} else {
			c.Rows++
		}
	}
	c.Pages, c.Last = c.Pages+1, h
	return nil
}

func isSameScope(a, b disclosure.Scope) bool {
	return a.Grant == b.Grant && a.Table == b.Table && a.From.Equal(b.From) && a.To.Equal(b.To)
}

// addGap notes the gap of a page, which may continue that of the page before.
func (c *Chain) addGap(h *disclosure.Header) {
	g := Gap{Gap: *h.Gap, After: h.Previous.SignedAt, Before: h.Signature.SignedAt}
	if c.Last != nil && c.Last.Gap != nil && c.Last.Gap.Last+1 == g.First {
		last := len(c.Gaps) - 1
		g.First, g.After, c.Gaps = c.Gaps[last].First, c.Gaps[last].After, c.Gaps[:last]
	}
	isEarlier := g.After.Before(h.From) && g.Before.Before(h.From)
	isLater := !g.After.Before(h.To) && !g.Before.Before(h.To)
	g.OutsidePeriod = !g.Before.IsZero() && (isEarlier || isLater)
	c.Gaps = append(c.Gaps, g)
}

func (c *Chain) addSteps(h *disclosure.Header) {
	c.LacksSteps = c.LacksSteps || h.Steps == nil
	for _, step := range h.Steps {
		c.Steps = txtime.AppendStep(c.Steps, step)
	}
}

// AllGaps returns the gaps of the pages, and one for each step that leaves the period.
func (c *Chain) AllGaps() []Gap {
	gaps := append([]Gap{}, c.Gaps...)
	for _, s := range c.Steps {
		if leavesPeriod(s, &c.Last.Scope) {
			gaps = append(gaps, clockGap(s.First, s.Last))
		}
	}
	if c.Last != nil && endsPeriodEarly(c.Last, time.Now()) {
		gaps = append(gaps, clockGap(1, c.Last.Signature.Seqno))
	}
	return gaps
}

func clockGap(first, last ledger.Seqno) Gap {
	return Gap{Gap: disclosure.Gap{First: first, Last: last, Reason: gapClock}}
}

// endsPeriodEarly reports whether a page's signature is after the period, and from the future by
// the service's clock or the reader's. The time never goes back, so a clock that was ahead once has
// dated all rows since then.
func endsPeriodEarly(h *disclosure.Header, now time.Time) bool {
	const maxReaderSkew = 24 * time.Hour
	at := h.Signature.SignedAt
	return !at.Before(h.To) &&
		(at.Sub(h.ReadAt) > txtime.MaxDrift*time.Millisecond || at.Sub(now) > maxReaderSkew)
}

// leavesPeriod reports whether a step has times both in a period and outside it. Two signatures
// that pass over a whole period have none in it, but inner times may be anywhere in the step.
func leavesPeriod(s txtime.Step, period *disclosure.Scope) bool {
	surrounds := s.Earliest.Before(period.From) && !s.Latest.Before(period.To)
	return period.Includes(s.Earliest) != period.Includes(s.Latest) || surrounds && s.HasInnerTimes
}

// CheckEnd returns an error unless the newest page reached the end of the ledger.
func (c *Chain) CheckEnd() error {
	switch {
	case c.Last == nil:
		return notProvenf("there are no pages")
	case !c.Last.IsLast():
		return notProvenf("the pages end before %s, and the ledger went on to seqno %d: fetch the rest", c.Last.Next, c.Last.Committed)
	}
	return nil
}

// PeriodEnded reports whether the pages reach the end of a ledger that had passed the period.
func (c *Chain) PeriodEnded() bool {
	return c.CheckEnd() == nil && !c.Last.Signature.SignedAt.Before(c.Last.To)
}

// GapsInPeriod returns the gaps that are not dated outside the period.
func (c *Chain) GapsInPeriod() []Gap {
	return slices.DeleteFunc(c.AllGaps(), func(g Gap) bool { return g.OutsidePeriod })
}
