package runtime

import (
	"sync"
	"sync/atomic"
	"time"

	lib "modernc.org/libquickjs"

	"concordat/ledger/base/clock"
)

// Times of the watchdog: it first acts this long after the deadline, and then at this interval. The
// first gives a script that ends by itself the chance to do so, even with a limit of 0.
const (
	interruptGrace    = 10 * time.Millisecond
	interruptInterval = 2 * time.Millisecond
	// This long after the deadline, and after this many attempts, it revokes the memory. The time
	// alone could not tell an engine that never checks from one that a busy machine did not run.
	revokeGrace               = time.Second
	minInterruptsBeforeRevoke = 20
)

// watchdog makes an overdue engine check the time at its next branch or call. Otherwise it would
// check only after some thousand of them, which takes long in a loop of slow builtins. The write
// races with the engine's own countdown on purpose: if the engine misses it, the next one follows.
//
// A single builtin may never reach a branch or call. indexOf of an object with length 2**53, for
// example, runs for ever without using heap. So in the end the watchdog revokes access to the
// engine's memory. The engine's next step is then a fault, which Run recovers.
//
// States and transitions:
//
//	disarmed, armed, overdue -> armed     arm sets a deadline
//	armed                    -> overdue   interruptGrace after it; interrupts begin
//	overdue                  -> revoked   after overdueGrace and minInterruptsBeforeRevoke; final
//	armed, overdue           -> disarmed  disarm
//
// Invariant: the timer touches an isolate only between arm and disarm, and never revokes pinned
// memory. The isolate's goroutine and the timer share the watchdog: mu guards all but the atomic
// fields.
type watchdog struct {
	mu      sync.Mutex
	timer   *time.Timer
	isolate *Isolate // the watched one; nil for none
	// Readings of package clock: the script's deadline, and when the timer fires (0 for never).
	// The timer outlasts a script, since setting it for each one would read the clock.
	deadline, firesAt time.Duration
	interrupts        int
	// overdue makes each poll of the engine check the time.
	overdue atomic.Bool
	// memoryState says whether the arena may be revoked, or has been.
	memoryState atomic.Int32
}

// Values of watchdog.memoryState.
const (
	memoryRevocable = iota
	memoryPinned    // a host function needs it to stay
	memoryRevoked
)

func (w *watchdog) arm(i *Isolate, now, timeout time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isolate, w.interrupts = i, 0
	w.overdue.Store(false)
	w.deadline = now + min(timeout, 1<<62) // a huge limit must not overflow
	if first := w.deadline + interruptGrace; w.firesAt == 0 || w.firesAt > first {
		w.setTimer(now, first)
	}
}

func (w *watchdog) setTimer(now, firesAt time.Duration) {
	w.firesAt = firesAt
	if w.timer == nil {
		w.timer = time.AfterFunc(firesAt-now, w.onTimer)
		return
	}
	w.timer.Reset(firesAt - now)
}

func (w *watchdog) onTimer() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.firesAt = 0
	if w.isolate == nil {
		return
	}
	now := clock.Now()
	// the timer was set for an earlier script
	if first := w.deadline + interruptGrace; now < first {
		w.setTimer(now, first)
		return
	}
	if w.interrupts++; w.interrupts > minInterruptsBeforeRevoke &&
		now > w.deadline+overdueGrace() &&
		w.memoryState.CompareAndSwap(memoryRevocable, memoryRevoked) {
		w.isolate.arena.revokeMemory()
		w.isolate = nil
		return
	}
	w.overdue.Store(true)
	ptrAt[lib.TJSContext](w.isolate.ctx).Finterrupt_counter = 0
	w.setTimer(now, now+interruptInterval)
}

// disarm returns once the watchdog can no longer affect the isolate. It reports whether the memory
// was revoked.
func (w *watchdog) disarm() (revoked bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isolate = nil
	return w.memoryState.Load() == memoryRevoked
}

// stopTimer ends the timer, which would keep a closed isolate from being collected.
func (w *watchdog) stopTimer() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.timer.Stop()
	}
}

// activeStuckPolicy is set if memory cannot be revoked.
var activeStuckPolicy atomic.Pointer[stuckPolicy]

type stuckPolicy struct {
	grace time.Duration
	exit  func()
}

// SetStuckHandler sets a function for a script that does not end, instead of revoking its memory.
// In an enclave mprotect has no effect and there are no faults, so the script would run for ever:
// exit must end the process. It is called when the script is overdue by grace, which must be far
// more than a busy node keeps a harmless script from running.
func SetStuckHandler(grace time.Duration, exit func()) {
	activeStuckPolicy.Store(&stuckPolicy{grace, exit})
}

// overdueGrace returns how long after its deadline a script loses its memory, or counts as stuck.
func overdueGrace() time.Duration {
	if s := activeStuckPolicy.Load(); s != nil {
		return s.grace
	}
	return revokeGrace
}

// revokeMemory makes the engine's next step a fault, or calls the handler of SetStuckHandler.
func (a *arena) revokeMemory() {
	if s := activeStuckPolicy.Load(); s != nil {
		s.exit()
		return
	}
	a.protectAll()
}

// PinMemory keeps the watchdog from revoking the memory of an overdue script, until UnpinMemory.
// Host functions call it before they pass that memory to code with locks, since a fault would leave
// these locked. No script may run meanwhile.
func (i *Isolate) PinMemory() {
	if !i.watchdog.memoryState.CompareAndSwap(memoryRevocable, memoryPinned) {
		panic(ErrOverdue) // for Run
	}
}

// UnpinMemory ends PinMemory.
func (i *Isolate) UnpinMemory() { i.watchdog.memoryState.Store(memoryRevocable) }
