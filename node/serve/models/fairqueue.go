package models

import (
	"context"
	"slices"
	"sync"
)

// fairQueue limits how many inferences and loads run at once. Callers get slots in round robin, so
// one with many requests does not starve the others. The requests of one caller run in their order.
type fairQueue struct {
	mu      sync.Mutex
	free    int
	waiting []*slotWaiter
	callers map[callerID]*callerState // those that wait or run
	clock   uint64
}

type callerState struct {
	requests   int
	lastServed uint64 // the clock when the caller arrived, or last began or ended the use of a slot
}

type slotWaiter struct {
	caller  *callerState
	granted chan struct{}
}

// loadCaller is the caller for whom models are loaded. No policy has its name.
var loadCaller = callerID{Policy: "load of a model"}

func (q *fairQueue) init(slots int) { q.free, q.callers = slots, map[callerID]*callerState{} }

// acquireSlot waits for a slot until ctx ends. If it reports true, the caller must release the
// slot.
func (q *fairQueue) acquireSlot(ctx context.Context, caller callerID) bool {
	w := q.enqueue(caller)
	select {
	case <-w.granted:
		return true
	case <-ctx.Done():
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.Index(q.waiting, w)
	if i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
		q.dropRequest(caller)
	}
	return i < 0
}

func (q *fairQueue) enqueue(caller callerID) *slotWaiter {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := q.callers[caller]
	if s == nil {
		s = &callerState{lastServed: q.advanceClock()}
		q.callers[caller] = s
	}
	s.requests++
	w := &slotWaiter{s, make(chan struct{})}
	q.waiting = append(q.waiting, w)
	q.grantSlot()
	return w
}

func (q *fairQueue) releaseSlot(caller callerID) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.callers[caller].lastServed = q.advanceClock()
	q.dropRequest(caller)
	q.free++
	q.grantSlot()
}

func (q *fairQueue) advanceClock() uint64 {
	q.clock++
	return q.clock
}

func (q *fairQueue) dropRequest(caller callerID) {
	if q.callers[caller].requests--; q.callers[caller].requests == 0 {
		delete(q.callers, caller)
	}
}

// grantSlot gives a free slot to the caller who was served longest ago.
func (q *fairQueue) grantSlot() {
	if q.free == 0 || len(q.waiting) == 0 {
		return
	}
	next := 0
	for i, w := range q.waiting {
		if w.caller.lastServed < q.waiting[next].caller.lastServed {
			next = i
		}
	}
	w := q.waiting[next]
	q.waiting = slices.Delete(q.waiting, next, next+1)
	q.free--
	w.caller.lastServed = q.advanceClock()
	close(w.granted)
}
