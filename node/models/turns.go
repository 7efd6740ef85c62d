package models

import (
	"context"
	"slices"
	"sync"
)

// turns limits how many inferences and loads run at once. Callers take turns in round robin, so one
// with many requests does not starve the others. The requests of one caller run in their order.
type turns struct {
	mu      sync.Mutex
	free    int
	waiting []*waiter
	callers map[asker]*share // those that wait or run
	clock   uint64
}

type share struct {
	requests int
	served   uint64 // the clock when the caller arrived, or last began or ended a turn
}

type waiter struct {
	share   *share
	granted chan struct{}
}

// loader is the caller for whom models are loaded. No policy has its name.
var loader = asker{Policy: "load of a model"}

func (t *turns) init(atOnce int) { t.free, t.callers = atOnce, map[asker]*share{} }

// take waits for a turn until ctx ends. If it reports true, the caller must release the turn.
func (t *turns) take(ctx context.Context, caller asker) bool {
	w := t.enqueue(caller)
	select {
	case <-w.granted:
		return true
	case <-ctx.Done():
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.Index(t.waiting, w)
	if i >= 0 {
		t.waiting = slices.Delete(t.waiting, i, i+1)
		t.leave(caller)
	}
	return i < 0
}

func (t *turns) enqueue(caller asker) *waiter {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.callers[caller]
	if s == nil {
		s = &share{served: t.tick()}
		t.callers[caller] = s
	}
	s.requests++
	w := &waiter{s, make(chan struct{})}
	t.waiting = append(t.waiting, w)
	t.grant()
	return w
}

func (t *turns) release(caller asker) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.callers[caller].served = t.tick()
	t.leave(caller)
	t.free++
	t.grant()
}

func (t *turns) tick() uint64 {
	t.clock++
	return t.clock
}

func (t *turns) leave(caller asker) {
	if t.callers[caller].requests--; t.callers[caller].requests == 0 {
		delete(t.callers, caller)
	}
}

// grant gives a free turn to the caller who was served longest ago.
func (t *turns) grant() {
	if t.free == 0 || len(t.waiting) == 0 {
		return
	}
	next := 0
	for i, w := range t.waiting {
		if w.share.served < t.waiting[next].share.served {
			next = i
		}
	}
	w := t.waiting[next]
	t.waiting = slices.Delete(t.waiting, next, next+1)
	t.free--
	w.share.served = t.tick()
	close(w.granted)
}
