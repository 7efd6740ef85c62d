package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/recover/backup"
)

func (a app) retireCmd() *cobra.Command {
	var f runFlags
	c := &cobra.Command{
		Use:   "retire [PLACE]",
		Short: "Tell the service that a backup has ended, and has no keyring",
		Long: "The command status names each backup that has stopped. The service also records which files of the keyring a backup has\n" +
			"reported, and completes no later erasure until those are gone. If you will not run a backup again, delete its folder\n" +
			"keyring, if it has one, and run this command with your organisation's profile.\n" +
			"Name the backup as its runs did, or only by the --label that status shows. The command deletes no backup.\n" +
			"Also run it if a backup is lost: backup run begins a new one at that place only afterwards.\n\n" + targetHelp,
		Example: "  concordat backup retire /mnt/backup --url https://127.0.0.1:8000",
		Args: func(c *cobra.Command, args []string) error {
			if len(args) == 0 && f.label != "" {
				return nil
			}
			return cmdutil.ExactArgs(1, "the location of the backup")(c, args)
		},
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return a.retireBackup(c, &f, "")
			}
			if err := a.checkHasNoKeyring(c.Context(), &f, args[0]); err != nil {
				return err
			}
			return a.retireBackup(c, &f, args[0])
		},
	}
	c.Flags().StringVar(&f.url, "url", a.Env("CONCORDAT_URL"),
		"address of a node, or of several, separated by commas; CONCORDAT_URL is the default if set")
	c.Flags().StringVar(&f.cert, "service-cert", "service_cert.pem",
		"certificate of the service as it is now")
	f.addLabelFlag(c)
	f.target.AddSoftDeleteFlag(c)
	f.target.AddStoreFlags(c, a.Env)
	cmdutil.AddReaderFlag(c)
	cmdutil.UseProfile(c)
	return c
}

func (a app) checkHasNoKeyring(ctx context.Context, f *runFlags, target string) error {
	store, err := f.target.OpenStore(a.App, target, true) // the whole directory may be gone
	if err != nil {
		return err
	}
	files, err := store.List(ctx, "keyring")
	if len(files) > 0 {
		return cmdutil.Refused(fmt.Errorf("%s still has files of the keyring: make sure that another copy has one, and delete its folder keyring", target))
	}
	hidden, errHidden := backup.ListHiddenKeyrings(ctx, store)
	if len(hidden) > 0 {
		return cmdutil.Refused(fmt.Errorf("%s can still restore the deleted file %s: %s", target,
			hidden[0].Name, hidden[0].KeptBy))
	}
	return cmp.Or(err, errHidden)
}

func (a app) retireBackup(c *cobra.Command, f *runFlags, target string) error {
	cert, err := cmdutil.ReadServiceCert(f.cert)
	if err != nil {
		return err
	}
	if f.url != "" {
		f.url = cmdutil.CurrentURL(c.Context(), c, f.url, cert)
	}
	reporter, err := f.newReporter(c, target, cert)
	if err != nil {
		return err
	}
	name := cmp.Or(target, f.label)
	outcome := "the nodes no longer wait for " + name
	hadRun, err := a.BackupNotes().Forget(reporter.place, reporter.label)
	switch {
	case err != nil:
		return err
	case f.url == "" && !hadRun:
		return cmdutil.Usagef("name a node of the service: --url")
	}
	wasJob := reporter.retireJob(c.Context()) || hadRun
	err = reporter.report(c.Context(), nil)
	wasKnown := wasJob || reporter.last.WasKnown
	switch {
	case errors.Is(err, errNoAddress):
		outcome = "this user no longer expects " + name + "; without --url no node was told"
	case errors.Is(err, errNoErasure) && wasJob:
	case errors.Is(err, errNoKey):
		a.Warn("the command withdraws no organisation's report, since " + err.Error())
		outcome = "the nodes wait for no backup that has run without a key"
	case err != nil:
		return fmt.Errorf("the service was not told, so run the command again when it answers: %w", err)
	case !wasKnown && f.label != "":
		return cmdutil.Refused(fmt.Errorf("your organisation has no backup with the label %s: see `concordat status`", f.label))
	case !wasKnown:
		outcome = "your organisation has no backup with the label " + reporter.label
	}
	out := map[string]any{"retired": name, "was_known": wasKnown}
	return a.Print(out, func(w io.Writer) { fmt.Fprintln(w, outcome) })
}
