// files.go finds the files that may be the ledger after a power cut, and puts the best ones back.
//
// A join moves the end of the ledger to a folder in set-aside, and writes it anew. If it joins a
// successor, the new files have the mark .recovery, also those with entries of the service before.

package boot

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/cluster/transfer/catchup"
)

// file is a ledger file. Its name is without the mark.
type file struct {
	path   string
	name   chunk.Name
	marked bool
}

// fileSet is one version of a ledger directory, in the order of the files' first entries.
type fileSet []file

// listFiles returns the ledger files in a folder. One that does not exist has none.
func listFiles(dir string) (files fileSet, err error) {
	names, err := chunk.OS.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, text := range names {
		if name, ok := chunk.ParseName(text); ok && !name.Ignored {
			marked := name.Recovery
			name.Recovery = false
			files = append(files, file{filepath.Join(dir, text), name, marked})
		}
	}
	return files.sorted(), err
}

// listSetAside returns the files of each folder that a join made. It leaves out what it cannot
// list.
func listSetAside(dir string) (sets []fileSet) {
	above := filepath.Join(dir, catchup.QuarantineDir)
	names, _ := chunk.OS.List(above)
	for _, name := range names {
		if files, _ := listFiles(filepath.Join(above, name)); len(files) > 0 {
			sets = append(sets, files)
		}
	}
	return sets
}

func (s fileSet) sorted() fileSet {
	slices.SortStableFunc(s, func(a, b file) int { return cmp.Compare(a.name.First, b.name.First) })
	return s
}

func (s fileSet) filter(keep func(file) bool) fileSet {
	return slices.DeleteFunc(slices.Clone(s), func(f file) bool { return !keep(f) })
}

// before returns the files that begin before a seqno, and from the others.
func (s fileSet) before(seqno ledger.Seqno) fileSet {
	return s.filter(func(f file) bool { return f.name.First < seqno })
}

func (s fileSet) from(seqno ledger.Seqno) fileSet {
	return s.filter(func(f file) bool { return f.name.First >= seqno })
}

// lastFirst returns where the last file begins, 0 if there is none.
func (s fileSet) lastFirst() ledger.Seqno {
	if len(s) == 0 {
		return 0
	}
	return s[len(s)-1].name.First
}

// over returns these files, and those of another set that begin where none of these does.
func (s fileSet) over(base fileSet) fileSet {
	begins := map[ledger.Seqno]bool{}
	for _, f := range s {
		begins[f.name.First] = true
	}
	rest := base.filter(func(f file) bool { return !begins[f.name.First] })
	return append(rest, s...).sorted()
}

// splitMarked returns the files that every reader takes as the ledger, and the others. A mark does
// not count before a file without one: see chunk.DirOptions.
func (s fileSet) splitMarked() (plain, marked fileSet) {
	plain = s.filter(func(f file) bool { return !f.marked })
	marked = s.filter(func(f file) bool { return f.marked })
	return plain.over(marked.before(plain.lastFirst())), marked.from(plain.lastFirst() + 1)
}

// overlay shows a fileSet as the content of a folder. Other folders are as they are.
type overlay struct {
	chunk.FS
	dir   string
	paths map[string]string // by the path that readers see
}

func (s fileSet) overlay(dir string) overlay {
	o := overlay{chunk.OS, dir, map[string]string{}}
	for _, f := range s {
		o.paths[filepath.Join(dir, f.name.String())] = f.path
	}
	return o
}

// List implements chunk.Source.
func (o overlay) List(dir string) (names []string, err error) {
	if dir != o.dir {
		return o.FS.List(dir)
	}
	for path := range o.paths {
		names = append(names, filepath.Base(path))
	}
	slices.Sort(names)
	return names, nil
}

// Open implements chunk.Source.
func (o overlay) Open(path string) (chunk.File, error) {
	return o.FS.Open(cmp.Or(o.paths[path], path))
}

// restore makes these files the ledger in a directory, and sets all others aside. It deletes
// nothing, and after each step the next boot finds the same position.
func (s fileSet) restore(dir string) error {
	present, err := listFiles(dir)
	if err != nil {
		return err
	}
	stays := map[string]bool{}
	for _, f := range s {
		stays[f.path] = true
	}
	if others := present.filter(func(f file) bool { return !stays[f.path] }); len(others) > 0 {
		aside, err := catchup.NewQuarantineDir(dir)
		if err != nil {
			return err
		}
		for _, f := range slices.Backward(others) { // the last one first, so that there is no gap
			if err := moveFile(f.path, filepath.Join(aside, filepath.Base(f.path))); err != nil {
				return err
			}
		}
	}
	for _, f := range s {
		if err := moveFile(f.path, filepath.Join(dir, f.name.String())); err != nil {
			return err
		}
	}
	return nil
}

func moveFile(from, to string) error {
	if from == to {
		return nil
	}
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(chunk.OS.SyncDir(filepath.Dir(to)), chunk.OS.SyncDir(filepath.Dir(from)))
}
