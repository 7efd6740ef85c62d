// damage.go finds the files that keep Backfill from proving the ledger before the snapshot.

package transfer

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/prefix"
)

// damagedFilesError has ledger files of this node. At least one of them has wrong content.
type damagedFilesError struct {
	paths []string
	cause error
}

func (d *damagedFilesError) Error() string { return fmt.Sprintf("%v: %v", d.paths, d.cause) }

// blameFiles returns an error that names the damaged files if a wrong root is their fault. That is
// so if all entries since the previous signature came from files here, and none from another node.
// The file with that signature may be damaged, too, because only the next root covers the
// signature's flags.
func (b *backfillAttempt) blameFiles(err error) error {
	if forged := (*prefix.ForgedError)(nil); !errors.As(err, &forged) {
		return err
	}
	err = fmt.Errorf("%w: %w", ErrMismatch, err)
	good, bad := max(b.check.Mark().Last.Seqno, b.From.Last.Seqno+1), b.check.Last().Seqno+1
	var paths []string
	for _, i := range b.local.Chunks() {
		if i.First <= good && good <= i.Last {
			paths, good = append(paths, i.Path), i.Last+1
		}
		if good > bad {
			return &damagedFilesError{paths, err}
		}
	}
	return err
}

// blameEnd returns the error for entries that fit all their signatures, and not the snapshot. No
// signature covers the last of them.
func (b *backfillAttempt) blameEnd() error {
	for _, i := range b.local.Chunks() {
		if i.First <= b.To.Last.Seqno && b.To.Last.Seqno <= i.Last {
			return &damagedFilesError{[]string{i.Path}, ErrMismatch}
		}
	}
	return ErrMismatch
}

// blameAll returns all files in the ledger directory that the copy can replace. Those of archives
// are only named in the log, because a copy of them may not fit this disk.
func (c *Backfill) blameAll(cause error) *damagedFilesError {
	all := &damagedFilesError{cause: cause}
	dir, err := c.listChunks()
	if err != nil || dir.Empty() || dir.First() > c.To.Last.Seqno {
		return all // the next attempt gets the error
	}
	c.warnOfDamage(append([]string{c.Dir}, c.Archives...), cause)
	for _, i := range dir.Chunks() {
		if c.From.Last.Seqno < i.Last && i.Last <= c.To.Last.Seqno &&
			filepath.Dir(i.Path) == c.suspects.dir {
			all.paths = append(all.paths, i.Path)
		}
	}
	return all
}

// suspectSet are the files whose entries an attempt writes anew. They stay where they are until the
// ledger is proven, because they may be good, and the only copies.
type suspectSet struct {
	chunk.Source
	dir string // the ledger directory
	// own and archived have the names there, and in any archive.
	own, archived map[string]bool
	files         []chunk.Name // all of them, in order
}

func newSuspectSet(dir string) suspectSet {
	return suspectSet{
		Source: chunk.OS, dir: filepath.Clean(dir),
		own: map[string]bool{}, archived: map[string]bool{},
	}
}

func (s *suspectSet) namesIn(dir string) map[string]bool {
	if filepath.Clean(dir) == s.dir {
		return s.own
	}
	return s.archived
}

// List implements chunk.Source. It leaves the suspects out.
func (s *suspectSet) List(dir string) ([]string, error) {
	names, err := s.Source.List(dir)
	hidden := s.namesIn(dir)
	return slices.DeleteFunc(names, func(name string) bool { return hidden[name] }), err
}

// add reports whether any of the files is a new suspect.
func (s *suspectSet) add(paths []string) bool {
	before := len(s.files)
	for _, path := range paths {
		dir, base := filepath.Split(path)
		if n, ok := chunk.ParseName(base); ok && !s.namesIn(dir)[base] {
			s.namesIn(dir)[base], s.files = true, append(s.files, n)
		}
	}
	slices.SortFunc(s.files, func(a, b chunk.Name) int { return cmp.Compare(a.First, b.First) })
	return len(s.files) > before
}

// coversSeqno reports whether an entry is in a suspect.
func (s *suspectSet) coversSeqno(seqno ledger.Seqno) bool {
	i := sort.Search(len(s.files), func(i int) bool { return s.files[i].First > seqno })
	return i > 0 && seqno <= s.files[i-1].Last
}

// quarantine adds ".ignored" to the name of a file in the ledger directory, if it is a suspect.
func (s *suspectSet) quarantine(name string) error {
	if !s.own[name] {
		return nil
	}
	path := filepath.Join(s.dir, name)
	if err := os.Rename(path, path+".ignored"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	delete(s.own, name)
	return nil
}

func (s *suspectSet) quarantineAll() (err error) {
	for name := range s.own {
		err = errors.Join(err, s.quarantine(name))
	}
	return err
}

// warningInterval is the time after which the log repeats a warning.
const warningInterval = time.Hour

// shouldWarn reports whether the log should have the warning with this key now.
func (c *Backfill) shouldWarn(key string) bool {
	if time.Since(c.warned[key]) < warningInterval {
		return false
	}
	c.warned[key] = time.Now()
	return true
}

// warnOfFailure logs an error that is not about the entries.
func (c *Backfill) warnOfFailure(err error) {
	if c.shouldWarn("failure") {
		c.Log.Warn("the copy of the ledger before the snapshot failed, and is retried: keep the nodes that have that ledger", "err", err)
	}
}

// warnOfDamage names files or folders that the operator may have to look at.
func (c *Backfill) warnOfDamage(names []string, cause error) {
	if len(names) > 0 && c.shouldWarn(fmt.Sprint(names)) {
		c.Log.Warn("a ledger file from before the snapshot seems damaged, and other nodes are asked for its entries; if none has them, replace it by a good copy", "among", names, "because", cause)
	}
}

// warnOfUnreadable names the damaged files that may be why an entry could not be read.
func (c *Backfill) warnOfUnreadable(cause error) {
	var list []*chunk.Error
	if bad := (*chunk.Error)(nil); errors.As(cause, &bad) && !errors.Is(bad, fs.ErrNotExist) {
		list = append(list, bad)
	} else if dir, err := c.listChunks(); err == nil {
		list = dir.Damaged()
	}
	for _, bad := range list {
		c.warnOfDamage([]string{bad.File}, bad)
	}
}
