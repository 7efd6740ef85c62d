package follow

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"sort"
	"sync"

	"concordat/ledger"
	"concordat/ledger/chunk"
)

// A folder may have millions of ledger files. The functions here read all of their names, but keep
// and open only a few.

// windowFiles is the number of files that a window has after its first one.
const windowFiles = 64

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

func oldestFirst(a, b chunk.Name) int { return cmp.Compare(a.First, b.First) }
func newestFirst(a, b chunk.Name) int { return cmp.Compare(b.First, a.First) }

// selectChunks returns the first names in an order, among the wanted ledger files of folders.
func selectChunks(limit int, order func(a, b chunk.Name) int, wanted func(chunk.Name) bool,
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

// isFinal reports whether a file will keep its name and its content.
func isFinal(n chunk.Name) bool { return n.Committed && !n.Recovery }

// rangeFS is a file system that lists only a part of a ledger's files: no final ones that end
// before from, and none that begin after to.
type rangeFS struct {
	chunk.FS
	from, to ledger.Seqno
}

// rangeFrom returns the rangeFS from a seqno to the end.
func rangeFrom(fs chunk.FS, from ledger.Seqno) rangeFS { return rangeFS{fs, from, math.MaxUint64} }

func (s rangeFS) hidesFile(n chunk.Name) bool {
	return isFinal(n) && n.Last < s.from || n.First > s.to
}

// List implements chunk.Source.
func (s rangeFS) List(dir string) (list []string, err error) {
	err = eachChunk(dir, func(n chunk.Name) {
		if !s.hidesFile(n) {
			list = append(list, n.String())
		}
	})
	slices.Sort(list)
	return list, err
}

// ledgerDirs are the folders of one ledger, as for chunk.OpenDir.
type ledgerDirs struct {
	dirs          []string
	committedOnly bool
}

// fileWindow has a few files that follow each other.
type fileWindow struct {
	*chunk.Dir
	from ledger.Seqno
	more bool // there may be files after these
}

// windowAt returns the window that begins with a seqno.
func (s ledgerDirs) windowAt(from ledger.Seqno) (*fileWindow, error) {
	later, err := selectChunks(windowFiles, oldestFirst,
		func(n chunk.Name) bool { return n.First > from && s.includesFile(n) }, s.dirs...)
	if err != nil {
		return nil, err
	}
	w, fs := &fileWindow{from: from, more: len(later) == windowFiles}, rangeFrom(chunk.OS, from)
	if w.more {
		fs.to = later[windowFiles-1].First
	}
	w.Dir, err = chunk.DirOptions{FS: fs, CommittedOnly: s.committedOnly}.Open(s.dirs...)
	return w, err
}

// tailFiles is the number of files in which the newest signature is looked for.
const tailFiles = 8

// openTail returns the newest final files, and all after them.
func (s ledgerDirs) openTail() (*chunk.Dir, error) {
	newest, err := selectChunks(tailFiles, newestFirst, isFinal, s.dirs...)
	if err != nil {
		return nil, err
	}
	fs := rangeFrom(chunk.OS, 0)
	if len(newest) > 0 {
		fs.from = newest[len(newest)-1].First
	}
	return chunk.DirOptions{FS: fs, CommittedOnly: s.committedOnly}.Open(s.dirs...)
}

func (s ledgerDirs) includesFile(n chunk.Name) bool { return n.Committed || !s.committedOnly }

// walkEntries calls f for the entries from a seqno on, until it returns an error or the ledger
// ends.
func (s ledgerDirs) walkEntries(from ledger.Seqno, f func(*ledger.Entry) error) error {
	for {
		w, err := s.windowAt(from)
		if err != nil {
			return err
		}
		if err := w.checkNoGap(from); err != nil {
			return err
		}
		err = w.WalkParsed(from, func(e *ledger.Entry, _ chunk.Item) error { return f(e) })
		if err != nil || !w.more || w.Last() < from {
			return err
		}
		from = w.Last() + 1
	}
}

// checkNoGap returns an error if the ledger goes on after a seqno that the window does not have.
func (w *fileWindow) checkNoGap(seqno ledger.Seqno) error {
	switch damaged := w.Damaged(); {
	case len(damaged) > 0 && (seqno < w.First() || seqno > w.Last()):
		return damaged[0]
	case seqno < w.First():
		return fmt.Errorf("it lacks the entries from %d to %d: also name a node or a folder that has them", seqno, w.First()-1)
	}
	return nil
}

// maxCatalogNames bounds the names in a catalog: a window for each consumer.
const maxCatalogNames = 2 * maxEventConsumers * windowFiles

// fileCatalog finds the final files of a folder. It knows those that were needed lately, and lists
// the folder for others. Any goroutine may use it.
type fileCatalog struct {
	dir   string
	mu    sync.Mutex
	names []chunk.Name // in order
}

func (c *fileCatalog) addNames(names []chunk.Name) {
	if len(names) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.names)+len(names) > maxCatalogNames {
		c.names = nil
	}
	c.names = append(c.names, names...)
	slices.SortFunc(c.names, oldestFirst)
	c.names = slices.Compact(c.names)
}

func (c *fileCatalog) findCached(seqno ledger.Seqno) (n chunk.Name, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := sort.Search(len(c.names), func(i int) bool { return c.names[i].Last >= seqno })
	if i == len(c.names) {
		return n, false
	}
	return c.names[i], c.names[i].First <= seqno
}

// findFile returns the file with a seqno.
func (c *fileCatalog) findFile(seqno ledger.Seqno) (chunk.Name, error) {
	if n, ok := c.findCached(seqno); ok {
		return n, nil
	}
	names, err := selectChunks(windowFiles, oldestFirst,
		func(n chunk.Name) bool { return isFinal(n) && n.Last >= seqno }, c.dir)
	if err != nil || len(names) == 0 || names[0].First > seqno {
		return chunk.Name{}, cmp.Or(err, fmt.Errorf("%w: seqno %d", chunk.ErrNotFound, seqno))
	}
	c.addNames(names)
	return names[0], nil
}

// namesPerPass is the number of names that one listing of a folder sorts, where all are needed.
const namesPerPass = 1 << 16

// contiguousEnd returns how far the files that a rangeFS hides reach from the first entry on.
func contiguousEnd(dir string, s rangeFS) (has ledger.Seqno, err error) {
	for {
		before := has
		names, err := selectChunks(namesPerPass, oldestFirst,
			func(n chunk.Name) bool { return s.hidesFile(n) && n.First > before }, dir)
		for _, n := range names {
			if n.First == has+1 {
				has = n.Last
			}
		}
		if len(names) < namesPerPass || has == before {
			return has, err
		}
	}
}
