// Package snapshots makes, fetches, finds, serves and prunes a node's snapshot files.
//
// Only the primary makes snapshots, at signature transactions that consensus chooses. It pins the
// state there and writes it on a separate goroutine. Then it proves the snapshot by a transaction
// with the snapshot's digest as claims digest. The file gets its final name when it has the receipt
// of that transaction and is on the disk.
//
// A Scheduler requests snapshots by time, and fetches copies on a backup. A Pruner removes old
// snapshots, and ledger files that an archive has.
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
)

// ErrNotFound is returned for a file that does not exist or must not be served.
var ErrNotFound = errors.New("there is no such file")

// Files is a directory of snapshots. It need not exist before the first one is written.
type Files struct {
	Dir string
	FS  chunk.FS // nil: the operating system's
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
	return openFile(f.fileSystem(), f.filePath(name))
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
	files *Files
	name  snapshot.Name
	file  chunk.File
	size  int64
}

// createPending writes the entry of a snapshot to a new file. It never overwrites a file.
func (f *Files) createPending(name snapshot.Name, entry []byte) (*pendingFile, error) {
	fs := f.fileSystem()
	if err := fs.MkdirAll(f.Dir); err != nil {
		return nil, err
	}
	name.Committed = false
	file, err := fs.Create(f.filePath(name.String()))
	if err != nil {
		return nil, err
	}
	u := &pendingFile{files: f, name: name, file: file}
	if err := u.append(entry); err != nil {
		return nil, errors.Join(err, u.abort())
	}
	return u, nil
}

// writePiece is how many bytes are written at once. syncPiece is how many may wait for the disk.
// The ledger's writes have to wait for them, too, so there must not be many.
const (
	writePiece = 1 << 20
	syncPiece  = 8 << 20
)

func (f *pendingFile) append(b []byte) error {
	p, behind := newPacer(), 0
	for piece := range slices.Chunk(b, writePiece) {
		if _, err := f.file.WriteAt(piece, f.size); err != nil {
			return err
		}
		f.size += int64(len(piece))
		if behind += len(piece); behind >= syncPiece {
			behind = 0
			if err := f.file.Sync(); err != nil {
				return err
			}
		}
		p.throttle()
	}
	return nil
}

// commit adds the receipt, and gives the file its final name once everything is on the disk.
func (f *pendingFile) commit(receipt []byte) (snapshot.Name, error) {
	err := f.append(receipt)
	if err == nil {
		err = f.file.Sync()
	}
	if err != nil {
		return f.name, errors.Join(err, f.abort())
	}
	if err := f.file.Close(); err != nil {
		return f.name, errors.Join(err, f.remove())
	}
	final := f.name
	final.Committed = true
	if file, err := f.files.fileSystem().Open(f.files.filePath(final.String())); err == nil {
		return final, errors.Join(fmt.Errorf("%s is there already", final),
			file.Close(), f.remove())
	}
	if err := f.files.fileSystem().Rename(f.files.filePath(f.name.String()),
		f.files.filePath(final.String())); err != nil {
		return final, errors.Join(err, f.remove())
	}
	return final, f.files.fileSystem().SyncDir(f.files.Dir)
}

// abort removes the file.
func (f *pendingFile) abort() error { return errors.Join(f.file.Close(), f.remove()) }

func (f *pendingFile) remove() error {
	return f.files.fileSystem().Remove(f.files.filePath(f.name.String()))
}
