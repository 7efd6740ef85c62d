// limit.go bounds the regions of a process whose address space is limited. They would otherwise
// take the addresses that Go's heap needs, without which the process ends.

package region

import (
	"sync/atomic"
)

// openRegions counts those that are not closed. maxRegions is 0 for no limit.
var openRegions, maxRegions atomic.Int64

// ReservedBytes returns the address space that each region takes at once. It is 0 for the forms
// that take only what they use.
func ReservedBytes() int64 {
	if form != Wide {
		return 0
	}
	return maxBytes + 2*Guard
}

// SetLimit makes New fail while so many regions are open. 0 is no limit.
func SetLimit(regions int64) { maxRegions.Store(regions) }

// IsScarce reports whether over a third of that limit is in use, so that no region should be kept
// for later.
func IsScarce() bool {
	limit := maxRegions.Load()
	return limit > 0 && 3*openRegions.Load() > limit
}

// countNew counts a region, and reports whether it is within the limit.
func countNew() bool {
	open, limit := openRegions.Add(1), maxRegions.Load()
	return limit == 0 || open <= limit
}
