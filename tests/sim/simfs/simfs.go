// Package simfs is a file system in memory for the simulators. It loses unsynced data, fails when
// the test says so, and can be full.
//
// It is one node's disk, used from one goroutine. It implements chunk.FS.
package simfs

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"concordat/ledger/chunk"
)

// Errors of a disk that fails or is full.
var (
	ErrDisk = errors.New("simulated disk error")
	ErrFull = errors.New("simulated full disk")
)

// FS is a file system in memory. Names and contents only survive a loss of power once they are
// synced. Unsynced ones may survive in part.
type FS struct {
	names, durable map[string]*inode
	unsynced       []func(map[string]*inode) // changes of names since the last SyncDir
	// FailIn counts the operations until one fails; negative for never.
	FailIn int
	// FailSync makes the next Sync of a file fail.
	FailSync bool
	// FreeSpace is the free space in bytes; negative for no limit.
	FreeSpace int64
	// Ops and Syncs count operations and syncs of files.
	Ops, Syncs int

	dirty, fresh map[*inode]bool // with unsynced content; with a name that is not durable
}

// inode is a file. Its durable bytes can differ from its data only from dirty on.
type inode struct {
	data, durable []byte
	dirty         int
}

// New returns an empty file system on a disk without faults.
func New() *FS {
	return &FS{
		names: map[string]*inode{}, durable: map[string]*inode{}, FailIn: -1, FreeSpace: -1,
		dirty: map[*inode]bool{}, fresh: map[*inode]bool{},
	}
}

// IsDurable reports whether a loss of power would lose nothing.
func (m *FS) IsDurable() bool { return len(m.dirty) == 0 && len(m.fresh) == 0 }

func (m *FS) countOperation() error {
	m.Ops++
	if m.FailIn > 0 {
		m.FailIn--
	}
	if m.FailIn == 0 {
		return ErrDisk
	}
	return nil
}

func (m *FS) changeNames(f func(map[string]*inode)) {
	f(m.names)
	m.unsynced = append(m.unsynced, f)
}

// AfterPowerLoss returns the file system after a loss of power. It has the durable names and the
// first few other changes of names. Each file has its synced bytes, and random ones of the rest.
func (m *FS) AfterPowerLoss(rng *rand.Rand) *FS {
	names := maps.Clone(m.durable)
	for _, f := range m.unsynced[:rng.IntN(len(m.unsynced)+1)] {
		f(names)
	}
	after := New()
	for _, name := range slices.Sorted(maps.Keys(names)) {
		n := names[name]
		data := n.durable
		switch {
		case rng.IntN(3) == 0 || len(n.data) <= len(n.durable):
		case string(n.data[:len(n.durable)]) == string(n.durable):
			data = n.data[:len(n.durable)+rng.IntN(len(n.data)-len(n.durable)+1)]
		case rng.IntN(2) == 0:
			data = n.data
		}
		after.names[name] = newDurableInode(data)
	}
	after.durable = maps.Clone(after.names)
	return after
}

// AfterKill returns the file system after the death of the process alone: all written data is
// there.
func (m *FS) AfterKill() *FS {
	after := New()
	for name, n := range m.names {
		after.names[name] = newDurableInode(n.data)
	}
	after.durable = maps.Clone(after.names)
	return after
}

// SyncedOnly returns the file system after a loss of power that lost all unsynced data.
func (m *FS) SyncedOnly() *FS {
	after := New()
	for name, n := range m.durable {
		after.names[name] = newDurableInode(n.durable)
	}
	after.durable = maps.Clone(after.names)
	return after
}

// sector is the unit that a disk writes completely or not at all.
const sector = 512

// AfterTornWrites returns the file system after a less orderly loss of power. It has the first few
// changes of names. Files have any length between the durable and the new one. Each sector is the
// old one, zeros if there was none, or the new one.
func (m *FS) AfterTornWrites(rng *rand.Rand) *FS {
	names := maps.Clone(m.durable)
	for _, f := range m.unsynced[:rng.IntN(len(m.unsynced)+1)] {
		f(names)
	}
	after := New()
	for _, name := range slices.Sorted(maps.Keys(names)) {
		after.names[name] = newDurableInode(names[name].tornContent(rng))
	}
	after.durable = maps.Clone(after.names)
	return after
}

func (n *inode) tornContent(rng *rand.Rand) []byte {
	low, high := min(len(n.durable), len(n.data)), max(len(n.durable), len(n.data))
	size := low + rng.IntN(high-low+1)
	mixed := make([]byte, size)
	copy(mixed, n.durable)
	for at := 0; at < size; at += sector {
		end := min(at+sector, size, len(n.data))
		if at < end && rng.IntN(2) == 0 {
			copy(mixed[at:end], n.data[at:end])
		}
	}
	return mixed
}

// Put makes a file that is already durable.
func (m *FS) Put(name string, data []byte) {
	n := newDurableInode(data)
	m.names[name], m.durable[name] = n, n
}

