package transfer_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/merkle"
	"concordat/ledger/prefix"
	"concordat/ledger/receipt"
	"concordat/node/cluster/transfer"
	"concordat/node/storage/snapshots"
	"concordat/tests/fixture"
)

// testEnv has a node that started from a recorded snapshot, and another node with the whole ledger
// that CCF wrote.
type testEnv struct {
	t       *testing.T
	other   *chunk.Dir
	dir     string
	adopted ledger.Seqno
	asked   int           // number of entries that came from the other node
	deaf    int           // number of requests without a response, before the first answer
	liars   atomic.Int64  // number of nodes that send wrong entries, before an honest one
	silence time.Duration // how long each of the requests without a response takes
	spoil   func(seqno ledger.Seqno, raw []byte) []byte
	loaded  *snapshots.Loaded
	from    prefix.Origin // the ledger begins after it
	said    fixture.Log   // warnings
	archive string
	second  string       // another archive
	begins  ledger.Seqno // the first entry that the other node has
	blind   bool         // the ledger reads no file here, as before it adopts them
	// meanwhile is called once, when the other node is asked.
	meanwhile func()
	adjust    func(*transfer.Backfill) // nil for none
}

func begun(t *testing.T, service, snapshot string) *testEnv {
	t.Helper()
	w := &testEnv{t: t, dir: t.TempDir()}
	dir := fixture.Dir(t, "ccf-services", service)
	w.loaded = fixture.Must(snapshots.Load(filepath.Join(dir, "snapshots", snapshot), 0))(t)
	w.other = fixture.Must(chunk.OpenDir(filepath.Join(dir, "ledger")))(t)
	return w
}

// recovered begins at 77, in a ledger with two recoveries.
func recovered(t *testing.T) *testEnv {
	return begun(t, "recover_twice_log",
		"snapshot_77_78.committed")
}

// viewAt looks up seqnos in a list of where each view begins.
func viewAt(views []ledger.Seqno) func(ledger.Seqno) (ledger.View, bool) {
	return func(s ledger.Seqno) (v ledger.View, ok bool) {
		for i, first := range views {
			if first <= s {
				v = ledger.View(i) + 1
			}
		}
		return v, true
	}
}

// read implements Backfill.Read. It first looks into the files here.
func (w *testEnv) read(first, last ledger.Seqno, n int) ([]byte, ledger.Seqno, error) {
	own, err := chunk.OpenDir(append([]string{w.dir},
		chunk.ReadableArchives([]string{w.archive})...)...)
	if err != nil {
		return nil, 0, err
	}
	if raw, err := own.ReadEntry(first); err == nil && !w.blind {
		return raw, first, nil
	}
	return w.ask(first, last, n)
}

// ask implements Backfill.Fetch.
func (w *testEnv) ask(first, _ ledger.Seqno, _ int) ([]byte, ledger.Seqno, error) {
	if w.deaf--; w.deaf >= 0 || first < w.begins {
		time.Sleep(w.silence)
		return nil, 0, errors.New("no other node is connected")
	}
	if f := w.meanwhile; f != nil {
		w.meanwhile = nil
		f()
	}
	raw, err := w.other.ReadEntry(first)
	if w.asked++; err == nil && w.liars.Load() > 0 {
		raw = w.spoil(first, bytes.Clone(raw))
	}
	return raw, first, err
}

func (w *testEnv) run() error { return w.runUntil(context.Background()) }

func (w *testEnv) runUntil(ctx context.Context) error {
	var archives []string
	if w.archive != "" {
		archives = []string{w.archive}
	}
	if w.second != "" {
		archives = append(archives, w.second)
	}
	b := transfer.Backfill{
		Dir: w.dir, Archives: archives, NoSync: true, From: w.from, To: w.loaded.Origin,
		Read: w.read, Fetch: w.ask, Log: slog.New(slog.NewTextHandler(&w.said,
			&slog.HandlerOptions{Level: slog.LevelWarn})),
		ViewAt:       viewAt(w.loaded.Origin.Views),
		RotateSource: func() { w.liars.Add(-1) },
		Adopt:        func(upTo ledger.Seqno) error { w.adopted = upTo; return nil },
	}
	if w.adjust != nil {
		w.adjust(&b)
	}
	return b.Run(ctx)
}

