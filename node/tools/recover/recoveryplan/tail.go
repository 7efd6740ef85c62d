// tail.go lists the files of a copy, with those in the tail of a backup.

package recoveryplan

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"concordat/node/tools/recover/backup"
)

// scratchDir is a temporary folder that is made when it is first needed.
type scratchDir struct{ path string }

func (s *scratchDir) makeSubdir() (dir string, err error) {
	if s.path == "" {
		if s.path, err = os.MkdirTemp("", "concordat-tail-"); err != nil {
			return "", fmt.Errorf("a folder for temporary files: %w: name another in TMPDIR", err)
		}
	}
	return os.MkdirTemp(s.path, "")
}

func (s *scratchDir) remove() { _ = os.RemoveAll(s.path) }

// openCopy lists the files of a copy. They can be read as long as the scratch folder is there.
func openCopy(ctx context.Context, dir string, archives []string, scratch *scratchDir) (*Copy,
	error) {
	c := &Copy{Dir: dir, Relation: Unknown, Snapshots: []*Snapshot{}}
	var err error
	if c.Ledger, err = findLedgerDir(dir); err != nil {
		return nil, err
	}
	place := filepath.Dir(c.Ledger)
	if filepath.Base(c.Ledger) == "ledger" && backup.IsBackupDir(place) {
		tail, err := scratch.makeSubdir()
		if err != nil {
			return nil, err
		}
		c.HasTail, err = backup.UnpackTail(ctx, backup.Dir(place), tail)
		if errors.Is(err, backup.ErrRefused) {
			c.TailFault = err.Error()
		} else if err != nil {
			return nil, err
		}
		if c.HasTail {
			c.dirs = []string{tail}
		}
	}
	if _, err := os.Stat(c.Ledger); err == nil || !c.HasTail { // a tail may be all that there is
		c.dirs = append(c.dirs, c.Ledger)
	}
	c.dirs = append(c.dirs, archives...)
	return c, c.listFiles()
}

// committedDirs returns the folders in which the copy has committed files.
func (c *Copy) committedDirs() []string {
	if c.HasTail {
		return c.dirs[1:]
	}
	return c.dirs
}

func (c *Copy) tailPath() string { return filepath.Join(filepath.Dir(c.Ledger), "ledger.tail") }
