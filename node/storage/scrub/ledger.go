// ledger.go lists and verifies ledger files.

package scrub

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/reader"
	"concordat/node/serve/historical"
	"concordat/node/storage/archive"
)

// Ledger is the ledger files of a node.
type Ledger struct {
	Dirs    []string         // the node's own folder, then the read-only ones
	Archive *archive.Archive // nil for none
	FS      chunk.FS         // writes the copies
	// First returns the seqno from which the files are the scrubber's business.
	First func() ledger.Seqno
	// AllowsGaps is true if the operator keeps old files elsewhere.
	AllowsGaps bool
	// IsDiskLow ends the filling of gaps, which could go on until users' writes are refused.
	IsDiskLow func() bool
	// Verify is history.Cache.VerifyFile.
	Verify func(first ledger.Seqno, walk func(func(raw []byte) error) error) error
	// Peers returns a source for each other node.
	Peers func() []historical.ReadFunc
	// Adopt makes the node use the files that are in its folders now, up to a seqno.
	Adopt func(upTo ledger.Seqno) error

	end ledger.Seqno // how far complete files are known to have reached; list owns it
}

var errMissing = errors.New("it is missing")

// listing is what the names of the files say at one time.
type listing struct {
	local, archived []chunk.Name
	gaps            []File // each named as if one file had all its entries
}

// list opens no file. It finds no gap while a folder or the archive cannot be listed: their files
// are probably not lost, and may not fit this disk.
func (l *Ledger) list() (found listing) {
	first, complete := l.First(), true
	var all []chunk.Name
	for i, dir := range l.Dirs {
		names, err := chunk.OS.List(dir)
		complete = complete && err == nil
		for _, text := range names {
			name, ok := chunk.ParseName(text)
			if ok && !name.Ignored && (i == 0 || name.Committed && !name.Recovery) {
				all = append(all, name)
			}
		}
		if i == 0 {
			l.end = max(l.end, endOfComplete(all))
		}
	}
	slices.SortFunc(all, compareNames)
	found.local = slices.DeleteFunc(slices.Compact(slices.Clone(all)), func(n chunk.Name) bool {
		return !n.Committed || n.Recovery || n.First < first
	})
	if l.Archive != nil {
		var current bool
		found.archived, current = l.Archive.Files()
		complete = complete && current
	}
	if complete && !l.AllowsGaps {
		found.gaps = findGaps(append(all, found.archived...), first, l.end)
	}
	return found
}

func compareNames(a, b chunk.Name) int { return cmp.Compare(a.First, b.First) }

// endOfComplete returns the seqno before the oldest file that still grows, or else the last one.
func endOfComplete(names []chunk.Name) (end ledger.Seqno) {
	slices.SortFunc(names, compareNames)
	for _, n := range names {
		if !n.Committed {
			return max(end, n.First-1)
		}
		end = max(end, n.Last)
	}
	return end
}

// findGaps returns the parts from next to end that no file has.
func findGaps(names []chunk.Name, next, end ledger.Seqno) (gaps []File) {
	slices.SortFunc(names, compareNames)
	for _, n := range append(names, chunk.Name{First: end + 1}) {
		if last := min(n.First-1, end); next <= last {
			gap := chunk.Name{First: next, Last: last, Committed: true}
			gaps = append(gaps, File{Name: gap.String(), Place: InLedger, Missing: true})
		}
		next = max(next, n.First, n.Last+1)
	}
	return gaps
}

func (l listing) localFiles() (files []File) {
	for _, n := range l.local {
		files = append(files, File{Name: n.String(), Place: InLedger})
	}
	return files
}

// fileOf returns the file from which the node reads an entry.
func (l listing) fileOf(seqno ledger.Seqno) (File, bool) {
	has := func(n chunk.Name) bool { return n.First <= seqno && seqno <= n.Last }
	if i := slices.IndexFunc(l.local, has); i >= 0 {
		return File{Name: l.local[i].String(), Place: InLedger}, true
	}
	if i := slices.IndexFunc(l.archived, has); i >= 0 {
		return File{Name: l.archived[i].String(), Place: InArchive}, true
	}
	return File{}, false
}

// verify reads the copy that the node would use.
func (l *Ledger) verify(f File, pace func(int) error) error {
	name, _ := chunk.ParseName(f.Name)
	err := fs.ErrNotExist
	for i := 0; i < len(l.Dirs) && errors.Is(err, fs.ErrNotExist); i++ {
		err = l.verifyIn(l.Dirs[i], name, pace)
	}
	if errors.Is(err, fs.ErrNotExist) && f.Place == InArchive && l.Archive.Has(name.First) {
		l.Archive.DropCache()
		err = l.Verify(name.First, func(yield func([]byte) error) error {
			return walkSource(l.Archive.ReadRun, name, paced(yield, pace))
		})
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, historical.ErrNoSecret) {
		return nil
	}
	return err
}

func (l *Ledger) verifyIn(dir string, name chunk.Name, pace func(int) error) error {
	return l.Verify(name.First, func(yield func([]byte) error) error {
		return chunk.WalkFile(chunk.OS, dir, name, paced(yield, pace))
	})
}

// VerifyChunk verifies a file in the node's own folder at once. A bad one becomes a suspect.
func (s *Scrubber) VerifyChunk(name chunk.Name) error {
	l := &s.cfg.Ledger
	err := l.verifyIn(l.Dirs[0], name, func(int) error { return nil })
	if err != nil {
		s.Suspect(name.First)
	}
	return err
}

func paced(yield func([]byte) error, pace func(int) error) func(chunk.Item) error {
	return func(it chunk.Item) error { return cmp.Or(yield(it.Raw), pace(len(it.Raw))) }
}

// walkSource yields the entries of a file as a source has them.
func walkSource(read historical.ReadFunc, name chunk.Name, yield func(chunk.Item) error) error {
	for next := name.First; next <= name.Last; {
		raw, to, err := read(next, name.Last, pieceBytes)
		if err == nil {
			_, err = reader.SplitEntries(raw, next, yield)
		}
		if err != nil {
			return err
		}
		next = to + 1
	}
	return nil
}
