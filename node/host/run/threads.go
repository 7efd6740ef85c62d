package run

import "runtime"

// limitThreads lowers the manifest's GOMAXPROCS to the cores that the host gives. EGo guards its
// clock and its allocator with spin locks: with more threads than cores, the others spin while the
// holder waits for a core.
func limitThreads() { runtime.GOMAXPROCS(threadLimit(runtime.GOMAXPROCS(0), runtime.NumCPU())) }

// threadLimit never exceeds the manifest, since the host says how many cores there are.
func threadLimit(manifest, cores int) int { return min(manifest, max(cores, minThreads)) }

// minThreads lets consensus run beside one long script.
const minThreads = 2
