package snapshots

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/snapshot"
)

// SchedulerLedger is consensus as a Scheduler needs it.
type SchedulerLedger interface {
	CanReplicate() bool
	// Notified returns the commit point up to which the Maker has got each Due.
	Notified() ledger.Seqno
	Last() ledger.TxID
	Begin() *kv.Tx
	ViewAt(ledger.Seqno) (ledger.View, bool)
	// BytesAfter returns the size of the ledger files that begin after a seqno.
	BytesAfter(ledger.Seqno) int64
}

// Scheduler keeps a node's snapshots new. The primary asks for them, and a backup makes copies.
type Scheduler struct {
	Ledger SchedulerLedger
	Files  *Files
	// Submit sequences a transaction that asks for a snapshot, and releases it.
	Submit func(*kv.Tx) (ledger.TxID, error)
	// HasCapacity reports whether this node has free space and time for another snapshot.
	HasCapacity func() bool
	// ByGrowth makes snapshots due as the ledger grows. Timer does so by time, if it is set.
	ByGrowth bool
	Timer    IntervalTimer
	// WriteCopy is Maker.WriteCopy.
	WriteCopy func(context.Context, snapshot.Evidence, ledger.TxID) error
	// ServiceStart returns the entry with which the present service begins.
	ServiceStart func() ledger.Seqno
	// NewChooser returns the Chooser that fetches snapshots from other nodes.
	NewChooser func() *Chooser
	Now        func() time.Time
	Log        *slog.Logger

	lastRequest   ledger.TxID  // of RequestIfDue, its owner
	lastAttempted ledger.Seqno // the newest snapshot that CopyNewest, its owner, has tried
}

// newestEvidence returns the newest evidence in the ledger and its seqno, zeros for none.
func (s *Scheduler) newestEvidence() (e snapshot.Evidence, at ledger.Seqno) {
	tx := s.Ledger.Begin()
	defer tx.Release()
	table := tx.Map(snapshot.EvidenceTable)
	if row, ok := table.Get([]byte(ledger.SingleKey)); ok {
		e, _ = snapshot.ParseEvidence(row) // after an error it names no snapshot
		at, _ = table.Version([]byte(ledger.SingleKey))
	}
	return e, at
}

// RequestIfDue asks for a snapshot if the newest one is too old. As with snapshots by count, it
// does not when the disk is nearly full or the node would do nothing but write snapshots.
func (s *Scheduler) RequestIfDue(context.Context) {
	newest, _ := s.newestEvidence()
	last, able := s.Ledger.Last().Seqno, s.Ledger.CanReplicate() && s.HasCapacity()
	if !s.Ledger.CanReplicate() || s.Ledger.Last().View != s.lastRequest.View {
		s.lastRequest = ledger.TxID{} // an election has ended that request, or its snapshot
	}
	since := max(newest.Version, s.lastRequest.Seqno)
	byTime := s.Timer.Interval > 0 && s.Timer.Due(s.Now(), newest.Version, last, able)
	if !byTime && !(able && s.ByGrowth && s.hasGrown(since, last)) {
		return
	}
	tx := s.Ledger.Begin()
	var id ledger.TxID
	err := tables.SnapshotRequest.Put(tx, true)
	if err != nil {
		tx.Release()
	} else {
		id, err = s.Submit(tx)
	}
	if err != nil {
		s.Log.Info("asking for a snapshot failed: another one is due later", "err", err)
		return
	}
	s.lastRequest = id
}

// The schedule by growth. A snapshot saves those who join or recover the ledger before it, and
// costs its own size.
const (
	// Less ledger than both of these is applied within a second or two.
	minGrowthTx    = 10_000
	minGrowthBytes = 64 << 20
	// growthDivisor makes a snapshot due when the ledger since the last one has half of its size.
	// So snapshots cost a disk at most three times the ledger, however large the state is.
	growthDivisor = 2
	// maxSnapshotAge serves a large state with few writes. `concordat status` wants a snapshot of
	// the last week in a backup, and that may have only the second newest.
	maxSnapshotAge = 3 * 24 * time.Hour
)

// hasGrown reports whether the ledger between two seqnos is worth a snapshot. All that it needs is
// in the node's files, so a restart or an election does not delay a snapshot. A node that has none
// makes one as soon as a small state would get one.
func (s *Scheduler) hasGrown(since, last ledger.Seqno) bool {
	grown := s.Ledger.BytesAfter(since)
	if last < since+minGrowthTx && grown < minGrowthBytes {
		return false
	}
	name, ok, _ := s.Files.Newest(0) // after an error there is none
	if !ok {
		return true
	}
	info, err := os.Stat(s.Files.filePath(name.String()))
	return err != nil || grown >= info.Size()/growthDivisor ||
		s.Now().Sub(info.ModTime()) >= maxSnapshotAge
}

// CopyNewest gets this node the newest snapshot, unless it tried that one before. A backup fetches
// it only if it cannot write it from its own state.
func (s *Scheduler) CopyNewest(ctx context.Context) {
	missing, _ := s.writeNewest(ctx)
	for missing != 0 && ctx.Err() == nil {
		missing = s.fetchCopy(ctx, missing)
	}
}

// writeNewest writes the newest snapshot from this node's state, if there is a new one. It returns
// the seqno of one that must be fetched instead, or else 0.
func (s *Scheduler) writeNewest(ctx context.Context) (missing ledger.Seqno, written bool) {
	committed := s.Ledger.Notified() // first, or an election could replace the evidence
	e, at := s.newestEvidence()
	if e.Version <= s.lastAttempted || at > committed {
		return 0, false
	}
	s.lastAttempted = e.Version
	view, _ := s.Ledger.ViewAt(at) // each committed seqno has one
	err := s.WriteCopy(ctx, e, ledger.TxID{View: view, Seqno: at})
	if err == nil || ctx.Err() != nil {
		return 0, err == nil
	}
	if !errors.Is(err, errNoDraft) {
		s.Log.Warn("a snapshot could not be written from this node's state",
			"seqno", e.Version, "err", err)
	}
	if s.Ledger.CanReplicate() { // it has made the snapshot, or makes the next one
		return 0, false
	}
	if e.Version < s.ServiceStart() { // the present service's certificate cannot verify it
		return 0, false
	}
	return e.Version, false
}

// evidencePollInterval is how often a node that fetches a snapshot looks for a newer one.
const evidencePollInterval = time.Second

// fetchCopy fetches a snapshot, and stops if this node can write a newer one meanwhile. It returns
// the seqno of a newer one that must be fetched too, or else 0.
func (s *Scheduler) fetchCopy(ctx context.Context, at ledger.Seqno) (next ledger.Seqno) {
	fetch, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error)
	go func() { ended <- s.NewChooser().Copy(fetch, at) }()
	poll := time.NewTicker(evidencePollInterval)
	defer poll.Stop()
	for {
		select {
		case err := <-ended:
			if err != nil && fetch.Err() == nil {
				s.Log.Warn("a snapshot could not be copied; the next one will be",
					"seqno", at, "err", err)
			}
			return next
		case <-poll.C:
		}
		if missing, written := s.writeNewest(ctx); written {
			next = 0
			cancel()
		} else {
			next = max(next, missing)
		}
	}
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
