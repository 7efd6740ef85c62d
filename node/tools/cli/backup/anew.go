// anew.go notices a backup that is gone from its place, as when its disk is not mounted.

package backup

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
)

// runNote is a file that says that this user has run a backup. Nodes know that too,
// but forget it in a power cut, after which a disk is most likely to be missing. "" is none.
type runNote string

func (a app) findRunNote(label string) runNote {
	dir := a.StateDir()
	if dir == "" {
		return ""
	}
	name := fmt.Sprintf("%.16x", sha256.Sum256([]byte(label)))
	return runNote(filepath.Join(dir, "backups", name))
}

func (n runNote) exists() bool {
	_, err := os.Stat(string(n))
	return err == nil
}

// write does without the note if the home folder cannot be written.
func (n runNote) write() {
	if n != "" && !n.exists() && os.MkdirAll(filepath.Dir(string(n)), 0o700) == nil {
		_ = os.WriteFile(string(n), nil, 0o600)
	}
}

func (n runNote) remove() { _ = os.Remove(string(n)) } // there may be none

// reportEmptyPlace tells the nodes that a run has found nothing. It warns if this user or a node
// knows of an earlier run. The run goes on, since a new backup is better than none.
func (a app) reportEmptyPlace(ctx context.Context, r *reporter, note runNote, target string) {
	hasRun := note.exists()
	query := url.Values{"empty": {"true"}, "has_run": {strconv.FormatBool(hasRun)}}
	if r.reportJob(ctx, query) || hasRun {
		a.Warn(fmt.Sprintf("THE BACKUP AT %s IS GONE, and this run begins a new one: check that its disk is mounted, and that nothing removes its files", target))
	}
}
