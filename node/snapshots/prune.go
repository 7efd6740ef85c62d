package snapshots

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
)

// Pruner removes the snapshots and ledger files that exceed a node's retention limits. It removes
// nothing without proof: a snapshot only if a newer one is whole and was made by this service, and
// a ledger file only if another folder has the same bytes. One goroutine calls Prune.
type Pruner struct {
	Snapshots string  // the folder
	MaxSnaps  *uint64 // nil for all
	Ledger    string
	MaxChunks *uint64
	Archives  []string // folders that may have copies of ledger files
	// Good returns an error unless a snapshot is whole and was made by the service.
	Good func(path string) error
	// Release removes ledger files, and makes the node read their entries from the archives.
	Release func(files []chunk.Name, archives ...string) error
	Log     *slog.Logger

	good string          // the last snapshot that was found good
	said map[string]bool // what the log has already
}

// maxRelease bounds the ledger files of one call of Clean, because each is read twice.
const maxRelease = 100

// Prune removes the files beyond the numbers to keep, oldest first.
func (f *Pruner) Prune(ctx context.Context) {
	paths, err := Find([]string{f.Snapshots}, 0)
	if err != nil {
		f.warn("snapshots.directory", err)
	}
	if len(paths) == 0 || !f.needed(len(paths)) {
		return
	}
	if !f.proven(paths[0]) { // the others, and the ledger after them, may be needed
		return
	}
	if f.MaxSnaps != nil && *f.MaxSnaps > 0 && uint64(len(paths)) > *f.MaxSnaps {
		f.removeSnapshots(paths[*f.MaxSnaps:])
	}
	newest, _ := snapshot.ParseName(filepath.Base(paths[0]))
	if files := f.spare(ctx, newest.Seqno); len(files) > 0 {
		f.release(files)
	}
}

// needed reports whether there is anything to remove. Without it a snapshot would be read for
// nothing.
func (f *Pruner) needed(snaps int) bool {
	return f.MaxSnaps != nil && uint64(snaps) > *f.MaxSnaps ||
		f.MaxChunks != nil && uint64(len(f.chunks())) > *f.MaxChunks
}

func (f *Pruner) warn(what string, err error) {
	if f.said == nil {
		f.said = map[string]bool{}
	}
	if !f.said[what] {
		f.said[what] = true
		f.Log.Warn("old files stay", "file", what, "because", err)
	}
}

func (f *Pruner) proven(path string) bool {
	if f.good == path {
		return true
	}
	if err := f.Good(path); err != nil {
		f.warn(path, err)
		return false
	}
	f.good = path
	return true
}

func (f *Pruner) removeSnapshots(paths []string) {
	for _, path := range paths {
		if err := os.Remove(path); err != nil {
			f.warn(path, err)
			continue
		}
		f.Log.Info("an old snapshot is removed", "file", path)
	}
}

// chunks returns the committed ledger files, oldest first.
func (f *Pruner) chunks() (list []chunk.Name) {
	names, err := chunk.OS.List(f.Ledger)
	if err != nil {
		f.warn(f.Ledger, err)
	}
	for _, s := range names {
		if n, ok := chunk.ParseName(s); ok && n.Committed && !n.Recovery &&
			!n.Ignored && n.String() == s {
			list = append(list, n)
		}
	}
	slices.SortFunc(list, func(a, b chunk.Name) int { return cmp.Compare(a.First, b.First) })
	return list
}

// spare returns the oldest ledger files beyond the number to keep. It returns only files that end
// before the newest snapshot and that an archive has.
func (f *Pruner) spare(ctx context.Context, newest ledger.Seqno) (files []chunk.Name) {
	if f.MaxChunks == nil {
		return nil
	}
	all := f.chunks()
	if uint64(len(all)) <= *f.MaxChunks {
		return nil
	}
	var without error // the first file without a copy: one line in the log is enough
	for _, n := range all[:uint64(len(all))-*f.MaxChunks] {
		if n.Last >= newest || len(files) == maxRelease || ctx.Err() != nil {
			break
		}
		if err := f.copied(n.String()); err != nil {
			without = cmp.Or(without, fmt.Errorf("%s: %w", n, err))
			continue
		}
		files = append(files, n)
	}
	if without != nil {
		f.warn(f.Ledger, without)
	}
	return files
}

func (f *Pruner) release(files []chunk.Name) {
	var there []string
	for _, dir := range f.Archives {
		if _, err := os.Stat(dir); err == nil {
			there = append(there, dir)
		}
	}
	if err := f.Release(files, there...); err != nil {
		f.warn(f.Ledger, err)
		return
	}
	f.Log.Info("ledger files are removed that a read-only directory has", "from", files[0].String(),
		"to", files[len(files)-1].String(), "files", len(files))
}

var errNoCopy = errors.New("none of ledger.read_only_directories has the same file")

// copied finds a file with the same bytes in an archive.
func (f *Pruner) copied(name string) error {
	here, err := os.Stat(f.Ledger)
	if err != nil {
		return err
	}
	err = errNoCopy
	for _, dir := range f.Archives {
		there, bad := os.Stat(dir)
		if bad != nil || os.SameFile(here, there) { // another name of the same folder is not a copy
			continue
		}
		if bad = compareFiles(filepath.Join(f.Ledger, name), filepath.Join(dir, name)); bad == nil {
			bad = syncFile(dir)
		}
		if bad == nil {
			return nil
		}
		if !errors.Is(bad, os.ErrNotExist) {
			err = bad
		}
	}
	return err
}

// compareFiles compares a file with its copy. The copy must be on the disk, because it will soon be
// the only one.
func compareFiles(path, other string) error {
	if info, err := os.Lstat(other); err != nil || !info.Mode().IsRegular() {
		return errors.Join(err, errNoCopy)
	}
	a, err := os.Open(path)
	if err != nil {
		return err
	}
	defer a.Close()
	b, err := os.Open(other)
	if err != nil {
		return err
	}
	defer b.Close()
	if err := compareReaders(a, b, other); err != nil {
		return err
	}
	return syncFile(other)
}

// syncFile waits until a file or a folder is on the disk. A read-only file system has nothing to
// write, and may return an error that says so.
func syncFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Sync(); err != nil && !errors.Is(err, syscall.EINVAL) &&
		!errors.Is(err, syscall.EROFS) {
		return err
	}
	return nil
}

// compareReaders compares two files to their ends.
func compareReaders(a, b io.Reader, name string) error {
	const piece = 256 << 10
	x, y := make([]byte, piece), make([]byte, piece)
	for {
		n, errA := io.ReadFull(a, x)
		m, errB := io.ReadFull(b, y)
		if n != m || string(x[:n]) != string(y[:m]) {
			return fmt.Errorf("%s has other bytes", name)
		}
		endA, endB := isEOF(errA), isEOF(errB)
		switch {
		case endA && endB:
			return nil
		case errA != nil && !endA || errB != nil && !endB:
			return errors.Join(errA, errB)
		case endA != endB:
			return fmt.Errorf("%s has another length", name)
		}
	}
}

func isEOF(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) }
