// writes.go reads what committed transactions wrote, and nothing else: no signature is read, and
// nothing is cached. Tag and view authenticate the writes (see Reader).

package historical

import (
	"context"
	"fmt"

	"concordat/ledger"
)

const (
	// maxGap is the greatest distance of two wanted entries that are read together. Skipping that
	// many small ones costs about as much as another read of a file.
	maxGap = 64
	// listRunBytes bounds one read of WritesAt and Scan.
	listRunBytes = 256 << 10
)

// Writes calls f with what some committed transactions wrote, each authenticated: from first on, at
// most up to last, about maxBytes of them but at least one.
func (c *Cache) Writes(first, last ledger.Seqno, maxBytes int,
	f func(ledger.Seqno, ledger.WriteSet)) error {
	run, err := c.cfg.readRun(first, last, maxBytes)
	for s := first; err == nil && s <= run.last; s++ {
		var writes ledger.WriteSet
		if _, writes, err = run.open(s); err == nil {
			f(s, writes)
		}
	}
	return c.cfg.blameArchive(first, err)
}

// WritesAt calls f with what these committed transactions wrote, each authenticated, until f
// returns false. The seqnos must ascend.
func (c *Cache) WritesAt(ctx context.Context, seqnos []ledger.Seqno,
	f func(ledger.TxID, ledger.WriteSet) bool) error {
	committed, previous := c.cfg.Committed().Seqno, ledger.Seqno(0)
	for _, s := range seqnos {
		if s <= previous || s > committed {
			return fmt.Errorf("seqno %d is out of order or not committed: want %d to %d",
				s, previous+1, committed)
		}
		previous = s
	}
	var run entryRun
	for i, s := range seqnos {
		if s > run.last {
			var err error
			if run, err = c.readNeighbours(ctx, seqnos[i:]); err != nil {
				return c.ExplainReadError(s, s, err)
			}
		}
		id, writes, err := run.open(s)
		if err != nil || !f(id, writes) {
			return c.ExplainReadError(s, s, c.cfg.blameArchive(s, err))
		}
	}
	return nil
}

// readNeighbours reads the first of these entries, and those that follow it closely.
func (c *Cache) readNeighbours(ctx context.Context, seqnos []ledger.Seqno) (entryRun, error) {
	first, last := seqnos[0], seqnos[0]
	for _, s := range seqnos[1:] {
		if s-last > maxGap || s-first >= maxRunEntries {
			break
		}
		last = s
	}
	return c.readRunInSlot(ctx, first, last)
}

// readRunInSlot waits for a slot, and reads some of the entries first..last, at least one.
func (c *Cache) readRunInSlot(ctx context.Context, first, last ledger.Seqno) (entryRun, error) {
	slots := c.slotsFor(first)
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return entryRun{}, ctx.Err()
	}
	run, err := c.cfg.readRun(first, last, listRunBytes)
	if err != nil && first < last { // the fault may be in an entry between them
		run, err = c.cfg.readRun(first, first, listRunBytes)
	}
	return run, c.cfg.blameArchive(first, err)
}

// entryRun has the entries next..last back to back. They are not authenticated yet.
type entryRun struct {
	reader     Reader
	raw        []byte
	next, last ledger.Seqno
}

// readRun reads some of the entries first..last in one go, at least one.
func (r *Reader) readRun(first, last ledger.Seqno, maxBytes int) (run entryRun, err error) {
	run = entryRun{reader: *r, next: first, last: first}
	if runs, ok := r.Source.(RunSource); ok && first < last {
		run.raw, run.last, err = runs.ReadRun(first, last, maxBytes)
	} else {
		run.raw, err = r.Source.ReadEntry(first)
	}
	if err != nil {
		return entryRun{}, fmt.Errorf("reading entry %d: %w", first, err)
	}
	if run.last < first || run.last > last {
		return entryRun{}, fmt.Errorf("entries %d to %d were asked for, and there are some up to %d: %w",
			first, last, run.last, ErrDamaged)
	}
	if first == run.last {
		return run, nil
	}
	// ViewAt takes the lock of consensus. Views ascend, so two calls mostly do for the whole run.
	view, ok := r.ViewAt(first)
	if end, known := r.ViewAt(run.last); ok && known && view == end {
		run.reader.ViewAt = func(ledger.Seqno) (ledger.View, bool) { return view, true }
	}
	return run, nil
}

// cut returns the bytes of an entry of the run, and drops all before it.
func (r *entryRun) cut(seqno ledger.Seqno) (raw []byte, err error) {
	for ; r.next <= seqno; r.next++ {
		if raw, r.raw, err = ledger.Cut(r.raw); err != nil {
			return nil, fmt.Errorf("entry %d is cut short: %w", r.next, ErrDamaged)
		}
	}
	return raw, nil
}

// open authenticates an entry of the run, and returns its writes.
func (r *entryRun) open(seqno ledger.Seqno) (ledger.TxID, ledger.WriteSet, error) {
	raw, err := r.cut(seqno)
	if err != nil {
		return ledger.TxID{}, nil, err
	}
	e, _, writes, err := r.reader.openWrites(raw, seqno)
	if err != nil {
		return ledger.TxID{}, nil, err
	}
	return e.ID(), writes, nil
}
