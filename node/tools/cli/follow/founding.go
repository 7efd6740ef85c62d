package follow

import (
	"cmp"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/node/client/profile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/founding"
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
	}
	if err := checkRunsHere(f, p); err != nil || p.Invitation == "" {
		return p, err
	}
	ctx, stop := cmdutil.CancelOnSignal(c.Context())
	defer stop()
	p, err := a.CompleteFounding(ctx, cmdutil.CredentialReader(c), p)
	if err == nil && !c.Flags().Changed("service-cert") {
		f.cert = p.ServiceCert
	}
	return p, err
}

// checkRunsHere refuses to be the member's follower if a pod or a unit is that.
func checkRunsHere(f *followFlags, p *profile.Profile) error {
	if dir, _ := filepath.Abs(cmp.Or(f.dir, p.Memory)); dir != p.Memory {
		return nil
	}
	if err := founding.CheckRunsHere(filepath.Dir(p.Memory)); err != nil {
		return cmdutil.UsageError(err)
	}
	return nil
}
