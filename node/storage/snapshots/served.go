// served.go keeps a snapshot from being removed while somebody downloads it.

package snapshots

import (
	"io"
	"maps"
	"sync"
	"time"
)

// downloadPause is how long a download may stand still and yet go on where it broke.
const downloadPause = 10 * time.Minute

// Downloads knows the snapshots that somebody has begun to read and not finished. The zero value is
// ready, and safe for concurrent use.
type Downloads struct {
	mu     sync.Mutex
	byFile map[string]unfinishedReads
}

// unfinishedReads counts those who have read the first byte of a file, and not yet the last.
type unfinishedReads struct {
	count    int
	lastRead time.Time
}

func (d *Downloads) recordRead(name string, began, reachedEnd bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byFile == nil {
		d.byFile = map[string]unfinishedReads{}
	}
	reads := unfinishedReads{count: d.byFile[name].count, lastRead: time.Now()}
	if began || reads.count == 0 { // a download may have begun at another node
		reads.count++
	}
	if reachedEnd {
		reads.count--
	}
	d.byFile[name] = reads
	maps.DeleteFunc(d.byFile, func(_ string, r unfinishedReads) bool {
		return r.count == 0 || time.Since(r.lastRead) >= downloadPause
	})
}

// inProgress is false for a nil Downloads.
func (d *Downloads) inProgress(name string) bool {
	if d == nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	reads, ok := d.byFile[name]
	return ok && time.Since(reads.lastRead) < downloadPause
}

// trackedFile reports its reads.
type trackedFile struct {
	file      io.ReaderAt
	downloads *Downloads
	name      string
	size      int64
}

// ReadAt implements io.ReaderAt.
func (f *trackedFile) ReadAt(b []byte, at int64) (int, error) {
	f.downloads.recordRead(f.name, at == 0, at+int64(len(b)) >= f.size)
	return f.file.ReadAt(b, at)
}
