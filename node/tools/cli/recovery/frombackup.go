// frombackup.go rebuilds a member's folder before a recovery.

package recovery

import (
	"context"

	"github.com/spf13/cobra"

	"concordat/node/client/profile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/govern/rejoin"
)

// backupFlags say how to read a backup, and where the member's node is.
type backupFlags struct {
	place cmdutil.StoreFlags
	// rebuild has the flags that need no reading.
	rebuild rejoin.Rebuild
	// serviceCert names a certificate to trust, and key a member's key that is not in the folder.
	serviceCert string
	key         cmdutil.SignerFlags
	cmd         *cobra.Command
	// name is the backup from which `recover approve` rebuilt the folder, "" for none.
	name string
}

func (f *backupFlags) activeProfile() *profile.Profile { return cmdutil.ActiveProfile(f.cmd) }

func (f *backupFlags) addFlags(c *cobra.Command, env func(string) string) {
	f.cmd = c
	f.place.AddStoreFlags(c, env)
	cmdutil.AddAddressFlags(c, &f.rebuild.Addresses)
}

// loadRebuild reads the files that the flags name.
func (f *backupFlags) loadRebuild(a *cmdutil.App) (r rejoin.Rebuild, err error) {
	r = f.rebuild
	r.User, err = a.FolderUser(cmdutil.CredentialReader(f.cmd), f.key)
	if err == nil && f.serviceCert != "" {
		r.ServiceCert, err = cmdutil.ReadServiceCert(f.serviceCert)
	}
	return r, err
}

// rebuildForApproval rebuilds the working folder, and fills in the flags from its new profile.
func (a app) rebuildForApproval(ctx context.Context, c *cobra.Command, f *approveFlags,
	name string) error {
	if c.Flags().Changed("profile") || a.Env("CONCORDAT_PROFILE") != "" {
		return cmdutil.Usagef("a backup rebuilds the profile of the working folder: name no other profile")
	}
	ctx, stop := cmdutil.CancelOnSignal(ctx)
	defer stop()
	scratch, remove, err := makeScratchDir(c.Name())
	if err != nil {
		return err
	}
	defer remove()
	place, err := f.backup.place.OpenPlace(ctx, a.App, name, scratch)
	if err != nil {
		return cmdutil.WithCopyExitCode(err)
	}
	b := &f.backup
	b.rebuild.Allow, _ = c.Flags().GetStringSlice("allow") // the flag exists
	if c.Flags().Changed("service-cert") {
		b.serviceCert = f.Cert
	}
	if c.Flags().Changed("url") {
		if b.rebuild.URLs, err = founding.ParseURLs(f.URL); err != nil {
			return cmdutil.UsageError(err)
		}
	}
	if c.Flags().Changed("signer") || c.Flags().Changed("member-key") {
		b.key = f.signer
		if !c.Flags().Changed("member-cert") { // else it is that of another profile
			b.key.MemberCert = ""
		}
	}
	r, err := b.loadRebuild(a.App)
	if err != nil {
		return err
	}
	folder, err := r.Run(ctx, place.Ledger)
	if err != nil {
		return cmdutil.WithFoundingExitCode(err)
	}
	if folder.At == nil {
		a.Warn("the ledger has no node of your operator: for one, run this command again with --address")
	}
	if !b.key.IsManual() { // it has the same key, and the form that the ledger has
		f.signer.MemberCert = folder.Profile.MemberCert
	}
	f.backup.name = name
	a.ReplaceProfile(c, folder.Profile)
	return nil
}
