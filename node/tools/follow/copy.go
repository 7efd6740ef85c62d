package follow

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
	"concordat/node/tools/recover/backup"
)

// ledgerCopy is the copy: the ledger files, and the index that proves them to readers.
type ledgerCopy struct {
	*runIndex
	files *chunk.Writer // nil while the follower audits its own files
	// last is the newest entry in the files. It is not committed to them, because a later root may
	// show that it must be replaced.
	last    []byte
	fs      chunk.FS
	dir     string
	catalog fileCatalog // the files that the writer has forgotten
	// backgroundErr is the error with which a file could not be completed, or was found changed.
	backgroundErr atomic.Pointer[error]

	scratch []byte // of append; empty
}

// openWriter opens the ledger files to continue after a head, which may be nil.
func (s *ledgerCopy) openWriter(head *Signature) error {
	var last ledger.Seqno
	if head != nil {
		last = head.ID.Seqno
	}
	fs := rangeFrom(s.fs, max(last, 1)-1)
	has, err := s.findLastSeqno(fs)
	if err == nil && has+1 < last {
		err = fmt.Errorf("%w: this follower verified up to %v, but %s ends with entry %d",
			chunk.ErrGap, head.ID, s.dir, has)
	}
	if err == nil {
		s.files, err = chunk.Continue(s.dir, min(has, last), chunk.Options{FS: fs})
	}
	if errors.Is(err, chunk.ErrGap) {
		return fmt.Errorf("%w: %w: %s", ErrRefused, err, s.repairAdvice())
	} else if err != nil {
		return err
	}
	s.files.OnDiskFull(s.onDiskFull)
	if has < last { // the follower died while it replaced that entry
		err = s.files.Append(head.Entry)
	}
	if head != nil && err == nil {
		s.last, err = s.files.ReadEntry(last)
	}
	if head != nil && err == nil {
		err = s.files.Commit(last - 1) // the last run may have ended before it completed a file
	}
	return err
}

// reopenHeadFile takes the final name from a file that ends with the head, as it may when later
// files are lost. The head must stay replaceable.
func (s *ledgerCopy) reopenHeadFile(head ledger.Seqno) error {
	names, err := selectChunks(1, oldestFirst,
		func(n chunk.Name) bool { return isFinal(n) && n.Last == head }, s.dir)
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

// rewriteOpenFiles writes the open files over themselves, durably. If a sync failed in an earlier
// run, their bytes may be only in the system's cache, where no later sync looks for them.
func (s *ledgerCopy) rewriteOpenFiles() error {
	names, err := selectChunks(namesPerPass, oldestFirst,
		func(n chunk.Name) bool { return !n.Committed }, s.dir)
	for i := 0; i < len(names) && err == nil; i++ {
		err = s.rewriteFile(filepath.Join(s.dir, names[i].String()))
	}
	return err
}

func (s *ledgerCopy) rewriteFile(name string) error {
	file, err := s.fs.OpenWrite(name)
	if err != nil {
		return err
	}
	size, err := file.Size()
	block := make([]byte, blockBytes)
	for at := int64(0); at < size && err == nil; at += blockBytes {
		b := block[:min(size-at, blockBytes)]
		_, err = file.ReadAt(b, at)
		if err == nil {
			err = s.writeWithRetry(file, b, at)
		}
	}
	return errors.Join(err, file.Sync(), file.Close())
}

// findLastSeqno returns the last seqno of the files, and an error if one before the range of fs is
// missing.
func (s *ledgerCopy) findLastSeqno(fs rangeFS) (ledger.Seqno, error) {
	has, err := contiguousEnd(s.dir, fs)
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

// appendEntries writes verified entries. The first is the newest one in the files, if they have
// any.
func (s *ledgerCopy) appendEntries(entries []ledger.Entry) error {
	head := &entries[len(entries)-1]
	if s.last != nil && bytes.Equal(s.last, entries[0].Raw) {
		entries = entries[1:]
	} else if s.last != nil {
		if err := s.files.Truncate(entries[0].Seqno - 1); err != nil {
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
	if err := s.files.Append(run); err != nil {
		return err
	}
	s.last = append(s.last[:0], head.Raw...)
	return nil
}

// onFilesCompleted is called in the background, when files have got their final form.
func (s *ledgerCopy) onFilesCompleted(err error) {
	s.catalog.addNames(s.files.TakeCompleted())
	if err != nil {
		s.backgroundErr.Store(&err)
	}
}

// backgroundError returns the error of the background, nil if it had none or s is nil.
func (s *ledgerCopy) backgroundError() error {
	if s == nil {
		return nil
	}
	if err := s.backgroundErr.Load(); err != nil {
		return *err
	}
	return nil
}

// readFromCatalog reads entries from a file that the writer does not know.
func (s *ledgerCopy) readFromCatalog(first, last ledger.Seqno,
	limit int) ([]byte, ledger.Seqno, error) {
	name, err := s.catalog.findFile(first)
	if err != nil {
		return nil, 0, err
	}
	return chunk.ReadRunFromFile(s.fs, s.dir, name, first, last, limit)
}

// readEntries returns the bytes of the entries from first to last, if they are at most limit.
func (s *ledgerCopy) readEntries(first, last ledger.Seqno, limit int) (run []byte, err error) {
	for first <= last && len(run) <= limit {
		more, to, err := s.files.ReadRun(first, last, limit-len(run))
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

// close does nothing for a nil store, which an interrupted loss leaves.
func (s *ledgerCopy) close() (err error) {
	if s == nil {
		return nil
	}
	if s.files != nil {
		err = s.files.Close()
	}
	return errors.Join(err, s.backgroundError(), s.runIndex.close())
}

// setAside takes everything after a seqno out of the ledger files of a follower's folder, and
// returns where it is now. A file that also has earlier entries is copied, and stays as an open
// one for chunk.Continue to cut. After an interruption the files still have no gap.
func setAside(dir string, last ledger.Seqno) (string, error) {
	if err := os.MkdirAll(filepath.Join(dir, asideFolder), 0o755); err != nil {
		return "", err
	}
	to, err := os.MkdirTemp(filepath.Join(dir, asideFolder), fmt.Sprintf("after-%d-", last))
	if err != nil {
		return "", err
	}
	files := filepath.Join(dir, ledgerFolder)
	for more := true; more; {
		names, err := selectChunks(namesPerPass, newestFirst,
			func(n chunk.Name) bool { return n.Last == 0 || n.Last > last }, files)
		for i := 0; i < len(names) && err == nil; i++ {
			err = moveAside(dir, to, names[i], last)
		}
		if err != nil {
			return "", err
		}
		more = len(names) == namesPerPass && names[namesPerPass-1].First > last
	}
	return to, errors.Join(chunk.OS.SyncDir(to), chunk.OS.SyncDir(files))
}

func moveAside(dir, to string, n chunk.Name, last ledger.Seqno) error {
	from := filepath.Join(dir, ledgerFolder, n.String())
	if n.First > last {
		return os.Rename(from, filepath.Join(to, n.String()))
	}
	name := path.Join(asideFolder, filepath.Base(to), n.String())
	if err := backup.Dir(dir).Put(context.Background(), name, from); err != nil {
		return err
	}
	return os.Rename(from, filepath.Join(dir, ledgerFolder, chunk.Name{First: n.First}.String()))
}
