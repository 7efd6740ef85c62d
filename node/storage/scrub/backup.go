package scrub

import (
	"context"
	"sync"

	"concordat/ledger"
)

// BackupSnapshot is the newest snapshot of a backup. Seqno and SignedAt are 0 if that has none.
type BackupSnapshot struct {
	Seqno    ledger.Seqno `json:"seqno"`
	SignedAt uint64       `json:"signed_at"` // seconds since 1970
	Behind   uint64       `json:"behind"`    // committed transactions after it
	// FromArchive is false if a client reported it, who may be anybody.
	FromArchive bool `json:"from_archive"`
}

// Backup remembers what a backup says of its end and its newest snapshot. Nothing proves that, so
// it serves only for monitoring. It is safe for concurrent use.
type Backup struct {
	// SignedAt and CommittedAt are those of history.Cache.
	SignedAt, CommittedAt func(context.Context, ledger.Seqno) (uint64, error)
	IsMember              func(id string) bool

	mu     sync.Mutex
	newest BackupSnapshot
	known  bool
	end    BackupEnd
	jobs   []BackupJob // in the order of their last reports
}

// Observe records a snapshot. The archive has the last word. Otherwise the newest counts, because
// a service may have several backups.
func (b *Backup) Observe(ctx context.Context, seqno ledger.Seqno, fromArchive bool) (err error) {
	s := BackupSnapshot{Seqno: seqno}
	if last := b.Newest(0); last != nil && last.Seqno == seqno {
		s = *last
	} else if seqno > 0 {
		s.SignedAt, err = b.SignedAt(ctx, seqno)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil && (fromArchive || !b.newest.FromArchive && seqno >= b.newest.Seqno) {
		s.FromArchive = fromArchive
		b.newest, b.known = s, true
	}
	return err
}

// Newest returns the snapshot, nil if no backup has told this process.
func (b *Backup) Newest(committed ledger.Seqno) *BackupSnapshot {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.known {
		return nil
	}
	s := b.newest
	s.Behind = committed - min(committed, s.Seqno)
	return &s
}
