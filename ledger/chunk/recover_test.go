package chunk_test

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

// copyFiles puts files of a fixture into a directory that may change.
func copyFiles(t *testing.T, to string, files map[string][]byte) {
	t.Helper()
	fixture.Check(t, os.MkdirAll(to, 0o755))
	for name, b := range files {
		fixture.Write(t, filepath.Join(to, name), b)
	}
}

// ledgerAtCrash returns a ledger as it was when its service died: the committed files up to a
// seqno, and the open ones of that time.
func ledgerAtCrash(t *testing.T, service, midway string, committed ledger.Seqno) (dir string,
	final map[string][]byte) {
	t.Helper()
	base := fixture.Dir(t, "ccf-services", service)
	final = readDir(t, filepath.Join(base, "ledger"))
	files := readDir(t, filepath.Join(base, "midway", midway))
	for name, b := range final {
		if n, ok := chunk.ParseName(name); ok && n.Committed && !n.Ignored && n.Last <= committed {
			files[name] = b
		}
	}
	dir = filepath.Join(t.TempDir(), "ledger")
	copyFiles(t, dir, files)
	return dir, final
}

// A disaster recovery changes the same files as CCF's. The old open chunk is completed, new files
// carry the mark until the service opens, and in the end the directory equals CCF's.
func TestRecoverMatchesCCF(t *testing.T) {
	dir, final := ledgerAtCrash(t, "recover_twice_log", "0_before_recovery/ledger", 41)
	w := fixture.Must(chunk.Recover(dir, 43, chunk.Options{}))(t)
	if got := readDir(t, dir); !bytes.Equal(got["ledger_42-43.committed"],
		final["ledger_42-43.committed"]) || got["ledger_42"] != nil {
		t.Errorf("after taking over: %q", slices.Sorted(maps.Keys(got)))
	}
	all := segments(t, fixture.Dir(t, "ccf-services", "recover_twice_log", "ledger"))
	for _, segment := range all {
		if firstSeqno(segment) <= 43 {
			continue
		}
		fixture.Check(t, errors.Join(w.Append(segment), w.Commit(w.Next()-1)))
		switch w.Next() - 1 {
		case 45:
			checkNames(t, dir, "ledger_44.recovery")
		case 53:
			checkNames(t, dir, "ledger_44-49.committed.recovery", "ledger_50.recovery")
		case 55:
			fixture.Check(t, w.EndRecovery())
			checkNames(t, dir)
		}
		if raw, err := w.ReadEntry(44); err != nil || firstSeqno(raw) != 44 {
			t.Fatalf("reading 44 after %d: %v", w.Next()-1, err)
		}
	}
	fixture.Check(t, w.Close())
	compareDirs(t, readDir(t, dir), final)
}

func firstSeqno(b []byte) ledger.Seqno { return ledger.Seqno(b[24]) | ledger.Seqno(b[25])<<8 }

// checkNames compares the names that carry the mark.
func checkNames(t *testing.T, dir string, want ...string) {
	t.Helper()
	var got []string
	for name := range readDir(t, dir) {
		if strings.Contains(name, "recovery") {
			got = append(got, name)
		}
	}
	slices.Sort(got)
	fixture.SlicesEqual(t, got, want, "marked files")
}

// A file that has only an unsigned tail is removed, and files of an earlier attempt are set aside.
func TestRecoverDropsTheTornTailAndEarlierAttempts(t *testing.T) {
	dir, final := ledgerAtCrash(t, "aborted_recovery", "0_torn_before_recovery", 25)
	old := readDir(t, fixture.Dir(t, "ccf-services", "aborted_recovery", "midway",
		"1_after_aborted_attempt"))
	copyFiles(t, dir, old)
	w := fixture.Must(chunk.Recover(dir, 25, chunk.Options{}))(t)
	var want []string
	for name := range final {
		if n, _ := chunk.ParseName(name); n.First <= 25 || n.Ignored {
			want = append(want, name)
		}
	}
	slices.Sort(want)
	got := readDir(t, dir)
	fixture.SlicesEqual(t, slices.Sorted(maps.Keys(got)), want, "files")
	if name := "ledger_26-31.committed.recovery.ignored"; !bytes.Equal(got[name], final[name]) {
		t.Errorf("%s differs", name)
	}
	fixture.Equal(t, w.Next(), 26, "goes on with")
}

