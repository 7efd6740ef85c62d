package snapshots

import (
	"context"
	"log/slog"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/snapshot"
)

// SchedulerLedger is consensus as a Scheduler needs it.
type SchedulerLedger interface {
	CanReplicate() bool
	Committed() ledger.TxID
	Last() ledger.TxID
	Begin() *kv.Tx
}

// Scheduler keeps a node's snapshots new. The primary asks for them, and a backup fetches copies.
type Scheduler struct {
	Ledger SchedulerLedger
	// Submit sequences a transaction that asks for a snapshot, and releases it.
	Submit func(*kv.Tx) (ledger.TxID, error)
	// HasCapacity reports whether this node has free space and time for another snapshot.
	HasCapacity func() bool
	Timer       IntervalTimer
	// NewChooser returns the Chooser that fetches snapshots from other nodes.
	NewChooser func() *Chooser
	Now        func() time.Time
	Log        *slog.Logger

	// the newest snapshot that FetchNewest, its owner, fetched or failed to
	lastAttempted ledger.Seqno
}

// newestEvidence returns the seqno of the newest snapshot with evidence in the ledger, and the
// seqno of that evidence.
func (s *Scheduler) newestEvidence() (at, evidence ledger.Seqno) {
	tx := s.Ledger.Begin()
	defer tx.Release()
	table := tx.Map(snapshot.EvidenceTable)
	if row, ok := table.Get([]byte(ledger.SingleKey)); ok {
		if e, err := snapshot.ParseEvidence(row); err == nil {
			at = e.Version
		}
		evidence, _ = table.Version([]byte(ledger.SingleKey))
	}
	return at, evidence
}

// RequestIfDue asks for a snapshot if the newest one is too old. As with snapshots by count, it
// does not when the disk is nearly full or the node would do nothing but write snapshots.
func (s *Scheduler) RequestIfDue(context.Context) {
	newest, _ := s.newestEvidence()
	if !s.Timer.Due(s.Now(), newest, s.Ledger.Last().Seqno, s.Ledger.CanReplicate() &&
		s.HasCapacity()) {
		return
	}
	tx := s.Ledger.Begin()
	err := tables.SnapshotRequest.Put(tx, true)
	if err != nil {
		tx.Release()
	} else {
		_, err = s.Submit(tx)
	}
	if err != nil {
		s.Log.Info("asking for a snapshot failed: another one is due later", "err", err)
	}
}

// FetchNewest fetches the newest snapshot on a backup, unless it tried that one before.
func (s *Scheduler) FetchNewest(ctx context.Context) {
	at, evidence := s.newestEvidence()
	if at <= s.lastAttempted || evidence > s.Ledger.Committed().Seqno || s.Ledger.CanReplicate() {
		return
	}
	if err := s.NewChooser().Copy(ctx, at); err != nil && ctx.Err() == nil {
		s.Log.Warn("a snapshot could not be copied; the next one will be", "seqno", at, "err", err)
	}
	s.lastAttempted = at
}

// IntervalTimer tells when a snapshot is due by time. One goroutine uses it.
type IntervalTimer struct {
	Interval time.Duration
	// MinTx is the number of transactions after a snapshot that need no new one.
	MinTx ledger.Seqno

	newest ledger.Seqno // the newest snapshot at the last call
	since  time.Time    // when this node learned of it, or asked for another one
}

// Due reports whether to ask for a snapshot now. Its arguments are the seqnos of the newest
// snapshot and of the newest transaction. Backups call it too, so that a new primary knows the age
// of the newest snapshot.
func (t *IntervalTimer) Due(now time.Time, newest, last ledger.Seqno, isPrimary bool) bool {
	if newest != t.newest || t.since.IsZero() {
		t.newest, t.since = newest, now
	}
	if !isPrimary || now.Sub(t.since) < t.Interval || last <= newest+t.MinTx {
		return false
	}
	t.since = now
	return true
}
