package chunk

import "slices"

// windowBytes is the size of one read-ahead window.
const windowBytes = 64 << 10

// readAheadFile serves the small reads of a walk out of two windows, because a walk goes forward in
// the entries and in the table of positions. Without it each entry costs two system calls, which
// take longer than all other work on it.
type readAheadFile struct {
	File
	windows [2]readWindow // the last used one first
}

type readWindow struct {
	at    int64
	bytes []byte
}

// ReadAt implements File.
func (a *readAheadFile) ReadAt(b []byte, at int64) (int, error) {
	for i := range a.windows {
		if w := &a.windows[i]; w.covers(at, len(b)) {
			n := copy(b, w.bytes[at-w.at:])
			a.moveToFront(i)
			return n, nil
		}
	}
	if len(b) > windowBytes/2 {
		return a.File.ReadAt(b, at)
	}
	w := &a.windows[1]
	w.at, w.bytes = at, slices.Grow(w.bytes[:0], windowBytes)[:windowBytes]
	n, _ := a.File.ReadAt(w.bytes, at)
	w.bytes = w.bytes[:max(n, 0)]
	a.moveToFront(1)
	if n >= len(b) {
		return copy(b, a.windows[0].bytes), nil
	}
	// A short read or an error here: read just the wanted bytes from the file.
	return a.File.ReadAt(b, at)
}

func (w *readWindow) covers(at int64, n int) bool {
	return at >= w.at && at+int64(n) <= w.at+int64(len(w.bytes)) && len(w.bytes) > 0
}

func (a *readAheadFile) moveToFront(i int) {
	if i == 1 {
		a.windows[0], a.windows[1] = a.windows[1], a.windows[0]
	}
}
