//go:build integration

package hours

import (
	"math"
	"runtime"
	"runtime/metrics"
	"strings"
	"testing"

	"concordat/node/budget"
	"concordat/tests/fixture"
)

const (
	// heapProfileRate lets a heap profile show a tenth of a megabyte. Go's default shows a half.
	heapProfileRate = 16 << 10
	// blockAllocator makes the blocks of Pebble's cache.
	blockAllocator = "/internal/cache.Alloc"
)

// maxBlockCache is the limit of that cache under the smallest budget.
var maxBlockCache = float64(budget.NewPlan(math.MaxInt64, 0).BlockCache)

// measureLiveHeap returns the bytes that this process holds, without Pebble's cache of blocks. That
// cache empties at compactions and fills at elections, so it is never level.
func measureLiveHeap() float64 {
	// A collection that starts by itself mostly does so while a large buffer is in use.
	runtime.GC()
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(heap)
	return float64(heap[0].Value.Uint64()) - min(estimateLiveBytes(blockAllocator), maxBlockCache)
}

// estimateLiveBytes returns what the heap profile has below functions with a name that ends so.
func estimateLiveBytes(function string) (sum float64) {
	var records []runtime.MemProfileRecord
	n, isWhole := 0, false
	for !isWhole {
		records = make([]runtime.MemProfileRecord, n+100)
		n, isWhole = runtime.MemProfile(records, false)
	}
	for _, r := range records[:n] {
		if r.InUseObjects() > 0 && hasCaller(r.Stack(), function) {
			size := float64(r.InUseBytes() / r.InUseObjects())
			chanceOfSample := 1 - math.Exp(-size/float64(runtime.MemProfileRate))
			sum += float64(r.InUseBytes()) / chanceOfSample
		}
	}
	return sum
}

func hasCaller(stack []uintptr, function string) bool {
	frames := runtime.CallersFrames(stack)
	for more := true; more; {
		var frame runtime.Frame
		if frame, more = frames.Next(); strings.HasSuffix(frame.Function, function) {
			return true
		}
	}
	return false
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
	grown, estimate := measureLiveHeap()-before, estimateLiveBytes(".allocateBlocks")
	fixture.Equal(t, isAbout20MB(grown), true, "the heap grew by", grown)
	fixture.Equal(t, isAbout20MB(estimate), true, "the profile has", estimate)
	runtime.KeepAlive(leak)
}
