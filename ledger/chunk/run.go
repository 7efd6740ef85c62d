package chunk

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"concordat/ledger"
)

// ReadRun returns entries from seqno first on, back to back, and the seqno of the last one as to.
// They lie in one file, go up to last at most, and have about maxBytes together, but there is at
// least one. It reads the file once, however many there are. As with ReadEntry, the caller must
// check them.
func (w *Writer) ReadRun(first, last ledger.Seqno, maxBytes int) (raw []byte,
	to ledger.Seqno, err error) {
	for {
		at, to, ok := w.locateRun(first, last, int64(maxBytes))
		if !ok {
			return w.readCompletedRun(first, last, int64(maxBytes))
		}
		raw := make([]byte, at.size)
		_, err := at.chunk.file.ReadAt(raw, at.offset)
		if err != nil && w.wasClosed(at.chunk, err) {
			continue // completed or rolled back meanwhile: try again
		}
		if err != nil {
			return nil, 0, &Error{File: at.path, Offset: at.offset, Err: err}
		}
		return raw, to, validateRun(at.path, at.offset, raw, first, to)
	}
}

// locateRun finds a run in the open chunks.
func (w *Writer) locateRun(first, last ledger.Seqno, maxBytes int64) (at entryLocation,
	to ledger.Seqno, ok bool) {
	if at, ok = w.locateEntry(first); !ok {
		return at, 0, false
	}
	for to = first; to < last; to++ {
		next, ok := w.locateEntry(to + 1)
		if !ok || next.chunk != at.chunk || next.offset != at.offset+at.size ||
			at.size+next.size > maxBytes {
			break
		}
		at.size += next.size
	}
	return at, to, true
}

// readCompletedRun reads a run from the completed chunks, or from an archive.
func (w *Writer) readCompletedRun(first, last ledger.Seqno,
	maxBytes int64) ([]byte, ledger.Seqno, error) {
	w.mu.RLock()
	info, ok := w.mu.completed.findFile(first)
	archive := w.mu.archive
	w.mu.RUnlock()
	src, here := Source(w.fs), ok
	if !ok {
		if info, ok = archive.findFile(first); !ok {
			return nil, 0, fmt.Errorf("%w: seqno %d", ErrNotFound, first)
		}
		src = archive.src
	}
	f, err := openChunkFile(src, info)
	if here && errors.Is(err, fs.ErrNotExist) && w.wasReleased(first) {
		return w.readCompletedRun(first, last, maxBytes)
	}
	if err != nil {
		return nil, 0, err
	}
	defer f.Close()
	return newCursor(f, info).readRun(first, last, maxBytes)
}

// TakeCompleted returns the names of the completed files that are still in the writer's index,
// oldest first, and reads them no more. So its memory does not grow with the ledger.
// ReadRunFromFile reads such files.
func (w *Writer) TakeCompleted() (names []Name) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range w.mu.completed.infos {
		names = append(names, w.mu.completed.infos[i].Name)
	}
	w.mu.completed.infos = nil
	return names
}

// ReadRunFromFile does the same as Writer.ReadRun, in one committed file of a directory.
func ReadRunFromFile(src Source, dir string, name Name, first, last ledger.Seqno,
	maxBytes int) (raw []byte, to ledger.Seqno, err error) {
	if !name.Committed || first < name.First || first > name.Last {
		return nil, 0, fmt.Errorf("%w: seqno %d in %s", ErrNotFound, first, name)
	}
	info, err := inspectFile(src, filepath.Join(dir, name.String()), name)
	if err != nil {
		return nil, 0, err
	}
	f, err := openChunkFile(src, info)
	if err != nil {
		return nil, 0, err
	}
	defer f.Close()
	return newCursor(f, info).readRun(first, last, int64(maxBytes))
}

// readRun returns entries of the file, see ReadRun. It finds the last one by halving, because each
// position is a read of the file.
func (c *fileCursor) readRun(first, last ledger.Seqno,
	maxBytes int64) ([]byte, ledger.Seqno, error) {
	if c.err != nil {
		return nil, 0, c.err
	}
	start, end, err := c.entryBounds(first)
	if err != nil {
		return nil, 0, err
	}
	to := first
	for hi := min(last, c.info.Last); to < hi; {
		mid := to + (hi-to+1)/2
		_, midEnd, err := c.entryBounds(mid)
		switch {
		case err != nil:
			return nil, 0, err
		case midEnd <= end:
			return nil, 0, corruptErrorf(c.info.Path, end, "entry %d ends before entry %d", mid, to)
		case midEnd-start <= maxBytes:
			to, end = mid, midEnd
		default:
			hi = mid - 1
		}
	}
	raw := make([]byte, end-start)
	if err := readFull(c.file, c.info.Path, raw, start); err != nil {
		return nil, 0, err
	}
	return raw, to, validateRun(c.info.Path, start, raw, first, to)
}

// validateRun checks that raw is the entries first to last, as far as that is possible without
// keys.
func validateRun(path string, offset int64, raw []byte, first, last ledger.Seqno) error {
	for s := first; s <= last; s++ {
		size := uint64(len(raw))
		if h, err := ledger.ParseHeader(raw); err == nil && s < last {
			size = min(size, h.Total())
		}
		if err := validateEntry(path, offset, raw[:size], s); err != nil {
			return err
		}
		raw, offset = raw[size:], offset+int64(size)
	}
	return nil
}
