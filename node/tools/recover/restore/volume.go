// volume.go prepares a recovery in a pod's volume, which has no key of the member.

package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"concordat/node/tools/govern/founding"
)

// ErrNotNeeded means that the service has gone on since a recovery was asked for.
var ErrNotNeeded = errors.New("the request for a recovery is out of date")

// PrepareVolume does all steps, unless the service has gone on since the recovery was asked for. It
// leaves no follower in the folder.
func (s *Recovery) PrepareVolume(ctx context.Context, askedAt time.Time) error {
	folder, err := founding.OpenFolder(".", s.Profiles)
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
	if err := s.ReadBackup(ctx, staging); err != nil {
		return err
	}
	if hasGrownSince(askedAt, s.Folder.SignedAt, time.Now()) {
		return fmt.Errorf("%w: the backup has grown since, until %s", ErrNotNeeded,
			s.Folder.SignedAt.UTC().Format(time.RFC3339))
	}
	if err := s.PrepareLedger(ctx); errors.Is(err, ErrLaterService) {
		return fmt.Errorf("%w: this node has a later service than the backup", ErrNotNeeded)
	} else if err != nil {
		return err
	}
	return s.Instruct(".")
}

// hasGrownSince reports whether a backup was signed after a request. The host of the last primary
// chose that date, so one in the future shows nothing: it would block every request until then.
func hasGrownSince(askedAt, signedAt, now time.Time) bool {
	return signedAt.After(askedAt) && !signedAt.After(now)
}
