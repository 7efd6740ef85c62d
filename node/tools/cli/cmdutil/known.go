// known.go finds what the folder and the profile know, for commands that verify files.

package cmdutil

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/ledger/base/textfile"
	"concordat/node/tools/audit/ledgercheck"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/recover/backup"
)

// folderCerts are the certificates of the current folder. The authority's comes first, because each
// recovery outdates the service's.
var folderCerts = []string{"ca_cert.pem", "service_cert.pem"}

// folderFollower is where a follower runs by default.
const folderFollower = "follower"

// ErrNoCert is for a verifier that has nothing to trust.
var ErrNoCert = Usagef("no certificate of the service is known, so nothing can be valid: name it with --service-cert")

// AddKnownCertFlag declares --service-cert for a command that calls AdoptKnownCert.
func AddKnownCertFlag(c *cobra.Command, file *string, usage string) {
	c.Flags().StringVar(file, "service-cert", "",
		usage+" (default: the profile's, or else ca_cert.pem or service_cert.pem of this folder)")
	UseProfile(c, folderCerts...)
}

// AdoptKnownCert acts as if the user had named the certificate of the profile or the folder, unless
// the user has named one. The flag stays empty if none is known.
func AdoptKnownCert(c *cobra.Command) {
	if !c.Flags().Changed("service-cert") {
		_ = c.Flags().Set("service-cert", findKnownCert(c)) // takes any text
	}
}

func findKnownCert(c *cobra.Command) string {
	if p := ActiveProfile(c); p != nil && p.ServiceCert != "" {
		return p.ServiceCert
	}
	for _, name := range folderCerts {
		if _, err := os.Lstat(name); err == nil {
			return name
		}
	}
	return ""
}

// BackupNotes returns where this user's backups and restores note how far they reached.
func (a *App) BackupNotes() backup.Notes {
	if dir := a.StateDir(); dir != "" {
		return backup.Notes(filepath.Join(dir, "backups"))
	}
	return ""
}

// FindMarks returns how far the follower and the backups of this user have seen a ledger. dirs are
// the folders that will be compared with them.
func (a *App) FindMarks(c *cobra.Command, dirs []string) ([]ledgercheck.Mark, error) {
	p := ActiveProfile(c)
	follower := cmp.Or(a.FollowerDir(p), folderFollower)
	k := ledgercheck.Knowledge{Follower: memdir.Of(follower), Notes: a.BackupNotes()}
	if follower != a.Env("CONCORDAT_MEMORY") || p != nil && follower == p.Memory {
		// The audit reports a certificate that it needs and cannot read.
		k.FollowerCert, _ = textfile.ReadBounded(findKnownCert(c), maxInputBytes)
	}
	_ = k.Follower.Refresh(c.Context()) // else the root that was last fetched counts
	marks, err := k.Marks(dirs)
	if err != nil {
		return nil, fmt.Errorf("%w; --at-least %s verifies without it", err, noneKnown)
	}
	return marks, nil
}
