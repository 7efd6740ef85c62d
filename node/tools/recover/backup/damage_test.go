package backup

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
)

// addSnapshot ends a chunk with a snapshot, whose evidence begins the next one.
func (w *testLedger) addSnapshot() snapshot.Name {
	w.sign(true)
	name, digest, file := w.snapshot("state")
	fixture.Check(w, Dir(w.dir).Replace(w.Context(), snapshotFolder+"/"+name.String(), file))
	w.add(0, digest, row(snapshot.EvidenceTable, ledger.SingleKey,
		string(snapshot.Evidence{Hash: digest, Version: name.Seqno}.Marshal())))
	return name
}

// longBackup has the chunks 1-2, 3-4, … 13-14, and snapshots of 4 and 8.
func longBackup(t *testing.T) (*testLedger, recordedService, Dir) {
	w := startedTestLedger(t)
	s, to := w.asRecorded(w.serviceCert), Dir(t.TempDir())
	for _, snapshots := range []bool{false, true, false, true, false, false, false} {
		if snapshots {
			w.addSnapshot()
		} else {
			w.sign(true)
			w.data()
		}
		fixture.Must(s.run(t, to))(t)
	}
	return w, s, to
}

func cloneDir(t *testing.T, from Dir) Dir {
	to := t.TempDir()
	fixture.Check(t, os.CopyFS(to, os.DirFS(string(from))))
	return Dir(to)
}

func flipByte(t *testing.T, file string, at int64) {
	b := fixture.File(t, file)
	b[at] ^= 1
	fixture.Write(t, file, b)
}

var spoilers = map[string]func(t *testing.T, file string){
	"removed": func(t *testing.T, file string) { fixture.Check(t, os.Remove(file)) },
	"cut":     func(t *testing.T, file string) { fixture.Check(t, os.Truncate(file, fileSize(file)/2)) },
	"flipped": func(t *testing.T, file string) { flipByte(t, file, fileSize(file)/2) },
}

func damagedFiles(v *Verdict) (names []string) {
	for _, d := range v.Damage {
		names = append(names, d.File)
	}
	return names
}

// repair verifies a backup with some folders as sources.
func (s recordedService) repair(t *testing.T, d Store, from ...Dir) (*Verdict, error) {
	check := s.check(t, d)
	for _, dir := range from {
		check.Sources = append(check.Sources, fixture.Must(OpenFolders(
			[]string{dir.objectPath(ledgerFolder)}, []string{dir.objectPath(snapshotFolder)}))(t))
	}
	return check.Verify(t.Context())
}

func TestOneBadFileCostsThatFile(t *testing.T) {
	_, s, good := longBackup(t)
	content := files(t, string(good))
	delete(content, waitingName)
	fixture.Equal(t, len(content), 11, "files")
	// No snapshot follows these.
	lossy := map[string]ledger.Seqno{
		"ledger/ledger_9-10.committed": 8, "ledger/ledger_11-12.committed": 10,
		"ledger/ledger_13-14.committed": 12,
	}
	for name := range content {
		for how, spoil := range spoilers {
			t.Run(name+" "+how, func(t *testing.T) {
				d, to := cloneDir(t, good), t.TempDir()
				spoil(t, d.objectPath(name))
				v, err := s.check(t, d).Restore(t.Context(), to)
				if name == "snapshots/snapshot_4_5.committed" && how == "removed" {
					fixture.NoError(t, err, "operators may remove old snapshots")
					return
				}
				fixture.Fails(t, err, ErrRefused)
				fixture.Fails(t, err, name)
				fixture.SlicesEqual(t, damagedFiles(v), []string{name})
				kept, loses := lossy[name]
				if !loses {
					kept = 14
				}
				fixture.Equal(t, v.Recoverable.Seqno, kept)
				fixture.Equal(t, fixture.ErrorContains(err, "LOSES"), loses)
				got, want := files(t, to), map[string]string{}
				fixture.Contains(t, got[missingName], name)
				delete(got, missingName)
				for other, b := range content {
					if other == manifestName || other == name && name != certName {
						continue
					}
					if n, _ := chunk.ParseName(path.Base(other)); n.First > kept {
						other += ignoredSuffix
					}
					want[other] = b
				}
				fixture.Equal(t, maps.Equal(got, want), true, slices.Sorted(maps.Keys(got)))

				fixture.Fails(t, fixture.Err(s.repair(t, d)), name)
				v, _ = s.repair(t, d, good)
				if strings.Contains(name, "/") {
					fixture.SlicesEqual(t, v.Repaired, []string{name})
				}
				fixture.Must(s.runFrom(t, t.TempDir(), d))(t, "a run from a node without old files")
				fixture.Equal(t, files(t, string(d))[name], content[name])
				fixture.Must(s.check(t, d).Restore(t.Context(), to))(t)
				fixture.Equal(t, len(files(t, to)), len(content)-1, "files after a second restore")
			})
		}
	}
}

