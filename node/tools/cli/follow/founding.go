package follow

import (
	"cmp"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/node/client/profile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/cli/founding"
	folders "concordat/node/tools/founding"
)

// foundedProfile returns the profile of a service that has opened. If the active one still has an
// invitation, it first does the member's part in the founding, which waits for all others.
func (a app) foundedProfile(c *cobra.Command, f *followFlags) (*profile.Profile, error) {
	p := cmdutil.ActiveProfile(c)
	switch {
	case p == nil:
		return nil, cmdutil.Usagef("want the addresses of nodes, or folders of ledger files")
	case len(p.URLs) == 0:
		return nil, cmdutil.Usagef("this member has no service yet: run `concordat init service` or `concordat join` first")
	case isOwnOfExported(f, p):
		return nil, cmdutil.UsageError(folders.ErrExported)
	case p.Invitation == "":
		return p, nil
	}
	ctx, stop := cmdutil.CancelOnSignal(c.Context())
	defer stop()
	p, err := founding.Complete(ctx, a.App, cmdutil.CredentialReader(c), p)
	if err == nil && !c.Flags().Changed("service-cert") {
		f.cert = p.ServiceCert
	}
	return p, err
}

// isOwnOfExported reports whether this would be the member's follower, although a pod is that.
func isOwnOfExported(f *followFlags, p *profile.Profile) bool {
	dir, _ := filepath.Abs(cmp.Or(f.dir, p.Memory))
	return dir == p.Memory && folders.IsExported(filepath.Dir(p.Memory))
}
