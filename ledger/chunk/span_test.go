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

func readSpan(name chunk.Name, file []byte, first uint64, limit uint32) (chunk.Span, error) {
	return chunk.ReadSpan(name, int64(len(file)), first, limit, func(at, n int64) ([]byte, error) {
		return file[at : at+n], nil
	})
}

// Spans give the runs that the reader of files on a disk gives.
func TestSpansAgreeWithRuns(t *testing.T) {
	names, files := committedFiles(t)
	dir := filepath.Join(t.TempDir(), "ledger")
	copyFiles(t, dir, files)
	for _, name := range names[:3] {
		file := files[name.String()]
		for first := name.First; first <= name.Last; first++ {
			for _, c := range [][2]int{{1, 1 << 20}, {3, 1 << 20}, {1000, 1}, {1000, 3000}} {
				limit, maxBytes := c[0], c[1]
				want, to, err := chunk.ReadRunFromFile(chunk.OS, dir, name, first,
					first+uint64(limit)-1, maxBytes)
				fixture.Check(t, err)
				span := fixture.Must(readSpan(name, file, first, uint32(limit)))(t)
				span = span.Cut(first, name.Last, maxBytes)
				at, n := span.Bytes()
				if span.Last() != to || !bytes.Equal(file[at:at+n], want) {
					t.Fatalf("%s from %d, %v: up to %d, want %d", name, first, c, span.Last(), to)
				}
				fixture.Check(t, span.Validate(want))
				fixture.Fails(t, span.Validate(want[1:]), chunk.ErrCorrupt)
			}
		}
	}
}

// A span lies inside its file, whatever that holds.
func FuzzReadSpan(f *testing.F) {
	f.Add(append(make([]byte, 40), 8, 0, 0, 0, 24, 0, 0, 0), uint8(1), uint8(0), uint8(2), 20)
	f.Add(append(make([]byte, 40), 24, 0, 0, 0, 8, 0, 0, 0), uint8(1), uint8(0), uint8(1), 1)
	f.Fuzz(func(t *testing.T, file []byte, last, first, limit uint8, maxBytes int) {
		name := chunk.Name{First: 1, Last: 1 + uint64(last), Committed: true}
		span, err := readSpan(name, file, 1+uint64(first), uint32(limit))
		if err != nil {
			return
		}
		for s := 1 + uint64(first); span.Has(s); s++ {
			run := span.Cut(s, name.Last, maxBytes)
			at, n := run.Bytes()
			if !run.Has(s) || run.Last() > name.Last || at < 8 || n < 8 || at+n > int64(len(file)) {
				t.Fatalf("entries %d to %d: %d bytes at %d", s, run.Last(), n, at)
			}
			_ = run.Validate(file[at : at+n])
		}
	})
}

func TestDiscard(t *testing.T) {
	names, files := committedFiles(t)
	dir := filepath.Join(t.TempDir(), "ledger")
	copyFiles(t, dir, files)
	newest := names[len(names)-1]
	w := resumed(t, dir, newest, chunk.Options{})
	path := filepath.Join(dir, names[0].String())

	isSameFile := func() error { return fixture.Err(os.Stat(path)) }
	fixture.Fails(t, w.Discard(names[0], isSameFile), chunk.ErrNotArchived)
	fixture.NoError(t, errors.Join(fixture.Err(w.ReadEntry(1)), isSameFile()), "the file stays")
	fixture.Equal(t, w.Lacks(1), false)

	fixture.Check(t, w.Discard(names[0], func() error { return nil }))
	fixture.Fails(t, fixture.Err(w.ReadEntry(1)), chunk.ErrNotFound)
	fixture.Equal(t, len(fixture.Must(os.ReadDir(dir))(t)), len(names)-1, "files")
	for seqno, want := range map[uint64]bool{
		1: true, names[0].Last: true, names[1].First: false, newest.Last + 1: false,
	} {
		fixture.Equal(t, w.Lacks(seqno), want, seqno)
	}
}
