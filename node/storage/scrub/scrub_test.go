package scrub

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/storage/archive"
	"concordat/node/storage/snapshots"
	"concordat/tests/fixture"
	"concordat/tests/fixture/httparchive"
)

func TestEveryByteIsVerified(t *testing.T) {
	r := newRig(t)
	for _, text := range []string{middle, newest} {
		name, _ := chunk.ParseName(text)
		fixture.Check(t, r.VerifyChunk(name))
		file := fixture.Must(chunk.OS.OpenWrite(filepath.Join(r.dir, text)))(t)
		for at, b := range fixture.File(t, r.good, text) {
			fixture.Must(file.WriteAt([]byte{b ^ byte(ledger.FlagChunkAfter)}, int64(at)))(t)
			fixture.Equal(t, r.VerifyChunk(name) != nil, true, text, "byte", at)
			fixture.Must(file.WriteAt([]byte{b}, int64(at)))(t)
		}
		fixture.Check(t, file.Close())
	}
}

func TestDamageIsReportedUntilAGoodCopyMendsIt(t *testing.T) {
	cut := func(size int64) func(*rig) {
		return func(r *rig) { fixture.Check(r.t, os.Truncate(filepath.Join(r.dir, middle), size)) }
	}
	for name, c := range map[string]struct {
		spoil func(*rig)
		want  File
	}{
		"flipped":     {func(r *rig) { r.flip(r.dir, middle, 20, 1) }, File{middle, InLedger, false}},
		"cut":         {cut(100), File{middle, InLedger, false}},
		"empty":       {cut(0), File{middle, InLedger, false}},
		"newest gone": {func(r *rig) { r.remove(newest) }, File{newest, InLedger, true}},
		"two gone":    {func(r *rig) { r.remove(oldest, middle) }, File{"ledger_1-8.committed", InLedger, true}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.expectDamaged()
			c.spoil(r)
			r.expectDamaged(c.want)
			fixture.Equal(t, r.HasLedgerDamage(), true)
			fixture.Contains(t, r.log.String(), c.want.Name, c.want.Remedy())
			r.peers = []string{t.TempDir(), r.good}
			r.expectMended()
		})
	}
}

func TestABadCopyReplacesNothing(t *testing.T) {
	r := newRig(t)
	r.flip(r.dir, middle, 20, 1)
	bad := fixture.File(t, r.dir, middle)
	r.peers = []string{t.TempDir(), r.copyGood(), r.copyGood(), r.copyGood()}
	writeLedger(t, r.peers[0], 2)
	r.flip(r.peers[1], middle, 21, 1)
	r.flip(r.peers[2], middle, 9, byte(ledger.FlagChunkAfter))
	r.flip(r.peers[3], middle, 9, byte(ledger.FlagChunkBefore))
	r.expectDamaged(File{Name: middle, Place: InLedger})
	fixture.SlicesEqual(t, fixture.File(t, r.dir, middle), bad)
	fixture.Equal(t, len(fixture.Find(t, r.dir, "*")), 3)

	r.cfg.Ledger.Dirs = append(r.cfg.Ledger.Dirs, r.good) // as a follower's folder
	r.expectMended()
	fixture.SlicesEqual(t, fixture.File(t, r.dir, middle+chunk.UnusableSuffix), bad)
	_, isLedger := chunk.ParseName(middle + chunk.UnusableSuffix)
	fixture.Equal(t, isLedger, false, "nothing must take the bad bytes for signed entries")
	fixture.Equal(t, len(fixture.Must(chunk.OpenDir(r.dir))(t).Damaged()), 0)
}

// In a gap no name says where the file ends, and no next file proves the flags.
func TestAWrongFlagEndsNoFileInAGap(t *testing.T) {
	r := newRig(t)
	r.remove(middle)
	r.peers = []string{r.copyGood(), r.good}
	r.flip(r.peers[0], middle, 9, byte(ledger.FlagChunkAfter))
	r.expectMended()
}

func TestAFullDiskLeavesTheMendingToTheOperator(t *testing.T) {
	r := newRig(t)
	r.cfg.Ledger.FS = snapshots.KeepReserve(chunk.OS, func(string, int64) bool { return false })
	r.peers = []string{r.good}
	r.remove(middle)
	r.expectDamaged(File{middle, InLedger, true})
	fixture.Contains(t, r.log.String(), "free_space_reserve")
	fixture.Write(t, filepath.Join(r.dir, middle), fixture.File(t, r.good, middle))
	r.expectMended()
}

