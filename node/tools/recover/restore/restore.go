// Package restore prepares an organisation's node to begin a recovery, in the working folder. It
// audits a backup, gives the node the best ledger at hand, and writes the instruction to recover.
//
// Besides the errors of package rejoin it returns ErrLaterService, ErrNotNeeded and
// recoveryplan.ErrUnsafe.
package restore

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"concordat/ledger/keys"
	"concordat/node/cluster/boot"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/govern/rejoin"
	"concordat/node/tools/recover/backup"
	"concordat/node/tools/recover/recoveryplan"
)

// Recovery is one preparation. Its steps are ReadBackup, PrepareLedger and Instruct, in that order.
type Recovery struct {
	rejoin.Rebuild
	// Backup is the backup's location, which Open opens with a folder for temporary files.
	Backup string
	Open   func(ctx context.Context, scratch string) (*backup.Place, error)
	// Known is what the user knows besides the copies. KnownDirs may name folders with more.
	Known     recoveryplan.Options
	KnownDirs []string

	// Folder is the result of ReadBackup, and Best that of PrepareLedger.
	Folder *rejoin.Rebuilt
	Best   *recoveryplan.Copy

	// copy is the backup, or the folder to which it was restored.
	copy string
	// fetched is the folder with the ledger of a follower on another machine, "" for none.
	fetched string
}

// ReadBackup audits the backup, and rebuilds the folder.
func (s *Recovery) ReadBackup(ctx context.Context, scratch string) error {
	place, err := s.Open(ctx, scratch)
	if err != nil {
		return err
	}
	if s.copy = s.Backup; place.IsBackup {
		s.copy = filepath.Join(scratch, "backup")
		s.Check = func(cert []byte) error {
			check := backup.Check{From: place.Store, Staging: scratch, ServiceCert: cert}
			if v, err := check.Restore(ctx, s.copy); err != nil && !hasOnlyKeyringDamage(v) {
				return fmt.Errorf("%w; to go on with what is left, name the folder that `concordat backup restore` writes", err)
			}
			return nil
		}
	}
	s.Folder, err = s.Run(ctx, place.Ledger)
	return err
}

// hasOnlyKeyringDamage reports whether the plan may decide, which looks into other copies too.
func hasOnlyKeyringDamage(v *backup.Verdict) bool {
	return v != nil && len(v.Damage) > 0 && !slices.ContainsFunc(v.Damage,
		func(d backup.Damage) bool { return !strings.HasPrefix(d.File, keyringFolder) })
}

// Instruct gives the node of a folder the keyring, and then the instruction to recover.
func (s *Recovery) Instruct(dir string) error {
	if err := s.Best.Keyring.CopyTo(filepath.Join(dir, nodeKeyringDir())); err != nil {
		return err
	}
	previous, err := keys.ParseCertPEM([]byte(s.Best.Service.Certificate))
	if err != nil {
		return err
	}
	i := boot.Instruction{Task: boot.RecoverTask, Previous: previous}
	return i.Write(filepath.Join(dir, founding.NodeDir))
}