// same compares the files up to the snapshot with those that CCF wrote.
func (w *testEnv) same() (files int) {
	w.t.Helper()
	for _, i := range w.other.Chunks() {
		if i.Last > w.loaded.Origin.Last.Seqno {
			break
		}
		got, err := os.ReadFile(filepath.Join(w.dir, filepath.Base(i.Path)))
		if err != nil || !bytes.Equal(got, fixture.File(w.t, i.Path)) {
			w.t.Errorf("%s is not what every node has: %v", filepath.Base(i.Path), err)
		}
		files++
	}
	return files
}

// The files have the same bytes as on the other nodes, also for a ledger with recoveries.
func TestTheLedgerBeforeASnapshot(t *testing.T) {
	for service, snapshot := range map[string]string{
		"solo_js": "snapshot_122_123.committed", "recover_twice_log": "snapshot_77_78.committed",
	} {
		w := begun(t, service, snapshot)
		fixture.Check(t, w.run(), service)
		if files := w.same(); files < 3 || w.adopted != w.loaded.Origin.Last.Seqno {
			t.Errorf("%s: %d files, adopted up to %d", service, files, w.adopted)
		}
		fixture.Fails(t, fixture.Err(os.Stat(filepath.Join(w.dir, transfer.StagingDir))),
			os.ErrNotExist,
			service, "the folder is left behind")
		asked := w.asked
		w.adopted = 0
		if err := w.run(); err != nil || w.asked != asked {
			t.Errorf("%s: what is complete is fetched again: %v", service, err)
		}
		fixture.Equal(t, w.adopted, w.loaded.Origin.Last.Seqno, "adopted with nothing to fetch")
	}
}

// TestALedgerThatLostItsPast: a ledger without its beginning is completed and proven from its first
// entry on.
func TestALedgerThatLostItsPast(t *testing.T) {
	w := begun(t, "solo_js", "snapshot_122_123.committed")
	first := fixture.Must(snapshots.Load(fixture.Dir(t,
		"ccf-services", "solo_js", "snapshots", "snapshot_60_61.committed"), 0))(t)
	w.from = first.Origin
	fixture.Check(t, w.run())
	got, err := chunk.OpenDir(w.dir)
	if err != nil || got.First() != 61 || got.Last() != 122 || w.asked != 62 {
		t.Errorf("entries %d to %d are here, %d were asked for, %v", got.First(),
			got.Last(), w.asked, err)
	}
}

// Files from before that point may be their only copy, and nothing would take their place.
func TestFilesOfTheLostPastStay(t *testing.T) {
	fixture.Shared(t)
	synctest.Test(t, func(t *testing.T) {
		w := begun(t, "solo_js", "snapshot_122_123.committed")
		w.from = fixture.Must(snapshots.Load(fixture.Dir(t,
			"ccf-services", "solo_js", "snapshots", "snapshot_60_61.committed"), 0))(t).Origin
		w.putUpTo(w.dir, 60)
		wrong := 4
		w.liars.Store(1 << 30)
		w.spoil = func(s ledger.Seqno, raw []byte) []byte {
			if s == 70 && wrong > 0 {
				wrong--
				raw[ledger.HeaderSize] ^= 1
			}
			return raw
		}
		fixture.Check(t, w.run())
		w.same()
	})
}

// Files that are here stay, and prove their part of the tree.
func TestOnlyWhatIsMissing(t *testing.T) {
	w := recovered(t)
	var here uint64
	for n, i := range w.other.Chunks() {
		if n%2 == 0 && i.Last <= w.loaded.Origin.Last.Seqno {
			w.put(w.dir, i.Path)
			here += i.Entries()
		}
	}
	fixture.Check(t, w.run())
	w.same()
	fixture.Equal(t, w.asked, int(w.loaded.Origin.Last.Seqno-here),
		"entries were fetched")
}

