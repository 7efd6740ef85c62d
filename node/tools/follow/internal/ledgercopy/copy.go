// Package ledgercopy stores a follower's copy of the ledger, with an index that proves to readers
// that the files are still what the follower verified.
package ledgercopy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sync/atomic"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/tools/follow/internal/ledgerdir"
	"concordat/node/tools/follow/internal/sourceplan"
	"concordat/node/tools/follow/macstore"
	"concordat/node/tools/follow/verified"
	"concordat/node/tools/recover/backup"
)

// Copy is the copy: the ledger files, and the index that proves them to readers.
type Copy struct {
	*runIndex
	Files *chunk.Writer // nil while the follower audits its own files
	// last is the newest entry in the files. It is not committed to them, because a later root may
	// show that it must be replaced.
	last    []byte
	fs      chunk.FS
	dir     string
	catalog *ledgerdir.Catalog // the files that the writer has forgotten
	// BackgroundErr is the error with which a file could not be completed, or was found changed.
	BackgroundErr atomic.Pointer[error]

	scratch []byte // of append; empty
}

// AsideFolder has the ledger files that were taken out of the copy, inside the follower's folder.
const AsideFolder = "aside"

// rewriteBytes is the size of one read and write of RewriteOpenFiles.
const rewriteBytes = 64 << 10

// Open opens the index of the ledger files in a folder, and drops what was written to it
// after a size. epoch is in the MAC of each record. onDiskFull reports whether to try a write
// again.
func Open(fs chunk.FS, dir string, macFiles macstore.Store, epoch string, size IndexSize,
	onDiskFull func(error) bool) (*Copy, error) {
	x, err := openIndex(fs, macFiles, epoch, size, onDiskFull)
	if err != nil {
		return nil, err
	}
	return &Copy{runIndex: x, fs: fs, dir: dir, catalog: ledgerdir.NewCatalog(dir)}, nil
}

// FindGap returns an error if a file before a head is missing.
func (s *Copy) FindGap(head ledger.Seqno) error {
	_, err := s.findLastSeqno(ledgerdir.RangeFrom(s.fs, head-1))
	if !errors.Is(err, chunk.ErrGap) {
		return nil
	}
	return fmt.Errorf("%w: %s", err, s.repairAdvice())
}

// OpenWriter opens the ledger files to continue after a head, which may be nil.
func (s *Copy) OpenWriter(head *verified.Signature) error {
	var last ledger.Seqno
	if head != nil {
		last = head.ID.Seqno
	}
	fs := ledgerdir.RangeFrom(s.fs, max(last, 1)-1)
	has, err := s.findLastSeqno(fs)
	if err == nil && has+1 < last {
		err = fmt.Errorf("%w: this follower verified up to %v, but %s ends with entry %d",
			chunk.ErrGap, head.ID, s.dir, has)
	}
	if err == nil {
		s.Files, err = chunk.Continue(s.dir, min(has, last), chunk.Options{FS: fs})
	}
	if errors.Is(err, chunk.ErrGap) {
		return fmt.Errorf("%w: %w: %s", sourceplan.ErrRefused, err, s.repairAdvice())
	} else if err != nil {
		return err
	}
	s.Files.OnDiskFull(s.onDiskFull)
	if has < last { // the follower died while it replaced that entry
		err = s.Files.Append(head.Entry)
	}
	if head != nil && err == nil {
		s.last, err = s.Files.ReadEntry(last)
	}
	if head != nil && err == nil {
		err = s.Files.Commit(last - 1) // the last run may have ended before it completed a file
	}
	return err
}

// ReopenHeadFile takes the final name from a file that ends with the head, as it may when later
// files are lost. The head must stay replaceable.
func (s *Copy) ReopenHeadFile(head ledger.Seqno) error {
	names, err := ledgerdir.Select(1, ledgerdir.OldestFirst,
		func(n chunk.Name) bool { return ledgerdir.IsFinal(n) && n.Last == head }, s.dir)
	if err != nil || len(names) == 0 {
		return err
	}
	open := chunk.Name{First: names[0].First}
	err = s.fs.Rename(filepath.Join(s.dir, names[0].String()), filepath.Join(s.dir, open.String()))
	if err != nil {
		return err
	}
	return s.fs.SyncDir(s.dir)
}

// RewriteOpenFiles writes the open files over themselves, durably. If a sync failed in an earlier
// run, their bytes may be only in the system's cache, where no later sync looks for them.
func (s *Copy) RewriteOpenFiles() error {
	names, err := ledgerdir.Select(ledgerdir.NamesPerPass, ledgerdir.OldestFirst,
		func(n chunk.Name) bool { return !n.Committed }, s.dir)
	for i := 0; i < len(names) && err == nil; i++ {
		err = s.rewriteFile(filepath.Join(s.dir, names[i].String()))
	}
	return err
}

func (s *Copy) rewriteFile(name string) error {
	file, err := s.fs.OpenWrite(name)
	if err != nil {
		return err
	}
	size, err := file.Size()
	block := make([]byte, rewriteBytes)
	for at := int64(0); at < size && err == nil; at += rewriteBytes {
		b := block[:min(size-at, rewriteBytes)]
		_, err = file.ReadAt(b, at)
		if err == nil {
			err = s.writeWithRetry(file, b, at)
		}
	}
	return errors.Join(err, file.Sync(), file.Close())
}

