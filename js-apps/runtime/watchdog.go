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
	watchGrace  = 10 * time.Millisecond
	watchPeriod = 2 * time.Millisecond
	// This long after the deadline, and after this many attempts, it takes the memory away. The
	// time alone could not tell an engine that never checks from one that a busy machine did not
	// run.
	takeGrace = time.Second
	takePokes = 20
)

// watchdog makes an overdue engine check the time at its next branch or call. Otherwise it would
// check only after some thousand of them, which takes long in a loop of slow builtins. The write
// races with the engine's own countdown on purpose: if the engine misses it, the next one follows.
//
// A single builtin may never reach a branch or call. indexOf of an object with length 2**53, for
// example, runs for ever without using heap. So in the end the watchdog takes the engine's memory
// away. The engine's next step is then a fault, which Run recovers.
type watchdog struct {
	mu    sync.Mutex
	timer *time.Timer
	i     *Isolate // the watched one; nil for none
	// Readings of package clock: the script's deadline, and when the timer fires (0 for never).
	// The timer outlasts a script, since setting it for each one would read the clock.
	deadline, fires time.Duration
	pokes           int
	// overdue makes each poll of the engine check the time.
	overdue atomic.Bool
	// memory says which side uses the arena now.
	memory atomic.Int32
}

// Values of memory.
const (
	ofEngine = iota
	held     // a host function needs it to stay
	taken
)

func (w *watchdog) arm(i *Isolate, now, limit time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.i, w.pokes = i, 0
	w.overdue.Store(false)
	w.deadline = now + min(limit, 1<<62) // a huge limit must not overflow
	if first := w.deadline + watchGrace; w.fires == 0 || w.fires > first {
		w.schedule(now, first)
	}
}

func (w *watchdog) schedule(now, fires time.Duration) {
	w.fires = fires
	if w.timer == nil {
		w.timer = time.AfterFunc(fires-now, w.poke)
		return
	}
	w.timer.Reset(fires - now)
}

func (w *watchdog) poke() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fires = 0
	if w.i == nil {
		return
	}
	now := clock.Now()
	if first := w.deadline + watchGrace; now < first { // the timer was set for an earlier script
		w.schedule(now, first)
		return
	}
	if w.pokes++; w.pokes > takePokes && now > w.deadline+grace() &&
		w.memory.CompareAndSwap(ofEngine, taken) {
		w.i.arena.take()
		w.i = nil
		return
	}
	w.overdue.Store(true)
	at[lib.TJSContext](w.i.ctx).Finterrupt_counter = 0
	w.schedule(now, now+watchPeriod)
}

// disarm returns once the watchdog can no longer affect the isolate. It reports whether the memory
// was taken away.
func (w *watchdog) disarm() (took bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.i = nil
	return w.memory.Load() == taken
}

// stop ends the timer, which would keep a closed isolate from being collected.
func (w *watchdog) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.timer.Stop()
	}
}

// stuck is set if memory cannot be taken away.
var stuck atomic.Pointer[stuckPolicy]

type stuckPolicy struct {
	grace time.Duration
	end   func()
}

// WhenStuck sets a function for a script that does not end, instead of taking its memory away. In
// an enclave mprotect has no effect and there are no faults, so the script would run for ever: end
// must end the process. It is called when the script is overdue by grace, which must be far more
// than a busy node keeps a harmless script from running.
func WhenStuck(grace time.Duration, end func()) { stuck.Store(&stuckPolicy{grace, end}) }

// grace returns how long after its deadline a script loses its memory, or counts as stuck.
func grace() time.Duration {
	if s := stuck.Load(); s != nil {
		return s.grace
	}
	return takeGrace
}

// take makes the engine's next step a fault.
func (a *arena) take() {
	if s := stuck.Load(); s != nil {
		s.end()
		return
	}
	a.forbid()
}

// Hold keeps the memory of an overdue script until Release. Host functions call it before they pass
// that memory to code with locks, since a fault would leave these locked. No script may run
// meanwhile.
func (i *Isolate) Hold() {
	if !i.watch.memory.CompareAndSwap(ofEngine, held) {
		panic(ErrOverdue) // for Run
	}
}

// Release ends Hold.
func (i *Isolate) Release() { i.watch.memory.Store(ofEngine) }
