// Package snapshots makes, fetches, finds, serves and prunes a node's snapshot files.
//
// The primary makes snapshots at signature transactions that consensus chooses. It pins the state
// there and writes it on a separate goroutine. Then it proves the snapshot by a transaction with
// the snapshot's digest as claims digest. The file gets its final name when it has the receipt of
// that transaction and is on the disk. A backup then writes the same file from its own state.
//
// A Scheduler requests snapshots by the ledger's growth and by time, and gets a backup its copies.
// A Pruner removes old snapshots, and ledger files that an archive has.
//
// The folders are not trusted. So each reader of a snapshot must check it (package
// ledger/snapshot).
package snapshots

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
	"concordat/ledger/store"
)

// ErrNotFound is returned for a file that does not exist or must not be served.
var ErrNotFound = errors.New("there is no such file")

// Files is a directory of snapshots. It need not exist before the first one is written.
type Files struct {
	Dir string
	FS  chunk.FS // nil: the operating system's
	// Downloads, if set, learns which of the files that Open returns are being read.
	Downloads *Downloads
}

func (f *Files) fileSystem() chunk.FS {
	if f.FS == nil {
		return chunk.OS
	}
	return f.FS
}

func (f *Files) filePath(name string) string { return filepath.Join(f.Dir, name) }

// Newest returns the committed snapshot with the highest seqno, if that is after the given one.
// Empty files and other names do not count.
func (f *Files) Newest(after ledger.Seqno) (best snapshot.Name, ok bool, err error) {
	names, err := f.fileSystem().List(f.Dir)
	if errors.Is(err, os.ErrNotExist) {
		return best, false, nil
	}
	if err != nil {
		return best, false, fmt.Errorf("snapshots.directory: %w", err)
	}
	for _, s := range names {
		n, is := snapshot.ParseName(s)
		if !is || !n.Committed || n.Seqno <= after || n.String() != s || ok && !isNewer(n, best) {
			continue
		}
		if f.isServable(s) {
			best, ok = n, true
		}
	}
	return best, ok, nil
}

func isNewer(a, b snapshot.Name) bool {
	return a.Seqno > b.Seqno || a.Seqno == b.Seqno && a.Evidence > b.Evidence
}

// isServable reports whether a file can be served.
func (f *Files) isServable(name string) bool {
	file, err := f.Open(name)
	return err == nil && file.Close() == nil
}

// Open opens a committed snapshot by its name, which may come from a client.
func (f *Files) Open(name string) (*File, error) {
	n, ok := snapshot.ParseName(name)
	if !ok || !n.Committed || n.String() != name {
		return nil, ErrNotFound
	}
	file, err := openFile(f.fileSystem(), f.filePath(name))
	if err == nil && f.Downloads != nil {
		file.ReaderAt = &trackedFile{file.ReaderAt, f.Downloads, name, file.Size}
	}
	return file, err
}

// File is an open file whose content no longer changes.
type File struct {
	io.ReaderAt
	io.Closer
	Size int64
}

func openFile(fs chunk.Source, path string) (*File, error) {
	file, err := fs.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, ErrNotFound
	}
	if err != nil {
		return nil, err
	}
	size, err := file.Size()
	if err == nil && size == 0 {
		err = ErrNotFound // an unfinished copy, or left by a crash: CCF ignores it, too
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &File{file, file, size}, nil
}

// OpenChunk opens a committed chunk by its name, which may come from a client.
func (c *Chunks) OpenChunk(name string) (*File, error) {
	n, ok := chunk.ParseName(name)
	if !ok || !n.Committed || n.Recovery || n.Ignored || n.String() != name {
		return nil, ErrNotFound
	}
	for _, dir := range slices.Concat(c.dirs, c.Archives) {
		file, err := openFile(chunk.OS, filepath.Join(dir, name))
		if !errors.Is(err, ErrNotFound) {
			return file, err
		}
	}
	return nil, ErrNotFound
}

// ChunkOf returns the name of the committed chunk that has a seqno.
func (c *Chunks) ChunkOf(seqno ledger.Seqno) (string, error) {
	for _, dir := range slices.Concat(c.dirs, c.Archives) {
		names, err := c.listChunks(dir)
		if err != nil {
			return "", err
		}
		for _, n := range names {
			if n.Committed && !n.Recovery && n.First <= seqno && seqno <= n.Last {
				return n.String(), nil
			}
		}
	}
	return "", ErrNotFound
}

