// watchedfile.go finds out whether an open file still has what was written to it. Its size does not
// tell: after another program has cut it, the next append fills the gap with zeros.

package chunk

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"sync"
)

const (
	markSize = 16
	// markWindow is what one read of a check covers, so that many commits share it.
	markWindow = 256 << 10
)

// mark has the last bytes of one append.
type mark struct {
	at    int64
	bytes [markSize]byte
}

func (m mark) end() int64 { return m.at + markSize }

// watchedFile is a file of a watchedFS.
type watchedFile struct {
	fs   *watchedFS
	path string // guarded by fs.mu

	// fileMu is held for writing, with fs.mu, while file is replaced by its copy.
	fileMu sync.RWMutex
	file   osFile

	marksMu sync.Mutex
	// marks ascend. They are those of the appends since the last check, and of the one before.
	marks []mark
}

// ReadAt implements File.
func (f *watchedFile) ReadAt(b []byte, at int64) (int, error) {
	f.fileMu.RLock()
	defer f.fileMu.RUnlock()
	return f.file.ReadAt(b, at)
}

// Size implements File.
func (f *watchedFile) Size() (int64, error) {
	f.fileMu.RLock()
	defer f.fileMu.RUnlock()
	return f.file.Size()
}

// Sync implements File.
func (f *watchedFile) Sync() error {
	f.fileMu.RLock()
	defer f.fileMu.RUnlock()
	return f.file.Sync()
}

// WriteAt implements File. A writer overwrites only a file's header, which has no mark, and what
// it has cut off.
func (f *watchedFile) WriteAt(b []byte, at int64) (int, error) {
	f.fileMu.RLock()
	defer f.fileMu.RUnlock()
	n, err := f.file.WriteAt(b, at)
	if err == nil && n >= markSize {
		f.addMark(mark{at + int64(n) - markSize, [markSize]byte(b[n-markSize:])})
	}
	return n, err
}

func (f *watchedFile) addMark(m mark) {
	f.marksMu.Lock()
	defer f.marksMu.Unlock()
	f.marks = append(f.marks, m)
}

// Truncate implements File.
func (f *watchedFile) Truncate(size int64) error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if err := f.fs.checkFile(f); err != nil {
		return err
	}
	if err := f.file.Truncate(size); err != nil {
		return err
	}
	return f.markEnd()
}

// markEnd replaces the marks by one of the file's end.
func (f *watchedFile) markEnd() error {
	f.marksMu.Lock()
	defer f.marksMu.Unlock()
	size, err := f.file.Size()
	if f.marks = nil; err != nil || size < headerSize+markSize {
		return err
	}
	f.marks = []mark{{at: size - markSize}}
	_, err = f.file.ReadAt(f.marks[0].bytes[:], size-markSize)
	return err
}

// Close implements File.
func (f *watchedFile) Close() error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.fs.files[f.path] == f {
		delete(f.fs.files, f.path)
	}
	return f.file.Close()
}

// takeMarks leaves the last one for the next check.
func (f *watchedFile) takeMarks() []mark {
	f.marksMu.Lock()
	defer f.marksMu.Unlock()
	taken := f.marks
	f.marks = slices.Clone(taken[max(len(taken)-1, 0):])
	return taken
}

// checkMarks reads the marks back. The caller holds fs.mu.
func (f *watchedFile) checkMarks() error {
	var window []byte
	for marks := f.takeMarks(); len(marks) > 0; {
		from, count := marks[0].at, 1
		for count < len(marks) && marks[count].end()-from <= markWindow {
			count++
		}
		size := int(marks[count-1].end() - from)
		window = slices.Grow(window[:0], size)[:size]
		if _, err := f.file.ReadAt(window, from); errors.Is(err, io.EOF) {
			return ErrFileChanged
		} else if err != nil {
			return err
		}
		for _, m := range marks[:count] {
			if !bytes.Equal(window[m.at-from:m.end()-from], m.bytes[:]) {
				return ErrFileChanged
			}
		}
		marks = marks[count:]
	}
	return nil
}
