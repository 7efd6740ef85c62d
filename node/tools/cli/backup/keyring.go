// keyring.go tells people which files of the keyring a backup retains.

package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"concordat/ledger/base/escape"
	"concordat/ledger/keyring"
	"concordat/node/tools/recover/backup"
)

// finishKeyring follows each run, also one that has failed with runErr and has no result. Expired
// files must go although the source is down, and one that stays must be reported. It returns the
// error of the whole run.
func (a app) finishKeyring(ctx context.Context, j *backup.Job, r *backup.Result, runErr error,
	reporter *reporter) (err error) {
	var u *backup.KeyringUpdate
	if r != nil {
		u = r.Keyring
	}
	if u == nil && runErr != nil && !errors.Is(runErr, backup.ErrBusy) && ctx.Err() == nil {
		u, err = j.ExpireKeyring(ctx)
	}
	switch {
	case u != nil:
		if failed := reporter.report(ctx, u.Retained); failed != nil && len(u.Retained) > 0 {
			a.Warn("this backup has the keyring, and cannot report that, so an erasure may become complete while the backup has its key: " + failed.Error())
		}
	case reporter.isAnnounced && !reporter.last.WasKnown && !errors.Is(runErr, backup.ErrBusy) &&
		lacksKeyring(ctx, j.To):
		_ = reporter.report(ctx, nil) // or else status names the backup
	}
	if err != nil {
		return errors.Join(runErr, err)
	}
	return runErr
}

func lacksKeyring(ctx context.Context, store backup.Store) bool {
	files, err := store.List(ctx, "keyring")
	return err == nil && len(files) == 0
}

// locate returns the same text for each way to name a backup's location.
func (p *targetFlags) locate(target string) string {
	if strings.Contains(target, "://") {
		return strings.TrimRight(p.Endpoint, "/") + "\n" + strings.TrimRight(target, "/")
	}
	absolute, _ := filepath.Abs(target)
	return cmp.Or(absolute, target)
}

// keyringView is the keyring in the output of backup run.
type keyringView struct {
	Keyring *keyring.Name `json:"keyring,omitempty"`
	Copied  []string      `json:"keyrings_copied,omitempty"`
	Removed []string      `json:"keyrings_removed,omitempty"`
}

func newKeyringView(u *backup.KeyringUpdate) keyringView {
	if u == nil {
		return keyringView{}
	}
	return keyringView{u.Newest, u.Copied, u.Removed}
}

func (v keyringView) writeKeyrings(w io.Writer) {
	for _, name := range v.Copied {
		fmt.Fprintf(w, "  copied %s\n", name)
	}
	for _, name := range v.Removed {
		fmt.Fprintf(w, "  removed %s\n", escape.Line(name))
	}
}

func (c *verifyReport) writeKeyrings(w io.Writer) {
	for _, name := range c.Keyrings {
		fmt.Fprintf(w, "  %s is the keyring as of %s\n", name,
			time.Unix(int64(name.Time), 0).UTC().Format(time.RFC3339))
	}
	if c.Folder != "" && len(c.Keyrings) > 0 {
		fmt.Fprintln(w, "  the restored folder keyring never expires, and defeats later erasures: delete it when you are done")
	}
	for _, name := range c.Expired {
		fmt.Fprintf(w, "  %s has EXPIRED and is still there: run the backup or the follower, which removes it\n", name)
	}
}
