package js

import (
	"slices"
	"sync"
	"testing"
	"time"
)

func TestSchedulerDequeuesOldestFirst(t *testing.T) {
	var q requestScheduler
	for _, since := range []time.Duration{5, 1, 4, 2, 3} {
		q.enqueue(since)
	}
	var order []time.Duration
	for range 5 {
		order = append(order, q.dequeueOldest().waitStart)
	}
	if !slices.IsSorted(order) {
		t.Errorf("turns were given in the order %v", order)
	}
}

func TestSchedulerWakesEveryRequest(t *testing.T) {
	var q requestScheduler
	var all sync.WaitGroup
	for n := range 64 {
		all.Go(func() {
			for i := range 200 {
				q.yieldToOldest(time.Duration(n*i%17) * time.Millisecond)
			}
		})
	}
	all.Wait()
	if len(q.queue) != 0 {
		t.Errorf("%d turns are left", len(q.queue))
	}
}

func TestEstimateWaitStart(t *testing.T) {
	const now = time.Hour
	for _, c := range []struct {
		name              string
		respondedAt, want time.Duration
	}{
		{"first request of a session", 0, now},
		{"asks again at once", now - time.Millisecond, now - time.Millisecond},
		{"comes back after a while, and passes others only so far", time.Minute, now - maxHeadStart},
	} {
		if got := estimateWaitStart(c.respondedAt, now); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

func TestOnlyALoneClientSkipsTheQueue(t *testing.T) {
	var q requestScheduler
	for _, c := range []struct {
		name              string
		respondedAt, read time.Duration
		want              bool
	}{
		{"first request of a client", 0, 10, false},
		{"its second", 11, 20, true},
		{"first request of another", 0, 22, false},
		{"the first client, which was answered before that", 21, 30, false},
		{"the first client, after the other has left", 31, 40, true},
	} {
		if got := q.arrivesAlone(c.respondedAt, c.read); got != c.want {
			t.Errorf("%s: alone is %v", c.name, got)
		}
	}
}