// A damaged file is set aside, and its entries are fetched. That holds for damage at any place,
// also in bits that only a root in the next file covers.
func TestAFileThatIsDamagedHere(t *testing.T) {
	const name = "ledger_13-34.committed"
	for place, at := range map[string]func(b []byte) int{
		"early":          func([]byte) int { return 300 },
		"late":           func(b []byte) int { return len(b) * 3 / 4 },
		"the last flags": func(b []byte) int { return lastEntry(t, b) + 1 },
	} {
		t.Run(place, func(t *testing.T) {
			w := recovered(t)
			for _, i := range w.other.Chunks() {
				b := fixture.File(t, i.Path)
				if filepath.Base(i.Path) == name {
					b[at(b)] ^= 1
				}
				if i.Last <= 41 && i.Committed {
					fixture.Write(t, filepath.Join(w.dir, filepath.Base(i.Path)), b)
				}
			}
			fixture.Check(t, w.run())
			w.same()
			if _, err := os.Stat(filepath.Join(w.dir, name+".ignored")); err != nil ||
				!strings.Contains(w.said.String(), name) {
				t.Errorf("the damaged file: %v\n%s", err, &w.said)
			}
		})
	}
}

// damageCases are ways to damage the file ledger_13-34, or the last one before the snapshot.
func damageCases(t *testing.T) map[string]damageCase {
	const middle, last = "ledger_13-34.committed", "ledger_70-77.committed"
	flip := func(at func(b []byte) int) func([]byte) []byte {
		return func(b []byte) []byte { b[at(b)] ^= 1; return b }
	}
	return map[string]damageCase{
		"early":         {middle, flip(func([]byte) int { return 300 })},
		"late":          {middle, flip(func(b []byte) int { return len(b) * 3 / 4 })},
		"cut short":     {middle, func(b []byte) []byte { return b[:500] }},
		"under no root": {last, flip(func(b []byte) int { return lastEntry(t, b) + 8 })},
	}
}

type damageCase struct {
	file string
	do   func([]byte) []byte
}

// harmed returns a node with a damaged file in its archive and all other files in its own folder,
// or the other way round. It also returns the good file.
func harmed(t *testing.T, h damageCase, inArchive bool) (w *testEnv, good string) {
	w = recovered(t)
	w.archive = filepath.Join(t.TempDir(), "archive")
	fixture.Check(t, os.Mkdir(w.archive, 0o755))
	bad, rest := w.archive, w.dir
	if !inArchive {
		bad, rest = rest, bad
	}
	for _, i := range w.other.Chunks() {
		if filepath.Base(i.Path) == h.file {
			good = i.Path
			fixture.Write(t, filepath.Join(bad, h.file), h.do(fixture.File(t, good)))
		} else if i.Last <= 77 {
			w.put(rest, i.Path)
		}
	}
	return w, good
}

// waits checks that the copy does not end for a while, and sets no file aside. It then mends
// something, after which the copy must end soon.
func (w *testEnv) waits(mend func()) {
	w.t.Helper()
	done := make(chan error, 1)
	go func() { done <- w.runUntil(w.t.Context()) }()
	time.Sleep(30*time.Minute + time.Millisecond)
	synctest.Wait()
	fixture.Equal(w.t, len(done), 0, "the copy has ended")
	fixture.Equal(w.t, len(fixture.Must(filepath.Glob(w.dir+"/*.ignored"))(w.t)), 0)
	mend()
	time.Sleep(3 * time.Minute)
	synctest.Wait()
	if len(done) == 0 {
		w.t.Fatal("the copy has not ended")
	}
	fixture.Check(w.t, <-done)
}

