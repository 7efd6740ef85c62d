package chunk

import (
	"errors"
	"io"
	"os"
	"syscall"
	"time"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/foreign"
)

// Source is the part of a file system that reading needs.
type Source interface {
	Open(name string) (File, error)
	// List returns the names in a directory.
	List(dir string) ([]string, error)
}

// FS is the part of a file system that a Writer needs. OS is the real one. Tests use others that
// fail or lose unsynced writes.
type FS interface {
	Source
	MkdirAll(dir string) error
	// Create makes a new empty file. It fails if the name exists.
	Create(name string) (File, error)
	// OpenWrite opens an existing file for reading and writing.
	OpenWrite(name string) (File, error)
	Rename(from, to string) error
	Remove(name string) error
	// SyncDir makes created, renamed and removed names durable.
	SyncDir(dir string) error
}

// File is an open chunk file. Writing past the end leaves zeros between.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Size() (int64, error)
	Truncate(size int64) error
	// Sync makes the content durable. An error is final: the content of the disk is then unknown,
	// and a second try proves nothing.
	Sync() error
}

// OS is the operating system's file system.
var OS FS = osFS{}

// Everybody on the machine may read ledger files, so that auditors can, as with CCF.
const (
	filePerm = 0o644
	dirPerm  = 0o755
)

type osFS struct{}

// Open opens regular files only, because opening a pipe would wait for ever.
func (osFS) Open(name string) (File, error) {
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return nil, &os.PathError{Op: "open", Path: name, Err: errors.New("this is no file")}
	}
	return wrapOSFile(os.Open(name))
}

func (osFS) Create(name string) (f File, err error) {
	err = awaitDescriptor(func() error {
		f, err = wrapOSFile(os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, filePerm))
		return err
	})
	return f, err
}

// awaitDescriptor repeats a step for some seconds while the process has no descriptor left. That
// passes, whereas a writer stops for good.
func awaitDescriptor(step func() error) (err error) {
	const attempts, delay = 200, 25 * time.Millisecond
	for range attempts {
		if err = step(); !errors.Is(err, syscall.EMFILE) && !errors.Is(err, syscall.ENFILE) {
			break
		}
		time.Sleep(delay)
	}
	return err
}

func (osFS) OpenWrite(name string) (File, error) {
	return wrapOSFile(os.OpenFile(name, os.O_RDWR, 0))
}

func (osFS) MkdirAll(dir string) error    { return os.MkdirAll(dir, dirPerm) }
func (osFS) Rename(from, to string) error { return os.Rename(from, to) }
func (osFS) Remove(name string) error     { return os.Remove(name) }

func (osFS) List(dir string) ([]string, error) {
	entries, err := foreign.ReadDir(dir)
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names, err
}

func (osFS) SyncDir(dir string) error {
	return awaitDescriptor(func() error { return atomicfile.SyncDir(dir) })
}

// osFile is an *os.File that syncs only data where the system can do that.
type osFile struct{ *os.File }

func wrapOSFile(f *os.File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

func (f osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (f osFile) Sync() error { return syncData(f.File) }
