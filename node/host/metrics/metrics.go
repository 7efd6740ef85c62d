// Package metrics counts and measures what a node does while it serves requests. Its counters need
// no lock, allocate nothing and find no labels, so that they cost a request almost nothing.
// Prometheus' library turns them into text only when a monitor asks.
package metrics

import (
	"math/bits"
	"sync/atomic"
	"time"

	"concordat/ledger/base/clock"
)

// Now is the monotonic clock of package clock. Under EGo it moves in steps.
func Now() time.Duration { return clock.Recent() }

// Time converts a reading of Now, for deadlines and differences.
func Time(reading time.Duration) time.Time { return clock.Time(reading) }

// Bounds of the buckets: 16 µs, 32 µs and so on, up to a minute.
const (
	firstBucketBits  = 4
	numFiniteBuckets = 23
)

// Histogram counts durations in buckets, each twice as wide as the one before. The zero value is
// ready. It is safe for concurrent use.
type Histogram struct {
	buckets [numFiniteBuckets + 1]atomic.Uint64 // the last one has no bound
	sum     atomic.Uint64                       // in ns
}

// Add counts a duration.
func (h *Histogram) Add(d time.Duration) {
	d = max(d, 1)
	// a duration of exactly a bound belongs to the bucket below it
	i := bits.Len64(uint64((d-1)/time.Microsecond)) - firstBucketBits
	h.buckets[min(max(i, 0), numFiniteBuckets)].Add(1)
	h.sum.Add(uint64(d))
}

// Distribution is the content of a Histogram, or of several, in seconds.
type Distribution struct {
	Count  uint64
	Sum    float64
	Within map[float64]uint64 // by bound: the durations up to it
}

// Sum returns the distribution over several histograms.
func Sum(all ...*Histogram) Distribution {
	out := Distribution{Within: make(map[float64]uint64, numFiniteBuckets)}
	for i := range numFiniteBuckets + 1 {
		for _, h := range all {
			out.Count += h.buckets[i].Load()
		}
		if i < numFiniteBuckets {
			out.Within[(time.Microsecond << (firstBucketBits + i)).Seconds()] = out.Count
		}
	}
	for _, h := range all {
		out.Sum += time.Duration(h.sum.Load()).Seconds()
	}
	return out
}

// Classes is the number of classes of HTTP statuses. FirstClass is the first digit of the first
// one.
const (
	Classes    = 4
	FirstClass = 2
)

// Answers measures the responses of one frontend, by class of status.
type Answers [Classes]Histogram

// Add counts a response, and the time that it took.
func (a *Answers) Add(status int, d time.Duration) {
	a[min(max(status/100-FirstClass, 0), Classes-1)].Add(d)
}

// Scripts measures calls of a JavaScript application.
type Scripts struct {
	Calls      Histogram
	Exceptions atomic.Uint64
}

// Add counts a call, the time that it took, and whether it ended with an exception.
func (s *Scripts) Add(d time.Duration, threw bool) {
	s.Calls.Add(d)
	if threw {
		s.Exceptions.Add(1)
	}
}

// Ledger measures the ledger of this node. It implements consensus.Meter.
type Ledger struct {
	Commits, Syncs     Histogram
	Written, Primaries atomic.Uint64
}

// Committed implements consensus.Meter.
func (l *Ledger) Committed(after time.Duration) { l.Commits.Add(after) }

// Persisted implements consensus.Meter.
func (l *Ledger) Persisted(bytes int, in time.Duration) {
	l.Written.Add(uint64(bytes))
	l.Syncs.Add(in)
}

// PrimaryChanged implements consensus.Meter.
func (l *Ledger) PrimaryChanged() { l.Primaries.Add(1) }
