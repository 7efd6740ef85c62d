package chunk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"concordat/ledger"
)

// Commit notes that entries up to seqno are committed, and completes every ended chunk that has
// only such entries.
func (w *Writer) Commit(seqno ledger.Seqno) error {
	switch err := w.checkUsable(); {
	case err != nil:
		return err
	case seqno >= w.next:
		return fmt.Errorf("%w: commit of %d, last is %d", ErrOrder, seqno, w.next-1)
	case seqno < w.committed:
		return nil
	}
	w.committed = seqno
	due, open := w.takeDue()
	if w.onCompleted != nil {
		return w.completeInBackground(due, open)
	}
	return w.completeAll(due)
}

// takeDue returns the chunks that have become ready to be completed, and the number of open ones.
func (w *Writer) takeDue() (due []*openChunk, open int) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	for _, c := range w.mu.open {
		if !c.completing && c.hasEnded() && c.lastSeqno() <= w.committed {
			c.completing, due = true, append(due, c)
		}
	}
	return due, len(w.mu.open)
}

func (w *Writer) completeAll(due []*openChunk) error {
	for _, c := range due {
		if err := w.completeChunk(c); err != nil {
			return err
		}
	}
	return nil
}

// AppendCommitted writes entries as Append does, and notes that they are committed.
func (w *Writer) AppendCommitted(entries []byte) error {
	if err := w.Append(entries); err != nil {
		return err
	}
	return w.Commit(w.next - 1)
}

// completeChunk gives the oldest open chunk its table and its final name. The table and the entries
// are durable before the header points to them. The whole file is durable before the name says that
// it is committed. So no crash leaves a file that claims more than it has.
func (w *Writer) completeChunk(c *openChunk) error {
	table := make([]byte, 0, len(c.positions)*positionSize)
	for _, pos := range c.positions {
		table = binary.LittleEndian.AppendUint32(table, pos)
	}
	if err := w.writeSynced(c, table, c.end); err != nil {
		return err
	}
	header := binary.LittleEndian.AppendUint64(nil, uint64(c.end))
	if err := w.writeSynced(c, header, 0); err != nil {
		return err
	}
	final := c.name
	final.Last, final.Committed = c.lastSeqno(), true
	if err := w.renameDurably(c.name, final); err != nil {
		return err
	}
	w.mu.Lock()
	w.mu.open = w.mu.open[1:]
	w.mu.completed.add(Info{
		Name: final, Path: filepath.Join(w.dir, final.String()),
		First: final.First, Last: final.Last,
		Committed: true, Complete: true, Size: c.end + int64(len(table)),
	})
	c.closed = true
	w.mu.Unlock()
	if err := c.file.Close(); err != nil {
		return w.recordFailure(final.String(), -1, "close", err)
	}
	return nil
}

func (w *Writer) writeSynced(c *openChunk, b []byte, offset int64) error {
	n, err := c.file.WriteAt(b, offset)
	if err == nil && n < len(b) {
		err = io.ErrShortWrite
	}
	if err == nil && !w.noSync {
		err = c.sync()
	}
	if err != nil {
		return w.recordFailure(w.fileName(c), offset, "complete", err)
	}
	return nil
}

// renameDurably changes the name of a file, durably.
func (w *Writer) renameDurably(from, to Name) error {
	err := w.fs.Rename(filepath.Join(w.dir, from.String()), filepath.Join(w.dir, to.String()))
	if err == nil && !w.noSync {
		err = w.fs.SyncDir(w.dir)
	}
	if err != nil {
		return w.recordFailure(from.String(), -1, "rename to "+to.String(), err)
	}
	return nil
}

// ReadEntry returns the bytes of one entry, committed or not. The caller must check the tag or the
// digest, because the disk is not trusted and a rollback may run at the same time.
func (w *Writer) ReadEntry(seqno ledger.Seqno) ([]byte, error) {
	for {
		at, ok := w.locateEntry(seqno)
		if !ok {
			return w.readCompleted(seqno)
		}
		raw := make([]byte, at.size)
		_, err := at.chunk.file.ReadAt(raw, at.offset)
		if err != nil && w.wasClosed(at.chunk, err) {
			continue // completed or rolled back meanwhile: try again
		}
		if err != nil {
			return nil, &Error{File: at.path, Offset: at.offset, Err: err}
		}
		return raw, validateEntry(at.path, at.offset, raw, seqno)
	}
}

// entryLocation is the position of an entry in an open chunk.
type entryLocation struct {
	chunk  *openChunk
	path   string
	offset int64
	size   int64
}

func (w *Writer) locateEntry(seqno ledger.Seqno) (at entryLocation, ok bool) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	for _, c := range w.mu.open {
		if seqno < c.name.First || len(c.positions) == 0 || seqno > c.lastSeqno() {
			continue
		}
		i := int(seqno - c.name.First)
		start, end := int64(c.positions[i]), c.end
		if i+1 < len(c.positions) {
			end = int64(c.positions[i+1])
		}
		return entryLocation{
			chunk: c, path: filepath.Join(w.dir, c.name.String()), offset: start, size: end - start,
		}, true
	}
	return entryLocation{}, false
}

func (w *Writer) readCompleted(seqno ledger.Seqno) ([]byte, error) {
	w.mu.RLock()
	info, ok := w.mu.completed.findFile(seqno)
	archive := w.mu.archive
	w.mu.RUnlock()
	if !ok {
		return archive.ReadEntry(seqno)
	}
	raw, err := readEntryFrom(w.fs, info, seqno)
	if errors.Is(err, fs.ErrNotExist) && w.wasReleased(seqno) {
		return w.readCompleted(seqno)
	}
	return raw, err
}

// EndRecovery removes the .recovery mark from every file: the service is open again, and the files
// are part of its ledger permanently.
//
// It removes the newest mark first. As long as one later file has no mark, the marks before it are
// ignored (see DirOptions). So a crash in between takes away nothing that the service opened with.
func (w *Writer) EndRecovery() error {
	if err := w.Wait(); err != nil {
		return err
	}
	w.adoptMu.Lock() // Adopt copies the list whose names change here
	defer w.adoptMu.Unlock()
	w.mu.Lock()
	w.mu.recovery = false
	done, open := w.mu.completed.infos, w.mu.open
	w.mu.Unlock()
	for _, c := range slices.Backward(open) {
		var path string
		if err := w.dropRecoverySuffix(&c.name, &path); err != nil {
			return err
		}
	}
	for i := range slices.Backward(done) {
		if err := w.dropRecoverySuffix(&done[i].Name, &done[i].Path); err != nil {
			return err
		}
	}
	return nil
}

// dropRecoverySuffix removes the .recovery mark from one file. Readers see the new name once the
// file has it.
func (w *Writer) dropRecoverySuffix(name *Name, path *string) error {
	plain := *name
	if plain.Recovery = false; plain == *name {
		return nil
	}
	if err := w.renameDurably(*name, plain); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	*name, *path = plain, filepath.Join(w.dir, plain.String())
	return nil
}
