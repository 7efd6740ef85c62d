// Package clock tells the time with as few readings of the system's clock as possible. time.Now
// makes two, and in an enclave each may leave the enclave. Code that runs for every request uses
// this package, and shares its readings.
package clock

import (
	"sync/atomic"
	"time"
)

// CoarseStep is the resolution of the coarsest clock that a node runs on, that of EGo. A shorter
// wait may last that long, and a shorter time limit may expire at once.
const CoarseStep = 4 * time.Millisecond

// epoch is the zero of Now.
var epoch = time.Now()

// Now reads the monotonic clock.
func Now() time.Duration { return time.Since(epoch) }

// Time converts a reading of Now, for deadlines and differences. It does not follow changes of the
// wall clock.
func Time(reading time.Duration) time.Time { return epoch.Add(reading) }

// Wall returns the wall-clock time, mostly from Recent alone. If the system's clock is set, it
// follows within anchorLifetime.
func Wall() time.Time { return systemWallClock.timeAt(Recent()) }

// anchorLifetime is how long wall-clock time is derived from one reading of the wall clock.
const anchorLifetime = 100 * time.Millisecond

var systemWallClock = wallClock{read: func() wallAnchor {
	now := time.Now()
	return wallAnchor{reading: now.Sub(epoch), wall: now}
}}

// wallAnchor is one instant on both clocks.
type wallAnchor struct {
	reading time.Duration
	wall    time.Time
}

// wallClock derives wall-clock time from monotonic readings.
type wallClock struct {
	read   func() wallAnchor
	latest atomic.Pointer[wallAnchor]
}

func (w *wallClock) timeAt(reading time.Duration) time.Time {
	a := w.latest.Load()
	if a == nil || reading-a.reading >= anchorLifetime {
		a = new(w.read())
		w.latest.Store(a)
	}
	return a.wall.Add(reading - a.reading)
}
