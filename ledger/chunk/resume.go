package chunk

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"concordat/ledger"
)

// Resume takes over a directory of complete files, to continue with seqno last+1. A node uses it
// after its peers brought it up to date. Unlike Recover it changes nothing.
//
// Files before `last` may be missing, as on a node that started from a snapshot. Entries of those
// that are there can be read, but nothing proves them. A ledger file that is not complete, or that
// goes beyond `last`, is an error.
func Resume(dir string, last ledger.Seqno, o Options) (*Writer, error) {
	o.First = last + 1
	w, names, err := openWriter(dir, o)
	if err != nil {
		return nil, err
	}
	for _, s := range names {
		if n, ok := ParseName(s); ok && (!n.Committed || n.Recovery || n.Ignored) {
			return nil, &Error{File: filepath.Join(dir, s), Offset: -1, Err: ErrNotEmpty}
		}
	}
	d, err := DirOptions{FS: w.fs, CommittedOnly: true}.Open(dir)
	if err != nil {
		return nil, err
	}
	if bad := d.Damaged(); len(bad) > 0 {
		return nil, bad[0]
	}
	if d.Last() > last {
		at := d.infos[len(d.infos)-1]
		return nil, &Error{
			File: at.Path, Offset: -1, Err: fmt.Errorf("%w: continuing after %d",
				ErrCommitted, last),
		}
	}
	w.mu.completed.infos = d.infos
	return w, nil
}

// Adopt makes the writer read entries up to a seqno from the complete files that the directory has
// now, and drop those that are gone from its index. That seqno must be before everything that is
// still being written. Any goroutine may call it.
func (w *Writer) Adopt(upTo ledger.Seqno) error {
	w.adoptMu.Lock()
	defer w.adoptMu.Unlock()
	d, err := DirOptions{FS: w.fs, CommittedOnly: true}.Open(w.dir)
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	retained := fileIndex{infos: slices.DeleteFunc(slices.Clone(w.mu.completed.infos),
		func(i Info) bool {
			return i.Last <= upTo && !i.Name.Recovery // the listing leaves those of a recovery out
		})}
	infos := retained.infos
	for _, i := range d.infos {
		if _, known := retained.findFile(i.First); !known && i.Last <= upTo {
			infos = append(infos, i)
		}
	}
	slices.SortFunc(infos, func(a, b Info) int { return cmp.Compare(a.First, b.First) })
	w.mu.completed.infos = infos
	return nil
}

// Rescan makes the writer read the files that were put into archives after it was opened. Any
// goroutine may call it.
func (w *Writer) Rescan(archives ...string) error {
	d, err := DirOptions{FS: w.fs, CommittedOnly: true}.Open(archives...)
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.archive = d.mergeOlder(w.mu.archive)
	return nil
}

// ErrNotArchived: files stay, because no archive has their entries.
var ErrNotArchived = errors.New("the archives lack a file that was to be given up")

// Release removes complete files whose entries are read from archives from now on. It compares only
// names: the caller must have verified the copies. During a recovery it removes nothing. Any
// goroutine may call it.
func (w *Writer) Release(files []Name, archives ...string) error {
	d, err := DirOptions{FS: w.fs, CommittedOnly: true}.Open(archives...)
	if err != nil {
		return err
	}
	for _, name := range files {
		if there, ok := d.findFile(name.First); !ok || there.First != name.First ||
			there.Last != name.Last {
			return fmt.Errorf("%w: %s", ErrNotArchived, name)
		}
	}
	if !w.switchToArchive(files, d) {
		return fmt.Errorf("%w: a recovery goes on", ErrNotArchived)
	}
	for _, name := range files {
		err = errors.Join(err, w.removeIfArchived(name, d))
	}
	return err
}

// removeIfArchived removes a file after moving it aside, if the copy is still there then. The
// archive may be the folder of another node, which does the same with this one.
func (w *Writer) removeIfArchived(name Name, archive *Dir) error {
	path := filepath.Join(w.dir, name.String())
	aside := path + suffixIgnored
	if err := w.fs.Rename(path, aside); err != nil {
		return err
	}
	there, _ := archive.findFile(name.First)
	f, err := openChunkFile(archive.src, there)
	if err != nil {
		return errors.Join(fmt.Errorf("%w: %w", ErrNotArchived, err), w.fs.Rename(aside, path),
			w.Adopt(name.Last))
	}
	return errors.Join(f.Close(), w.fs.Remove(aside))
}

// switchToArchive makes readers use the archives for the entries of some files.
func (w *Writer) switchToArchive(files []Name, archive *Dir) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.recovery || slices.ContainsFunc(w.mu.completed.infos, func(i Info) bool {
		return i.Name.Recovery
	}) {
		return false
	}
	w.mu.completed.infos = slices.DeleteFunc(slices.Clone(w.mu.completed.infos), func(i Info) bool {
		return slices.Contains(files, i.Name)
	})
	w.mu.archive = archive.mergeOlder(w.mu.archive)
	return true
}

// mergeOlder adds the files of an older view that this one lacks: their folder may only be away for
// a while.
func (d *Dir) mergeOlder(older *Dir) *Dir {
	both := Dir{fileIndex: fileIndex{src: d.src}}
	both.indexFiles(slices.Concat(d.infos, older.infos))
	return &Dir{fileIndex: both.fileIndex}
}

// wasReleased reports whether the file of an entry was released after the search for it. Adopt may
// have indexed the file meanwhile.
func (w *Writer) wasReleased(seqno ledger.Seqno) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	info, here := w.mu.completed.findFile(seqno)
	if !here {
		return true
	}
	there, archived := w.mu.archive.findFile(seqno)
	if !archived || there.Name != info.Name {
		return false
	}
	w.mu.completed.infos = slices.DeleteFunc(slices.Clone(w.mu.completed.infos), func(i Info) bool {
		return i.Name == info.Name
	})
	return true
}
