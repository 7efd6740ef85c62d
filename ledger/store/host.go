package store

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"

	"github.com/cockroachdb/pebble/v2/vfs"

	"concordat/ledger/base/foreign"
)

// hostFS is the untrusted disk. It has only the methods that the spill needs, so that a test can
// easily play a hostile or broken one.
type hostFS interface {
	create(name string) (hostFile, error)
	open(name string) (hostFile, error)
	remove(name string) error
}

type hostFile interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
}

type hostDir struct {
	dir  string
	lock io.Closer
}

// spillName matches Pebble's names of tables.
var spillName = regexp.MustCompile(`^[0-9]{6,}\.sst$`)

// lockName keeps two processes from using one directory by mistake.
const lockName = "LOCK"

// openDir takes over a directory and empties it.
func openDir(dir string) (*hostDir, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if _, err := listSpillFiles(dir); err != nil {
		return nil, err // before a lock is made in somebody else's directory
	}
	lock, err := vfs.Default.Lock(filepath.Join(dir, lockName))
	if err != nil {
		return nil, fmt.Errorf("%s is in use by another node: %w", dir, err)
	}
	h := &hostDir{dir: dir, lock: lock}
	names, err := listSpillFiles(dir) // the node that had the lock may have written until now
	for _, name := range names {
		err = errors.Join(err, h.remove(name))
	}
	if err != nil {
		return nil, errors.Join(err, h.close())
	}
	return h, nil
}

// listSpillFiles returns the spill files of a directory that must hold nothing else.
func listSpillFiles(dir string) (names []string, err error) {
	entries, err := foreign.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if e.Name() == lockName {
			continue
		}
		if !spillName.MatchString(e.Name()) || !e.Type().IsRegular() {
			return nil, fmt.Errorf("%s holds %q, which is no spill file: choose an empty directory, which is emptied at each start", dir, e.Name())
		}
		names = append(names, e.Name())
	}
	return names, nil
}

func (h *hostDir) create(name string) (hostFile, error) {
	return os.OpenFile(filepath.Join(h.dir, name), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
}

func (h *hostDir) open(name string) (hostFile, error) { return os.Open(filepath.Join(h.dir, name)) }
func (h *hostDir) remove(name string) error {
	return os.Remove(filepath.Join(h.dir, name))
}
func (h *hostDir) close() error { return h.lock.Close() }
