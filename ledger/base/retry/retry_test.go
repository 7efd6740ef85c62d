package retry

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"concordat/tests/fixture"
)

func TestSleepEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		fixture.Check(t, Sleep(ctx, time.Second))
		fixture.Equal(t, time.Since(start), time.Second)
		fixture.Equal(t, Sleep(ctx, time.Hour), context.DeadlineExceeded)
		fixture.Equal(t, time.Since(start), time.Minute)
		for range 100 { // both cases of the select are ready
			fixture.Equal(t, Sleep(ctx, 0), context.DeadlineExceeded)
		}
	})
}

func TestEverySleepsBeforeEachCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 39*time.Second)
		defer cancel()
		var calls []float64
		Every(ctx, 10*time.Second, func(context.Context) {
			calls = append(calls, time.Since(start).Seconds())
			time.Sleep(time.Second)
		})
		fixture.SlicesEqual(t, calls, []float64{10, 21, 32})
	})
}

func TestBackoffDoublesUpToItsMaximum(t *testing.T) {
	b := Backoff{Min: 3, Max: 20}
	for _, want := range []time.Duration{3, 6, 12, 20, 20} {
		fixture.Equal(t, b.Next(), want)
	}
	b.Reset()
	fixture.Equal(t, b.Next(), 3)
}
