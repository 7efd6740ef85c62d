package runtime

import (
	"errors"

	lib "modernc.org/libquickjs"

	"concordat/js-apps/runtime/region"
)

// Meter is called before a call takes more memory, with all that it will then have, in bytes. If it
// returns false the call ends, whatever the script catches, and Run returns ErrOverBudget.
type Meter func(bytes int64) bool

// ErrOverBudget means that the Meter refused memory. What the call did is incomplete, so an isolate
// must be reset or closed.
var ErrOverBudget = errors.New("the memory for scripts is used up")

const (
	// frameBytes is about the most that an engine frame takes of the goroutine's stack and of the
	// engine's own.
	frameBytes = 8 << 10
	// meterStep is the unit in which memory is requested, so that most calls request it once.
	meterStep = 1 << 20
)

// meterState counts the memory of one call.
type meterState struct {
	meter     Meter
	granted   int64
	frames    int   // the deepest stack seen
	hostBytes int64 // see ChargeHost
	refused   bool
}

// SetMeter begins to count a call, and reports whether the meter grants what the isolate has
// already. With nil nothing is counted.
func (i *Isolate) SetMeter(m Meter) bool {
	i.metering = meterState{meter: m}
	return i.requestMemory(0)
}

// Footprint returns the bytes that the isolate takes between two calls.
func (i *Isolate) Footprint() int64 {
	bytes := i.memoryBytes(0)
	if s := i.arena.baseline; s != nil {
		bytes += s.bytes
	}
	return int64(bytes)
}

// memoryBytes returns the memory of the engine once its arena has so many more bytes. A masked
// region takes memory also where it is not used.
func (i *Isolate) memoryBytes(more int) int {
	return max(i.arena.mapped+scratchBytes+more, i.region.HeldBytes())
}

// mayMap reports whether the arena may take so many more bytes.
func (i *Isolate) mayMap(bytes int) bool {
	return i.requestMemory(i.memoryBytes(bytes) - i.memoryBytes(0))
}

// regionSlack is what a region may need beside its arena, for the stack and for texts.
const regionSlack = 32 << 20

// mayMove reports whether the region may move to one of so many bytes. The old one is freed at
// once, unless it is viewed. Even without a meter, gaps between its blocks cannot make it larger
// than the arena's bound requires.
func (i *Isolate) mayMove(bytes int) bool {
	needed := i.arena.maxMapped + regionSlack
	if i.metering.meter == nil { // nothing else would keep each Run from adding as much again
		needed -= i.mappedAtStart
	}
	if bytes/2 >= needed {
		i.run.usage.Aborted = true // the other forms would go on
		return false
	}
	return i.requestMemory(bytes - i.region.FreedByMove())
}

// ChargeHost counts more memory that host functions hold for the call, outside the heap. After
// false the function must throw.
func (i *Isolate) ChargeHost(bytes int64) bool {
	i.metering.hostBytes += bytes
	return i.requestMemory(0)
}

// OverBudget reports whether the meter has refused memory.
func (i *Isolate) OverBudget() bool { return i.metering.refused }

// requestMemory reports whether the call may take so many more bytes. It calls the meter only if
// the total exceeds what was granted.
func (i *Isolate) requestMemory(more int) bool {
	m := &i.metering
	if m.meter == nil || m.refused {
		return !m.refused
	}
	need := i.Footprint() + int64(m.frames)*frameBytes + m.hostBytes + int64(more)
	if need <= m.granted {
		return true
	}
	need = (need/meterStep + 1) * meterStep
	if m.refused = !m.meter(need); m.refused {
		ptrAt[lib.TJSContext](i, i.ctx).Finterrupt_counter = 0 // the script ends at its next branch
		return false
	}
	m.granted = need
	return true
}

// meterStack counts the engine's stack, which grows without a call to the allocator.
func (i *Isolate) meterStack(frames int) bool {
	if frames > i.metering.frames {
		i.metering.frames = frames
		return i.requestMemory(0)
	}
	return !i.metering.refused
}

// maxUncheckedCopies keeps mayHoldCopies off the path of ordinary calls.
const maxUncheckedCopies = 1 << 20

// mayCopy counts bytes before the host reads them out of the region.
func (i *Isolate) mayCopy(bytes int) bool {
	i.copiedBytes += uint64(bytes)
	return i.copiedBytes <= maxUncheckedCopies || i.requestMemory(int(i.copiedBytes))
}

// mayHoldCopies is for a host function that begins while others are in progress, as from a getter
// of their arguments. Those hold their copies meanwhile, which may be as large as the heap in all.
func (i *Isolate) mayHoldCopies() bool {
	if i.copiedBytes > i.heapLimit {
		i.run.usage.OutOfHeap = true
		return false
	}
	return i.requestMemory(int(i.copiedBytes))
}

// hold counts bytes that the host keeps during a call of the engine that runs no script, until
// release gets the result. A damaged engine could call the host again there, on and on.
func (i *Isolate) hold(bytes int) int {
	if i.heldBytes > i.arena.maxMapped {
		i.region.Halt(region.Damaged)
	}
	i.heldBytes += bytes
	return bytes
}

func (i *Isolate) release(bytes int) { i.heldBytes -= bytes }