// crashedDir makes a directory with three open files and some committed ones.
func crashedDir(t *testing.T, seed uint64) *driver {
	t.Helper()
	d, segment := nineEntries(t, seed)
	fixture.Check(t, errors.Join(d.w.Append(segment), d.commitTo(2), d.sync(), d.w.Close()))
	return d
}

// nineEntries makes nine entries, which are not written yet.
func nineEntries(t *testing.T, seed uint64) (*driver, []byte) {
	d := newDriver(t, seed)
	var segment []byte
	for n, flags := range []ledger.Flags{0, 1, 0, 0, 1, 0, 1, 0, 0} { // files 1-2, 3-5, 6-7, 8-9
		e := makeEntry(d.rng, ledger.Seqno(n+1), flags)
		d.entries = append(d.entries, e)
		segment = append(segment, e...)
	}
	return d, segment
}

func TestRecoverToEverySeqno(t *testing.T) {
	for last := 2; last <= 9; last++ {
		d := crashedDir(t, 1)
		d.w = fixture.Must(chunk.Recover(testDir, ledger.Seqno(last),
			chunk.Options{FS: d.fs}))(t, "to", last)
		d.entries = d.entries[:last]
		d.readAll(t)
		for name := range d.fs.content(testDir) {
			if n, _ := chunk.ParseName(name); !n.Committed || n.Last > ledger.Seqno(last) {
				t.Errorf("to %d: %s is left", last, name)
			}
		}
		e := makeEntry(d.rng, ledger.Seqno(last+1), ledger.FlagChunkBefore)
		fixture.Check(t, errors.Join(d.w.Append(e), d.w.Sync(), d.w.EndRecovery()))
		d.entries = append(d.entries, e)
		d.readAll(t)
	}
}

func TestRecoverRefuses(t *testing.T) {
	for name, c := range map[string]struct {
		last   ledger.Seqno
		change func(d *driver)
		want   error
	}{
		"below what is committed":   {1, func(*driver) {}, chunk.ErrCommitted},
		"above what is there":       {10, func(*driver) {}, chunk.ErrNotFound},
		"with a file missing":       {9, func(d *driver) { delete(d.fs.names, testDir+"/ledger_3") }, chunk.ErrGap},
		"with a tear in the middle": {9, func(d *driver) { d.fs.names[testDir+"/ledger_3"].data[8] = 0 }, chunk.ErrGap},
	} {
		d := crashedDir(t, 1)
		c.change(d)
		was := d.fs.content(testDir)
		fixture.Fails(t, fixture.Err(chunk.Recover(testDir, c.last, chunk.Options{FS: d.fs})),
			c.want, name)
		if !maps.Equal(d.fs.content(testDir), was) {
			t.Errorf("%s: the directory was changed", name)
		}
	}
}

// Recovery may crash at any moment, lose power, and start again.
func TestRecoverSurvivesPowerCuts(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 3))
	for last := ledger.Seqno(2); last <= 9; last++ {
		for stop := range fixture.Rounds(t) {
			d := crashedDir(t, 1)
			met := d.fs.cutAt(stop)
			_, err := chunk.Recover(testDir, last, chunk.Options{FS: d.fs})
			if !met() {
				fixture.Check(t, err, "to", last)
				break
			}
			if !errors.Is(err, errPowerCut) {
				t.Fatalf("to %d, disk operation %d: %v", last, stop, err)
			}
			after := d.fs.crash(rng)
			w, err := chunk.Recover(testDir, last, chunk.Options{FS: after})
			if err != nil {
				t.Fatalf("to %d, again after disk operation %d: %v\n%s", last, stop, err, after)
			}
			expectEntries(t, w.ReadEntry, d.entries[:last], "disk operation", stop, after)
		}
	}
}

