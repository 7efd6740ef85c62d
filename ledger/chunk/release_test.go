package chunk_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

// hookedFS calls a function once, when a file has been opened.
type hookedFS struct {
	chunk.FS
	path   string
	opened func()
}

func (h *hookedFS) Open(path string) (chunk.File, error) {
	f, err := h.FS.Open(path)
	if call := h.opened; call != nil && path == h.path {
		h.opened = nil
		call()
	}
	return f, err
}

// committedFiles returns the complete files of a recorded ledger, in order, and their bytes.
func committedFiles(t *testing.T) (names []chunk.Name, files map[string][]byte) {
	t.Helper()
	d := fixture.Must(chunk.DirOptions{CommittedOnly: true}.Open(fixture.Dir(t,
		"ccf-services", "trio_log", "ledger")))(t)
	files = map[string][]byte{}
	for _, i := range d.Chunks() {
		names, files[i.Name.String()] = append(names, i.Name), fixture.File(t, i.Path)
	}
	return names, files
}

func resumed(t *testing.T, dir string, last chunk.Name, o chunk.Options) *chunk.Writer {
	t.Helper()
	w := fixture.Must(chunk.Resume(dir, last.Last, o))(t)
	t.Cleanup(func() { _ = w.Close() })
	return w
}

// Files that are released while others are adopted are read from the archive from then on.
func TestReleaseWhileFilesAreAdopted(t *testing.T) {
	names, files := committedFiles(t)
	dir, archive := filepath.Join(t.TempDir(), "ledger"), filepath.Join(t.TempDir(), "archive")
	copyFiles(t, dir, files)
	copyFiles(t, archive, files)
	disk := &hookedFS{FS: chunk.OS, path: filepath.Join(dir, names[0].String())}
	w := resumed(t, dir, names[len(names)-1], chunk.Options{FS: disk})
	want := fixture.Must(w.ReadEntry(1))(t)
	disk.opened = func() {
		fixture.NoError(t, w.Release(names[:1], archive))
	}
	if err := w.Adopt(names[len(names)-1].Last); err != nil || disk.opened != nil {
		t.Fatalf("no file was given up meanwhile: %v", err)
	}
	if got, err := w.ReadEntry(1); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the first entry cannot be read any more: %v", err)
	}
}

// TestReleaseWhileAnArchiveIsAway: entries that only this archive has can be read again once it is
// back.
func TestReleaseWhileAnArchiveIsAway(t *testing.T) {
	names, files := committedFiles(t)
	old, second := names[0].String(), names[1].String()
	dir, away, archive := filepath.Join(t.TempDir(), "ledger"), filepath.Join(t.TempDir(), "away"),
		filepath.Join(t.TempDir(), "archive")
	copyFiles(t, away, map[string][]byte{old: files[old]})
	copyFiles(t, archive, map[string][]byte{second: files[second]})
	delete(files, old)
	copyFiles(t, dir, files)
	w := resumed(t, dir, names[len(names)-1], chunk.Options{Archives: []string{away, archive}})
	want := fixture.Must(w.ReadEntry(1))(t)
	fixture.Check(t, w.Release(names[1:2], archive))
	for _, n := range names[:2] {
		if _, err := w.ReadEntry(n.First); err != nil {
			t.Errorf("entry %d cannot be read any more: %v", n.First, err)
		}
	}
	if got, err := w.ReadEntry(1); err == nil && !bytes.Equal(got, want) {
		t.Error("the first entry is another one")
	}
}

// Two nodes have each other's folder as an archive. They do not both remove a file because the
// other one has it.
func TestTwoNodesReleaseTheSameFile(t *testing.T) {
	names, files := committedFiles(t)
	one, other := filepath.Join(t.TempDir(), "ledger"), filepath.Join(t.TempDir(), "ledger")
	copyFiles(t, one, files)
	copyFiles(t, other, files)
	first, last := names[:1], names[len(names)-1]
	disk := &hookedFS{FS: chunk.OS, path: filepath.Join(other, first[0].String())}
	a, b := resumed(t, one, last, chunk.Options{FS: disk}), resumed(t, other, last, chunk.Options{})
	disk.opened = func() {
		fixture.NoError(t, b.Release(first, one))
	}
	if err := a.Release(first, other); !errors.Is(err, chunk.ErrNotArchived) || disk.opened != nil {
		t.Errorf("the other one's copy went meanwhile: %v", err)
	}
	for _, w := range []*chunk.Writer{a, b} {
		if _, err := w.ReadEntry(1); err != nil {
			t.Errorf("the first entry is nowhere: %v", err)
		}
	}
	if got := readDir(t, one); len(got) != len(files) {
		t.Errorf("%d files are there, not %d", len(got), len(files))
	}
}

// Files of another ledger are replaced by files with other names, here or in an archive.
func TestAdoptForgetsFilesThatAreGone(t *testing.T) {
	names, files := committedFiles(t)
	last := names[len(names)-1]
	for _, inArchive := range []bool{false, true} {
		dir, archive := t.TempDir(), t.TempDir()
		const foreign = "ledger_13-34.committed"
		fixture.Write(t, filepath.Join(dir, foreign),
			fixture.File(t, fixture.Dir(t, "ccf-services", "recover_twice_log", "ledger", foreign)))
		w := resumed(t, dir, last, chunk.Options{})
		fixture.Check(t, os.Remove(filepath.Join(dir, foreign)))
		copyFiles(t, map[bool]string{false: dir, true: archive}[inArchive], files)
		fixture.Check(t, errors.Join(w.Adopt(last.Last), w.Rescan(archive)))
		for seqno := range last.Last {
			fixture.Must(w.ReadEntry(seqno + 1))(t)
		}
	}
}
