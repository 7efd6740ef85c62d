package snapshots

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
)

// apply adds a transaction that writes some rows of a map.
func (s *service) apply(table string, rows ...ledger.Write) {
	s.state.Apply(ledger.TxID{View: 2, Seqno: s.state.Head().Seqno + 1},
		ledger.WriteSet{{Name: table, Writes: rows}})
}

// startBackup runs a Maker that makes copies, until the test ends.
func (s *service) startBackup() *Maker {
	s.backup = true
	close(s.gate)
	m := s.maker()
	m.cfg.Copies = true
	var running sync.WaitGroup
	running.Go(func() { m.Run(s.Context()) })
	s.Cleanup(running.Wait)
	return m
}

// snapshotAt makes a snapshot as the primary, and returns its file and the id of its evidence.
func (s *service) snapshotAt(at ledger.Seqno) ([]byte, ledger.TxID) {
	d := s.due(at, true)
	s.gate <- struct{}{}
	name, _, err := s.maker().makeSnapshot(s.Context(), &d)
	fixture.Check(s, err)
	return fixture.File(s, s.files.filePath(name.String())), s.state.Head()
}

// The states have more bytes than the sort holds in memory, and differ in one bit of a private
// value, or not at all.
func TestABackupWritesOnlyWhatTheEvidenceNames(t *testing.T) {
	withState := func(lastByte byte) *service {
		s := newService(t)
		var rows []ledger.Write
		for i := range 18 {
			rows = append(rows, ledger.Write{Key: []byte{byte(i)}, Value: largeValue})
		}
		s.apply("t", append(rows, ledger.Write{Key: []byte("last"), Value: []byte{lastByte}})...)
		return s
	}
	primary := withState(0)
	want, id := primary.snapshotAt(9)
	for _, lastByte := range []byte{0, 1} {
		backup := withState(lastByte)
		var written, sorted []byte
		backup.files.FS = &hostileDisk{
			FS: chunk.OS, beforeRead: func(chunk.File, int64) {},
			written: func(path string, b []byte) {
				if strings.HasSuffix(path, ".sort") {
					sorted = append(sorted, b...)
				} else {
					written = append(written, b...)
				}
			},
		}
		m := backup.startBackup()
		m.Due(backup.due(9, false))
		err := m.WriteCopy(t.Context(), primary.evidence, id)
		backup.unpinned()
		fixture.Equal(t, backup.claims, ledger.Digest{}, "evidence by a backup")
		fixture.Equal(t, len(sorted) > 16<<20, true, "the sort's file has", len(sorted))
		for _, secret := range [][]byte{largeValue[:16], want[8:24], want[1<<20:][:16]} {
			if bytes.Contains(sorted, secret) {
				t.Errorf("the sort's file has %x of the plaintext or of the snapshot", secret)
			}
		}
		if lastByte == 0 {
			fixture.Check(t, err)
			fixture.SlicesEqual(t, backup.listed(), primary.listed())
			fixture.Equal(t, bytes.Equal(written, want), true, "the same bytes")
			continue
		}
		fixture.Fails(t, err, snapshot.ErrDiffers)
		fixture.Equal(t, len(written), 0, "bytes written of another state")
		fixture.Equal(t, len(backup.listed()), 0, "files")
	}
}

// The primary before may have written that snapshot already.
func TestANewPrimaryWritesNoSnapshotOfAnEarlierView(t *testing.T) {
	s := newService(t)
	m := s.maker()
	m.cfg.Copies = true
	id := ledger.TxID{View: 1, Seqno: 5}
	m.Due(Due{ID: id, State: s.state.BeginAt(id)})
	s.gate <- struct{}{}
	m.runQueued(t.Context())
	fixture.Equal(t, len(m.drafts), 1, "drafts")
	fixture.Equal(t, len(s.listed()), 0, "files")
	s.unpinned()
}

func TestWhichDraftsABackupKeeps(t *testing.T) {
	s := newService(t)
	s.backup = true
	close(s.gate)
	m := s.maker()
	m.cfg.Copies = true
	m.RegisterHooks(s.state)
	due := func(table string, inCooldown bool, want ...ledger.Seqno) {
		t.Helper()
		s.apply(table, ledger.Write{Key: []byte(ledger.SingleKey), Value: []byte("true")})
		s.state.Commit(s.state.Head().Seqno)
		m.noGuessUntil.Store(map[bool]int64{true: 1 << 62}[inCooldown])
		m.Due(s.due(s.state.Head().Seqno, false))
		m.runQueued(t.Context())
		var got []ledger.Seqno
		for _, d := range m.drafts {
			got = append(got, d.at)
		}
		fixture.SlicesEqual(t, got, want)
		s.unpinned()
	}
	due("public:t", true)
	due(tables.SnapshotRequestTable, true, 10)
	due("public:t", true, 10)
	due("public:t", false, 10, 12)
	due("public:t", false, 10, 13)
	due(tables.SnapshotRequestTable, false, 10, 14)
	due(tables.SnapshotRequestTable, false, 14, 15)
	err := m.writeCopy(t.Context(), copyRequest{evidence: snapshot.Evidence{Version: 16}})
	fixture.Fails(t, err, errNoDraft)
	fixture.Equal(t, len(m.drafts), 0, "drafts before the newest evidence")
}

