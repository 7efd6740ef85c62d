// Package ledgerdir finds files in a folder that may have millions of ledger files. It reads all of
// their names, but keeps and opens only a few.
package ledgerdir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	"concordat/ledger"
	"concordat/ledger/chunk"
)

// Folder has the ledger files, inside the follower's folder.
const Folder = "ledger"

// WindowFiles is the number of files that a window has after its first one.
const WindowFiles = 64

// eachChunk calls f for each ledger file of a folder that is not ignored.
func eachChunk(dir string, f func(chunk.Name)) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	for err == nil {
		var list []string
		list, err = d.Readdirnames(1 << 10)
		for _, s := range list {
			if n, ok := chunk.ParseName(s); ok && !n.Ignored {
				f(n)
			}
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// OldestFirst orders files by their first entries.
func OldestFirst(a, b chunk.Name) int { return cmp.Compare(a.First, b.First) }

// NewestFirst is the reverse order.
func NewestFirst(a, b chunk.Name) int { return cmp.Compare(b.First, a.First) }

// Select returns the first names in an order, among the wanted ledger files of folders.
func Select(limit int, order func(a, b chunk.Name) int, wanted func(chunk.Name) bool,
	dirs ...string) (names []chunk.Name, err error) {
	trim := func() {
		slices.SortFunc(names, order)
		names = names[:min(len(names), limit)]
	}
	add := func(n chunk.Name) {
		if len(names) == 2*limit {
			trim()
		}
		if wanted(n) {
			names = append(names, n)
		}
	}
	for _, dir := range dirs {
		if err := eachChunk(dir, add); err != nil {
			return nil, err
		}
	}
	trim()
	return names, nil
}

// IsFinal reports whether a file will keep its name and its content.
func IsFinal(n chunk.Name) bool { return n.Committed && !n.Recovery }

// RangeFS is a file system that lists only a part of a ledger's files: no final ones that end
// before from, and none that begin after to.
type RangeFS struct {
	chunk.FS
	from, to ledger.Seqno
}

// RangeFrom returns the RangeFS from a seqno to the end.
func RangeFrom(fs chunk.FS, from ledger.Seqno) RangeFS { return RangeFS{fs, from, math.MaxUint64} }

func (s RangeFS) hidesFile(n chunk.Name) bool {
	return IsFinal(n) && n.Last < s.from || n.First > s.to
}

// List implements chunk.Source.
func (s RangeFS) List(dir string) (list []string, err error) {
	err = eachChunk(dir, func(n chunk.Name) {
		if !s.hidesFile(n) {
			list = append(list, n.String())
		}
	})
	slices.Sort(list)
	return list, err
}

// Dirs are the folders of one ledger, as for chunk.OpenDir.
type Dirs struct {
	Paths         []string
	CommittedOnly bool
}

// Window has a few files that follow each other.
type Window struct {
	*chunk.Dir
	From ledger.Seqno
	More bool // there may be files after these
}

// WindowAt returns the window that begins with a seqno.
func (s Dirs) WindowAt(from ledger.Seqno) (*Window, error) {
	later, err := Select(WindowFiles, OldestFirst,
		func(n chunk.Name) bool { return n.First > from && s.includesFile(n) }, s.Paths...)
	if err != nil {
		return nil, err
	}
	w, fs := &Window{From: from, More: len(later) == WindowFiles}, RangeFrom(chunk.OS, from)
	if w.More {
		fs.to = later[WindowFiles-1].First
	}
	w.Dir, err = chunk.DirOptions{FS: fs, CommittedOnly: s.CommittedOnly}.Open(s.Paths...)
	return w, err
}

// TailFiles is the number of files in which the newest signature is looked for.
const TailFiles = 8

// OpenTail returns the newest final files, and all after them.
func (s Dirs) OpenTail() (*chunk.Dir, error) {
	newest, err := Select(TailFiles, NewestFirst, IsFinal, s.Paths...)
	if err != nil {
		return nil, err
	}
	fs := RangeFrom(chunk.OS, 0)
	if len(newest) > 0 {
		fs.from = newest[len(newest)-1].First
	}
	return chunk.DirOptions{FS: fs, CommittedOnly: s.CommittedOnly}.Open(s.Paths...)
}

func (s Dirs) includesFile(n chunk.Name) bool { return n.Committed || !s.CommittedOnly }

// WalkEntries calls f for the entries from a seqno on, until it returns an error or the ledger
// ends.
func (s Dirs) WalkEntries(from ledger.Seqno, f func(*ledger.Entry) error) error {
	for {
		w, err := s.WindowAt(from)
		if err != nil {
			return err
		}
		if err := w.CheckNoGap(from); err != nil {
			return err
		}
		err = w.WalkParsed(from, func(e *ledger.Entry, _ chunk.Item) error { return f(e) })
		if err != nil || !w.More || w.Last() < from {
			return err
		}
		from = w.Last() + 1
	}
}

// CheckNoGap returns an error if the ledger goes on after a seqno that the window does not have.
func (w *Window) CheckNoGap(seqno ledger.Seqno) error {
	switch damaged := w.Damaged(); {
	case len(damaged) > 0 && (seqno < w.First() || seqno > w.Last()):
		return damaged[0]
	case seqno < w.First():
		return fmt.Errorf("it lacks the entries from %d to %d: also name a node or a folder that has them", seqno, w.First()-1)
	}
	return nil
}

// NamesPerPass is the number of names that one listing of a folder sorts, where all are needed.
const NamesPerPass = 1 << 16

// ContiguousEnd returns how far the files that a RangeFS hides reach from the first entry on.
func ContiguousEnd(dir string, s RangeFS) (has ledger.Seqno, err error) {
	for {
		before := has
		names, err := Select(NamesPerPass, OldestFirst,
			func(n chunk.Name) bool { return s.hidesFile(n) && n.First > before }, dir)
		for _, n := range names {
			if n.First == has+1 {
				has = n.Last
			}
		}
		if len(names) < NamesPerPass || has == before {
			return has, err
		}
	}
}
