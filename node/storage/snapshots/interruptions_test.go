package snapshots

import (
	"context"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
)

// An election rolls the request back, and the same node is elected again.
func TestAnElectionDoesNotResetTheCountsOfGrowth(t *testing.T) {
	l := newGrowingLedger(t)
	l.proveSnapshot(5)
	l.last, l.txBytes = 5+minGrowthTx+100, 300
	s := l.scheduler()
	s.RequestIfDue(t.Context())
	fixture.Equal(t, l.requests, 1)
	l.backup, l.last = true, l.last-50
	s.RequestIfDue(t.Context())
	l.backup, l.last = false, l.last+minGrowthTx/2
	s.RequestIfDue(t.Context())
	fixture.Equal(t, l.requests, 2, "requests, 15,000 transactions after the last snapshot")
}

func TestASnapshotStaysForABrokenDownloadWhenAnotherOneEnds(t *testing.T) {
	k := newPrunerFixture(t)
	k.MaxSnaps, k.Downloads = new(uint64(1)), &Downloads{}
	files := &Files{Dir: k.Snapshots, Downloads: k.Downloads}
	const name = "snapshot_70_71.committed"
	broken, whole := fixture.Must(files.Open(name))(t), fixture.Must(files.Open(name))(t)
	fixture.Must(broken.ReadAt(make([]byte, 100), 0))(t)
	broken.Close()
	fixture.Must(whole.ReadAt(make([]byte, whole.Size), 0))(t)
	whole.Close()
	k.Prune(t.Context())
	fixture.Check(t, fixture.Err(os.Stat(files.filePath(name))))
}

// A backup was away at 70, and fetches that snapshot over a thin link. It runs at 115, where a
// transaction announces the next one.
func TestADraftOutlastsTheDownloadOfAnOlderSnapshot(t *testing.T) {
	for _, download := range []time.Duration{2 * time.Minute, 11 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			c, source, _ := trio(t)
			source.cut = func(_ int, b []byte) ([]byte, error) {
				time.Sleep(download)
				return b, nil
			}
			l := newGrowingLedger(t)
			m, s := l.startBackup(), l.scheduler()
			var last error
			s.NewChooser = func() *Chooser { return c }
			s.WriteCopy = func(ctx context.Context, e snapshot.Evidence, id ledger.TxID) error {
				last = m.WriteCopy(ctx, e, id)
				return last
			}
			l.proveSnapshot(70)
			l.committed = ledger.TxID{View: 2, Seqno: 1000}
			time.AfterFunc(time.Second, func() {
				for l.state.Head().Seqno < 115 {
					l.apply(tables.SnapshotRequestTable,
						ledger.Write{Key: []byte(ledger.SingleKey), Value: []byte("true")})
				}
				m.Due(l.due(115, false))
				l.proveSnapshot(115)
			})
			s.CopyNewest(t.Context())
			s.CopyNewest(t.Context())
			if errors.Is(last, errNoDraft) {
				t.Errorf("after a download of %v the next snapshot is fetched too: %v", download, last)
			}
		})
	}
}
