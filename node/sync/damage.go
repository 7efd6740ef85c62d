// damage.go finds the files that keep Backfill from proving the ledger before the snapshot.

package sync

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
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

// mend sets damaged files aside. If one of them is in an archive it waits for the operator instead,
// because the others may be the only good copies.
func (c *Backfill) mend(ctx context.Context, bad *damaged, before []fs.FileInfo) error {
	if slices.ContainsFunc(bad.paths, c.archived) {
		c.warn(bad)
		c.await(ctx, before)
		return ctx.Err()
	}
	for _, path := range bad.paths {
		c.Log.Warn("a ledger file from before the snapshot is damaged; it is set aside, and fetched from other nodes", "file", path, "because", bad.cause)
		if err := os.Rename(path, path+".ignored"); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return errors.Join(bad.cause, err)
		}
	}
	return nil
}

// remind is the time after which the log names damaged files again, and after which they are read
// again although they look the same.
const remind = time.Hour

// warn names files that the operator must look at.
func (c *Backfill) warn(bad *damaged) {
	if key := fmt.Sprint(bad.paths); time.Since(c.warned[key]) >= remind {
		c.warned[key] = time.Now()
		c.Log.Warn("the ledger before the snapshot cannot be completed, because one of these files is damaged: replace them by another node's, or move them away if a running node has them", "files", bad.paths, "because", bad.cause)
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

// look returns what the file system tells about the old files.
func (c *Backfill) look() (list []fs.FileInfo) {
	for _, path := range c.old() {
		if info, err := os.Stat(path); err == nil { // else it is gone, and the list shows that
			list = append(list, info)
		}
	}
	return list
}

// await waits until the old files are not as before. An attempt fetches the whole ledger up to the
// damage, so it is not repeated without a reason.
func (c *Backfill) await(ctx context.Context, before []fs.FileInfo) {
	same := func(a, b fs.FileInfo) bool {
		return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
	}
	for end := time.Now().Add(remind); ctx.Err() == nil && time.Until(end) > 0; {
		if pause(ctx, retry); !slices.EqualFunc(before, c.look(), same) {
			return
		}
	}
}
