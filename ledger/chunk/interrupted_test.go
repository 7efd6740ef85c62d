package chunk_test

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

// cutAt cuts the power at the n-th operation from now on. met reports whether it came to that.
func (m *memFS) cutAt(n int) (met func() bool) {
	count := 0
	m.fail = func(string, string) (error, int) {
		if count++; count >= n {
			return errPowerCut, -1
		}
		return nil, -1
	}
	return func() bool { return count >= n }
}

// recoveredLedger is a ledger that was recovered: entries up to 9, and those after them, whose
// files still have the mark.
func recoveredLedger(t *testing.T) *driver {
	t.Helper()
	d := crashedDir(t, 1)
	d.w = fixture.Must(chunk.Recover(testDir, 9, chunk.Options{FS: d.fs}))(t)
	for n, flags := range []ledger.Flags{0, 1, 0, 1, 0, 0} { // files 10-11, 12-13, 14-15
		e := makeEntry(d.rng, ledger.Seqno(10+n), flags)
		d.entries = append(d.entries, e)
		fixture.Check(t, d.w.Append(e))
	}
	fixture.Check(t, errors.Join(d.w.Sync(), d.w.Commit(15)))
	return d
}

// The marks are removed one by one. A crash in between leaves a ledger that ends where the service
// opened, or where it was before. Half of the new entries would be useless, because their secret is
// handed out only when the service opens.
func TestEndRecoveryIsAtomic(t *testing.T) {
	rng, halves := rand.New(rand.NewPCG(4, 4)), 0
	for stop := range fixture.Rounds(t) {
		d := recoveredLedger(t)
		met := d.fs.cutAt(stop)
		if err := d.w.EndRecovery(); !met() {
			fixture.Check(t, err)
			break
		}
		for range 10 {
			after := d.fs.crash(rng)
			if strings.Contains(after.String(), "committed.recovery") &&
				strings.Contains(after.String(), "ledger_14 ") {
				halves++
			}
			last := openUndamaged(t, after, "disk operation", stop).Last()
			if last != 9 && last != 15 {
				t.Fatalf("disk operation %d: a ledger up to %d\n%s", stop, last, after)
			}
			w, err := chunk.Recover(testDir, last, chunk.Options{FS: after})
			if err != nil {
				t.Fatalf("disk operation %d: %v\n%s", stop, err, after)
			}
			expectEntries(t, w.ReadEntry, d.entries[:last], "disk operation", stop, after)
			if last == 15 && strings.Contains(after.String(), ".recovery") {
				t.Fatalf("disk operation %d: marks are left\n%s", stop, after)
			}
		}
	}
	if halves == 0 {
		t.Error("no crash met half the marks")
	}
}

// A service opens while its nodes still read entries. They find every entry, also between the
// renaming of a file on disk and the moment when they learn the new name.
func TestEntriesAreReadWhileMarksComeOff(t *testing.T) {
	d, renames := recoveredLedger(t), 0
	d.fs.renamed = func() {
		renames++
		for seqno := range ledger.Seqno(len(d.entries)) {
			want := string(d.entries[seqno])
			if raw, err := d.w.ReadEntry(seqno + 1); err != nil || string(raw) != want {
				t.Errorf("entry %d: %v", seqno+1, err)
			}
			if raw, _, err := d.w.ReadRun(seqno+1, seqno+1, 0); err != nil || string(raw) != want {
				t.Errorf("entry %d as a run: %v", seqno+1, err)
			}
		}
	}
	if err := d.w.EndRecovery(); err != nil || renames < 3 {
		t.Errorf("%d files renamed: %v", renames, err)
	}
}

// Recover may itself be interrupted while half of the marks are left.
func TestMarksAreTakenOffInSteps(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 5))
	for stop := range fixture.Rounds(t) {
		d := recoveredLedger(t)
		d.fs.cutAt(3) // one mark is off
		if err := d.w.EndRecovery(); err == nil {
			t.Fatal("all marks are off")
		}
		d.fs.fail = nil
		half := d.fs
		met := half.cutAt(stop)
		w, err := chunk.Recover(testDir, 15, chunk.Options{FS: half})
		if !met() {
			fixture.Check(t, err)
			d.w = w
			d.readAll(t)
			break
		}
		after := half.crash(rng)
		if w, err = chunk.Recover(testDir, 15, chunk.Options{FS: after}); err != nil {
			t.Fatalf("disk operation %d: %v\n%s", stop, err, after)
		}
		if raw, err := w.ReadEntry(15); err != nil || string(raw) != string(d.entries[14]) {
			t.Fatalf("disk operation %d: %v", stop, err)
		}
	}
}

// A file without the mark does not make files of another attempt beside it count.
func TestFilesOfEarlierAttemptAreIgnored(t *testing.T) {
	d := crashedDir(t, 1)
	d.fs.put(testDir+"/ledger_8-12.committed.recovery", "of an attempt")
	d.fs.put(testDir+"/ledger_4.recovery", "of another")
	fixture.Equal(t, openUndamaged(t, d.fs).Last(), 9, "the end of the ledger")
}

// The table of a file is written when the file is committed, and later files may exist by then. A
// crash at that moment leaves a file that Recover can take over, and Recover may itself crash at
// any operation.
func TestRecoverAfterCrashDuringCompletion(t *testing.T) {
	rng := rand.New(rand.NewPCG(6, 6))
	for first := range fixture.Rounds(t) {
		d := disasterAt(t, first)
		if d == nil {
			break
		}
		for stop := range fixture.Rounds(t) {
			half := d.fs.crash(rng)
			for name, node := range half.names {
				node.durable = node.data
				half.durable[name] = node
			}
			met := half.cutAt(stop)
			if _, err := chunk.Recover(testDir, 9, chunk.Options{FS: half}); !met() {
				if err != nil {
					t.Fatalf("after disk operation %d: %v\n%s", first, err, half)
				}
				break
			}
			after := half.crash(rng)
			checkWhole(t, after, d)
			if _, err := chunk.Recover(testDir, 9, chunk.Options{FS: after}); err != nil {
				t.Fatalf("after disk operations %d and %d: %v\n%s", first, stop, err, after)
			}
		}
	}
}

// disasterAt crashes at a disk operation of committing everything. It returns nil if there are
// fewer operations.
func disasterAt(t *testing.T, stop int) *driver {
	d, segment := nineEntries(t, 1)
	fixture.Check(t, errors.Join(d.w.Append(segment), d.sync()))
	met := d.fs.cutAt(stop)
	_ = d.w.Commit(9)
	d.fs.fail = nil
	if !met() {
		return nil
	}
	return d
}

// checkWhole demands every entry. Bytes that are no entry are allowed only after the last entry of
// a file that another one follows without a gap.
func checkWhole(t *testing.T, disk *memFS, d *driver) {
	t.Helper()
	dir, seen := openUndamaged(t, disk), 0
	err := dir.Walk(1, func(it chunk.Item) error {
		if string(it.Raw) != string(d.entries[it.Seqno-1]) {
			t.Errorf("entry %d is another one", it.Seqno)
		}
		seen++
		return nil
	})
	if err != nil || seen != 9 {
		t.Fatalf("%d entries, %v\n%s", seen, err, disk)
	}
}