// An empty mount point looks like the loss of all old files.
func TestGapsDoNotFillALowDisk(t *testing.T) {
	r := newRig(t)
	r.cfg.Ledger.IsDiskLow = func() bool { return len(fixture.Find(t, r.dir, oldest)) > 0 }
	r.peers = []string{r.good}
	r.remove(oldest, middle)
	r.runRound(t.Context())
	r.runRound(t.Context())
	r.flip(r.dir, newest, 20, 1) // a damaged file is still mended
	r.expectDamaged(File{middle, InLedger, true})
	fixture.Contains(t, r.log.String(), "free_space_warning")
}

func TestGapsThatAreNoLossStay(t *testing.T) {
	for name, change := range map[string]func(*rig, *Ledger){
		"kept elsewhere":   func(_ *rig, l *Ledger) { l.AllowsGaps = true },
		"left to backfill": func(_ *rig, l *Ledger) { l.First = func() ledger.Seqno { return 5 } },
		"moved":            func(r *rig, l *Ledger) { l.Dirs = append(l.Dirs, r.good) },
		"not mounted":      func(r *rig, l *Ledger) { l.Dirs = append(l.Dirs, r.good+"/none") },
	} {
		r := newRig(t)
		r.peers = []string{r.good}
		r.remove(oldest)
		change(r, &r.cfg.Ledger)
		r.expectDamaged()
		fixture.Equal(t, len(fixture.Find(t, r.dir, "*")), 2, name)
	}
}

func TestOnlySuspectsAreReadBetweenPasses(t *testing.T) {
	r := newRig(t)
	r.cfg.Interval = time.Hour
	r.expectDamaged()
	r.flip(r.dir, middle, 20, 1)
	r.expectDamaged()
	_, _ = r.reader.Open(5) // another copy may answer
	r.expectDamaged(File{Name: middle, Place: InLedger})
}

func TestAnArchivedFileIsCheckedAfterAFailedRead(t *testing.T) {
	r, server := newRig(t), httparchive.Start(t)
	name, _ := chunk.ParseName(oldest)
	r.flip(r.dir, oldest, 20, 1)
	server.Put(name, fixture.File(t, r.dir, oldest))
	r.remove(oldest)
	r.cfg.Ledger.Archive = archive.New(t.Context(), archive.Config{
		URL: server.URL, Now: time.Now, Log: r.log.Logger(),
	})
	r.expectDamaged() // there is no gap before the archive is listed
	fixture.Check(t, r.cfg.Ledger.Archive.Refresh(t.Context()))
	r.expectDamaged()
	fixture.Equal(t, server.TakeCount(), 1, "passes leave the archive alone")
	r.Suspect(1)
	r.expectDamaged(File{Name: oldest, Place: InArchive})
	r.peers = []string{r.good}
	r.expectMended()
}

// The clock is synctest's, and only the work on a file takes time.
func TestWorkTakesItsPartOfTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, began := newRig(t), time.Now()
		r.pacer.percent = 2
		r.cfg.Ledger.Verify = func(ledger.Seqno, func(func([]byte) error) error) error {
			time.Sleep(time.Millisecond)
			return nil
		}
		r.runRound(t.Context())
		fixture.Equal(t, time.Since(began), 150*time.Millisecond, "three files")
		time.Sleep(time.Millisecond)
		fixture.Check(t, r.pacer.count(t.Context(), pieceBytes))
		fixture.Equal(t, time.Since(began), 200*time.Millisecond, "a piece of a large one")
	})
}

func TestTheBackupsSnapshot(t *testing.T) {
	b := Backup{SignedAt: func(_ context.Context, s ledger.Seqno) (uint64, error) {
		if s > 100 {
			return 0, errors.New("not committed")
		}
		return 10 * s, nil
	}}
	fixture.Equal(t, b.Newest(100), nil)
	for _, c := range []struct {
		told, want  ledger.Seqno
		fromArchive bool
	}{
		{0, 0, false}, {50, 50, false}, {40, 50, false}, {101, 50, false},
		{30, 30, true}, {90, 30, false},
	} {
		fixture.Equal(t, b.Observe(t.Context(), c.told, c.fromArchive) != nil, c.told > 100)
		want := BackupSnapshot{c.want, 10 * c.want, 100 - c.want, c.want == 30}
		fixture.Equal(t, *b.Newest(100), want, c)
	}
}

func TestAFileThatAnotherProgramCutsDoesNotWaitForTheNextPass(t *testing.T) {
	r := newRig(t)
	r.cfg.Interval = time.Hour
	r.expectDamaged()
	fixture.Check(t, os.Truncate(filepath.Join(r.dir, middle), 100))
	r.peers = []string{r.good}
	r.expectMended()

	clear(r.stamps) // as if the file had been completed since the last round
	fixture.Check(t, os.Truncate(filepath.Join(r.dir, middle), 100))
	r.expectMended()
}
