package scrub

import (
	"context"

	"concordat/ledger"
)

// BackupEnd is how far a backup reaches, as a client reports.
type BackupEnd struct {
	Last ledger.Seqno `json:"last"`
	// LacksSince is the time of the first commit after it, in seconds since 1970; 0 if there is
	// none.
	LacksSince uint64 `json:"lacks_since"`
}

// ObserveEnd records the last committed seqno that a backup has.
func (b *Backup) ObserveEnd(last ledger.Seqno) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if last > b.end.Last {
		b.end = BackupEnd{Last: last}
	}
}

// End returns that of the longest backup, or nil if none has told this process.
func (b *Backup) End() *BackupEnd {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.end.Last == 0 {
		return nil
	}
	return new(b.end)
}

// DateEnd looks up the time of the first commit that the backup lacks, once there is one.
func (b *Backup) DateEnd(ctx context.Context) {
	end := b.End()
	if end == nil || end.LacksSince != 0 {
		return
	}
	since, err := b.CommittedAt(ctx, end.Last+1)
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil && b.end == *end {
		b.end.LacksSince = since
	}
}