// findLastSeqno returns the last seqno of the files, and an error if one before the range of fs is
// missing.
func (s *Copy) findLastSeqno(fs ledgerdir.RangeFS) (ledger.Seqno, error) {
	has, err := ledgerdir.ContiguousEnd(s.dir, fs)
	if err != nil {
		return 0, err
	}
	d, err := chunk.DirOptions{FS: fs}.Open(s.dir)
	if err != nil {
		return 0, err
	}
	if d.First() > has+1 {
		return 0, fmt.Errorf("%w: %s lacks the file with entry %d", chunk.ErrGap, s.dir, has+1)
	}
	return max(has, d.Last()), nil
}

// AppendEntries writes verified entries. The first is the newest one in the files, if they have
// any.
func (s *Copy) AppendEntries(entries []ledger.Entry) error {
	head := &entries[len(entries)-1]
	if s.last != nil && bytes.Equal(s.last, entries[0].Raw) {
		entries = entries[1:]
	} else if s.last != nil {
		if err := s.Files.Truncate(entries[0].Seqno - 1); err != nil {
			return err
		}
	}
	size := 0
	for i := range entries {
		size += len(entries[i].Raw)
	}
	run := slices.Grow(s.scratch, size)
	if cap(run) <= backup.MaxResponse {
		s.scratch = run
	}
	for i := range entries {
		run = append(run, entries[i].Raw...)
	}
	if err := s.Files.Append(run); err != nil {
		return err
	}
	s.last = append(s.last[:0], head.Raw...)
	return nil
}

// OnFilesCompleted is called in the background, when files have got their final form.
func (s *Copy) OnFilesCompleted(err error) {
	s.catalog.AddNames(s.Files.TakeCompleted())
	if err != nil {
		s.BackgroundErr.Store(&err)
	}
}

// BackgroundError returns the error of the background, nil if it had none or s is nil.
func (s *Copy) BackgroundError() error {
	if s == nil {
		return nil
	}
	if err := s.BackgroundErr.Load(); err != nil {
		return *err
	}
	return nil
}

// readFromCatalog reads entries from a file that the writer does not know.
func (s *Copy) readFromCatalog(first, last ledger.Seqno,
	limit int) ([]byte, ledger.Seqno, error) {
	name, err := s.catalog.FindFile(first)
	if err != nil {
		return nil, 0, err
	}
	return chunk.ReadRunFromFile(s.fs, s.dir, name, first, last, limit)
}

// readEntries returns the bytes of the entries from first to last, if they are at most limit.
func (s *Copy) readEntries(first, last ledger.Seqno, limit int) (run []byte, err error) {
	for first <= last && len(run) <= limit {
		more, to, err := s.Files.ReadRun(first, last, limit-len(run))
		if errors.Is(err, chunk.ErrNotFound) {
			more, to, err = s.readFromCatalog(first, last, limit-len(run))
		}
		if err != nil {
			return nil, err
		}
		first = to + 1
		if run == nil {
			run = more
		} else {
			run = append(run, more...)
		}
	}
	return run, nil
}

// Close does nothing for a nil store, which an interrupted loss leaves.
func (s *Copy) Close() (err error) {
	if s == nil {
		return nil
	}
	if s.Files != nil {
		err = s.Files.Close()
	}
	return errors.Join(err, s.BackgroundError(), s.runIndex.close())
}

// SetAside takes everything after a seqno out of the ledger files of a follower's folder, and
// returns where it is now. A file that also has earlier entries is copied, and stays as an open
// one for chunk.Continue to cut. After an interruption the files still have no gap.
func SetAside(dir string, last ledger.Seqno) (string, error) {
	if err := os.MkdirAll(filepath.Join(dir, AsideFolder), 0o755); err != nil {
		return "", err
	}
	to, err := os.MkdirTemp(filepath.Join(dir, AsideFolder), fmt.Sprintf("after-%d-", last))
	if err != nil {
		return "", err
	}
	files := filepath.Join(dir, ledgerdir.Folder)
	for more := true; more; {
		names, err := ledgerdir.Select(ledgerdir.NamesPerPass, ledgerdir.NewestFirst,
			func(n chunk.Name) bool { return n.Last == 0 || n.Last > last }, files)
		for i := 0; i < len(names) && err == nil; i++ {
			err = moveAside(dir, to, names[i], last)
		}
		if err != nil {
			return "", err
		}
		more = len(names) == ledgerdir.NamesPerPass && names[ledgerdir.NamesPerPass-1].First > last
	}
	return to, errors.Join(chunk.OS.SyncDir(to), chunk.OS.SyncDir(files))
}

func moveAside(dir, to string, n chunk.Name, last ledger.Seqno) error {
	from := filepath.Join(dir, ledgerdir.Folder, n.String())
	if n.First > last {
		return os.Rename(from, filepath.Join(to, n.String()))
	}
	name := path.Join(AsideFolder, filepath.Base(to), n.String())
	if err := backup.Dir(dir).Put(context.Background(), name, from); err != nil {
		return err
	}
	return os.Rename(from, filepath.Join(dir, ledgerdir.Folder,
		chunk.Name{First: n.First}.String()))
}
