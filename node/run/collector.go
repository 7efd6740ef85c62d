// collector.go sets how often Go collects a node's garbage: rarely, as long as that does not take
// much memory.

package run

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

const (
	// most lets the heap grow to five times its live size between two collections, because entries
	// live for milliseconds. Three nodes on two processors wrote 10 % more in a closed loop, and 28
	// % more pipelined, than with Go's own 100.
	most = 400
	// garbage bounds that growth in bytes. Otherwise a node that makes or reads a snapshot of
	// gigabytes would need five times its size.
	garbage = 1 << 30
	// least bounds the cost of collecting, however large the live heap is.
	least = 25
)

// paceGarbage sets how many percent of the live heap may become garbage. It adjusts the number
// after each collection, until the process ends.
func paceGarbage() {
	if next := percent(read("/gc/heap/live:bytes")); uint64(next) != read("/gc/gogc:percent") {
		debug.SetGCPercent(next)
	}
	runtime.AddCleanup(new([64]byte), func(struct{}) { paceGarbage() }, struct{}{})
}

func read(name string) uint64 {
	s := []metrics.Sample{{Name: name}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}

// percent returns multiples of 25, because each change stops the program for a moment.
func percent(live uint64) int {
	p := most
	for p > least && live/100*uint64(p) > garbage {
		p -= p/4 + 1
	}
	return max(p, least)
}