// Another node's copy takes the place of a damaged file, on either side of an archive.
func TestDamageBesideAnArchiveIsRepaired(t *testing.T) {
	fixture.Shared(t)
	for name, h := range damageCases(t) {
		for _, inArchive := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				w, good := harmed(t, h, inArchive)
				w.begins = 13 // so the file before the damaged one is the only copy
				ctx, stop := context.WithTimeout(t.Context(), time.Minute)
				defer stop()
				fixture.Check(t, w.runUntil(ctx), name, inArchive)
				fixture.Equal(t, bytes.Equal(fixture.File(t, filepath.Join(w.dir, h.file)),
					fixture.File(t, good)), true, name, inArchive)
			})
		}
	}
}

// No other node has the ledger. The log names the damaged file, the good files stay, and the
// copy goes on when the operator has replaced it.
func TestTheOnlyCopyHasADamagedFile(t *testing.T) {
	fixture.Shared(t)
	for name, h := range damageCases(t) {
		synctest.Test(t, func(t *testing.T) {
			w, good := harmed(t, h, true)
			w.begins = 1000
			w.waits(func() {
				said := w.said.String()
				fixture.Equal(t, strings.Contains(said, h.file), true, name, said)
				fixture.Equal(t, strings.Count(said, "seems damaged") <= 2, true, name, said)
				w.put(w.archive, good)
			})
		})
	}
}

// The operator takes hours to find a copy, which is damaged too. That delays no later attempt.
func TestWaitingIsNoWork(t *testing.T) {
	fixture.Shared(t)
	synctest.Test(t, func(t *testing.T) {
		h := damageCases(t)["late"]
		w, good := harmed(t, h, true)
		w.begins = 1000
		path := filepath.Join(w.archive, h.file)
		bad := fixture.File(t, path)
		time.AfterFunc(time.Minute+time.Millisecond, func() { fixture.NoError(t, os.Remove(path)) })
		time.AfterFunc(20*time.Minute+time.Millisecond, func() { fixture.Write(t, path, bad) })
		w.waits(func() { w.put(w.archive, good) })
	})
}

// A file that the operator puts into the ledger directory is found, also after a damaged one.
func TestAMissingFileIsPutBack(t *testing.T) {
	fixture.Shared(t)
	for _, damaged := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w, h := recovered(t), damageCases(t)["late"]
			w.putUpTo(w.dir, 12)
			w.begins, w.blind = 1000, true
			if damaged {
				time.AfterFunc(time.Minute+time.Millisecond, func() {
					w.putUpTo(w.dir, 77)
					path := filepath.Join(w.dir, h.file)
					fixture.Write(t, path, h.do(fixture.File(t, path)))
				})
			}
			w.waits(func() { w.putUpTo(w.dir, 77); time.Sleep(time.Minute) })
			fixture.Equal(t, w.adopted, 77)
		})
	}
}

// Files that come into an archive while the node waits are copied, so the operator can take them.
func TestAnArchiveIsFilledLater(t *testing.T) {
	fixture.Shared(t)
	synctest.Test(t, func(t *testing.T) {
		w := recovered(t)
		w.archive, w.begins = t.TempDir(), 1000
		w.waits(func() { w.putUpTo(w.archive, 77) })
		w.same()
	})
}

// The ledger reads the first archive that has a file, so a good copy in the second one is no mend.
func TestADamagedArchiveHidesAGoodOne(t *testing.T) {
	h := damageCases(t)["late"]
	w, good := harmed(t, h, true)
	w.second = t.TempDir()
	w.put(w.second, good)
	fixture.Check(t, w.run())
	w.same()
}

// After a damaged file, an outage of the other node does not end the attempt.
func TestAGapAfterDamageIsWaitedFor(t *testing.T) {
	fixture.Shared(t)
	synctest.Test(t, func(t *testing.T) {
		w, _ := harmed(t, damageCases(t)["late"], false)
		fixture.Check(t, os.Remove(filepath.Join(w.archive, "ledger_70-77.committed")))
		seen := map[ledger.Seqno]int{}
		w.liars.Store(1)
		w.spoil = func(s ledger.Seqno, raw []byte) []byte {
			if seen[s]++; s == 72 {
				w.deaf = 100
			}
			return raw
		}
		fixture.Check(t, w.run())
		fixture.Equal(t, [...]int{seen[20], seen[72]}, [...]int{1, 1}, "times fetched")
		fixture.Equal(t, strings.Count(w.said.String(), "no node has the ledger"), 1)
	})
}

