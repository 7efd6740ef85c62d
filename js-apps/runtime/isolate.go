package runtime

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"modernc.org/libc"
	lib "modernc.org/libquickjs"

	"concordat/js-apps/runtime/region"
	"concordat/ledger/base/clock"
)

// Limits bound one Run.
type Limits struct {
	HeapBytes  uint64
	StackBytes uint64
	Time       time.Duration
	// Steps, if set, ends a script like Time, but at the same point on every machine: see Usage.
	Steps uint64
}

// maxHeapBytes bounds Limits.HeapBytes. It also keeps sums of sizes from wrapping.
const maxHeapBytes = 8 << 30

// The errors with which Run ends an isolate, which is then dead. Those of the limits have the text
// of the exception that the engine throws where it can.
var (
	// ErrOverdue: the time ended inside one built-in function.
	ErrOverdue = errors.New("a built-in function did not end in time")
	// ErrOutOfHeap: the heap was full at a place where the engine cannot throw.
	ErrOutOfHeap = errors.New("out of memory")
	// ErrOutOfStack: a recursion that the engine does not check went far beyond the limit.
	ErrOutOfStack = errors.New("stack overflow")
	// ErrCrashed: a fault happened inside the engine, or a host function panicked.
	ErrCrashed = errors.New("the JavaScript engine crashed")
)

// ErrNoMemory means that an isolate could not even be created.
var ErrNoMemory = errors.New("no memory for a JavaScript interpreter")

// Isolate is one interpreter. It is used by one goroutine at a time.
type Isolate struct {
	// State belongs to the owner: host functions find their call in it.
	State any
	// Clock is what the confined engine's own Date reads. Without one it is always 1970.
	Clock func(*Isolate) time.Time

	arena    arena
	region   *region.Region
	tls      *libc.TLS // the handle of the region
	rt, ctx  uintptr
	atoms    []lib.TJSAtom // by Name
	scratch  scratchBuffer
	modules  moduleLoader
	slots    slotTable
	retained [maxRetainedValues]Value
	dead     bool
	// heapAtStart is the size of the heap when Run began.
	heapAtStart uint64
	// mappedAtStart is the size of the arena then.
	mappedAtStart int
	// heapLimit is that of the present Run. The engine has its own copy, which it could change.
	heapLimit uint64
	// args has copies of the arguments of the host functions in progress.
	args []Value
	// heldBytes is the count of hold.
	heldBytes int
	// copiedBytes are those of the texts and buffers that the host functions in progress have read.
	copiedBytes uint64
	planted     plantedState
	permitted   permittedFuncs

	run struct {
		ctx      context.Context
		start    time.Duration // a reading of package clock
		timeout  time.Duration
		timedOut bool
		canceled bool
		polls    int // since the clock was read
		maxSteps uint64
		usage    Usage
	}
	stack    stackState
	metering meterState
	watchdog watchdog
}

// isolateOf returns the isolate whose engine has made a callback. The first argument is the only
// one that a damaged engine cannot choose.
func isolateOf(tls *libc.TLS) *Isolate { return region.Of(tls).Host.Owner.(*Isolate) }

