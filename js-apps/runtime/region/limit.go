// limit.go bounds the regions of a process whose address space is limited. They would otherwise
// take the addresses that Go's heap needs, without which the process ends.

package region

import (
	"cmp"
	"math"
	"sync/atomic"
)

// openRegions counts those that are not closed. maxRegions is 0 for no limit.
var openRegions, maxRegions atomic.Int64

// ReservedBytes returns the address space that each region takes at once, without its guards. It is
// 0 for the forms that take only what they use.
func ReservedBytes() int64 {
	if form != Wide {
		return 0
	}
	return maxBytes
}

// SetLimit makes New fail while so many regions are open. 0 is no limit.
func SetLimit(regions int64) { maxRegions.Store(regions) }

// CountLeft returns how many regions are open, and how many more the limit allows.
func CountLeft() (open, left int64) {
	open = openRegions.Load()
	return open, cmp.Or(maxRegions.Load(), math.MaxInt32) - open
}

// countNew counts a region, and reports whether it is within the limit.
func countNew() bool {
	return openRegions.Add(1) <= cmp.Or(maxRegions.Load(), math.MaxInt32)
}

var lacksMemory atomic.Bool

// LacksMemory reports whether the system has refused the last region that was within the limit.
func LacksMemory() bool { return lacksMemory.Load() }
