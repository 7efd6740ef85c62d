// damage.go finds the files that keep Backfill from proving the ledger before the snapshot.

package sync

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"concordat/ledger/chunk"
	"concordat/ledger/prefix"
)

// damaged has ledger files of this node. At least one of them has wrong content.
type damaged struct {
	paths []string
	cause error
}

func (d *damaged) Error() string { return fmt.Sprintf("%v: %v", d.paths, d.cause) }

// blame returns an error that names the damaged files if a wrong root is their fault. That is so if
// all entries since the previous signature came from files here, and none from another node. The
// file with that signature may be damaged, too, because only the next root covers the signature's
// flags.
func (b *fill) blame(err error) error {
	if forged := (*prefix.Forged)(nil); !errors.As(err, &forged) {
		return err
	}
	err = fmt.Errorf("%w: %w", ErrOther, err)
	good, bad := max(b.check.Mark().Last.Seqno, b.From.Last.Seqno+1), b.check.Last().Seqno+1
	var paths []string
	for _, i := range b.here.Chunks() {
		if i.First <= good && good <= i.Last {
			paths, good = append(paths, i.Path), i.Last+1
		}
		if good > bad {
			return &damaged{paths, err}
		}
	}
	return err
}

// old returns the files from before the snapshot, here and in the archives.
func (c *Backfill) old() (paths []string) {
	dir, err := c.list()
	if err != nil {
		return nil // the next attempt meets the error
	}
	for _, i := range dir.Chunks() {
		if i.Last <= c.To.Last.Seqno {
			paths = append(paths, i.Path)
		}
	}
	return paths
}

// archived reports whether a file is in a read-only directory.
func (c *Backfill) archived(path string) bool { return filepath.Dir(path) != filepath.Clean(c.Dir) }

// suspects are the files that an attempt does without. They stay where they are until the ledger is
// proven without them, because they may be good, and the only copies.
type suspects struct {
	chunk.Source
	paths map[string]bool
	last  *damaged // the newest reason
}

// List implements chunk.Source.
func (s suspects) List(dir string) ([]string, error) {
	names, err := s.Source.List(dir)
	return slices.DeleteFunc(names, func(name string) bool {
		return s.paths[filepath.Join(dir, name)]
	}), err
}

// trustAll makes the next attempt use every file again.
func (c *Backfill) trustAll() { c.suspects = suspects{Source: chunk.OS, paths: map[string]bool{}} }

// suspect leaves files out of the next attempts, and reports whether any is new. Those of archives
// come last, because an archive may have a good copy of the others.
func (c *Backfill) suspect(bad *damaged) bool {
	paths, before := slices.DeleteFunc(slices.Clone(bad.paths), c.archived), len(c.suspects.paths)
	if len(paths) == 0 {
		paths = bad.paths
	}
	for _, path := range paths {
		c.suspects.paths[path] = true
	}
	c.suspects.last = bad
	return len(c.suspects.paths) > before
}

// setAside renames the suspects, once the ledger is proven without them.
func (c *Backfill) setAside() error {
	for _, path := range slices.Sorted(maps.Keys(c.suspects.paths)) {
		c.Log.Warn("a ledger file from before the snapshot may be damaged; a proven copy takes its place", "file", path, "because", c.suspects.last.cause)
		if c.archived(path) {
			continue
		}
		if err := os.Rename(path, path+".ignored"); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

const (
	// remind is the time after which the log names damaged files again.
	remind = time.Hour
	// maxNamed is the most files in one line of the log. For more it names the folders.
	maxNamed = 4
)

// warn names files that the operator must look at.
func (c *Backfill) warn(bad *damaged) {
	names := bad.paths
	if len(names) > maxNamed {
		names = append([]string{c.Dir}, c.Archives...)
	}
	if key := fmt.Sprint(names); time.Since(c.warned[key]) >= remind {
		c.warned[key] = time.Now()
		c.Log.Warn("the ledger before the snapshot cannot be completed, because one of these files is damaged, or one of another node: replace it by a good copy", "files", names, "because", bad.cause)
	}
}

// warnOfUnreadable names the damaged files that may be why an entry could not be read.
func (c *Backfill) warnOfUnreadable(cause error) {
	var list []*chunk.Error
	if bad := (*chunk.Error)(nil); errors.As(cause, &bad) && !errors.Is(bad, fs.ErrNotExist) {
		list = append(list, bad)
	} else if dir, err := c.list(); err == nil {
		list = dir.Damaged()
	}
	for _, bad := range list {
		c.warn(&damaged{[]string{bad.File}, bad})
	}
}
