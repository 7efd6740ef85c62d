// clock.go compares a machine's clock with the host's, by the times in the node's log.

package acceptance

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Clock says how a machine's clock differs from that of the check, in seconds.
type Clock struct {
	// Offset is positive if the machine is ahead.
	Offset float64 `json:"offset_seconds"`
	// Drift is how much the offset grew during Span.
	Drift float64 `json:"drift_seconds"`
	Span  float64 `json:"span_seconds"`
}

func (c *Clock) String() string {
	return fmt.Sprintf("%+.3f s from this host's, after a drift of %+.3f s in %.0f s",
		c.Offset, c.Drift, c.Span)
}

// reading has the time in a line, and that of its arrival.
type reading struct{ machine, host time.Time }

func (r reading) offset() float64 { return r.machine.Sub(r.host).Seconds() }

func parseReadings(log string, arrival time.Time) (readings []reading) {
	for line := range strings.Lines(log) {
		field, _, _ := strings.Cut(line, " ")
		at, err := time.Parse("time="+time.RFC3339, field)
		if err == nil {
			readings = append(readings, reading{at, arrival})
		}
	}
	return readings
}

// estimateClock compares the first third of the readings with the last. A line can only be late, so
// the largest offset of each is the best. It returns nil if there are too few.
func estimateClock(readings []reading) *Clock {
	third := len(readings) / 3
	if third == 0 {
		return nil
	}
	byOffset := func(a, b reading) int { return cmp.Compare(a.offset(), b.offset()) }
	early := slices.MaxFunc(readings[:third], byOffset)
	late := slices.MaxFunc(readings[len(readings)-third:], byOffset)
	return &Clock{
		Offset: late.offset(), Drift: late.offset() - early.offset(),
		Span: late.host.Sub(early.host).Seconds(),
	}
}