// Consensus may commit further before it reports a Due.
func TestARequestCountsForTheFirstDueAfterIt(t *testing.T) {
	s := newService(t)
	m := s.maker()
	m.RegisterHooks(s.state)
	request := func() ledger.Seqno {
		s.apply(tables.SnapshotRequestTable, ledger.Write{Key: []byte(ledger.SingleKey)})
		at := s.state.Head().Seqno
		s.apply("public:t", ledger.Write{})
		s.apply("public:t", ledger.Write{})
		s.state.Commit(at + 2)
		return at
	}
	first, second := request(), request()
	for _, at := range []ledger.Seqno{first - 1, first + 1, first + 2, second + 1, second + 2} {
		fixture.Equal(t, m.isRequested(&Due{ID: ledger.TxID{Seqno: at}}),
			at == first+1 || at == second+1, "requested at", at)
	}
	for range 2 * maxRequests {
		request()
	}
	fixture.Equal(t, len(m.requests.seqnos), maxRequests, "requests kept")
}

// Each reading of the state takes a second.
func TestWrongGuessesBecomeRare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		s.backup = true
		m := s.maker()
		m.cfg.Copies = true
		for _, want := range []time.Duration{0, 10, 20, 40} {
			time.AfterFunc(time.Second, func() { s.gate <- struct{}{} })
			m.Due(s.due(5, false))
			m.runQueued(t.Context())
			pause := max(0, time.Duration(m.noGuessUntil.Load())-time.Since(m.start))
			fixture.Equal(t, pause, want*time.Second)
			time.Sleep(pause)
		}
	})
}

func TestADraftWithoutEvidenceExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		m := s.startBackup()
		writeAfter := func(at ledger.Seqno, delay time.Duration) error {
			m.Due(s.due(at, false))
			time.Sleep(delay)
			return m.WriteCopy(t.Context(), snapshot.Evidence{Version: at}, s.state.Head())
		}
		fixture.Fails(t, writeAfter(2, minDraftLife-time.Second), snapshot.ErrDiffers)
		fixture.Fails(t, writeAfter(3, 2*minDraftLife+time.Minute), errNoDraft)
	})
}

func TestABackupFetchesOnlyWhatItCannotWrite(t *testing.T) {
	for failure, fetches := range map[error]int{
		nil: 0, errNoDraft: 1, snapshot.ErrDiffers: 1, errors.New("the disk is full"): 1,
	} {
		c, source, _ := trio(t)
		l := newGrowingLedger(t)
		l.backup = true
		l.proveSnapshot(70)
		s, asked := l.scheduler(), 0
		s.NewChooser = func() *Chooser { return c }
		s.WriteCopy = func(_ context.Context, e snapshot.Evidence, id ledger.TxID) error {
			asked++
			fixture.Equal(t, e.Version, 70)
			fixture.Equal(t, id, l.state.Head())
			return failure
		}
		s.CopyNewest(t.Context())
		fixture.Equal(t, asked, 0, "copies before the evidence is committed")
		l.committed = l.state.Head()
		s.CopyNewest(t.Context())
		s.CopyNewest(t.Context())
		fixture.Equal(t, asked, 1, "copies")
		fixture.Equal(t, len(source.sent), fetches, failure)
	}
}

// After a recovery, the newest evidence is at first that of the earlier service.
func TestABackupFetchesNoCopyOfAnEarlierService(t *testing.T) {
	c, source, _ := trio(t)
	l := newGrowingLedger(t)
	l.backup = true
	l.proveSnapshot(70)
	l.committed = l.state.Head()
	s := l.scheduler()
	s.ServiceStart = func() ledger.Seqno { return 80 }
	s.NewChooser = func() *Chooser { return c }
	s.WriteCopy = func(context.Context, snapshot.Evidence, ledger.TxID) error { return errNoDraft }
	s.CopyNewest(t.Context())
	fixture.Equal(t, source.asked, 0, "questions to other nodes")
}
