package txtime

import (
	"fmt"
	"time"

	"concordat/ledger"
	"concordat/ledger/receipt"
)

// Step is a part of the ledger whose times contradict each other: a signature is earlier than the
// one before it, or differs from the time that a transaction under it has recorded. The ledger does
// not tell which time is wrong.
type Step struct {
	First ledger.Seqno `json:"first"`
	Last  ledger.Seqno `json:"last"`
	// Earliest and Latest are the extremes of those times.
	Earliest time.Time `json:"earliest"`
	Latest   time.Time `json:"latest"`
	// HasInnerTimes is set if the step may have times between the two: those that transactions
	// have recorded, or those of steps that were joined.
	HasInnerTimes bool `json:"inner_times,omitempty"`
}

// String names the step for a person.
func (s Step) String() string {
	return fmt.Sprintf("the clock steps between %s and %s at seqnos %d to %d",
		s.Earliest.UTC().Format(time.RFC3339), s.Latest.UTC().Format(time.RFC3339), s.First, s.Last)
}

// maxSteps bounds a list of steps. Further ones widen its last.
const maxSteps = 64

// AppendStep adds a later step to a list. One whose times overlap those of the last is joined to
// it, since a wrong clock contradicts each transaction while it lasts.
func AppendStep(list []Step, s Step) []Step {
	if len(list) == 0 {
		return append(list, s)
	}
	last := &list[len(list)-1]
	if len(list) < maxSteps && (s.Earliest.After(last.Latest) || s.Latest.Before(last.Earliest)) {
		return append(list, s)
	}
	last.Last, last.HasInnerTimes = s.Last, true
	last.include(s.Earliest)
	last.include(s.Latest)
	return list
}

func (s *Step) include(t time.Time) {
	if s.Earliest.IsZero() || t.Before(s.Earliest) {
		s.Earliest = t
	}
	if t.After(s.Latest) {
		s.Latest = t
	}
}

// Segment is a signature with the transactions that get their time from it.
type Segment struct {
	First, Last ledger.Seqno
	SignedAt    time.Time // zero if the signature has no time
	Step        *Step     // nil if nothing contradicts that time
}

// SegmentReader finds the segments of consecutive transactions. The zero value is ready.
type SegmentReader struct {
	// Previous is the time of the signature before the next transaction, if that is known.
	Previous time.Time
	open     Step // the seqnos and the recorded times since then
}

// Add takes the next transaction, and returns the segment that it ends. If transactions were left
// out before it, the segment begins with it.
func (r *SegmentReader) Add(seqno ledger.Seqno, ws ledger.WriteSet) (s Segment, ends bool) {
	if r.open.First == 0 || r.open.Last+1 != seqno {
		r.open = Step{First: seqno}
	}
	r.open.Last = seqno
	if millis := Written(ws); millis > 0 {
		r.open.include(time.Unix(millis/1000, 0).UTC())
	}
	if !receipt.IsSignature(ws) {
		return s, false
	}
	times := r.open
	s, r.open = Segment{First: times.First, Last: seqno}, Step{}
	at, isDated := receipt.SignedAt(ws)
	if !isDated {
		return s, true
	}
	s.SignedAt = at.UTC()
	times.include(s.SignedAt)
	times.HasInnerTimes = times.Latest.After(at) ||
		at.Sub(times.Earliest) > MaxDrift*time.Millisecond
	if r.Previous.After(at) {
		times.include(r.Previous)
	}
	if times.HasInnerTimes || r.Previous.After(at) {
		s.Step = new(times)
	}
	r.Previous = s.SignedAt
	return s, true
}
