// gauges.go shows how far Pebble is behind with its tables, and slows the writer accordingly.

package store

import (
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"concordat/ledger/base/clock"
	"concordat/ledger/kv"
)

// A read searches each sublevel of tables that are not merged yet. Beyond freeSublevels the writer
// pauses for each MiB, by the square of the excess, until merging keeps up with it. The longest
// pause, about two seconds for a full batch, is too short to pass for a stuck disk.
const (
	freeSublevels      = 12
	maxExcessSublevels = 16
	pausePerMiB        = 2 * time.Millisecond
	// minPacedBytes is how much is written between two looks at the sublevels.
	minPacedBytes = 1 << 20
)

// writeWaits has what the writer has waited for.
type writeWaits struct {
	unpacedBytes   atomic.Int64 // written since the last pause was decided
	paused         atomic.Int64 // the sum of the pauses for debt
	stalled        atomic.Int64 // the sum of Pebble's stalls
	lastStallBegan atomic.Int64 // a reading of the clock
}

func (w *writeWaits) beginStall(pebble.WriteStallBeginInfo) {
	w.lastStallBegan.Store(int64(clock.Recent()))
}

func (w *writeWaits) endStall() { w.stalled.Add(int64(clock.Recent()) - w.lastStallBegan.Load()) }

// WriteDelay implements kv.Base.
func (b *Base) WriteDelay() time.Duration {
	if b.waits.unpacedBytes.Load() < minPacedBytes {
		return 0
	}
	delay := debtDelay(b.Gauges().Sublevels, b.waits.unpacedBytes.Swap(0))
	b.waits.paused.Add(int64(delay))
	return delay
}

func debtDelay(sublevels int, bytes int64) time.Duration {
	excess := int64(min(max(sublevels-freeSublevels, 0), maxExcessSublevels))
	return pausePerMiB * time.Duration(excess*excess*min(bytes, kv.FlushBatchBytes)) >> 20
}

// OldestDiskOperation implements kv.Base. It covers all bases with the same Options.Disk.
func (b *Base) OldestDiskOperation() time.Duration { return b.disk.oldestOperation() }

// Gauges implements kv.Base.
func (b *Base) Gauges() kv.BaseGauges {
	g := kv.BaseGauges{
		OldestDiskOperation: b.disk.oldestOperation(), SlowDiskOperations: b.disk.slowOperations(),
		Paused:  time.Duration(b.waits.paused.Load()),
		Stalled: time.Duration(b.waits.stalled.Load()),
	}
	if b.firstFailure() == nil {
		m := dbOf(b).Metrics()
		g.Sublevels = int(m.Levels[0].Sublevels)
		// Pebble's estimate is zero until the first tables are merged.
		g.DebtBytes = max(m.Compact.EstimatedDebt, uint64(m.Levels[0].TablesSize))
	}
	return g
}
