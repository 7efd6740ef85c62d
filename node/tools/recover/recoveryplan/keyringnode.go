// keyringnode.go gives the keyring to a node that recovers. It always gets a copy, because a node
// deletes all files but its newest one.

package recoveryplan

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/escape"
	"concordat/ledger/chunk"
	"concordat/ledger/keyring"
)

// CopyTo puts each file into a node's folder, unless that has it whole. A nil keyring has no files.
func (k *Keyring) CopyTo(dir string) error {
	if k == nil {
		return nil
	}
	for _, f := range k.Files {
		placed := KeyringFile{f.Name, filepath.Join(dir, f.Name.String())}
		if _, err := placed.read(); err == nil {
			continue
		}
		content, err := f.read()
		if newest := k.Newest(); errors.Is(err, os.ErrNotExist) && newest != nil && f != *newest {
			continue // a follower or a backup has let it expire since the plan
		}
		if err == nil {
			err = placed.write(content)
		}
		if err != nil {
			return fmt.Errorf("copying %s: %w", f.Path, err)
		}
	}
	return nil
}

func (f KeyringFile) write(content []byte) error {
	dir := filepath.Dir(f.Path)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	temp, err := os.Create(f.Path + keyring.TempSuffix) // the node removes what a power cut leaves
	if err != nil {
		return err
	}
	_, err = temp.Write(content)
	if err = errors.Join(err, temp.Sync(), temp.Close()); err == nil {
		err = os.Rename(temp.Name(), f.Path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temp.Name()))
	}
	if err := chunk.OS.SyncDir(dir); err != nil && !atomicfile.IsDirSyncUnsupported(err) {
		return err
	}
	return nil
}

// keyringLoadTimeout ends the wait for a node, which looks for a file that fits without end.
const keyringLoadTimeout = 3 * time.Minute

// awaitKeyring shows that the private ledger opens the keyring, and that this has all live keys.
func (r *rehearsalRun) awaitKeyring(ctx context.Context) (text string, skipped bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, keyringLoadTimeout)
	defer cancel()
	var erased, missing uint64
	err = r.node.pollUntil(ctx, func(ctx context.Context) (bool, error) {
		status, err := r.node.LocalKeyring(ctx)
		if err != nil {
			return false, err
		}
		if missing = status.MissingKeys(); status.Current == nil {
			return missing > 0, nil
		}
		erased = status.ErasedByRecoveries
		return status.Current.ID == r.report.Copy.Keyring.ID, nil
	})
	if missing > 0 {
		err = fmt.Errorf("the service opens, but the files of the keyring are of another recovery, and have no key for %s that nobody has erased: name a folder with older files with --keyring", escape.Plural(missing, "subject", "subjects"))
	} else if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("the service opens, but its node has not loaded the keyring: name a folder with other files of it with --keyring; the node's last words are: %s", r.node.lastLogLine())
	}
	return "the node loaded the keyring; this recovery and earlier ones found no key for " +
		escape.Plural(erased, "subject", "subjects"), false, err
}
