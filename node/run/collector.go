// collector.go sets how often Go collects a node's garbage: rarely, as long as that does not take
// much memory.

package run

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"

	"concordat/node/budget"
)

const (
	// most lets the heap grow to five times its live size between two collections, because entries
	// live for milliseconds. Three nodes on two processors wrote 10 % more in a closed loop, and 28
	// % more pipelined, than with Go's own 100.
	most = 400
	// maxGarbage bounds that growth in bytes. Otherwise a node that makes or reads a snapshot of
	// gigabytes would need five times its size.
	maxGarbage = 1 << 30
	// least bounds the cost of collecting, however large the live heap is.
	least = 25
)

// limitHeap keeps Go's heap within its part of the memory budget. GOGC and GOMEMLIMIT in the
// environment switch the pacing off.
func limitHeap(plan budget.Plan) {
	debug.SetMemoryLimit(plan.GoHeap())
	if os.Getenv("GOGC") == "" && os.Getenv("GOMEMLIMIT") == "" {
		paceGarbage(uint64(min(plan.Total/4, maxGarbage)))
	}
}

// paceGarbage sets how many percent of the live heap may become garbage. It adjusts the number
// after each collection, until the process ends.
func paceGarbage(garbage uint64) {
	next := percent(read("/gc/heap/live:bytes"), garbage)
	if uint64(next) != read("/gc/gogc:percent") {
		debug.SetGCPercent(next)
	}
	runtime.AddCleanup(new([64]byte), func(struct{}) { paceGarbage(garbage) }, struct{}{})
}

func read(name string) uint64 {
	s := []metrics.Sample{{Name: name}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}

// percent returns multiples of 25, because each change stops the program for a moment.
func percent(live, garbage uint64) int {
	p := most
	for p > least && live/100*uint64(p) > garbage {
		p -= p/4 + 1
	}
	return max(p, least)
}
