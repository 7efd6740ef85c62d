//go:build integration

package hours

import (
	"fmt"
	"slices"
	"time"
)

type point struct {
	at    time.Duration
	value float64
	// ofPrimary is set for a sample of a node that was the primary then.
	ofPrimary bool
}

// trend describes a series within a window of time.
type trend struct {
	level float64
	// growth is how much the series rises from the window's beginning to its end.
	growth float64
}

const (
	bucketCount      = 12
	minBucketsOfRole = 3
)

// fitTrend divides a window into buckets, and takes the median of each, which ignores the peaks of
// a fault. The slope is the median of the slopes between all pairs of buckets (Theil and Sen),
// which ignores a few unusual buckets. A primary needs more than a backup, so only buckets in which
// a node mostly had the same role make a pair.
func fitTrend(series []point, begin, end time.Duration) (trend, error) {
	var buckets [bucketCount]bucket
	for _, p := range series {
		if p.at >= begin && p.at < end {
			buckets[(p.at-begin)*bucketCount/(end-begin)].add(p)
		}
	}
	var levels []float64
	slopes, count := map[bool][]float64{}, map[bool]int{} // by role
	for i, b := range buckets {
		if len(b.values()) == 0 {
			return trend{}, fmt.Errorf("part %d of %d of its time has no samples", i+1, bucketCount)
		}
		level, role := median(b.values()), b.isMostlyPrimary()
		for j, earlier := range levels {
			if buckets[j].isMostlyPrimary() == role {
				slopes[role] = append(slopes[role], (level-earlier)/float64(i-j))
			}
		}
		levels = append(levels, level)
		count[role]++
	}
	growth := median(slices.Concat(slopes[true], slopes[false])) * bucketCount
	for role, ofRole := range slopes { // the rarer role may have a leak of its own
		if count[role] >= minBucketsOfRole {
			growth = max(growth, median(ofRole)*float64(count[role]))
		}
	}
	return trend{median(levels), growth}, nil
}

type bucket struct{ ofPrimary, others []float64 }

func (b *bucket) add(p point) {
	if p.ofPrimary {
		b.ofPrimary = append(b.ofPrimary, p.value)
	} else {
		b.others = append(b.others, p.value)
	}
}

func (b *bucket) isMostlyPrimary() bool { return len(b.ofPrimary) > len(b.others) }

// values returns those of the role that has more.
func (b *bucket) values() []float64 {
	if b.isMostlyPrimary() {
		return b.ofPrimary
	}
	return b.others
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// tolerance is the growth that counts as noise: an amount, or a share of the level if that is more.
type tolerance struct{ amount, share float64 }

func (t tolerance) limit(of trend) float64 { return max(t.amount, t.share*of.level) }

// An hour has twenty faults, so one descriptor or goroutine that each leaves behind is too many.
var tolerances = map[string]tolerance{
	liveHeap:       {1, 0.05},
	residentMemory: {4, 0.10},
	descriptors:    {4, 0},
	goroutines:     {8, 0},
	stateFiles:     {1, 0.25},
	snapshotFiles:  {1, 0.05},
	followerState:  {2.5, 0}, // it collects 2 MiB of Merkle leaves, and then drops as many
	otherFiles:     {0.5, 0},
	otherFileCount: {4, 0},
	latency:        {10, 0.15},

	userConnections: {4, 0},
}
