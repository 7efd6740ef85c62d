package js

import (
	"container/heap"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// maxHeadStart bounds how much earlier than its own arrival a request may be queued. So later
// requests cannot pass one for longer than that, however they come.
const maxHeadStart = 100 * time.Millisecond

// requestScheduler lets scripts run in the order in which their clients began to wait. Go wakes
// connections that became ready together in reverse order, so with many of them a client could wait
// while all others are served twice. The goroutines of all requests share it; mu guards queue.
type requestScheduler struct {
	lastReadAt atomic.Int64 // when the request before was read

	mu         sync.Mutex
	queue      waiterHeap
	waiterPool sync.Pool // of *waitingRequest
}

// waitingRequest is one request's entry in the queue.
type waitingRequest struct {
	waitStart time.Duration
	wake      chan struct{} // holds one value, so that the sender does not block
}

// estimateWaitStart returns when the client of a request began to wait, as far as the node can
// know: after the previous response, or when the request was read.
func estimateWaitStart(respondedAt, readAt time.Duration) time.Duration {
	if respondedAt == 0 {
		return readAt
	}
	return max(respondedAt, readAt-maxHeadStart)
}

// arrivesAlone records a request's arrival, and reports whether no other request came since this
// client's last response. Such a request need not wait: to yield wakes an idle processor, which
// costs a fifth of a small script's call.
func (t *requestScheduler) arrivesAlone(respondedAt, readAt time.Duration) bool {
	return time.Duration(t.lastReadAt.Swap(int64(readAt))) < respondedAt
}

// yieldToOldest returns when the request may run. It first lets all others that are ready join the
// queue. Then each of them lets the oldest one run, which costs no more than a switch of
// goroutines. There is no limit to how many run at once: a long script delays no other.
func (t *requestScheduler) yieldToOldest(waitStart time.Duration) {
	own := t.enqueue(waitStart)
	runtime.Gosched()
	if oldest := t.dequeueOldest(); oldest != own {
		oldest.wake <- struct{}{}
		<-own.wake
	}
	t.waiterPool.Put(own)
}

func (t *requestScheduler) enqueue(waitStart time.Duration) *waitingRequest {
	own, _ := t.waiterPool.Get().(*waitingRequest)
	if own == nil {
		own = &waitingRequest{wake: make(chan struct{}, 1)}
	}
	own.waitStart = waitStart
	t.mu.Lock()
	defer t.mu.Unlock()
	heap.Push(&t.queue, own)
	return own
}

func (t *requestScheduler) dequeueOldest() *waitingRequest {
	t.mu.Lock()
	defer t.mu.Unlock()
	return heap.Pop(&t.queue).(*waitingRequest)
}

// waiterHeap is a heap with the earliest waitStart first.
type waiterHeap []*waitingRequest

func (b waiterHeap) Len() int           { return len(b) }
func (b waiterHeap) Less(i, j int) bool { return b[i].waitStart < b[j].waitStart }
func (b waiterHeap) Swap(i, j int)      { b[i], b[j] = b[j], b[i] }
func (b *waiterHeap) Push(x any)        { *b = append(*b, x.(*waitingRequest)) }

func (b *waiterHeap) Pop() any {
	last := len(*b) - 1
	x := (*b)[last]
	(*b)[last] = nil
	*b = (*b)[:last]
	return x
}