// New makes an isolate with only the standard globals.
func New() (i *Isolate, err error) {
	i = &Isolate{stack: stackState{limit: framesPerMiB}}
	i.region = region.New(region.Host{
		Owner: i, MayMove: i.mayMove, MayUseStack: i.mayUseStack, Now: i.readClock,
	})
	if i.region == nil {
		return nil, ErrNoMemory
	}
	i.tls, i.arena.region = i.region.Handle(), i.region
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", ErrNoMemory, r)
		}
		if err != nil {
			i.Close()
			i = nil
		}
	}()
	i.arena.maxMapped, i.arena.mayMap = arenaSlack+2*maxHeapBytes, i.mayMap
	i.rt = lib.XJS_NewRuntime2(i.tls, mallocFunctions, 0)
	if i.rt == 0 {
		return i, ErrNoMemory
	}
	lib.XJS_SetInterruptHandler(i.tls, i.rt, interruptPointer, 0)
	lib.XJS_SetModuleLoaderFunc(i.tls, i.rt, normalizePointer, loadPointer, 0)
	lib.XJS_SetStripInfo(i.tls, i.rt, lib.MJS_STRIP_SOURCE)
	if i.ctx = newContext(i.tls, i.rt); i.ctx == 0 {
		return i, ErrNoMemory
	}
	var ok bool
	if i.scratch.Span, ok = i.region.Map(scratchBytes); !ok {
		return i, ErrNoMemory
	}
	i.watchFrames()
	i.replaceProxy()
	i.allocateSharedBuffers()
	i.internNames()
	i.plantFaults()
	return i, i.registerClasses()
}

func (i *Isolate) readClock() time.Time {
	if i.Clock == nil {
		return time.Unix(0, 0)
	}
	return i.Clock(i)
}

// newContext adds the same objects as CCF's engine: all except weak references, with which a script
// could observe the collector.
func newContext(tls *libc.TLS, rt uintptr) uintptr {
	ctx := lib.XJS_NewContextRaw(tls, rt)
	if ctx == 0 {
		return 0
	}
	for _, add := range []func(*libc.TLS, uintptr) int32{
		lib.XJS_AddIntrinsicBaseObjects, lib.XJS_AddIntrinsicDate, lib.XJS_AddIntrinsicEval,
		lib.XJS_AddIntrinsicStringNormalize, lib.XJS_AddIntrinsicRegExp, lib.XJS_AddIntrinsicJSON,
		lib.XJS_AddIntrinsicProxy, lib.XJS_AddIntrinsicMapSet, lib.XJS_AddIntrinsicTypedArrays,
		lib.XJS_AddIntrinsicPromise,
	} {
		if add(tls, ctx) != 0 {
			return 0
		}
	}
	return ctx
}

// Close frees all memory by unmapping it. The engine is not called.
func (i *Isolate) Close() {
	if i.tls == nil {
		return
	}
	i.dead = true
	i.watchdog.stopTimer()
	i.arena.dropBaseline()
	if Form() == PlainForm { // its memory is in many places
		i.arena.unmapAll()
		i.region.Unmap(i.scratch.Span)
	}
	i.region.Close()
	i.tls = nil
}

// IsDead reports whether the isolate has ended, and must be closed.
func (i *Isolate) IsDead() bool { return i.dead || i.region.Halted }

// ending is the value of the panic with which the host ends an isolate.
type ending struct{ error }

// end leaves the engine wherever it is, and makes Run return err.
func (i *Isolate) end(err error) {
	i.dead = true
	panic(ending{err})
}

// SaveBaseline saves the present state as the baseline, which Reset restores. Call it once, outside
// Run.
func (i *Isolate) SaveBaseline() error {
	lib.XJS_RunGC(i.tls, i.rt)
	// A short request never needs a collection: the reset frees its garbage.
	used := ptrAt[lib.TJSRuntime](i, i.rt).Fmalloc_ctx.Fmalloc_state.Fmalloc_size
	lib.XJS_SetGCThreshold(i.tls, i.rt, used+used/2+gcHeadroom)
	i.slots.saveBaseline()
	i.stack.baselineLargestFrame = i.stack.largestFrame
	i.modules = moduleLoader{}
	return i.arena.saveBaseline()
}

// DropBaseline drops the baseline. The isolate continues from its present state, like one that
// never had a baseline.
func (i *Isolate) DropBaseline() {
	i.arena.dropBaseline()
	i.slots.baselineLen = 0
	used := i.HeapBytes()
	lib.XJS_SetGCThreshold(i.tls, i.rt, used+used/2) // the engine's own rule
}

// gcHeadroom is the memory that a request may allocate before the cycle collector runs.
const gcHeadroom = 4 << 20

