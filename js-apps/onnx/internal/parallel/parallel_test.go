package parallel

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"

	"concordat/tests/fixture"
)

func TestEachTaskRunsOnceAndNoWorkerTwiceAtATime(t *testing.T) {
	for round := range 2000 {
		threads, count := 1+round%5, round%23
		runs, busy := make([]int, count), make([]atomic.Bool, min(threads, count))
		fixture.Check(t, Run(t.Context(), threads, count, func(worker, task int) {
			if busy[worker].Swap(true) {
				t.Errorf("two goroutines are worker %d", worker)
			}
			runs[task]++
			busy[worker].Store(false)
		}))
		fixture.SlicesEqual(t, runs, slices.Repeat([]int{1}, count))
	}
}

func TestThePanicOfAHelperReachesTheCaller(t *testing.T) {
	defer func() { fixture.Equal(t, recover(), any("helper")) }()
	begun := make(chan struct{})
	_ = Run(t.Context(), 2, 2, func(worker, _ int) {
		if worker != 0 {
			close(begun)
			panic("helper")
		}
		<-begun
	})
}

func TestAStoppedRunBeginsNoMoreTasks(t *testing.T) {
	for _, threads := range []int{1, 4} {
		ctx, stop := context.WithCancel(t.Context())
		var begun atomic.Int64
		err := Run(ctx, threads, 1000, func(_, _ int) {
			stop()
			begun.Add(1)
		})
		fixture.Equal(t, err, context.Canceled)
		fixture.Equal(t, begun.Load() <= int64(threads), true, begun.Load())
	}
}
