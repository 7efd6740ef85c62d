package gov

import (
	"context"

	"github.com/spf13/cobra"

	"concordat/js-apps/bundle"
	"concordat/js-apps/runtime"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/develop/appdefaults"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/recover/backup"
)

// DeployCommand returns `concordat app deploy`.
func DeployCommand(base *cmdutil.App) *cobra.Command {
	a := app{base}
	var f proposeFlags
	var noBuild, previous bool
	c := &cobra.Command{
		Use:   "deploy DIR",
		Short: "Build the app of a folder, and propose it",
		Long: "Runs `npm run build` if DIR/package.json has that script, checks the app, and proposes it as a member. Source maps stay out of\n" +
			"the proposal. The script runs with your rights: if you do not trust it beside your keys, build elsewhere and give --no-build.\n" +
			"With --previous in place of DIR it proposes the app that ran before the present one. It reads the whole ledger for that.",
		Example: "  concordat app deploy notes --title notes-1.0 --vote\n  concordat app deploy --previous --vote",
		Args: func(c *cobra.Command, args []string) error {
			if previous {
				return cmdutil.ExactArgs(0, "no folder with --previous")(c, args)
			}
			return cmdutil.ExactArgs(1, "the app's folder")(c, args)
		},
		RunE: func(c *cobra.Command, args []string) error {
			if previous {
				return a.proposePreviousApp(c.Context(), &f)
			}
			restore := runtime.Restrict(nil) // for the member's own app, and not the service's
			b, err := a.DeveloperReader(appdefaults.Safe, noBuild).Read(c.Context(), args[0])
			restore()
			if err != nil {
				return err
			}
			return a.proposeApp(c.Context(), &f, args[0], b)
		},
	}
	f.ServiceFlags.AddFlags(c, a.Env)
	f.AddExpiredFlag(c)
	f.addSignerFlags(c)
	f.addPrepareFlags(c)
	f.addProposeFlags(c, a.Env)
	a.AddCCFFlag(c)
	c.Flags().BoolVar(&noBuild, "no-build", false, "propose the modules as they are, and run no script")
	c.Flags().BoolVar(&previous, "previous", false, "propose the previous app again, from the ledger")
	return cmdutil.AllowIDOutput(c)
}

func (a app) proposeApp(ctx context.Context, f *proposeFlags, dir string, b *bundle.Bundle) error {
	text, err := b.Proposal(bundle.Options{})
	if err != nil {
		return err
	}
	text, err = f.note.ForApp(dir).AddTo(text)
	if err != nil {
		return err
	}
	return a.submitProposal(ctx, f, dir, text)
}

func (a app) proposePreviousApp(ctx context.Context, f *proposeFlags) error {
	service, err := f.Connect()
	if err != nil {
		return err
	}
	defer service.Close()
	b, id, err := founding.FindPreviousApp(ctx, service, &backup.Remote{Client: service})
	if err != nil {
		return err
	}
	text, err := b.Proposal(bundle.Options{})
	if err != nil {
		return err
	}
	if text, err = f.note.WithTitle("Go back to the app of transaction %s", id).AddTo(text); err != nil {
		return err
	}
	return a.submitProposal(ctx, f, "the app of transaction "+id.String(), text)
}
