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
	// This long after the deadline, and after this many attempts, it halts the rewritten engine.
	// The time alone could not tell an engine that never checks from one that a busy machine did
	// not run.
	haltGrace               = 100 * time.Millisecond
	minInterruptsBeforeHalt = 5
	// loadGrace replaces haltGrace while a module is compiled. The next attempt to load a large
	// application continues after it.
	loadGrace = time.Second
	// The same for the plain engine, whose memory it revokes. That cannot be withdrawn.
	revokeGrace               = time.Second
	minInterruptsBeforeRevoke = 20
)

// watchdog makes an overdue engine check the time at its next branch or call. Otherwise it would
// check only after some thousand of them, which takes long in a loop of slow builtins. The write
// races with the engine's own countdown on purpose: if the engine misses it, the next one follows.
//
// A single builtin may never reach a branch or call. indexOf of an object with length 2**53, for
// example, runs for ever without using heap. So in the end the watchdog halts the engine, which
// tests for that in each of its loops. The plain engine's loops have no such test. Its memory is
// revoked instead, and its next step is a fault, which Run recovers. That cannot work in an
// enclave: see HaltsWithoutFault.
//
// States and transitions:
//
//	disarmed, armed, overdue -> armed     arm sets a deadline
//	armed                    -> overdue   interruptGrace after it; interrupts begin
//	overdue                  -> overdue   after haltGrace a halt is requested
//	overdue                  -> revoked   the same for the plain engine, after revokeGrace; final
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
	// loading counts the calls of LoadModule in progress.
	loading atomic.Int32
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
	w.forgetInterrupts()
	w.isolate = i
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

// counterOffset is where a context has the number of steps until its next poll.
var counterOffset = offsetOf[lib.TJSContext]("Finterrupt_counter")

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
	w.interrupts++
	late := now - w.deadline
	if Form() != PlainForm {
		graceOver := late > loadGrace || late > haltGrace && w.loading.Load() == 0
		w.isolate.region.RequestHalt(graceOver && w.interrupts > minInterruptsBeforeHalt)
	} else if late > revokeGrace && w.interrupts > minInterruptsBeforeRevoke {
		revoked := w.tryRevoke()
		if revoked {
			return
		}
	}
	w.overdue.Store(true)
	w.isolate.region.ClearCounter(w.isolate.ctx + counterOffset)
	w.setTimer(now, now+interruptInterval)
}

// tryRevoke revokes the isolate's memory, unless that is pinned. The caller holds mu.
func (w *watchdog) tryRevoke() bool {
	if !w.memoryState.CompareAndSwap(memoryRevocable, memoryRevoked) {
		return false
	}
	w.isolate.arena.protectAll()
	w.isolate = nil
	return true
}

// acknowledge is called when the engine has noticed the deadline. It gets the grace anew, to unwind
// the script and to tell where it was.
func (w *watchdog) acknowledge() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deadline = clock.Now()
	w.forgetInterrupts()
}

// forgetInterrupts also withdraws a request to halt. The caller holds mu.
func (w *watchdog) forgetInterrupts() {
	if w.isolate != nil && w.interrupts > minInterruptsBeforeHalt {
		w.isolate.region.RequestHalt(false)
	}
	w.interrupts = 0
}

// disarm returns once the watchdog can no longer affect the isolate. It reports whether the memory
// was revoked.
func (w *watchdog) disarm() (revoked bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forgetInterrupts()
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

// HaltsWithoutFault reports whether every script can be stopped by a panic of Go, as an enclave
// needs: there a fault cannot be recovered. That is so only in the masked form. In the wide one,
// a script that has damaged its engine can cause a fault.
func HaltsWithoutFault() bool { return Form() == MaskedForm }

// PinMemory keeps the watchdog from revoking the memory of an overdue script, until UnpinMemory.
// Host functions call it before they pass that memory to code with locks, since a fault would leave
// these locked. No script may run meanwhile.
func (i *Isolate) PinMemory() {
	if !i.watchdog.memoryState.CompareAndSwap(memoryRevocable, memoryPinned) {
		i.end(ErrOverdue)
	}
}

// UnpinMemory ends PinMemory.
func (i *Isolate) UnpinMemory() { i.watchdog.memoryState.Store(memoryRevocable) }
