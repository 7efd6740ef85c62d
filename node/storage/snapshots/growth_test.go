package snapshots

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
)

// growingLedger implements SchedulerLedger with transactions of one size.
type growingLedger struct {
	*service
	committed ledger.TxID
	last      ledger.Seqno
	txBytes   int64
	requests  int
}

func newGrowingLedger(t *testing.T) *growingLedger { return &growingLedger{service: newService(t)} }

func (l *growingLedger) CanReplicate() bool                      { return !l.backup }
func (l *growingLedger) Notified() ledger.Seqno                  { return l.committed.Seqno }
func (l *growingLedger) ViewAt(ledger.Seqno) (ledger.View, bool) { return 2, true }

func (l *growingLedger) Last() ledger.TxID { return ledger.TxID{Seqno: l.last} }

func (l *growingLedger) BytesAfter(s ledger.Seqno) int64 { return int64(l.last-s) * l.txBytes }

func (l *growingLedger) proveSnapshot(at ledger.Seqno) {
	l.apply(snapshot.EvidenceTable, ledger.Write{
		Key: []byte(ledger.SingleKey), Value: snapshot.Evidence{Version: at}.Marshal(),
	})
}

func (l *growingLedger) scheduler() *Scheduler {
	return &Scheduler{
		Ledger: l, Files: l.files, ByGrowth: true, Now: time.Now,
		ServiceStart: func() ledger.Seqno { return 1 },
		HasCapacity:  func() bool { return true }, Log: slog.New(slog.DiscardHandler),
		Submit: func(tx *kv.Tx) (ledger.TxID, error) {
			tx.Release()
			l.requests++
			return l.Last(), nil
		},
	}
}

func TestTheGrowthOfALedger(t *testing.T) {
	dir, w := writeChunks(t)
	defer w.Close()
	size := func(name string) int64 {
		return fixture.Must(os.Stat(filepath.Join(dir, name)))(t).Size()
	}
	fixture.Equal(t, w.BytesAfter(8), size("ledger_9"))
	fixture.Equal(t, w.BytesAfter(0), size("ledger_1-8.committed")+size("ledger_9"))
	fixture.Equal(t, w.BytesAfter(20), 0)
}

// Each Scheduler is new, as after a restart or an election.
func TestSnapshotsByGrowth(t *testing.T) {
	const mb, day = 1 << 20, 24 * time.Hour
	for name, c := range map[string]struct {
		snapshot, txBytes int64 // no file for 0
		tx                ledger.Seqno
		age               time.Duration
		change            func(*Scheduler, *growingLedger)
		want              int
	}{
		"a small state, few writes":  {snapshot: 1, txBytes: 300, tx: 9999},
		"a small state, many writes": {snapshot: 1, txBytes: 300, tx: 10_000, want: 1},
		"some large writes":          {snapshot: 1, txBytes: mb, tx: 63},
		"enough large writes":        {snapshot: 1, txBytes: mb, tx: 64, want: 1},
		"less than half":             {snapshot: 200 * mb, txBytes: 1024, tx: 100*1024 - 1},
		"half":                       {snapshot: 200 * mb, txBytes: 1024, tx: 100 * 1024, want: 1},
		"no file here":               {txBytes: 300, tx: 10_000, want: 1},
		"two days":                   {snapshot: 200 * mb, txBytes: 300, tx: 10_000, age: 2 * day},
		"four days": {
			snapshot: 200 * mb, txBytes: 300, tx: 10_000, age: 4 * day, want: 1,
		},
		"a quiet year": {snapshot: 200 * mb, txBytes: 300, tx: 9999, age: 365 * day},
		"a count is set": {txBytes: mb, tx: 10_000, change: func(s *Scheduler, _ *growingLedger) {
			s.ByGrowth = false
		}},
		"a backup": {txBytes: mb, tx: 10_000, change: func(_ *Scheduler, l *growingLedger) {
			l.backup = true
		}},
		"a full disk": {txBytes: mb, tx: 10_000, change: func(s *Scheduler, _ *growingLedger) {
			s.HasCapacity = func() bool { return false }
		}},
	} {
		l := newGrowingLedger(t)
		l.proveSnapshot(5)
		l.last, l.txBytes = 5+c.tx, c.txBytes
		if path := l.files.filePath("snapshot_5_9.committed"); c.snapshot > 0 {
			fixture.Check(t, os.MkdirAll(l.files.Dir, 0o755))
			fixture.Write(t, path, "x")
			fixture.Check(t, os.Truncate(path, c.snapshot))
			fixture.Check(t, os.Chtimes(path, time.Time{}, time.Now().Add(-c.age)))
		}
		s := l.scheduler()
		if c.change != nil {
			c.change(s, l)
		}
		s.RequestIfDue(t.Context())
		s.RequestIfDue(t.Context()) // while the snapshot is being written, or after it has failed
		fixture.Equal(t, l.requests, c.want, name)
	}
}