// The tag of a chunk's last entry is covered only by the next chunk, or by backup.json.
func TestTheLastSignatureOfAChunkIsBlamedOnIt(t *testing.T) {
	_, s, good := longBackup(t)
	ledgerDir := fixture.Must(chunk.OpenDir(s.ledger))(t)
	for seqno, name := range map[ledger.Seqno]string{
		4: "ledger/ledger_3-4.committed", 14: "ledger/ledger_13-14.committed",
	} {
		d := cloneDir(t, good)
		at := strings.Index(string(fixture.File(t, d.objectPath(name))),
			string(fixture.Must(ledgerDir.ReadEntry(seqno))(t)))
		flipByte(t, d.objectPath(name), int64(at+ledger.HeaderSize))
		v, _ := s.repair(t, d)
		fixture.SlicesEqual(t, damagedFiles(v), []string{name})
		fixture.Must(s.repair(t, d, good))(t)
	}
}

// Each chunk of a ledger with two recoveries is lost in turn.
func TestGapsBetweenRecoveries(t *testing.T) {
	s, good := serviceNamed(t, "recover_twice_log"), Dir(t.TempDir())
	fixture.Must(s.run(t, good))(t)
	for _, n := range fixture.Must(listChunks(t.Context(), good))(t) {
		d, name := cloneDir(t, good), ledgerFolder+"/"+n.String()
		fixture.Check(t, os.Remove(d.objectPath(name)))
		v, _ := s.repair(t, d)
		fixture.SlicesEqual(t, damagedFiles(v), []string{name})
		fixture.Must(s.repair(t, d, good))(t, name)
	}
}

// A gap must not let in files that only agree with themselves.
func TestAGapAdmitsNoOtherLedger(t *testing.T) {
	w, s, d := longBackup(t)
	_, stranger, other := longBackup(t)
	const first, second = "ledger/ledger_1-2.committed", "ledger/ledger_3-4.committed"
	fixture.Check(t, d.Overwrite(t.Context(), first, other.objectPath(first)))
	fixture.Check(t, os.Remove(d.objectPath(second)))
	to := t.TempDir()
	v, _ := s.check(t, d).Restore(t.Context(), to)
	fixture.SlicesEqual(t, damagedFiles(v), []string{first, second})
	fixture.Equal(t, files(t, to)[first], "")

	before := files(t, string(d))
	v, err := stranger.repair(t, d, other)
	fixture.Fails(t, err, ErrRefused)
	fixture.Equal(t, v == nil && maps.Equal(files(t, string(d)), before), true,
		"a wrong certificate finds no damage, and changes nothing")

	v, _ = s.repair(t, d, other)
	fixture.Equal(t, len(v.Repaired), 0)
	fixture.Equal(t, files(t, string(d))[second], "")
	v = fixture.Must(s.repair(t, d, other, Dir(w.dir)))(t)
	fixture.SlicesEqual(t, v.Repaired, []string{second, first})
	fixture.Equal(t, files(t, string(d))["damaged/ledger_1-2.committed"], before[first])
}

func TestFilesThatAreMissingInARow(t *testing.T) {
	_, s, good := longBackup(t)
	d, to := cloneDir(t, good), t.TempDir()
	for _, n := range fixture.Must(listChunks(t.Context(), d))(t)[:5] {
		fixture.Check(t, os.Remove(d.objectPath(ledgerFolder+"/"+n.String())))
	}
	v, err := s.check(t, d).Restore(t.Context(), to)
	fixture.Fails(t, err, "NO recovery can begin")
	fixture.SlicesEqual(t, damagedFiles(v), []string{"ledger/ledger_1-10.committed"})
	fixture.Equal(t, files(t, to)[certName], "")
	fixture.Equal(t, len(fixture.Must(s.repair(t, d, good))(t).Repaired), 5)
}

func TestARestoreThatLosesAKnownTransactionIsNotFinished(t *testing.T) {
	_, s, d := longBackup(t)
	fixture.Check(t, os.Remove(d.objectPath("ledger/ledger_11-12.committed")))
	check, to := s.check(t, d), t.TempDir()
	check.AtLeast = ledger.TxID{View: 2, Seqno: 13}
	fixture.Fails(t, fixture.Err(check.Restore(t.Context(), to)), "a recovery would lose it")
	fixture.Equal(t, files(t, to)[certName], "")
}

// rottenStore cannot read one object, and forgets what is written over others.
type rottenStore struct {
	Dir
	unreadable string
}