// Reset restores the baseline, and wipes the memory that was used since.
func (i *Isolate) Reset() {
	i.arena.resetToBaseline()
	i.slots.resetToBaseline()
	i.stack.largestFrame = i.stack.baselineLargestFrame
	clear(i.region.Bytes(i.scratch.At, i.scratch.used))
	i.scratch.used = 0
}

// ResetAll is Reset for scripts that do not trust each other. It also wipes the memory that was not
// used, in which a damaged engine may have left something.
func (i *Isolate) ResetAll() {
	i.scratch.used = scratchBytes
	i.Reset()
	i.arena.wipeAfterImage(i.arena.end)
	i.region.WipeUnused()
}

// HeapBytes returns the size of the heap, as the limit counts it. A damaged engine can forge that
// count, so it is bounded by the arena, with the overhead of the smallest blocks.
func (i *Isolate) HeapBytes() uint64 {
	counted := ptrAt[lib.TJSRuntime](i, i.rt).Fmalloc_ctx.Fmalloc_state.Fmalloc_size
	return min(counted, uint64(i.arena.mapped+i.arena.mapped/2))
}

// Run calls f under limits. They cover everything that f does with the isolate. f may be left by a
// panic at any call of the engine, so it must defer what it has to release.
func (i *Isolate) Run(ctx context.Context, l Limits, f func() error) (err error) {
	if i.dead {
		return ErrCrashed
	}
	fault := debug.SetPanicOnFault(true)
	defer func() {
		debug.SetPanicOnFault(fault)
		r := recover()
		revoked := i.watchdog.disarm()
		if revoked {
			r = ending{ErrOverdue}
		}
		if r != nil {
			i.dead, err = true, panicError(r)
			i.run.timedOut = i.run.timedOut || err == ErrOverdue
		}
		if i.metering.refused && (r == nil || err == ErrOutOfHeap) {
			err = ErrOverBudget
		}
		i.endRun()
	}()
	i.beginRun(ctx, l)
	return f()
}

// panicError returns the error of a Run that ended with a panic.
func panicError(r any) error {
	if e, ok := r.(ending); ok {
		return e.error
	}
	switch r {
	case region.Overdue:
		return ErrOverdue
	case region.TooDeep:
		return ErrOutOfStack
	case region.NoMemory:
		return ErrOutOfHeap
	}
	return fmt.Errorf("%w: %v", ErrCrashed, r)
}

func (i *Isolate) beginRun(ctx context.Context, l Limits) {
	i.region.BeginCall()
	heap := min(l.HeapBytes, maxHeapBytes)
	i.heapAtStart, i.copiedBytes = i.HeapBytes(), 0
	i.mappedAtStart = i.arena.mapped
	i.arena.maxMapped = int(2*heap) + arenaSlack + i.mappedAtStart
	i.setHeapLimit(heap)
	i.setStackLimit(stackBytesToFrames(l.StackBytes))
	i.run.ctx, i.run.start, i.run.timeout = ctx, clock.Now(), l.Time
	i.run.timedOut, i.run.canceled, i.run.polls = false, false, 0
	i.run.maxSteps, i.run.usage = l.Steps, Usage{}
	i.watchdog.arm(i, i.run.start, l.Time)
}

const (
	// stepsPerPoll is the number of branches and calls between two checks of the stack's depth. It
	// is set again at each start, so that the result of a request does not depend on earlier ones.
	stepsPerPoll = 250
	// pollsPerClockRead is the number of polls (calls of engineInterrupt) for each check of the
	// time.
	pollsPerClockRead = 40
)

func (i *Isolate) setHeapLimit(bytes uint64) {
	i.heapLimit = bytes
	ptrAt[lib.TJSRuntime](i, i.rt).Fmalloc_ctx.Fmalloc_state.Fmalloc_limit = bytes
}