const archiveDir = "archive"

// partitionedNodeDir makes the directory of a node that was cut off at 3 and continued alone, and
// an archive of the entries that the service committed. d.entries are those of the archive.
func partitionedNodeDir(t *testing.T) *driver {
	t.Helper()
	d := crashedDir(t, 1) // 3-5, 6-7 and 8-9 are open
	other, err := chunk.Open(archiveDir, chunk.Options{FS: d.fs})
	fixture.Check(t, err)
	for n := 4; n <= 9; n++ {
		var flags ledger.Flags
		if n == 5 || n == 9 {
			flags = ledger.FlagChunkAfter
		}
		d.entries[n-1] = makeEntry(d.rng, ledger.Seqno(n), flags)
	}
	for _, e := range d.entries {
		err = errors.Join(err, other.Append(e))
	}
	if err = errors.Join(err, other.Sync(), other.Commit(9), other.Close()); err != nil {
		t.Fatal(err)
	}
	return d
}

// The archive's entries are those that were read and verified before. Other entries with the same
// seqnos must not become committed, also if the power is cut meanwhile.
func TestRecoverPrefersArchiveToStaleFile(t *testing.T) {
	o := chunk.Options{Archives: []string{archiveDir}}
	rng := rand.New(rand.NewPCG(8, 8))
	for stop := range fixture.Rounds(t) {
		d := partitionedNodeDir(t)
		met := d.fs.cutAt(stop)
		o.FS = d.fs
		w, err := chunk.Recover(testDir, 9, o)
		died := met()
		if died {
			o.FS = d.fs.crash(rng)
			w, err = chunk.Recover(testDir, 9, o)
		}
		if err != nil {
			t.Fatalf("disk operation %d: %v\n%s", stop, err, o.FS)
		}
		expectEntries(t, w.ReadEntry, d.entries, "disk operation", stop, o.FS)
		if !died {
			break
		}
	}
}

// An open file that agrees with the archive is completed as usual. An archive may have the entries
// that are missing between two files.
func TestRecoverKeepsWhatAgreesWithAnArchive(t *testing.T) {
	d := crashedDir(t, 1)
	for name, node := range d.fs.names {
		if strings.HasPrefix(name, testDir) {
			d.fs.put(archiveDir+strings.TrimPrefix(name, testDir), string(node.data))
		}
	}
	o := chunk.Options{FS: d.fs}
	fixture.Must(chunk.Recover(archiveDir, 9, o))(t)
	delete(d.fs.names, testDir+"/ledger_3")
	o.Archives = []string{archiveDir}
	d.w = fixture.Must(chunk.Recover(testDir, 9, o))(t)
	want := d.fs.content(archiveDir)
	delete(want, "ledger_3-5.committed")
	for name, b := range d.fs.content(testDir) {
		fixture.Equal(t, want[name], b, name, "is another file")
		delete(want, name)
	}
	if len(want) > 0 {
		t.Errorf("%d files are missing", len(want))
	}
	expectEntries(t, d.w.ReadEntry, d.entries)
}

// A follower replaces its newest signature, also in a file that lacks only its final name.
func TestARollbackOpensAFileThatHasItsTable(t *testing.T) {
	d := newDriver(t, 1)
	d.entries = [][]byte{makeEntry(d.rng, 1, 0), makeEntry(d.rng, 2, ledger.FlagChunkAfter)}
	fixture.Check(t, d.w.AppendCommitted(slices.Concat(d.entries...)))
	fixture.Check(t, d.w.Close())
	fixture.Check(t, d.fs.Rename(testDir+"/ledger_1-2.committed", testDir+"/ledger_1"))
	d.w = fixture.Must(chunk.Continue(testDir, 2, chunk.Options{FS: d.fs}))(t)
	fixture.Check(t, d.truncate(1))
	d.compare(t, "after the rollback")
	d.entries = append(d.entries, makeEntry(d.rng, 2, 0))
	fixture.Check(t, d.w.Append(d.entries[1]))
	d.compare(t, "with another entry")
}
