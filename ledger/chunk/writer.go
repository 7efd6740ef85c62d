package chunk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"concordat/ledger"
)

// Options of a Writer.
type Options struct {
	// FS is the file system; nil means OS.
	FS FS
	// First is the seqno of the first entry to append; 0 means 1. A node that starts from a
	// snapshot at S begins with S+1.
	First ledger.Seqno
	// NoSync leaves out every fsync. Files then survive a crash of the process, but not of the
	// machine.
	NoSync bool
	// Recovery marks every file with .recovery until EndRecovery.
	Recovery bool
	// Archives are read-only directories in which ReadEntry looks for committed entries that the
	// writer's own directory lacks.
	Archives []string
	// GapsThrough lets Recover take over a directory that lacks entries up to this seqno, because a
	// snapshot stands for them.
	GapsThrough ledger.Seqno
}

// Writer owns the chunk files of one directory.
//
// One goroutine calls Append, Commit, Truncate, EndRecovery, Wait and Close. Any goroutine may call
// ReadEntry, CheckFiles and Sync; one Sync runs at a time.
//
// The first disk error stops the writer permanently: the content of the disk is then unknown, and
// acknowledging anything more would be a guess. Only a full disk can be waited for, see OnDiskFull.
type Writer struct {
	fs     FS
	watch  *watchedFS // is below fs
	dir    string
	noSync bool
	syncMu sync.Mutex // held by the running Sync
	// adoptMu is held by Adopt and EndRecovery, so that no older listing replaces a newer one.
	adoptMu sync.Mutex
	// diskFull handles full disks, see OnDiskFull.
	diskFull diskFullPolicy
	// onCompleted is nil unless CompleteInBackground was called.
	onCompleted func(error)

	// Owned by the owning goroutine.
	next           ledger.Seqno // seqno of the next entry
	committed      ledger.Seqno
	backgroundDone chan struct{}  // closed when the newest goroutine of the background has ended
	maxFile        int64          // maxFileSize, smaller in tests
	pieces         []segmentPiece // scratch of Append
	starts         []uint32       // likewise

	// mu guards the fields that readers and Sync use. It is never held across a disk operation.
	mu struct {
		sync.RWMutex
		open      []*openChunk // not yet completed, ascending and contiguous
		completed fileIndex    // completed
		dirDirty  bool         // names changed since the last SyncDir
		recovery  bool
		failed    error
		archive   *Dir // replaced by Release and Rescan
	}
}

// openChunk is a chunk file that does not have its final name. Its states:
//
//	open        takes appends
//	ended       endsChunk or hasSuccessor is set; a rollback may open it again
//	completing  ended and committed: it gets its table, its header and its final name
//	closed      completed, removed by a rollback, or closed with the writer
//
// Invariant: only a chunk whose entries are all committed is completed, so a rollback never meets a
// file with its final name. Writer.mu guards the fields that readers and Sync use.
type openChunk struct {
	name         Name
	file         File
	positions    []uint32
	end          int64 // file offset after the last entry
	endsChunk    bool  // the last entry carries FlagChunkAfter
	hasSuccessor bool  // a later chunk exists
	dirty        bool  // written since the last sync
	hasTable     bool  // it was taken over with its positions table
	completing   bool  // given to completeChunk; only the owning goroutine uses this
	closed       bool  // removed or completed; file is closed

	syncMu  sync.Mutex // held while the file is synced
	syncErr error      // guarded by syncMu
}

// sync makes the file durable, and fails permanently after an error. Linux reports an error to only
// one of two syncs that run at once, and the other one would seem to have succeeded.
func (c *openChunk) sync() error {
	c.syncMu.Lock()
	defer c.syncMu.Unlock()
	if c.syncErr == nil {
		c.syncErr = c.file.Sync()
	}
	return c.syncErr
}

func (c *openChunk) lastSeqno() ledger.Seqno { return c.name.First + uint64(len(c.positions)) - 1 }

// hasEnded reports whether no more entries will be added.
func (c *openChunk) hasEnded() bool { return c.endsChunk || c.hasSuccessor }

// Open starts a ledger in an empty or missing directory. It refuses any other directory, because
// two ledgers must never mix. A process never continues its own old files.
func Open(dir string, o Options) (*Writer, error) {
	w, names, err := openWriter(dir, o)
	if err == nil && len(names) > 0 {
		err = &Error{File: filepath.Join(dir, names[0]), Offset: -1, Err: ErrNotEmpty}
	}
	if err != nil {
		return nil, err
	}
	return w, nil
}

