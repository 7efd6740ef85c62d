// gc.go sets how often Go collects a node's garbage: rarely, as long as that does not take
// much memory.

package run

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"

	"concordat/node/host/budget"
)

const (
	// maxGCPercent lets the heap grow to five times its live size between two collections, because
	// entries live for milliseconds. Three nodes on two processors wrote 10 % more in a closed
	// loop, and 28 % more pipelined, than with Go's own 100.
	maxGCPercent = 400
	// maxGarbage bounds that growth in bytes. Otherwise a node that makes or reads a snapshot of
	// gigabytes would need five times its size.
	maxGarbage = 1 << 30
	// minGCPercent bounds the cost of collecting, however large the live heap is.
	minGCPercent = 25
)

// LimitHeap keeps Go's heap within its part of the memory budget. GOGC and GOMEMLIMIT in the
// environment switch the pacing off.
func LimitHeap(plan budget.Plan) {
	debug.SetMemoryLimit(plan.GoHeap())
	if os.Getenv("GOGC") == "" && os.Getenv("GOMEMLIMIT") == "" {
		LimitGarbage(uint64(min(plan.Total/4, maxGarbage)))
	}
}

// LimitGarbage makes Go collect when about so many bytes are garbage. It adjusts the percentage of
// the live heap after each collection, until the process ends.
func LimitGarbage(garbage uint64) {
	next := chooseGCPercent(readRuntimeMetric("/gc/heap/live:bytes"), garbage)
	if uint64(next) != readRuntimeMetric("/gc/gogc:percent") {
		debug.SetGCPercent(next)
	}
	runtime.AddCleanup(new([64]byte), func(struct{}) { LimitGarbage(garbage) }, struct{}{})
}

func readRuntimeMetric(name string) uint64 {
	s := []metrics.Sample{{Name: name}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}

// chooseGCPercent returns a percentage of the live heap that is at most garbage bytes, but not less
// than minGCPercent. It goes down from maxGCPercent in steps of about a quarter, so that the result
// seldom changes: each change stops the program for a moment.
func chooseGCPercent(live, garbage uint64) int {
	p := maxGCPercent
	for p > minGCPercent && live/100*uint64(p) > garbage {
		p -= p/4 + 1
	}
	return max(p, minGCPercent)
}
