package chunk

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"concordat/ledger"
)

// fileIndex is a sorted list of chunk files. It may have gaps.
type fileIndex struct {
	src   Source
	infos []Info // ascending, not overlapping
}

func (s *fileIndex) add(i Info) { s.infos = append(s.infos, i) }

func (s *fileIndex) findFile(seqno ledger.Seqno) (Info, bool) {
	at, ok := slices.BinarySearchFunc(s.infos, seqno, func(i Info, seqno ledger.Seqno) int {
		switch {
		case i.Last < seqno:
			return -1
		case i.First > seqno:
			return 1
		}
		return 0
	})
	if !ok {
		return Info{}, false
	}
	return s.infos[at], true
}

// DirOptions choose which files of a directory are included.
type DirOptions struct {
	FS Source // nil means OS
	// CommittedOnly leaves out every file that is not committed.
	CommittedOnly bool
	// Recovery includes files of an unfinished recovery. Without it, a marked file counts only if a
	// later file has no mark: then the recovery was finished, and was interrupted while it removed
	// the marks, newest first.
	Recovery bool
}

// Dir is a read-only view of ledger directories. It is immutable, and any goroutine may use it.
// It follows a file that a running node renames. Other changes show as errors.
type Dir struct {
	fileIndex
	covered []Info
	damaged []*Error
}

// OpenDir reads directories with the usual rules. The first one is a node's main directory. The
// others are read-only archives, in which only committed files count. Files marked .recovery or
// .ignored are left out.
func OpenDir(paths ...string) (*Dir, error) { return DirOptions{}.Open(paths...) }

// ReadableArchives returns the archives that can be listed now. One that is missing or not mounted
// must not keep a node from using the others.
func ReadableArchives(archives []string) []string {
	return slices.DeleteFunc(slices.Clone(archives), func(dir string) bool {
		_, err := OS.List(dir)
		return err != nil
	})
}

// Open lists the files of directories, and reads those that are not committed. A file that cannot
// be used is no error here: Damaged names it.
func (o DirOptions) Open(paths ...string) (*Dir, error) {
	d := &Dir{}
	if d.src = o.FS; d.src == nil {
		d.src = OS
	}
	var found, marked []Info
	for i, path := range paths {
		files, err := scanDir(d.src, path, func(n Name) bool { return o.includesFile(n, i > 0) })
		if err != nil {
			return nil, fmt.Errorf("list ledger directory: %w", err)
		}
		for _, f := range files {
			switch {
			case f.err != nil:
				d.recordDamage(f.Info, f.err)
			case f.included:
				found = append(found, f.Info)
			case i == 0 && !o.Recovery && f.Name.Recovery:
				marked = append(marked, f.Info)
			}
		}
	}
	d.indexFiles(append(found, d.stillMarkedFiles(found, marked, o)...))
	return d, nil
}

// scannedFile is a chunk file in a directory. It was inspected if it is included.
type scannedFile struct {
	Info
	included bool
	err      error
}

// maxListings bounds how often a directory is listed whose names keep changing.
const maxListings = 16

// scanDir returns the chunk files of a directory. A running node renames files meanwhile, so scan
// lists them again until the names stay the same. It inspects each name once.
func scanDir(src Source, dir string, include func(Name) bool) (files []*scannedFile, err error) {
	seen := map[string]*scannedFile{}
	for listing := range maxListings {
		names, err := src.List(dir)
		if err != nil {
			return nil, err
		}
		before := files
		files = nil
		for _, s := range names {
			name, ok := ParseName(s)
			if !ok {
				continue
			}
			if seen[s] == nil {
				seen[s] = scanFile(src, filepath.Join(dir, s), name, include(name))
			}
			files = append(files, seen[s])
		}
		if listing > 0 && slices.Equal(files, before) {
			break
		}
	}
	return files, nil
}

func scanFile(src Source, path string, name Name, included bool) *scannedFile {
	if !included {
		return &scannedFile{Info: Info{Name: name, Path: path, First: name.First, Last: name.Last}}
	}
	info, err := inspectFile(src, path, name)
	return &scannedFile{info, true, err}
}

// stillMarkedFiles returns the files that are included despite their .recovery mark, because a
// later file has none; see DirOptions.
func (d *Dir) stillMarkedFiles(plain, marked []Info, o DirOptions) (found []Info) {
	var newest ledger.Seqno
	for _, p := range plain {
		newest = max(newest, p.First)
	}
	for _, m := range marked {
		if m.First >= newest || m.Name.Ignored || o.CommittedOnly && !m.Name.Committed {
			continue
		}
		info, err := inspectFile(d.src, m.Path, m.Name)
		taken := slices.ContainsFunc(plain, func(p Info) bool {
			return p.First <= info.Last && info.First <= p.Last
		})
		switch {
		case taken || info.Last < info.First:
		case err != nil:
			d.recordDamage(info, err)
		default:
			found = append(found, info)
		}
	}
	return found
}

func (o DirOptions) includesFile(n Name, readOnly bool) bool {
	return !n.Ignored && (!n.Recovery || o.Recovery) &&
		(n.Committed || !readOnly && !o.CommittedOnly)
}