// openWriter returns the names in the directory, which it makes if it is missing.
func openWriter(dir string, o Options) (w *Writer, names []string, err error) {
	if w, err = newWriter(dir, o); err != nil {
		return nil, nil, err
	}
	names, err = w.fs.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		err = w.makeDir()
	}
	if err != nil {
		return nil, nil, fmt.Errorf("ledger directory: %w", err)
	}
	return w, names, nil
}

// makeDir makes the directory and its name durable.
func (w *Writer) makeDir() error {
	if err := w.fs.MkdirAll(w.dir); err != nil || w.noSync {
		return err
	}
	return w.fs.SyncDir(filepath.Dir(w.dir))
}

func newWriter(dir string, o Options) (*Writer, error) {
	w := &Writer{fs: o.FS, dir: dir, noSync: o.NoSync, next: max(o.First, 1), maxFile: maxFileSize}
	if w.fs == nil {
		w.fs = OS
	}
	w.watch = newWatchedFS(w.fs, dir)
	w.fs = retryingFS{w.watch, &w.diskFull}
	w.committed = w.next - 1
	w.mu.recovery = o.Recovery
	w.mu.completed.src = w.fs
	var err error
	w.mu.archive, err = DirOptions{FS: w.fs, CommittedOnly: true}.Open(o.Archives...)
	return w, err
}

// Next returns the seqno of the next entry to append.
func (w *Writer) Next() ledger.Seqno { return w.next }

