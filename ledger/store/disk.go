// disk.go times the operations on the host's disk. Pebble does that only for its own file system.

package store

import (
	"container/list"
	"sync"
	"time"

	"concordat/ledger/base/clock"
)

// slowOperation is the duration from which an operation on the disk counts as slow.
const slowOperation = time.Second

// Disk knows the running operations of the bases that share a disk. The zero value is ready, and
// any goroutine may use it.
type Disk struct {
	// TablesPerBase, unless 0, replaces the bound of the files that each base keeps open. It must
	// be set before the first base is opened.
	TablesPerBase int

	mu      sync.Mutex // is never held during an operation
	running list.List  // of their starts, as readings of the clock, the oldest first
	slow    uint64
}

// begin records the start of an operation. Its result is for end.
func (d *Disk) begin() *list.Element {
	now := clock.Recent()
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.running.PushBack(now)
}

func (d *Disk) end(operation *list.Element) {
	now := clock.Recent()
	d.mu.Lock()
	defer d.mu.Unlock()
	if now-d.running.Remove(operation).(time.Duration) >= slowOperation {
		d.slow++
	}
}

// oldestOperation returns the age of the oldest running operation, or zero.
func (d *Disk) oldestOperation() time.Duration {
	now := clock.Recent()
	d.mu.Lock()
	defer d.mu.Unlock()
	if oldest := d.running.Front(); oldest != nil {
		return max(now-oldest.Value.(time.Duration), 0)
	}
	return 0
}

// slowOperations counts those that have ended.
func (d *Disk) slowOperations() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.slow
}

// timedHost tells a Disk of each operation of a hostFS.
type timedHost struct {
	host hostFS
	disk *Disk
}

func (h timedHost) create(name string) (hostFile, error) { return h.openWith(h.host.create, name) }
func (h timedHost) open(name string) (hostFile, error)   { return h.openWith(h.host.open, name) }

func (h timedHost) openWith(open func(string) (hostFile, error), name string) (hostFile, error) {
	defer h.disk.end(h.disk.begin())
	file, err := open(name)
	if err != nil {
		return nil, err
	}
	return timedFile{file, h.disk}, nil
}

func (h timedHost) remove(name string) error {
	defer h.disk.end(h.disk.begin())
	return h.host.remove(name)
}

type timedFile struct {
	file hostFile
	disk *Disk
}

func (f timedFile) ReadAt(p []byte, off int64) (int, error) {
	defer f.disk.end(f.disk.begin())
	return f.file.ReadAt(p, off)
}

func (f timedFile) WriteAt(p []byte, off int64) (int, error) {
	defer f.disk.end(f.disk.begin())
	return f.file.WriteAt(p, off)
}

func (f timedFile) Close() error {
	defer f.disk.end(f.disk.begin())
	return f.file.Close()
}
