package backup

import (
	"context"
	"time"

	"concordat/ledger/base/retry"
)

// Pacer lets a check work for a share of the time, and sleep for the rest. Waits for the store
// count as work, so it bounds the store's load too. A nil Pacer never sleeps.
type Pacer struct {
	// Percent is the share, from 1 to 100.
	Percent int
	resumed time.Time
}

// pause sleeps for the work since the last call.
func (p *Pacer) pause(ctx context.Context) error {
	if p == nil {
		return ctx.Err()
	}
	var worked time.Duration
	if !p.resumed.IsZero() {
		worked = time.Since(p.resumed)
	}
	_ = retry.Sleep(ctx, worked*time.Duration(100-p.Percent)/time.Duration(p.Percent)) // see ctx
	p.resumed = time.Now()
	return ctx.Err()
}

// Rest sleeps for the work so far, and then for a delay.
func (p *Pacer) Rest(ctx context.Context, delay time.Duration) error {
	if err := p.pause(ctx); err != nil {
		return err
	}
	err := retry.Sleep(ctx, delay)
	p.resumed = time.Now()
	return err
}