func (r rottenStore) Overwrite(context.Context, string, string) error { return nil }

func (r rottenStore) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if name == r.unreadable {
		return nil, errBroken
	}
	return r.Dir.Open(ctx, name)
}

func TestAStoreThatFailsForOneFile(t *testing.T) {
	w, s, d := longBackup(t)
	const name = "ledger/ledger_3-4.committed"
	v, err := s.check(t, rottenStore{d, name}).Restore(t.Context(), t.TempDir())
	fixture.Fails(t, err, name+": the connection broke")
	fixture.Equal(t, errors.Is(err, ErrRefused), false, "the file may be good")
	fixture.Equal(t, v.Recoverable.Seqno, 14)

	spoilers["flipped"](t, d.objectPath(name))
	v, err = s.repair(t, rottenStore{Dir: d}, Dir(w.dir))
	fixture.Fails(t, err, name)
	fixture.Equal(t, len(v.Repaired), 0, "repairs that were not read back")
}

func TestRunAndGatewayKnowWhatVerifyFound(t *testing.T) {
	w, s, d := longBackup(t)
	const name = "ledger/ledger_3-4.committed"
	var logged error
	expectList := func(hasFile bool, snapshot string) {
		t.Helper()
		list := httptest.NewRecorder()
		NewGateway(d, func(err error) { logged = err }).
			ServeHTTP(list, httptest.NewRequest("GET", "/ledger/", nil))
		fixture.Equal(t, strings.Contains(list.Body.String(), path.Base(name)), hasFile)
		fixture.Equal(t, list.Header().Get(snapshotHeader), snapshot)
	}
	expectList(true, "8")
	spoilers["flipped"](t, d.objectPath(name))
	fixture.Check(t, os.Chtimes(d.objectPath(name), time.Time{}, time.Unix(1, 0)))
	spoilers["flipped"](t, d.objectPath("snapshots/snapshot_8_9.committed"))
	fixture.Fails(t, fixture.Err(s.repair(t, d)), ErrRefused)
	expectList(false, "4")
	fixture.Fails(t, logged, name)

	w.sign(true)
	r, err := s.run(t, d)
	fixture.Fails(t, err, ErrRefused)
	fixture.Fails(t, err, name)
	fixture.Equal(t, r.Chunks, 1, "it copies all the same")

	fixture.Check(t, d.Overwrite(t.Context(), name, filepath.Join(w.dir, name)))
	expectList(true, "4")
	spoilers["cut"](t, d.objectPath(damageName))
	fixture.Fails(t, fixture.Err(s.run(t, d)), damageName)
	fixture.Must(s.repair(t, d, Dir(w.dir)))(t)
	fixture.Must(s.run(t, d))(t)
	expectList(true, "8")
}

// slowStore takes a second for each chunk and snapshot.
type slowStore struct{ Dir }

func (s slowStore) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if strings.Contains(name, "/") {
		time.Sleep(time.Second)
	}
	return s.Dir.Open(ctx, name)
}

func TestAPacedCheckWorksForItsShareOfTheTime(t *testing.T) {
	_, s, d := longBackup(t)
	synctest.Test(t, func(t *testing.T) {
		check, start := s.check(t, slowStore{d}), time.Now()
		check.Pacer = &Pacer{Percent: 2}
		for range 2 {
			fixture.Must(check.Verify(t.Context()))(t)
			fixture.Check(t, check.Pacer.Rest(t.Context(), time.Hour))
		}
		fixture.Equal(t, time.Since(start), 2*(9*50*time.Second+time.Hour))
	})
}

func FuzzMetadata(f *testing.F) {
	w, to := startedTestLedger(f), Dir(f.TempDir())
	w.sign(true)
	fixture.Must(w.asRecorded(w.serviceCert).run(f, to))(f)
	f.Add(fixture.File(f, to.objectPath(manifestName)))
	f.Add([]byte(`[{"file":"ledger/\u001b[2J","version":"1@2"}]`))
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := parseManifest(b)
		fixture.Equal(t, m.Point == nil, err != nil)
		fixture.Equal(t, fixture.ErrorContains(damageError(parseDamage(b)), "\x1b"), false)
	})
}

func TestALedgerThatBeginsAtASnapshotNeedsOne(t *testing.T) {
	list := []*auditedChunk{
		{Name: chunk.Name{First: 5, Last: 6}, startsLedger: true},
		{Name: chunk.Name{First: 7, Last: 8}},
	}
	fixture.Equal(t, lastRecoverable(list, nil), nil)
	fixture.Equal(t, lastRecoverable(list, []snapshot.Name{{Seqno: 6, Evidence: 7}}), list[1])
}
