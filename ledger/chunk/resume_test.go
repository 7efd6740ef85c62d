package chunk_test

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

// Takes a recorded ledger apart and continues it, as a node does that has only some of its files.
func TestResumeContinuesAfterExistingFiles(t *testing.T) {
	source := fixture.Dir(t, "ccf-services", "trio_log", "ledger")
	whole := fixture.Must(chunk.OpenDir(source))(t)
	all := whole.Chunks()
	files := readDir(t, source)
	var complete []chunk.Info
	for _, i := range all {
		if i.Committed {
			complete = append(complete, i)
		}
	}
	if len(complete) < 5 {
		t.Fatalf("%d complete files", len(complete))
	}
	gap, tail := complete[1], complete[len(complete)-1]
	put := maps.Clone(files)
	maps.DeleteFunc(put, func(name string, _ []byte) bool {
		n, ok := chunk.ParseName(name)
		return !ok || !n.Committed || n.First == gap.First ||
			n.First == tail.First
	})
	dir := filepath.Join(t.TempDir(), "ledger")
	copyFiles(t, dir, put)
	w := fixture.Must(chunk.Resume(dir, tail.First-1, chunk.Options{}))(t)
	defer w.Close()
	for seqno := complete[0].First; seqno < tail.First; seqno++ {
		got, err := w.ReadEntry(seqno)
		if seqno >= gap.First && seqno <= gap.Last {
			fixture.Fails(t, err, chunk.ErrNotFound, seqno)
			continue
		}
		want, wantErr := whole.ReadEntry(seqno)
		if err != nil || wantErr != nil || !bytes.Equal(got, want) {
			t.Errorf("%d: %v %v", seqno, err, wantErr)
		}
	}
	for seqno := tail.First; seqno <= tail.Last; seqno++ {
		fixture.Check(t, w.Append(fixture.Must(whole.ReadEntry(seqno))(t)))
	}
	fixture.Check(t, errors.Join(w.Commit(tail.Last), w.Sync()))
	if got := readDir(t, dir); !bytes.Equal(got[tail.Name.String()], files[tail.Name.String()]) ||
		len(got) != len(put)+1 {
		t.Errorf("in the end: %q", slices.Sorted(maps.Keys(got)))
	}
}

func TestResumeRefusesWhatIsNotComplete(t *testing.T) {
	source := fixture.Dir(t, "ccf-services", "trio_log", "ledger")
	d := fixture.Must(chunk.OpenDir(source))(t)
	last := d.Chunks()[0].Last
	for name, want := range map[string]error{
		"ledger_1": chunk.ErrNotEmpty, "ledger_5-6.committed.recovery": chunk.ErrNotEmpty,
		"ledger_1-3.committed": chunk.ErrCorrupt,
	} {
		dir := t.TempDir()
		fixture.Write(t, filepath.Join(dir, name), "x")
		fixture.Fails(t, fixture.Err(chunk.Resume(dir, last, chunk.Options{})), want, name)
	}
	dir := filepath.Join(t.TempDir(), "ledger")
	name := d.Chunks()[0].Name.String()
	copyFiles(t, dir, map[string][]byte{name: fixture.File(t, source, name)})
	fixture.Fails(t, fixture.Err(chunk.Resume(dir, last-1, chunk.Options{})), chunk.ErrCommitted,
		"behind the end")
	w, err := chunk.Resume(filepath.Join(dir, "none"), last, chunk.Options{})
	if err != nil || w.Next() != last+1 {
		t.Fatalf("a directory that is not there: %v", err)
	}
	_ = w.Close()
}

// Begins a walk after files that do not fit together.
func TestWalkIgnoresEarlierGaps(t *testing.T) {
	source := fixture.Dir(t, "ccf-services", "trio_log", "ledger")
	d, err := chunk.OpenDir(source)
	fixture.Check(t, err)
	list := d.Chunks()
	dir := filepath.Join(t.TempDir(), "ledger")
	put := map[string][]byte{}
	for i, c := range list {
		if i != 1 {
			put[c.Name.String()] = fixture.File(t, c.Path)
		}
	}
	copyFiles(t, dir, put)
	if d, err = chunk.OpenDir(dir); err != nil {
		t.Fatal(err)
	}
	for from, ok := range map[ledger.Seqno]bool{
		1: false, list[1].Last: false, list[2].First: true, list[2].First + 1: true,
	} {
		next := from
		err := d.Walk(from, func(i chunk.Item) error {
			fixture.Equal(t, i.Seqno, next, "from", from)
			next++
			return nil
		})
		if (err == nil) != ok || err != nil && !errors.Is(err, chunk.ErrGap) {
			t.Errorf("from %d: %v", from, err)
		}
	}
}

// Releases a file while a reader uses it.
func TestReleasedFilesAreReadFromArchives(t *testing.T) {
	names, files := committedFiles(t)
	first, last := names[0], names[len(names)-1]
	dir, archive := filepath.Join(t.TempDir(), "ledger"), filepath.Join(t.TempDir(), "archive")
	copyFiles(t, dir, files)
	w := resumed(t, dir, last, chunk.Options{})
	want := fixture.Must(w.ReadEntry(1))(t)
	copyFiles(t, archive, nil)
	fixture.Fails(t, w.Release([]chunk.Name{first}, archive), chunk.ErrNotArchived,
		"without a copy")
	copyFiles(t, archive, files)
	stop, done := make(chan struct{}), make(chan error, 1)
	go func() {
		for {
			got, err := w.ReadEntry(1)
			run, _, runErr := w.ReadRun(1, 2, 1<<20)
			if err = errors.Join(err, runErr); err != nil || !bytes.Equal(got, want) ||
				!bytes.HasPrefix(run, want) {
				done <- errors.Join(err,
					errors.New("an entry cannot be read while its file is given up"))
				return
			}
			select {
			case <-stop:
				done <- nil
				return
			default:
			}
		}
	}()
	fixture.NoError(t, w.Release([]chunk.Name{first}, archive))
	fixture.Fails(t, fixture.Err(os.Stat(filepath.Join(dir, first.String()))), os.ErrNotExist,
		"the file is still there")
	close(stop)
	fixture.NoError(t, <-done)
}