// recordFailure records the error that stops the writer.
func (w *Writer) recordFailure(name string, offset int64, what string, err error) error {
	e := &Error{
		File: filepath.Join(w.dir, name), Offset: offset, Err: fmt.Errorf("%s: %w", what, err),
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.failed == nil {
		w.mu.failed = e
	}
	return e
}

// checkUsable returns an error once the writer has failed.
func (w *Writer) checkUsable() error {
	w.mu.RLock()
	defer w.mu.RUnlock()
	if w.mu.failed != nil {
		return fmt.Errorf("%w: %w", ErrFailed, w.mu.failed)
	}
	return nil
}

// fileName returns the current name of a chunk's file, which EndRecovery changes.
func (w *Writer) fileName(c *openChunk) string {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return c.name.String()
}

// currentChunk returns the newest open chunk, or nil.
func (w *Writer) currentChunk() *openChunk {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return w.currentChunkLocked()
}

// currentChunkLocked is currentChunk for a caller that holds w.mu.
func (w *Writer) currentChunkLocked() *openChunk {
	if n := len(w.mu.open); n > 0 {
		return w.mu.open[n-1]
	}
	return nil
}

// segmentPiece is the part of a segment that goes into one chunk.
type segmentPiece struct {
	from, to    int  // bytes of the segment
	entries     int  // their number
	startsChunk bool // starts a new chunk
	endsChunk   bool // its last entry carries FlagChunkAfter
}

// Append writes a segment: entries back to back, the first one with seqno Next. It checks the whole
// segment before it writes anything. It makes one write for each file, which is a single write
// unless a flag inside the segment ends a chunk.
func (w *Writer) Append(segment []byte) error {
	if err := w.checkUsable(); err != nil {
		return err
	}
	if err := w.splitSegment(segment); err != nil {
		return err
	}
	starts := w.starts
	for _, p := range w.pieces {
		if err := w.writePiece(p, segment[p.from:p.to], starts[:p.entries]); err != nil {
			return err
		}
		starts = starts[p.entries:]
	}
	w.next += uint64(len(w.starts))
	return nil
}

// splitSegment cuts a segment into w.pieces. It notes in w.starts where the entries begin, counted
// from the start of their piece.
func (w *Writer) splitSegment(segment []byte) error {
	w.pieces, w.starts = w.pieces[:0], w.starts[:0]
	cur := w.currentChunk()
	ended := cur == nil || cur.hasEnded()
	var freeSpace int64 // bytes left in the file of the last piece, after its table
	for at := 0; at < len(segment); {
		h, err := w.parseEntryHeader(segment[at:], w.next+uint64(len(w.starts)))
		if err != nil {
			return err
		}
		if ended || h.Flags&ledger.FlagChunkBefore != 0 {
			w.pieces = append(w.pieces, segmentPiece{from: at, startsChunk: true})
			freeSpace = w.maxFile - headerSize
		} else if len(w.pieces) == 0 {
			w.pieces = append(w.pieces, segmentPiece{})
			freeSpace = w.maxFile - cur.end - int64(len(cur.positions))*positionSize
		}
		if freeSpace -= int64(h.Total()) + positionSize; freeSpace < 0 {
			return ErrFull
		}
		p := &w.pieces[len(w.pieces)-1]
		w.starts = append(w.starts, uint32(at-p.from))
		at += int(h.Total())
		p.to, p.entries = at, p.entries+1
		p.endsChunk = h.Flags&ledger.FlagChunkAfter != 0
		ended = p.endsChunk
	}
	return nil
}

// parseEntryHeader returns the header of the entry at the start of b, which must be whole and have
// the given seqno.
func (w *Writer) parseEntryHeader(b []byte, seqno ledger.Seqno) (ledger.Header, error) {
	h, err := ledger.ParseHeader(b)
	if err != nil {
		return h, fmt.Errorf("%w: entry %d: %w", ErrOrder, seqno, err)
	}
	if h.Total() > uint64(len(b)) {
		return h, fmt.Errorf("%w: entry %d is cut short", ErrOrder, seqno)
	}
	if got := entrySeqno(b); got != seqno {
		return h, fmt.Errorf("%w: entry %d where %d was due", ErrOrder, got, seqno)
	}
	return h, nil
}

// entrySeqno reads the seqno from the IV of an entry with a valid header.
func entrySeqno(b []byte) ledger.Seqno {
	return binary.LittleEndian.Uint64(b[ledger.HeaderSize+ledger.TagSize:])
}

// writePiece puts one piece into its file.
func (w *Writer) writePiece(p segmentPiece, b []byte, starts []uint32) error {
	c := w.currentChunk()
	if p.startsChunk {
		var err error
		if c, err = w.createChunk(); err != nil {
			return err
		}
	}
	n, err := c.file.WriteAt(b, c.end)
	if err == nil && n < len(b) {
		err = io.ErrShortWrite
	}
	if err != nil {
		return w.recordFailure(w.fileName(c), c.end+int64(n), "append", err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, start := range starts {
		c.positions = append(c.positions, uint32(c.end)+start)
	}
	c.end += int64(len(b))
	c.endsChunk, c.dirty = p.endsChunk, true
	return nil
}

// syncBeforeRotation makes a file durable before the next one exists. A loss of power then shortens
// only the newest file, and bytes missing in any other one are damage.
func (w *Writer) syncBeforeRotation(c *openChunk) error {
	if w.noSync || w.onCompleted != nil {
		return nil
	}
	w.syncMu.Lock()
	defer w.syncMu.Unlock()
	w.mu.Lock()
	dirty := c.dirty
	c.dirty = false
	w.mu.Unlock()
	if !dirty {
		return nil
	}
	if err := c.sync(); err != nil {
		return w.recordFailure(w.fileName(c), -1, "fsync", err)
	}
	return nil
}

// createChunk starts a new chunk after everything written so far. The header stays zero until the
// chunk is completed.
func (w *Writer) createChunk() (*openChunk, error) {
	first := w.next
	if c := w.currentChunk(); c != nil {
		first = c.lastSeqno() + 1
		if err := w.syncBeforeRotation(c); err != nil {
			return nil, err
		}
	}
	w.mu.RLock()
	c := &openChunk{name: Name{First: first, Recovery: w.mu.recovery}, end: headerSize}
	w.mu.RUnlock()
	file, err := w.fs.Create(filepath.Join(w.dir, c.name.String()))
	if err != nil {
		return nil, w.recordFailure(c.name.String(), -1, "create", err)
	}
	c.file = file
	w.mu.Lock()
	defer w.mu.Unlock()
	if prev := w.currentChunkLocked(); prev != nil {
		prev.hasSuccessor = true
	}
	w.mu.open = append(w.mu.open, c)
	w.mu.dirDirty = true
	return c, nil
}

// Sync makes everything appended before the call durable. With NoSync it does
// nothing.
func (w *Writer) Sync() error {
	w.syncMu.Lock()
	defer w.syncMu.Unlock()
	if err := w.checkUsable(); err != nil || w.noSync {
		return err
	}
	dirty, dirDirty := w.takeDirty()
	for _, c := range dirty {
		if err := c.sync(); err != nil && !w.wasClosed(c, err) {
			return w.recordFailure(w.fileName(c), -1, "fsync", err)
		}
	}
	if !dirDirty {
		return nil
	}
	if err := w.fs.SyncDir(w.dir); err != nil {
		return w.recordFailure("", -1, "fsync directory", err)
	}
	return nil
}

func (w *Writer) takeDirty() (dirty []*openChunk, dirDirty bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.mu.open {
		if c.dirty {
			c.dirty = false
			dirty = append(dirty, c)
		}
	}
	dirDirty, w.mu.dirDirty = w.mu.dirDirty, false
	return dirty, dirDirty
}

// wasClosed reports whether err only means that c was closed meanwhile: it was completed, which
// synced it, or removed.
func (w *Writer) wasClosed(c *openChunk, err error) bool {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return c.closed && errors.Is(err, fs.ErrClosed)
}

// Truncate rolls back every entry after `to`. It removes later files, newest first, and cuts the
// one that holds `to`. Each step is durable before the next one. Otherwise a power cut could bring
// back rolled-back entries beside new ones with the same seqnos in another file.
func (w *Writer) Truncate(to ledger.Seqno) error {
	switch err := w.Wait(); {
	case err != nil:
		return err
	case to < w.committed:
		return fmt.Errorf("%w: to %d, committed %d", ErrCommitted, to, w.committed)
	case to >= w.next:
		return fmt.Errorf("%w: rollback to %d, last is %d", ErrOrder, to, w.next-1)
	}
	dropped := false
	for c := w.currentChunk(); c != nil && c.name.First > to; c = w.currentChunk() {
		if err := w.removeChunk(c); err != nil {
			return err
		}
		dropped = true
	}
	if dropped && !w.noSync {
		if err := w.fs.SyncDir(w.dir); err != nil {
			return w.recordFailure("", -1, "fsync directory", err)
		}
	}
	w.next = to + 1
	if c := w.currentChunk(); c != nil && c.lastSeqno() > to {
		return w.truncateChunk(c, to)
	}
	return nil
}

// removeChunk removes the newest open chunk and its file.
func (w *Writer) removeChunk(c *openChunk) error {
	w.mu.Lock()
	w.mu.open = w.mu.open[:len(w.mu.open)-1]
	if prev := w.currentChunkLocked(); prev != nil {
		prev.hasSuccessor = false
	}
	c.closed = true
	w.mu.Unlock()
	if err := w.fs.Remove(filepath.Join(w.dir, c.name.String())); err != nil {
		return w.recordFailure(c.name.String(), -1, "remove", err)
	}
	if err := c.file.Close(); err != nil {
		return w.recordFailure(c.name.String(), -1, "close", err)
	}
	return nil
}

// truncateChunk keeps the entries of c up to `to`.
func (w *Writer) truncateChunk(c *openChunk, to ledger.Seqno) error {
	keep := int(to - c.name.First + 1)
	w.mu.Lock()
	c.end = int64(c.positions[keep])
	c.positions = slices.Clip(c.positions[:keep])
	hadTable := c.hasTable
	c.endsChunk, c.hasSuccessor, c.hasTable, c.dirty =
		false, c.hasSuccessor && !hadTable, false, true
	w.mu.Unlock()
	if hadTable {
		if err := w.truncateTail(c); err != nil {
			return err
		}
	}
	err := c.file.Truncate(c.end)
	if err == nil && !w.noSync {
		err = c.sync()
	}
	if err != nil {
		return w.recordFailure(c.name.String(), c.end, "truncate", err)
	}
	return nil
}

// Close waits for the background, and closes the open files without completing or syncing them.
func (w *Writer) Close() error {
	waitClosed(w.backgroundDone)
	w.watch.close()
	w.mu.Lock()
	defer w.mu.Unlock()
	var errs []error
	for _, c := range w.mu.open {
		c.closed = true
		errs = append(errs, c.file.Close())
	}
	w.mu.open = nil // a reader locates a closed file again
	if w.mu.failed == nil {
		w.mu.failed = fs.ErrClosed
	}
	return errors.Join(errs...)
}