// This node alone has the beginning, and the other one has a damaged file after that.
func TestDamageOnAnotherNodeCostsNoFileHere(t *testing.T) {
	fixture.Shared(t)
	synctest.Test(t, func(t *testing.T) {
		w := recovered(t)
		w.putUpTo(w.dir, 12)
		w.liars.Store(1 << 30)
		w.begins, w.spoil = 13, func(s ledger.Seqno, raw []byte) []byte {
			if s == 30 {
				raw[ledger.HeaderSize] ^= 1
			}
			return raw
		}
		w.waits(func() { w.liars.Store(0) })
		w.same()
	})
}

// The folder has files of another ledger, only at the beginning or everywhere. They fit each other,
// but make another tree than that of the snapshot.
func TestFilesOfAnotherLedgerHere(t *testing.T) {
	for name, to := range map[string]ledger.Seqno{"all": 77, "some": 34} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := recovered(t)
				w.plant(to)
				if err := w.run(); err != nil {
					t.Fatalf("%v\n%s", err, &w.said)
				}
				w.same()
			})
		})
	}
}

// plant writes a ledger up to a seqno, with other values and the roots that fit them.
func (w *testEnv) plant(to ledger.Seqno) {
	w.t.Helper()
	tree := merkle.New()
	for _, i := range w.other.Chunks() {
		if i.Last > to {
			return
		}
		b := fixture.File(w.t, i.Path)
		for at, s := 8, i.First; s <= i.Last; s++ {
			h := fixture.Must(ledger.ParseHeader(b[at:]))(w.t)
			raw := b[at : at+int(h.Total())]
			if s == 1 {
				raw[ledger.HeaderSize] ^= 1 // its tag, which cannot be checked without the secret
			}
			e := fixture.Must(ledger.ParseEntry(raw))(w.t)
			if row, ok := e.Public.Writes.Single(receipt.SignaturesTable); ok {
				signed := fixture.Must(receipt.ParseNodeSignature(row))(w.t)
				copy(raw[bytes.Index(raw, []byte(signed.Root.Hex())):], tree.Root().Hex())
			}
			tree.Append(e.Leaf())
			at += len(raw)
		}
		fixture.Write(w.t, filepath.Join(w.dir, filepath.Base(i.Path)), b)
	}
}

// lastEntry returns where the last entry of a complete file begins, from the file's table.
func lastEntry(t *testing.T, file []byte) int {
	t.Helper()
	if end := binary.LittleEndian.Uint64(file); end+4 > uint64(len(file)) {
		t.Fatal("the file has no table")
	}
	return int(binary.LittleEndian.Uint32(file[len(file)-4:]))
}

// A node that has just joined may not reach any other node yet. The others may be gone a few
// seconds later.
func TestFirstRetryIsQuick(t *testing.T) {
	fixture.Shared(t)
	synctest.Test(t, func(t *testing.T) {
		w := recovered(t)
		w.deaf = 3
		began := time.Now()
		fixture.Check(t, w.run())
		w.same()
		if took := time.Since(began); took > time.Second {
			t.Errorf("with three failures at the start it took %v", took)
		}
	})
}

// If no node has the first entries, the log warns the operator once.
func TestNobodyHasTheBeginning(t *testing.T) {
	fixture.Shared(t)
	for deaf, want := range map[int]int{10: 0, 100: 1} { // some 25 seconds, and eight minutes
		synctest.Test(t, func(t *testing.T) {
			w := recovered(t)
			w.deaf = deaf
			fixture.Check(t, w.run())
			if got := strings.Count(w.said.String(), "read_only_directories"); got != want {
				t.Errorf("after %d failures %d warnings:\n%s", deaf, got, &w.said)
			}
		})
	}
}

