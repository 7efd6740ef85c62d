package js

import (
	"container/heap"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// headStart bounds how much earlier than its own arrival a request may be placed. So later requests
// cannot pass one for longer than that, however they come.
const headStart = 100 * time.Millisecond

// turns lets scripts run in the order in which their clients began to wait. Go wakes connections
// that became ready together in reverse order, so with many of them a client could wait while all
// others are answered twice.
type turns struct {
	newest atomic.Int64 // when the request before was read

	mu    sync.Mutex
	queue byAge
	spare sync.Pool // of *turn
}

// turn is the place of one request.
type turn struct {
	since time.Duration
	mine  chan struct{} // holds one value, so that the giver does not wait
}

// since returns when the client of a request began to wait, as far as the node can know: after the
// answer before, or when the request was read.
func since(answered, read time.Duration) time.Duration {
	if answered == 0 {
		return read
	}
	return max(answered, read-headStart)
}

// alone reports whether no other request came since this client's last answer. Such a request need
// not wait: to yield wakes an idle processor, which costs a fifth of a small script's call.
func (t *turns) alone(answered, read time.Duration) bool {
	return time.Duration(t.newest.Swap(int64(read))) < answered
}

// wait returns when the request may run. It first lets all others that are ready take their places.
// Then each of them lets the oldest one run, which costs no more than a switch of goroutines. There
// is no limit to how many run at once: a long script delays no other.
func (t *turns) wait(since time.Duration) {
	own := t.enter(since)
	runtime.Gosched()
	if oldest := t.next(); oldest != own {
		oldest.mine <- struct{}{}
		<-own.mine
	}
	t.spare.Put(own)
}

func (t *turns) enter(since time.Duration) *turn {
	own, _ := t.spare.Get().(*turn)
	if own == nil {
		own = &turn{mine: make(chan struct{}, 1)}
	}
	own.since = since
	t.mu.Lock()
	defer t.mu.Unlock()
	heap.Push(&t.queue, own)
	return own
}

func (t *turns) next() *turn {
	t.mu.Lock()
	defer t.mu.Unlock()
	return heap.Pop(&t.queue).(*turn)
}

// byAge is a heap with the oldest turn first.
type byAge []*turn

func (b byAge) Len() int           { return len(b) }
func (b byAge) Less(i, j int) bool { return b[i].since < b[j].since }
func (b byAge) Swap(i, j int)      { b[i], b[j] = b[j], b[i] }
func (b *byAge) Push(x any)        { *b = append(*b, x.(*turn)) }

func (b *byAge) Pop() any {
	last := len(*b) - 1
	x := (*b)[last]
	(*b)[last] = nil
	*b = (*b)[:last]
	return x
}
