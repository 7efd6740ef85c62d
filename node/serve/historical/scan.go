// scan.go serves callers that go through the whole ledger, and must know where it cannot be read.

package historical

import (
	"context"

	"concordat/ledger"
)

// Scan calls f with what the committed transactions first..last wrote, each authenticated, until f
// returns false. An error is about the first transaction that f did not get. Other readers get
// their turn between two reads of a file.
func (c *Cache) Scan(ctx context.Context, first, last ledger.Seqno,
	f func(ledger.TxID, ledger.WriteSet) bool) error {
	var run entryRun
	for s := first; s <= last; s++ {
		if s > run.last {
			var err error
			if run, err = c.readRunInSlot(ctx, s, min(last, s+maxRunEntries-1)); err != nil {
				return err
			}
		}
		id, writes, err := run.open(s)
		if err != nil || !f(id, writes) {
			return c.cfg.blameArchive(s, err)
		}
	}
	return nil
}

// Bounds returns the last seqno that a recovery has lost, 0 for none, and the last committed one.
func (c *Cache) Bounds() (lost, committed ledger.Seqno) {
	if c.cfg.LostThrough != nil {
		lost = c.cfg.LostThrough()
	}
	return lost, c.cfg.Committed().Seqno
}
