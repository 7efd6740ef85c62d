package snapshots

import (
	"fmt"
	"path/filepath"
	"syscall"

	"concordat/ledger/chunk"
)

var errReserve = fmt.Errorf("%w beyond ledger.free_space_reserve", syscall.ENOSPC)

// reserveStep is how much is written after one check of the free space.
const reserveStep = 1 << 20

// KeepReserve returns a file system whose files grow only while hasFreeSpace allows it. A
// snapshot may be far larger than the reserve, and its disk is mostly that of the ledger.
func KeepReserve(fs chunk.FS, hasFreeSpace func(dir string, bytes int64) bool) chunk.FS {
	return reserveFS{fs, hasFreeSpace}
}

type reserveFS struct {
	chunk.FS
	hasFreeSpace func(dir string, bytes int64) bool
}

// Create implements chunk.FS.
func (r reserveFS) Create(path string) (chunk.File, error) {
	return r.limitGrowth(r.FS.Create, path)
}

// OpenWrite implements chunk.FS.
func (r reserveFS) OpenWrite(path string) (chunk.File, error) {
	return r.limitGrowth(r.FS.OpenWrite, path)
}

func (r reserveFS) limitGrowth(open func(string) (chunk.File, error),
	path string) (chunk.File, error) {
	file, err := open(path)
	if err != nil {
		return nil, err
	}
	return &reserveFile{File: file, fs: r, dir: filepath.Dir(path)}, nil
}

type reserveFile struct {
	chunk.File
	fs      reserveFS
	dir     string
	allowed int64 // the size up to which it may grow without another check
}

// WriteAt implements chunk.File.
func (f *reserveFile) WriteAt(b []byte, at int64) (int, error) {
	if size := int64(len(b)); at+size > f.allowed {
		if !f.fs.hasFreeSpace(f.dir, max(size, reserveStep)) {
			return 0, errReserve
		}
		f.allowed = at + max(size, reserveStep)
	}
	return f.File.WriteAt(b, at)
}
