//go:build integration

package hours

import (
	"math"
	"runtime"
	"runtime/metrics"
	"slices"
	"strings"
	"testing"

	"concordat/node/host/budget"
	"concordat/tests/fixture"
)

const (
	// heapProfileRate lets a heap profile show a tenth of a megabyte. Go's default shows a half.
	heapProfileRate = 16 << 10
	// blockAllocator makes the blocks of Pebble's cache.
	blockAllocator = "/internal/cache.Alloc"
)

// segmentAllocators make the record that Raft's log keeps of each signed segment. The log retains
// core.MaxLogSegments of them, and so fills for about nine hours under this load.
var segmentAllocators = []string{"core.(*Core).appendProposed", "core.(*Core).prepareEntry"}

// maxBlockCache is the limit of the cache of blocks under the smallest budget.
var maxBlockCache = float64(budget.NewPlan(math.MaxInt64, 0).BlockCache)

// measureLiveHeap returns the bytes that this process holds, without Pebble's cache of blocks. That
// cache empties at compactions and fills at elections, so it is never level. The records of Raft's
// log are left out too.
func measureLiveHeap() float64 {
	// A collection that starts by itself mostly does so while a large buffer is in use.
	runtime.GC()
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(heap)
	blocks := min(estimateLiveBytes(below(blockAllocator)), maxBlockCache)
	segments := estimateLiveBytes(within(segmentAllocators...))
	return float64(heap[0].Value.Uint64()) - blocks - segments
}

// estimateLiveBytes returns what the heap profile has for some stacks.
func estimateLiveBytes(selects func(stack []string) bool) (sum float64) {
	var records []runtime.MemProfileRecord
	n, isWhole := 0, false
	for !isWhole {
		records = make([]runtime.MemProfileRecord, n+100)
		n, isWhole = runtime.MemProfile(records, false)
	}
	for _, r := range records[:n] {
		if r.InUseObjects() > 0 && selects(functionsOf(r.Stack())) {
			size := float64(r.InUseBytes() / r.InUseObjects())
			chanceOfSample := 1 - math.Exp(-size/float64(runtime.MemProfileRate))
			sum += float64(r.InUseBytes()) / chanceOfSample
		}
	}
	return sum
}

// functionsOf returns the names of the functions outside Go's runtime, the innermost first.
func functionsOf(stack []uintptr) (functions []string) {
	frames := runtime.CallersFrames(stack)
	for more := true; more; {
		var frame runtime.Frame
		if frame, more = frames.Next(); !strings.HasPrefix(frame.Function, "runtime.") {
			functions = append(functions, frame.Function)
		}
	}
	return functions
}

// below selects what a function with a name that ends so has allocated, with all that it calls.
func below(function string) func([]string) bool {
	isIt := func(name string) bool { return strings.HasSuffix(name, function) }
	return func(stack []string) bool { return slices.ContainsFunc(stack, isIt) }
}

// within selects only what such functions have allocated themselves.
func within(functions ...string) func([]string) bool {
	return func(stack []string) bool {
		innermost := stack[:min(len(stack), 1)]
		return slices.ContainsFunc(functions, func(f string) bool { return below(f)(innermost) })
	}
}

//go:noinline
func allocateBlocks(count int) (blocks [][]byte) {
	for range count {
		blocks = append(blocks, make([]byte, 4000))
	}
	return blocks
}

func TestTheLiveHeapHasALeakAndNoGarbage(t *testing.T) {
	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	runtime.MemProfileRate = heapProfileRate
	before := measureLiveHeap()
	allocateBlocks(5000)
	leak := allocateBlocks(5000)
	isAbout20MB := func(bytes float64) bool { return bytes > 17e6 && bytes < 24e6 }
	grown, estimate := measureLiveHeap()-before, estimateLiveBytes(within(".allocateBlocks"))
	fixture.Equal(t, isAbout20MB(grown), true, "the heap grew by", grown)
	fixture.Equal(t, isAbout20MB(estimate), true, "the profile has", estimate)
	const caller = ".TestTheLiveHeapHasALeakAndNoGarbage"
	fixture.Equal(t, isAbout20MB(estimateLiveBytes(below(caller))), true, "below the caller")
	fixture.Equal(t, estimateLiveBytes(within(caller)) < 1e6, true, "within the caller")
	runtime.KeepAlive(leak)
}
