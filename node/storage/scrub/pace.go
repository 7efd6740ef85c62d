package scrub

import (
	"context"
	"time"

	"concordat/ledger/base/retry"
)

const (
	// pieceBytes is how much is read between two rests, and fetched at once.
	pieceBytes = 1 << 20
	// maxRest bounds one rest. A longer one would pay for a silent node or a paused machine.
	maxRest = time.Minute
)

// pacer keeps one goroutine's work to a part of the time. That bounds its share of a core and of
// the disk on any machine, whatever a byte costs there.
type pacer struct {
	percent uint64
	since   time.Time // when the work began that has had no rest yet
	bytes   int       // read since then
}

func (p *pacer) resume() { p.since, p.bytes = time.Now(), 0 }

// count rests after each piece.
func (p *pacer) count(ctx context.Context, bytes int) error {
	p.bytes += bytes
	if p.bytes < pieceBytes {
		return nil
	}
	return p.rest(ctx)
}

func (p *pacer) rest(ctx context.Context) error {
	defer p.resume()
	percent := time.Duration(p.percent)
	return retry.Sleep(ctx, min(time.Since(p.since)*(100-percent)/percent, maxRest))
}
