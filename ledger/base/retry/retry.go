// Package retry has the waits between attempts: a sleep that a context can end, exponential
// backoff, and periodic work. It starts no goroutines.
package retry

import (
	"context"
	"time"
)

// Sleep waits for d. It returns ctx.Err() if ctx ends first, or has ended.
func Sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
	return ctx.Err()
}

// Every calls f until ctx ends, and sleeps for interval before each call.
func Every(ctx context.Context, interval time.Duration, f func(ctx context.Context)) {
	for Sleep(ctx, interval) == nil {
		f(ctx)
	}
}

// Backoff yields delays that begin at Min and double up to Max. One goroutine uses it.
type Backoff struct {
	Min, Max time.Duration

	last time.Duration // 0 before the first delay
}

// Next returns the delay before the next attempt.
func (b *Backoff) Next() time.Duration {
	b.last = min(max(2*b.last, b.Min), b.Max)
	return b.last
}

// Sleep waits for the next delay, as the function Sleep does.
func (b *Backoff) Sleep(ctx context.Context) error { return Sleep(ctx, b.Next()) }

// Reset makes Min the next delay.
func (b *Backoff) Reset() { b.last = 0 }
