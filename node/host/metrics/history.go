// history.go keeps what a node counted in the last day, for people who have no other monitor.

package metrics

import (
	"slices"
	"sync"
	"time"
)

const (
	// HistoryInterval is the time between two points of a History.
	HistoryInterval = 10 * time.Second
	// samplesPerDay is the number of points in a day. They take about half a megabyte.
	samplesPerDay = int(24 * time.Hour / HistoryInterval)
)

// HistoryPoint is what a node counted at one time.
type HistoryPoint struct {
	At          int64  // seconds since 1970
	Committed   uint64 // newest committed transaction
	Memory      uint64 // bytes
	Uncommitted uint32 // transactions that wait for their commit
	Connections uint32
	// Responses counts the responses since the previous point, by class of status. Half of them
	// took up to P50 seconds, and all but one in a hundred up to P99.
	Responses [Classes]uint32
	P50, P99  float32
}

// History has the points of the last day. The zero value is ready. It is safe for concurrent use.
type History struct {
	mu    sync.Mutex
	ring  [samplesPerDay]HistoryPoint
	count int // of all that were ever added
}

// Add adds a point, which replaces the oldest one after a day.
func (h *History) Add(m HistoryPoint) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ring[h.count%samplesPerDay] = m
	h.count++
}

// After returns the points later than a time, in their order.
func (h *History) After(at int64) []HistoryPoint {
	h.mu.Lock()
	defer h.mu.Unlock()
	var list []HistoryPoint
	for i := h.count - 1; i >= max(0, h.count-samplesPerDay) && h.ring[i%samplesPerDay].At >
		at; i-- {
		list = append(list, h.ring[i%samplesPerDay])
	}
	slices.Reverse(list)
	return list
}

// Tally is what was counted up to a time. The difference of two gives the counts in between.
type Tally struct {
	classes [Classes]uint64
	buckets [numFiniteBuckets + 1]uint64
}

// AddResponses adds up the responses of several frontends.
func (t *Tally) AddResponses(a *Answers) {
	for class := range a {
		for i := range t.buckets {
			n := a[class].buckets[i].Load()
			t.classes[class] += n
			t.buckets[i] += n
		}
	}
}

// FillDelta writes the difference from an earlier tally into a point.
func (t *Tally) FillDelta(before *Tally, m *HistoryPoint) {
	all := uint64(0)
	for i := range m.Responses {
		n := t.classes[i] - before.classes[i]
		m.Responses[i] = uint32(n)
		all += n
	}
	m.P50, m.P99 = t.quantileBound(before, all/2), t.quantileBound(before, all*99/100)
}

// quantileBound returns the bound of the bucket in which more than n responses are complete, 0 if
// there are no more. Responses without a bound count as the longest one.
func (t *Tally) quantileBound(before *Tally, n uint64) float32 {
	sum := uint64(0)
	for i := range t.buckets {
		if sum += t.buckets[i] - before.buckets[i]; sum > n {
			return float32((time.Microsecond <<
				(firstBucketBits + min(i, numFiniteBuckets-1))).Seconds())
		}
	}
	return 0
}