func newDurableInode(data []byte) *inode {
	return &inode{data: slices.Clone(data), durable: slices.Clone(data), dirty: len(data)}
}

// CorruptByte changes one byte of some file, and reports whether there was a file.
func (m *FS) CorruptByte(rng *rand.Rand) bool {
	names := slices.Sorted(maps.Keys(m.names))
	if len(names) == 0 {
		return false
	}
	n := m.names[names[rng.IntN(len(names))]]
	if len(n.data) == 0 {
		return false
	}
	n.data[rng.IntN(len(n.data))] ^= byte(1 + rng.IntN(255))
	return true
}

// Files calls f for every file in order of names.
func (m *FS) Files(f func(name string, data []byte)) {
	for _, name := range slices.Sorted(maps.Keys(m.names)) {
		f(name, m.names[name].data)
	}
}

// Open implements chunk.FS.
func (m *FS) Open(name string) (chunk.File, error) {
	n, ok := m.names[name]
	if !ok {
		return nil, fs.ErrNotExist
	}
	return &openFile{fs: m, n: n}, nil
}

// OpenWrite implements chunk.FS.
func (m *FS) OpenWrite(name string) (chunk.File, error) { return m.Open(name) }

// MkdirAll implements chunk.FS. Every directory exists already.
func (m *FS) MkdirAll(string) error { return nil }

// List implements chunk.FS.
func (m *FS) List(dir string) (names []string, err error) {
	for _, name := range slices.Sorted(maps.Keys(m.names)) {
		if base, ok := strings.CutPrefix(name, dir+"/"); ok {
			names = append(names, base)
		}
	}
	return names, nil
}

// Create implements chunk.FS.
func (m *FS) Create(name string) (chunk.File, error) {
	if err := m.countOperation(); err != nil {
		return nil, err
	}
	if _, ok := m.names[name]; ok {
		return nil, fs.ErrExist
	}
	n := &inode{}
	m.changeNames(func(names map[string]*inode) { names[name] = n })
	m.fresh[n] = true
	return &openFile{fs: m, n: n}, nil
}

// Rename implements chunk.FS.
func (m *FS) Rename(from, to string) error {
	if err := m.countOperation(); err != nil {
		return err
	}
	n := m.names[from]
	m.changeNames(func(names map[string]*inode) { delete(names, from); names[to] = n })
	return nil
}

// Remove implements chunk.FS.
func (m *FS) Remove(name string) error {
	if err := m.countOperation(); err != nil {
		return err
	}
	delete(m.dirty, m.names[name])
	delete(m.fresh, m.names[name])
	m.changeNames(func(names map[string]*inode) { delete(names, name) })
	return nil
}

// SyncDir implements chunk.FS.
func (m *FS) SyncDir(string) error {
	if err := m.countOperation(); err != nil {
		return err
	}
	m.durable, m.unsynced = maps.Clone(m.names), nil
	clear(m.fresh)
	return nil
}

type openFile struct {
	fs *FS
	n  *inode
}

func (f *openFile) Size() (int64, error) { return int64(len(f.n.data)), nil }
func (f *openFile) Close() error         { return nil }

func (f *openFile) ReadAt(b []byte, off int64) (int, error) {
	if off >= int64(len(f.n.data)) {
		return 0, io.EOF
	}
	n := copy(b, f.n.data[off:])
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

func (f *openFile) WriteAt(b []byte, off int64) (int, error) {
	keep := len(b)
	err := f.fs.countOperation()
	if err != nil {
		keep /= 2 // a short write
	} else if f.fs.FreeSpace >= 0 && int64(keep) > f.fs.FreeSpace {
		keep, err = int(f.fs.FreeSpace), ErrFull
	}
	if f.fs.FreeSpace >= 0 {
		f.fs.FreeSpace -= int64(keep)
	}
	if end := off + int64(keep); end > int64(len(f.n.data)) {
		f.n.data = append(f.n.data, make([]byte, end-int64(len(f.n.data)))...)
	}
	copy(f.n.data[off:], b[:keep])
	f.markDirty(int(off))
	return keep, err
}

func (f *openFile) markDirty(from int) {
	f.n.dirty = min(f.n.dirty, from)
	f.fs.dirty[f.n] = true
}

func (f *openFile) Truncate(size int64) error {
	if err := f.fs.countOperation(); err != nil {
		return err
	}
	f.n.data = slices.Clone(f.n.data[:size])
	f.markDirty(int(size))
	return nil
}

func (f *openFile) Sync() error {
	f.fs.Syncs++
	if f.fs.FailSync {
		f.fs.FailSync, f.fs.FailIn = false, 0
	}
	if err := f.fs.countOperation(); err != nil {
		return err
	}
	from := min(f.n.dirty, len(f.n.durable), len(f.n.data))
	f.n.durable = append(f.n.durable[:from], f.n.data[from:]...)
	f.n.dirty = len(f.n.data)
	delete(f.fs.dirty, f.n)
	return nil
}
