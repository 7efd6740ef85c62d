// frombackup.go rebuilds a member's folder before a recovery.

package recovery

import (
	"context"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/node/client/profile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/cli/founding"
)

// backupFlags say how to read a backup, and where the member's node is.
type backupFlags struct {
	place   cmdutil.StoreFlags
	rebuild founding.Rebuild
	cmd     *cobra.Command
	// name is the backup from which `recover approve` rebuilt the folder, "" for none.
	name string
}

func (f *backupFlags) activeProfile() *profile.Profile { return cmdutil.ActiveProfile(f.cmd) }

func (f *backupFlags) addFlags(c *cobra.Command, env func(string) string) {
	f.cmd = c
	f.place.AddStoreFlags(c, env)
	f.rebuild.AddFlags(c)
}

// makeScratchDir makes an empty folder for a command's temporary files. It is in the working
// folder, which has room for a ledger, and the next run finds it after a power cut.
func makeScratchDir(c *cobra.Command) (string, error) {
	dir, err := filepath.Abs(".recover-" + c.Name())
	if err == nil {
		err = os.RemoveAll(dir)
	}
	if err != nil {
		return "", err
	}
	return dir, os.Mkdir(dir, 0o700)
}

// rebuildForApproval rebuilds the working folder, and fills in the flags from its new profile.
func (a app) rebuildForApproval(ctx context.Context, c *cobra.Command, f *approveFlags,
	name string) error {
	if c.Flags().Changed("profile") || a.Env("CONCORDAT_PROFILE") != "" {
		return cmdutil.Usagef("a backup rebuilds the profile of the working folder: name no other profile")
	}
	ctx, stop := cmdutil.CancelOnSignal(ctx)
	defer stop()
	scratch, err := makeScratchDir(c)
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	place, err := f.backup.place.OpenPlace(ctx, a.App, name, scratch)
	if err != nil {
		return err
	}
	r := &f.backup.rebuild
	r.Allow, _ = c.Flags().GetStringSlice("allow") // the flag exists
	if c.Flags().Changed("service-cert") {
		r.ServiceCert = f.Cert
	}
	if c.Flags().Changed("url") {
		if r.URLs, err = founding.ParseURLs(f.URL); err != nil {
			return err
		}
	}
	if c.Flags().Changed("signer") || c.Flags().Changed("member-key") {
		r.Key = f.signer
		if !c.Flags().Changed("member-cert") { // else it is that of another profile
			r.Key.MemberCert = ""
		}
	}
	folder, err := r.Run(ctx, a.App, c, place.Ledger)
	if err != nil {
		return err
	}
	if folder.At == nil {
		a.Warn("the ledger has no node of your operator: for one, run this command again with --address")
	}
	if !r.Key.IsManual() { // it has the same key, and the form that the ledger has
		f.signer.MemberCert = folder.Profile.MemberCert
	}
	f.backup.name = name
	a.ReplaceProfile(c, folder.Profile)
	return nil
}
