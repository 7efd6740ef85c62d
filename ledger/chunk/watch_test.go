package chunk_test

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

// watched is a writer on the real file system.
type watched struct {
	*chunk.Writer
	t         *testing.T
	dir, path string
	rng       *rand.Rand
	written   []byte
}

func newWatched(t *testing.T) *watched {
	w := newUnchecked(t)
	w.expectRestored()
	return w
}

func newUnchecked(t *testing.T) *watched {
	dir := filepath.Join(t.TempDir(), "ledger")
	w := &watched{
		Writer: fixture.Must(chunk.Open(dir, chunk.Options{}))(t), t: t, dir: dir,
		path: filepath.Join(dir, "ledger_1"), rng: rand.New(rand.NewPCG(1, 1)),
	}
	t.Cleanup(func() { fixture.NoError(t, w.Close()) })
	w.add(0)
	return w
}

func (w *watched) add(flags ledger.Flags) {
	entry := makeEntry(w.rng, w.Next(), flags)
	fixture.Check(w.t, errors.Join(w.Append(entry), w.Sync()))
	w.written = append(w.written, entry...)
}

func (w *watched) expectRestored(names ...string) {
	w.t.Helper()
	fixture.SlicesEqual(w.t, fixture.Must(w.CheckFiles())(w.t), names)
}

var losses = map[string]func(path string) error{
	"removed": os.Remove,
	"moved":   func(path string) error { return os.Rename(path, path+".1") },
	"replaced": func(path string) error {
		return errors.Join(os.WriteFile(path+".new", []byte("other"), 0o600),
			os.Rename(path+".new", path))
	},
}

func TestALostFileIsWrittenAgain(t *testing.T) {
	for name, lose := range losses {
		t.Run(name, func(t *testing.T) {
			w := newWatched(t)
			fixture.Check(t, lose(w.path))
			w.add(0)
			w.expectRestored("ledger_1")
			w.add(0)
			w.expectRestored()
			fixture.SlicesEqual(t, fixture.File(t, w.path)[8:], w.written)
		})
	}
}

func TestAFileThatIsLostJustBeforeItsEndIsCompleted(t *testing.T) {
	for name, lose := range losses {
		t.Run(name, func(t *testing.T) {
			w := newWatched(t)
			fixture.Check(t, lose(w.path))
			w.add(ledger.FlagChunkAfter)
			fixture.Check(t, w.Commit(2))
			stored := fixture.File(t, w.dir, "ledger_1-2.committed")
			fixture.SlicesEqual(t, stored[8:8+len(w.written)], w.written)
		})
	}
}

// The file is cut between two appends, so it gets its size back.
func TestEachCutStopsTheWriter(t *testing.T) {
	whole := newWatched(t)
	whole.add(0)
	for size := 0; size < 8+len(whole.written); size += 7 {
		w := newWatched(t)
		w.add(0)
		fixture.Check(t, os.Truncate(w.path, int64(size)))
		w.add(0)
		fixture.Fails(t, fixture.Err(w.CheckFiles()), chunk.ErrFileChanged, size)
		fixture.Fails(t, w.Sync(), chunk.ErrFailed)
	}
}

func TestACutBeforeTheFirstCheckIsFound(t *testing.T) {
	w := newUnchecked(t)
	fixture.Check(t, os.Truncate(w.path, 10))
	w.add(0)
	fixture.Fails(t, fixture.Err(w.CheckFiles()), chunk.ErrFileChanged)
}

func TestAnotherFolderStopsTheWriter(t *testing.T) {
	for name, change := range map[string]func(dir string) error{
		"removed": os.RemoveAll,
		"replaced": func(dir string) error {
			return errors.Join(os.Rename(dir, dir+".old"), os.Mkdir(dir, 0o755))
		},
	} {
		for _, flags := range []ledger.Flags{0, ledger.FlagChunkAfter} { // and no file is open
			w := newWatched(t)
			w.add(flags)
			fixture.Check(t, errors.Join(w.Commit(2), change(w.dir)))
			fixture.Fails(t, fixture.Err(w.CheckFiles()), chunk.ErrFolderChanged, name)
		}
	}
}

func TestTheWritersOwnChangesAreNoFault(t *testing.T) {
	w := newWatched(t)
	done := make(chan struct{})
	var failures []error
	go func() {
		defer close(done)
		for range 5000 {
			if restored, err := w.CheckFiles(); err != nil || len(restored) > 0 {
				failures = append(failures, errors.Join(err, errors.New("a check has found a change")))
			}
		}
	}()
	for committed := ledger.Seqno(1); committed < 300; committed = w.Next() - 1 {
		for range 3 {
			w.add([]ledger.Flags{0, 0, ledger.FlagChunkAfter}[w.rng.IntN(3)])
		}
		fixture.Check(t, w.Truncate(committed+1+w.rng.Uint64N(3)))
		fixture.Check(t, w.Commit(w.Next()-1))
	}
	<-done
	fixture.Check(t, errors.Join(slices.Compact(failures)...))
}

// A node's paths are relative, and one that starts from a snapshot has no open file at first.
func TestAnotherWorkingFolderStopsTheWriter(t *testing.T) {
	home := filepath.Join(t.TempDir(), "org")
	fixture.Check(t, os.Mkdir(home, 0o755))
	t.Chdir(home)
	w := fixture.Must(chunk.Open("node/ledger", chunk.Options{}))(t)
	defer w.Close()
	fixture.Must(w.CheckFiles())(t)
	fixture.Check(t, errors.Join(os.Rename(home, home+".old"), os.Mkdir(home, 0o755)))
	fixture.Fails(t, fixture.Err(w.CheckFiles()), chunk.ErrFolderChanged)
}
