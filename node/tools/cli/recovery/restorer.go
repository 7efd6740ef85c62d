// restorer.go does the work of `recover start` in a pod's volume, which has no key of the member.

package recovery

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/founding"
)

// ErrNotNeeded means that the service has gone on since a recovery was asked for.
var ErrNotNeeded = errors.New("the request for a recovery is out of date")

// Restorer prepares the node of the working folder for a recovery, and starts nothing.
type Restorer struct{ flags startFlags }

// AddFlags declares the flags of the backup's store and of the keyring.
func (r *Restorer) AddFlags(c *cobra.Command, env func(string) string) {
	r.flags.place.AddStoreFlags(c, env)
	r.flags.keyring.addLossFlag(c)
}

// Restore gives the node the ledger of a backup, and the instruction to recover it. It leaves no
// follower in the folder.
func (r *Restorer) Restore(ctx context.Context, a *cmdutil.App, c *cobra.Command, backup string,
	askedAt time.Time) error {
	folder, err := founding.OpenFolder(".", a.ProfileStore())
	if err != nil {
		return err
	}
	if url := folder.FindOpenNode(ctx); url != "" {
		return fmt.Errorf("%w: the service answers at %s", ErrNotNeeded, url)
	}
	staging, err := filepath.Abs(filepath.Dir(founding.AuditDir))
	if err != nil {
		return err
	}
	if err := os.RemoveAll(staging); err != nil { // of an interrupted run
		return err
	}
	if err := os.Mkdir(staging, 0o700); err != nil {
		return err
	}
	defer os.RemoveAll(staging)
	s := &start{app: app{a}, cmd: c, flags: &r.flags, copy: backup}
	if err := s.readBackup(ctx, staging); err != nil {
		return err
	}
	if hasGrownSince(askedAt, s.folder.SignedAt, time.Now()) {
		return fmt.Errorf("%w: the backup has grown since, until %s", ErrNotNeeded,
			s.folder.SignedAt.UTC().Format(time.RFC3339))
	}
	if err := s.prepareLedger(ctx); errors.Is(err, errLaterService) {
		return fmt.Errorf("%w: this node has a later service than the backup", ErrNotNeeded)
	} else if err != nil {
		return err
	}
	if err := s.instruct("."); err != nil {
		return err
	}
	s.writeNext(s.Err)
	return nil
}

// hasGrownSince reports whether a backup was signed after a request. The host of the last primary
// chose that date, so one in the future shows nothing: it would block every request until then.
func hasGrownSince(askedAt, signedAt, now time.Time) bool {
	return signedAt.After(askedAt) && !signedAt.After(now)
}