// pendingFile is a snapshot file that does not have its final name yet. It ends with commit, which
// syncs and renames it, or with abort, which removes it. So a file with a final name is complete.
type pendingFile struct {
	files    *Files
	path     string
	file     chunk.File
	size     int64
	unsynced int
}

// createPending makes an empty file with an unfinished name. If there is one, a node left it when
// it ended, and it is replaced.
func (f *Files) createPending(name snapshot.Name) (*pendingFile, error) {
	fs := f.fileSystem()
	if err := fs.MkdirAll(f.Dir); err != nil {
		return nil, err
	}
	f.removeUnfinished(name.Seqno)
	name.Committed = false
	path := f.filePath(name.String())
	_ = fs.Remove(path) // if that fails, Create returns an error
	file, err := fs.Create(path)
	if err != nil {
		return nil, err
	}
	return &pendingFile{files: f, path: path, file: file}, nil
}

// resumePending opens the unfinished file that an earlier transfer has left, or else makes an empty
// one. It keeps only bytes of the entry, because each node adds a receipt of its own.
func (f *Files) resumePending(name snapshot.Name, maxSize int64) (*pendingFile, error) {
	name.Committed = false
	path := f.filePath(name.String())
	file, err := f.fileSystem().OpenWrite(path)
	if err != nil {
		return f.createPending(name)
	}
	size, err := snapshot.EntryBytesIn(file)
	if err == nil && size <= maxSize && file.Truncate(size) == nil {
		return &pendingFile{files: f, path: path, file: file, size: size}, nil
	}
	_ = file.Close() // its content is of no use
	return f.createPending(name)
}

// removeUnfinished removes the unfinished snapshots before a seqno. A node that ends while it makes
// or fetches one leaves it, with up to the size of the state. If one is still being written, it
// fails in favour of the newer one.
func (f *Files) removeUnfinished(before ledger.Seqno) {
	names, _ := f.fileSystem().List(f.Dir) // they only take space
	for _, s := range names {
		if n, ok := snapshot.ParseName(s); ok && !n.Committed && n.Seqno < before {
			_ = f.fileSystem().Remove(f.filePath(s))
		}
	}
}

// syncPiece is how many bytes may wait for the disk. The ledger's writes have to wait for them,
// too, so there must not be many.
const syncPiece = 8 << 20

// Write implements io.Writer.
func (f *pendingFile) Write(b []byte) (int, error) {
	n, err := f.file.WriteAt(b, f.size)
	f.size += int64(n)
	if f.unsynced += n; err == nil && f.unsynced >= syncPiece {
		f.unsynced, err = 0, f.file.Sync()
	}
	return n, err
}

// commit adds the receipt, and gives the file its final name once everything is on the disk. It
// never overwrites a file.
func (f *pendingFile) commit(name snapshot.Name, receipt []byte) error {
	_, err := f.Write(receipt)
	if err == nil {
		err = f.file.Sync()
	}
	if err != nil {
		return errors.Join(err, f.abort())
	}
	if err := f.file.Close(); err != nil {
		return errors.Join(err, f.remove())
	}
	fs, final := f.files.fileSystem(), f.files.filePath(name.String())
	if file, err := fs.Open(final); err == nil {
		return errors.Join(fmt.Errorf("%s is there already", name), file.Close(), f.remove())
	}
	if err := fs.Rename(f.path, final); err != nil {
		return errors.Join(err, f.remove())
	}
	return fs.SyncDir(f.files.Dir)
}

// abort removes the file.
func (f *pendingFile) abort() error { return errors.Join(f.file.Close(), f.remove()) }

func (f *pendingFile) remove() error { return f.files.fileSystem().Remove(f.path) }

// scratchFile is the sealed file in which a large state is sorted. It loses its name at once, so
// that the system frees its space even if the node is killed.
type scratchFile struct {
	files *Files
	path  string
	file  chunk.File // nil unless it was needed
}

func (s *scratchFile) create() (snapshot.Scratch, error) {
	fs := s.files.fileSystem()
	if err := fs.MkdirAll(s.files.Dir); err != nil {
		return nil, err
	}
	file, err := fs.Create(s.path)
	if err != nil {
		return nil, err
	}
	s.file = file
	_ = fs.Remove(s.path) // some file systems remove only closed files
	return store.NewScratch(s.path, file)
}

func (s *scratchFile) close() {
	if s.file != nil {
		_ = s.file.Close() // its content is not needed any more
		_ = s.files.fileSystem().Remove(s.path)
	}
}
