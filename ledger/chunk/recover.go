package chunk

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"concordat/ledger"
)

// Recover takes over the directory of a ledger that ended in a disaster, to continue with seqno
// last+1. `last` is the last signed entry, which the caller has verified. Everything after it is
// removed permanently, and the rest becomes committed.
//
// Files of an earlier attempt that did not open the service are renamed to .ignored. Marks that an
// interrupted EndRecovery left are removed. Nothing changes if the directory lacks an uncommitted
// entry up to `last`, or has committed ones after it.
//
// Entries in an archive are committed, and a Dir of both directories reads them there. An open file
// here that differs from them, as on a node that had been cut off, is set aside.
//
// New files are marked .recovery, see EndRecovery.
func Recover(dir string, last ledger.Seqno, o Options) (*Writer, error) {
	o.First, o.Recovery = last+1, true
	w, err := newWriter(dir, o)
	if err != nil {
		return nil, err
	}
	d, err := DirOptions{FS: w.fs}.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := w.checkAdoptable(d, last, o.GapsThrough); err != nil {
		return nil, err
	}
	if err = w.quarantineStaleFiles(d); err == nil {
		err = w.adoptDir(d, last)
	}
	if err == nil {
		err = w.Commit(last)
	}
	if err == nil {
		err = w.Sync()
	}
	if err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

// Continue takes over a copy of a ledger, to continue with seqno last+1 in the file that has
// `last`. So the files stay the same as those of the nodes. Entries after `last` are removed, and
// it is an error if a committed file has one. The directory may be missing if `last` is 0.
func Continue(dir string, last ledger.Seqno, o Options) (*Writer, error) {
	o.First = last + 1
	w, _, err := openWriter(dir, o)
	if err != nil {
		return nil, err
	}
	d, err := DirOptions{FS: w.fs}.Open(dir)
	if err == nil {
		err = w.checkAdoptable(d, last, 0)
	}
	if err == nil {
		err = w.adoptDir(d, last)
	}
	if err == nil {
		err = w.reopenNewest(d, last)
	}
	if err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

// reopenNewest lets the newest file take more entries, unless it has ended.
func (w *Writer) reopenNewest(d *Dir, last ledger.Seqno) error {
	c := w.currentChunk()
	info, _ := d.findFile(last)
	if c == nil || info.Complete && info.Last == last {
		return nil
	}
	raw, err := w.ReadEntry(last)
	if err != nil {
		return err
	}
	h, err := ledger.ParseHeader(raw)
	c.hasSuccessor, c.endsChunk = false, h.Flags&ledger.FlagChunkAfter != 0
	return err
}

// RecoverWithoutLedger begins the files of a recovery that has no ledger left, with seqno last+1.
// The directory may be missing. Files of an earlier attempt are set aside. Any other ledger file,
// also in an archive, is an error.
func RecoverWithoutLedger(dir string, last ledger.Seqno, o Options) (*Writer, error) {
	o.First, o.Recovery = last+1, true
	w, err := newWriter(dir, o)
	if err != nil {
		return nil, err
	}
	if err := w.makeDir(); err != nil {
		return nil, fmt.Errorf("ledger directory: %w", err)
	}
	d, err := DirOptions{FS: w.fs}.Open(dir)
	if err != nil {
		return nil, err
	}
	if !d.Empty() || !w.mu.archive.Empty() {
		return nil, &Error{File: dir, Offset: -1, Err: ErrNotEmpty}
	}
	if err := w.quarantineRecoveryFiles(); err != nil {
		return nil, err
	}
	return w, w.Sync()
}

// adoptDir changes the directory in steps. After each step it can be taken over again.
func (w *Writer) adoptDir(d *Dir, last ledger.Seqno) error {
	for i := range slices.Backward(d.infos) {
		info := &d.infos[i]
		if err := w.dropRecoverySuffix(&info.Name, &info.Path); err != nil {
			return err
		}
	}
	if err := w.quarantineRecoveryFiles(); err != nil {
		return err
	}
	for i := range slices.Backward(d.infos) { // newest first: no gap at any time
		if err := w.removeAfter(&d.infos[i], last); err != nil {
			return err
		}
	}
	if err := w.Sync(); err != nil { // before a file that precedes them gets shorter
		return err
	}
	for i := range d.infos {
		if d.infos[i].First > last {
			break
		}
		if err := w.adoptFile(&d.infos[i], last); err != nil {
			return err
		}
	}
	if len(w.mu.open) > 0 {
		w.committed = w.mu.open[0].name.First - 1
	}
	return nil
}

// checkAdoptable checks that the ledger can continue after last, before anything changes.
func (w *Writer) checkAdoptable(d *Dir, last, gapsThrough ledger.Seqno) error {
	for i := range d.infos {
		info := &d.infos[i]
		switch {
		case info.Committed && info.Last > last:
			return &Error{
				File: info.Path, Offset: -1, Err: fmt.Errorf("%w: recovery to %d",
					ErrCommitted, last),
			}
		case i > 0 && info.First <= last && info.First > gapsThrough+1 &&
			!w.mu.archive.coversRange(d.infos[i-1].Last+1, info.First):
			return &Error{File: info.Path, Offset: -1, Err: ErrGap}
		}
	}
	if d.Last() < last && w.mu.archive.Last() < last {
		return fmt.Errorf("%w: recovery to %d in %s", ErrNotFound, last, w.dir)
	}
	return nil
}

// coversRange reports whether the files hold every entry from a seqno up to another.
func (s *fileIndex) coversRange(from, to ledger.Seqno) bool {
	for from < to {
		info, ok := s.findFile(from)
		if !ok {
			return false
		}
		from = info.Last + 1
	}
	return true
}

// quarantineStaleFiles renames the open files that differ from an archive to .ignored.
func (w *Writer) quarantineStaleFiles(d *Dir) error {
	retained := d.infos[:0]
	for _, info := range d.infos {
		if w.matchesArchive(d, info) {
			retained = append(retained, info)
			continue
		}
		aside := info.Name
		aside.Ignored = true
		if err := w.renameDurably(info.Name, aside); err != nil {
			return err
		}
	}
	d.infos = retained
	return nil
}

// matchesArchive reports whether a file equals the archive's version, if there is one.
func (w *Writer) matchesArchive(d *Dir, info Info) bool {
	there, ok := w.mu.archive.findFile(info.First)
	if info.Committed || info.Last < info.First || !ok || there.Last < info.Last {
		return true
	}
	return there.Last == info.Last && d.walkFile(info, info.First, func(it Item) error {
		raw, err := w.mu.archive.ReadEntry(it.Seqno)
		if err == nil && !bytes.Equal(raw, it.Raw) {
			err = ErrCorrupt
		}
		return err
	}) == nil
}

// quarantineRecoveryFiles renames the files of an earlier recovery to .ignored.
func (w *Writer) quarantineRecoveryFiles() error {
	names, err := w.fs.List(w.dir)
	if err != nil {
		return fmt.Errorf("list ledger directory: %w", err)
	}
	for _, s := range names {
		name, ok := ParseName(s)
		if !ok || !name.Recovery || name.Ignored {
			continue
		}
		aside := name
		aside.Ignored = true
		if err := w.renameDurably(name, aside); err != nil {
			return err
		}
	}
	return nil
}

// removeAfter removes a file that has no entry up to `last`.
func (w *Writer) removeAfter(info *Info, last ledger.Seqno) error {
	if info.First <= last && info.Last >= info.First {
		return nil
	}
	if err := w.fs.Remove(info.Path); err != nil {
		return w.recordFailure(info.Name.String(), -1, "remove", err)
	}
	w.mu.dirDirty = true
	return nil
}

// adoptFile takes over a file. A committed one stays as it is. Another one is cut after `last` and
// stays open, so that the next commit completes it.
func (w *Writer) adoptFile(info *Info, last ledger.Seqno) error {
	if info.Committed {
		w.mu.completed.add(*info)
		return nil
	}
	if info.Last < info.First {
		return nil // removed
	}
	file, err := w.fs.OpenWrite(info.Path)
	if err != nil {
		return w.recordFailure(info.Name.String(), -1, "open", err)
	}
	keep := min(last, info.Last) - info.First + 1
	c := &openChunk{
		name: info.Name, file: file, hasSuccessor: true, dirty: true,
		positions: info.positions[:keep:keep], end: int64(info.positions[keep]),
	}
	w.mu.open = append(w.mu.open, c)
	if info.Complete && keep == info.Entries() {
		c.hasTable = true // only the name is missing
		return nil
	}
	return w.truncateTail(c)
}

// truncateTail cuts off everything after the last entry that is kept. If the header points there,
// it is cleared first, because otherwise it would look like damage.
func (w *Writer) truncateTail(c *openChunk) error {
	path := filepath.Join(w.dir, c.name.String())
	var header [headerSize]byte
	if err := readFull(c.file, path, header[:], 0); err != nil {
		return w.recordFailure(c.name.String(), 0, "read", err)
	}
	if header != [headerSize]byte{} {
		if err := w.writeSynced(c, make([]byte, headerSize), 0); err != nil {
			return err
		}
	}
	if err := c.file.Truncate(c.end); err != nil {
		return w.recordFailure(c.name.String(), c.end, "truncate", err)
	}
	return nil
}