// The time in which silent nodes are asked counts towards the warning.
func TestSilentNodesDoNotDelayTheWarning(t *testing.T) {
	fixture.Shared(t)
	for deaf, want := range map[int]int{3: 0, 4: 1, 20: 1} {
		synctest.Test(t, func(t *testing.T) {
			w := recovered(t)
			w.deaf, w.silence = deaf, 30*time.Second
			fixture.Check(t, w.run())
			fixture.Equal(t, strings.Count(w.said.String(), "read_only_directories"), want,
				"warnings after", deaf, "failures")
		})
	}
}

// A read-only directory may be missing, or not mounted.
func TestAnArchiveThatIsNotThere(t *testing.T) {
	w := recovered(t)
	w.archive = filepath.Join(t.TempDir(), "missing")
	fixture.Check(t, w.run())
	w.same()
}

// Wrong entries from a node change nothing, and the next node is asked.
func TestForeignEntriesAreRefused(t *testing.T) {
	for name, spoil := range map[string]func(ledger.Seqno, []byte) []byte{
		"a bit": func(s ledger.Seqno, raw []byte) []byte {
			if s == 30 {
				raw[len(raw)-1] ^= 1
			}
			return raw
		},
		"a flag of the last entry": func(s ledger.Seqno, raw []byte) []byte {
			if s == 77 {
				raw[1] ^= 2
			}
			return raw
		},
		"half an entry": func(s ledger.Seqno, raw []byte) []byte {
			if s == 12 {
				return raw[:len(raw)-1]
			}
			return raw
		},
		"nothing": func(s ledger.Seqno, raw []byte) []byte { return raw[:min(len(raw), 3)] },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := recovered(t)
				w.spoil = spoil
				w.liars.Store(1 << 30)
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				fixture.Fails(t, w.runUntil(ctx), fixture.AnyError, "it is taken")
				left, err := os.ReadDir(w.dir)
				if err != nil || len(left) > 0 || w.adopted != 0 {
					t.Errorf("%v is left, %v, adopted %d", left, err, w.adopted)
				}
				fixture.Equal(t, strings.Count(w.said.String(), "came with errors"), 1,
					"warnings", &w.said)
				w.liars.Store(2)
				fixture.NoError(t, w.run(), "although the third node is right")
				w.same()
			})
		})
	}
}

// TestAFileGoesMeanwhile: files_cleanup removes files that an archive has, also while the gaps
// between them are filled. A file that is in no other folder is fetched.
func TestAFileGoesMeanwhile(t *testing.T) {
	for _, lent := range []bool{true, false} {
		w := recovered(t)
		w.archive = t.TempDir()
		var gone string
		for n, i := range w.other.Chunks() {
			if n%2 == 0 && i.Last <= w.loaded.Origin.Last.Seqno {
				gone = filepath.Base(i.Path)
				w.put(w.dir, i.Path)
			}
		}
		if lent {
			w.put(w.archive, filepath.Join(filepath.Dir(w.other.Chunks()[0].Path), gone))
		}
		w.meanwhile = func() {
			fixture.NoError(t, os.Remove(filepath.Join(w.dir, gone)))
		}
		if err := w.run(); err != nil || w.meanwhile != nil {
			t.Fatalf("in an archive: %t: %v", lent, err)
		}
		if _, err := os.Stat(filepath.Join(w.dir, gone)); lent != errors.Is(err, os.ErrNotExist) ||
			lent && w.said.String() != "" {
			t.Errorf("in an archive: %t: %v\n%s", lent, err, &w.said)
		}
		w.put(w.dir, filepath.Join(filepath.Dir(w.other.Chunks()[0].Path), gone))
		w.same()
	}
}

// putUpTo copies the recorded files up to a seqno into a folder.
func (w *testEnv) putUpTo(dir string, last ledger.Seqno) {
	for _, i := range w.other.Chunks() {
		if i.Last <= last {
			w.put(dir, i.Path)
		}
	}
}

// put copies a recorded file into a folder.
func (w *testEnv) put(dir, path string) {
	w.t.Helper()
	fixture.Write(w.t, filepath.Join(dir, filepath.Base(path)), fixture.File(w.t, path))
}
