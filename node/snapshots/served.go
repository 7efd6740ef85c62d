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
	mu       sync.Mutex
	lastRead map[string]time.Time // by the name of the file
}

func (d *Downloads) recordRead(name string, reachedEnd bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lastRead == nil {
		d.lastRead = map[string]time.Time{}
	}
	d.lastRead[name] = time.Now()
	maps.DeleteFunc(d.lastRead, func(other string, at time.Time) bool {
		return other == name && reachedEnd || time.Since(at) >= downloadPause
	})
}

// inProgress is false for a nil Downloads.
func (d *Downloads) inProgress(name string) bool {
	if d == nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	at, ok := d.lastRead[name]
	return ok && time.Since(at) < downloadPause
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
	f.downloads.recordRead(f.name, at+int64(len(b)) >= f.size)
	return f.file.ReadAt(b, at)
}