func (i *Isolate) endRun() {
	i.region.EndViews(0)
	if i.args = i.args[:0]; cap(i.args) > maxCachedArgs {
		i.args = nil
	}
	if !i.dead {
		i.setHeapLimit(^lib.Tsize_t(0))
	}
	i.run.ctx, i.run.maxSteps = nil, 0
}

// Additional limits of ExtendLimits.
const (
	extendHeap  = 1 << 20
	extendStack = 256 << 10
)

// ExtendLimits gives the present Run the time d from now on, and some heap and stack, for
// describing the exception that ended a script. The result of TimedOut does not change.
func (i *Isolate) ExtendLimits(d time.Duration) {
	now := clock.Now()
	i.run.timeout = now - i.run.start + d
	i.watchdog.arm(i, now, d)
	i.run.polls = 0
	if i.run.maxSteps != 0 {
		i.run.maxSteps = i.run.usage.Steps + extendSteps
	}
	heap := max(i.heapLimit, i.HeapBytes())
	i.setHeapLimit(heap + extendHeap)
	i.setStackLimit(max(i.stack.limit, stackBytesToFrames(extendStack)))
}

// TimeLeft returns the time that the present Run has left.
func (i *Isolate) TimeLeft() time.Duration {
	return max(i.run.timeout-(clock.Now()-i.run.start), 0)
}

// WithClockPaused runs f for a host function. Its time does not count as the script's, and f has
// its own limits.
func (i *Isolate) WithClockPaused(f func() error) error {
	left := i.TimeLeft()
	if i.watchdog.disarm() {
		i.end(ErrOverdue) // the memory was revoked
	}
	defer func() {
		i.run.start, i.run.timeout = clock.Now(), left
		i.watchdog.arm(i, i.run.start, left)
	}()
	return f()
}

// HeapFull reports whether the heap was above the limit before the present Run began. The engine
// may still have free space in its own blocks and not notice.
func (i *Isolate) HeapFull() bool {
	return i.heapAtStart > i.heapLimit
}

// TimedOut reports whether the limit of time or steps ended something in the last Run.
func (i *Isolate) TimedOut() bool { return i.run.timedOut }

// Canceled reports whether the context of the last Run ended it.
func (i *Isolate) Canceled() bool { return i.run.canceled }

var interruptPointer = region.FuncPointer(engineInterrupt)

// engineInterrupt is called by the engine's checks. A result other than zero ends the script with
// an exception that it cannot catch.
//
// The engine throws the exception again at the end of an iteration (a spread, a destructuring,
// Array.from), and forgets there that it cannot be caught. So a script could catch it and continue.
// Therefore the engine checks at every branch and call from the first time on. Any code that
// continues gets the next exception at once, and no loop can run another round, since that is a
// branch itself.
func engineInterrupt(tls *libc.TLS, _, _ uintptr) int32 {
	i := isolateOf(tls)
	if i.run.ctx == nil { // outside Run: constants are loaded at creation
		return 0
	}
	if i.meterStack(i.checkStack()) && !i.mustStop() {
		next := i.countSteps(ptrAt[lib.TJSContext](i, i.ctx).Finterrupt_counter)
		if !i.exceedsStepLimit() {
			i.schedulePoll(next)
			return 0
		}
	}
	ptrAt[lib.TJSContext](i, i.ctx).Finterrupt_counter = 0
	return 1
}

// mustStop reports whether the time or the context has ended. Once one has, every poll checks.
func (i *Isolate) mustStop() bool {
	r := &i.run
	if r.polls++; r.polls < pollsPerClockRead && !i.watchdog.overdue.Load() {
		return false
	}
	switch {
	case clock.Now()-r.start > r.timeout:
		r.usage.Aborted = r.usage.Aborted || !r.timedOut // the steps may have ended it before
		if !r.timedOut {
			i.watchdog.acknowledge()
		}
		r.timedOut = true
	case r.ctx.Err() != nil:
		r.canceled = true
	default:
		r.polls = 0
		return false
	}
	return true
}
