// Package parallel shares the tasks of an operator among threads.
package parallel

import (
	"context"
	"sync"
	"sync/atomic"
)

// A team is the goroutines that share the tasks of one call of Run.
type team struct {
	ctx   context.Context
	count int
	f     func(worker, task int)

	tasks, helpers atomic.Int64 // those that have begun
	fromEnd        atomic.Int64 // the tasks that helpers have begun
	panicked       atomic.Pointer[any]
	asleep         atomic.Bool // the caller has given up its thread to wait for helpers
	// Helpers hold open for reading while they work. The caller takes it for good when it is done,
	// so it waits for no helper that has not begun.
	open sync.RWMutex
}

// spins is how often a goroutine looks for something before it gives up its thread: for some
// tenths of a millisecond. Waking a thread takes about as long as a small operator.
const spins = 1 << 19

// A mailbox gets a waiting helper its next team. It is set once.
type mailbox = atomic.Pointer[team]

// waiting has the mailboxes of helpers that wait, or that did so lately.
var waiting = make(chan *mailbox, 256)

// gone is in the mailbox of a helper that has ended.
var gone team

// Run calls f for the tasks 0..count-1, until ctx ends. It takes at most so many threads, and at
// most count. worker numbers them from 0.
func Run(ctx context.Context, threads, count int, f func(worker, task int)) error {
	if min(threads, count) <= 1 {
		for task := 0; task < count && ctx.Err() == nil; task++ {
			f(0, task)
		}
		return ctx.Err()
	}
	t := &team{ctx: ctx, count: count, f: f}
	for range min(threads, count) - 1 {
		t.recruit()
	}
	t.work(0)
	t.close()
	if p := t.panicked.Load(); p != nil {
		panic(*p) // on the goroutine of the run, where it does not end the process
	}
	return ctx.Err()
}

// work does tasks until none is left. The caller takes them from the front and helpers from the
// end. So the next operator finds most of its data in the cache of the processor that wrote it.
func (t *team) work(worker int) {
	defer func() {
		if p := recover(); p != nil {
			t.panicked.Store(new(p))
		}
	}()
	for i := 0; t.ctx.Err() == nil && int(t.tasks.Add(1)) <= t.count; i++ {
		if worker == 0 {
			t.f(worker, i)
		} else {
			t.f(worker, t.count-int(t.fromEnd.Add(1)))
		}
	}
}

// close waits for the helpers that work, and keeps others out.
func (t *team) close() {
	for range spins / 8 {
		if t.open.TryLock() {
			return
		}
	}
	t.asleep.Store(true)
	t.open.Lock()
}

// recruit hands the team to a waiting helper, or starts one.
func (t *team) recruit() {
	for {
		select {
		case box := <-waiting:
			if box.CompareAndSwap(nil, t) {
				return
			}
		default:
			go help(t)
			return
		}
	}
}

// help works for one team after the other, and ends when none comes soon. It ends at once if it
// came too late or kept the caller waiting: then the processors are busy, and spinning would harm.
func help(t *team) {
	for t != nil && t.open.TryRLock() {
		t.work(int(t.helpers.Add(1)))
		if t.asleep.Load() {
			t.open.RUnlock()
			return
		}
		box := new(mailbox)
		select {
		case waiting <- box: // before the caller goes on, so that its next operator finds it
		default:
		}
		t.open.RUnlock()
		for i := 0; i < spins && box.Load() == nil; i++ {
		}
		t = box.Swap(&gone)
	}
}
