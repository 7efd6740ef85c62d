// Package parallel shares the tasks of an operator among threads.
package parallel

import (
	"context"
	"sync"
	"sync/atomic"
)

// A workerGroup is the goroutines that share the tasks of one call of Run.
type workerGroup struct {
	ctx   context.Context
	count int
	f     func(worker, task int)

	tasks, helpers atomic.Int64 // those that have begun
	fromEnd        atomic.Int64 // the tasks that helpers have begun
	panicked       atomic.Pointer[any]
	callerBlocked  atomic.Bool // the caller has given up its thread to wait for helpers
	// Helpers hold joinLock for reading while they work. The caller locks it when it is done and
	// never unlocks it, so it waits for no helper that has not begun.
	joinLock sync.RWMutex
}

// spinLimit is how often a goroutine polls before it gives up its thread: for some
// tenths of a millisecond. Waking a thread takes about as long as a small operator.
const spinLimit = 1 << 19

// A mailbox gets a waiting helper its next workerGroup. It is set once.
type mailbox = atomic.Pointer[workerGroup]

// idleHelpers has the mailboxes of helpers that wait, or that did so lately.
var idleHelpers = make(chan *mailbox, 256)

// helperExited is in the mailbox of a helper that has ended.
var helperExited workerGroup

// Run calls f for the tasks 0..count-1, until ctx ends. It takes at most so many threads, and at
// most count. worker numbers them from 0.
func Run(ctx context.Context, threads, count int, f func(worker, task int)) error {
	if min(threads, count) <= 1 {
		for task := 0; task < count && ctx.Err() == nil; task++ {
			f(0, task)
		}
		return ctx.Err()
	}
	g := &workerGroup{ctx: ctx, count: count, f: f}
	for range min(threads, count) - 1 {
		g.addHelper()
	}
	g.runTasks(0)
	g.waitForHelpers()
	if p := g.panicked.Load(); p != nil {
		panic(*p) // on the goroutine of the run, where it does not end the process
	}
	return ctx.Err()
}

// runTasks does tasks until none is left. The caller takes them from the front and helpers from the
// end. So the next operator finds most of its data in the cache of the processor that wrote it.
func (g *workerGroup) runTasks(worker int) {
	defer func() {
		if p := recover(); p != nil {
			g.panicked.Store(new(p))
		}
	}()
	for i := 0; g.ctx.Err() == nil && int(g.tasks.Add(1)) <= g.count; i++ {
		if worker == 0 {
			g.f(worker, i)
		} else {
			g.f(worker, g.count-int(g.fromEnd.Add(1)))
		}
	}
}

// waitForHelpers waits for the helpers that work, and keeps others out.
func (g *workerGroup) waitForHelpers() {
	for range spinLimit / 8 {
		if g.joinLock.TryLock() {
			return
		}
	}
	g.callerBlocked.Store(true)
	g.joinLock.Lock()
}

// addHelper hands the group to a waiting helper, or starts one.
func (g *workerGroup) addHelper() {
	for {
		select {
		case box := <-idleHelpers:
			if box.CompareAndSwap(nil, g) {
				return
			}
		default:
			go runHelper(g)
			return
		}
	}
}

// runHelper works for one group after the other, and ends when none comes soon. It ends at once if
// it came too late or kept the caller waiting: then the processors are busy, and spinning would
// harm.
func runHelper(g *workerGroup) {
	for g != nil && g.joinLock.TryRLock() {
		g.runTasks(int(g.helpers.Add(1)))
		if g.callerBlocked.Load() {
			g.joinLock.RUnlock()
			return
		}
		box := new(mailbox)
		select {
		case idleHelpers <- box: // before the caller goes on, so that its next operator finds it
		default:
		}
		g.joinLock.RUnlock()
		for i := 0; i < spinLimit && box.Load() == nil; i++ {
		}
		g = box.Swap(&helperExited)
	}
}