func (d *Dir) recordDamage(info Info, err error) {
	var e *Error
	if !errors.As(err, &e) {
		e = &Error{File: info.Path, Offset: -1, Err: err}
	}
	d.damaged = append(d.damaged, e)
}

// indexFiles sorts the files and sets aside those that add nothing: copies in a second directory,
// and open files whose entries are in a committed one.
func (d *Dir) indexFiles(found []Info) {
	slices.SortStableFunc(found, func(a, b Info) int {
		return cmp.Or(cmp.Compare(a.First, b.First), cmpBool(b.Committed, a.Committed),
			cmp.Compare(b.Last, a.Last))
	})
	for _, info := range found {
		last := d.Last()
		switch {
		case len(d.infos) == 0 || info.First > last:
			d.infos = append(d.infos, info)
		case info.Last <= last:
			d.covered = append(d.covered, info)
		default:
			d.recordDamage(info, &Error{File: info.Path, Offset: -1, Err: fmt.Errorf(
				"%w: entries from %d on are also in %s", ErrCorrupt, info.First,
				d.infos[len(d.infos)-1].Path)})
		}
	}
}

func cmpBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// Chunks returns the files that make up the ledger, in order.
func (d *Dir) Chunks() []Info { return slices.Clone(d.infos) }

// Covered returns the files whose entries are in other files too.
func (d *Dir) Covered() []Info { return slices.Clone(d.covered) }

// Damaged returns the files that could not be used, and why. An empty list does not mean that all
// is well: tables and entries are checked when they are read.
func (d *Dir) Damaged() []*Error { return slices.Clone(d.damaged) }

// Empty reports whether there is no ledger file, not even a damaged one.
func (d *Dir) Empty() bool { return len(d.infos)+len(d.covered)+len(d.damaged) == 0 }

// First returns the lowest seqno present, 0 if there is none.
func (d *Dir) First() ledger.Seqno {
	if len(d.infos) == 0 {
		return 0
	}
	return d.infos[0].First
}

// Last returns the highest seqno present, 0 if there is none.
func (d *Dir) Last() ledger.Seqno {
	if len(d.infos) == 0 {
		return 0
	}
	return d.infos[len(d.infos)-1].Last
}

// Torn returns the first torn tail, nil if there is none.
func (d *Dir) Torn() *Error {
	for i := range d.infos {
		if d.infos[i].Torn != nil {
			return d.infos[i].Torn
		}
	}
	return nil
}

// ReadEntry returns the bytes of one entry. They are not authenticated.
func (d *Dir) ReadEntry(seqno ledger.Seqno) ([]byte, error) {
	info, ok := d.findFile(seqno)
	if !ok {
		return nil, fmt.Errorf("%w: seqno %d", ErrNotFound, seqno)
	}
	return readEntryFrom(d.src, info, seqno)
}

// Item is an entry and its location.
type Item struct {
	Seqno  ledger.Seqno
	Raw    []byte
	File   string
	Offset int64
}

// Entries calls f for every entry in order, see Walk.
func (d *Dir) Entries(f func(seqno ledger.Seqno, raw []byte) error) error {
	return d.Walk(1, func(i Item) error { return f(i.Seqno, i.Raw) })
}

// Walk calls f for every entry from seqno `from` on, in order. It stops at the first error, at the
// first gap between files and at the first damaged byte. A torn tail of the last file is not an
// error here, see Torn. A gap before `from` does not count.
func (d *Dir) Walk(from ledger.Seqno, f func(Item) error) error {
	for i := range d.infos {
		info := d.infos[i]
		if info.Last < from {
			continue
		}
		if i > 0 && info.First != d.infos[i-1].Last+1 && info.First > from {
			return &Error{File: info.Path, Offset: -1, Err: fmt.Errorf(
				"%w: it starts with %d but %s ends with %d", ErrGap, info.First, d.infos[i-1].Path,
				d.infos[i-1].Last)}
		}
		if err := d.walkFile(info, max(from, info.First), f); err != nil {
			return err
		}
	}
	return nil
}

// WalkFile calls f for every entry of one committed file in a directory. It checks all bytes that
// belong to no entry.
func WalkFile(src Source, dir string, name Name, f func(Item) error) error {
	info, err := inspectFile(src, filepath.Join(dir, name.String()), name)
	if err != nil {
		return err
	}
	return (&Dir{fileIndex: fileIndex{src: src}}).walkFile(info, info.First, f)
}

func (d *Dir) walkFile(info Info, from ledger.Seqno, f func(Item) error) error {
	file, err := openChunkFile(d.src, info)
	if err != nil {
		return err
	}
	defer file.Close()
	c := newCursor(&readAheadFile{File: file}, info)
	for seqno := from; seqno <= info.Last; seqno++ {
		raw, offset, err := c.readEntry(seqno)
		if err != nil {
			return err
		}
		if err := f(Item{Seqno: seqno, Raw: raw, File: info.Path, Offset: offset}); err != nil {
			return err
		}
	}
	return nil
}
