package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"concordat/js-apps/bundle"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/cli/gov"
	"concordat/node/tools/develop/appcheck"
)

func (a *app) appCmd() *cobra.Command {
	return a.groupCmd("app", "Work with applications", "",
		"  concordat app new notes\n  concordat app proposal js-apps/banking > banking.json",
		a.appNewCmd(), a.appTestCmd(), gov.DeployCommand(a.App), a.appProposalCmd(),
		a.appDigestCmd(), a.appUpdateCmd())
}

func (a *app) appProposalCmd() *cobra.Command {
	var unchecked bool
	var note cmdutil.NoteFlags
	c := &cobra.Command{
		Use:     "proposal DIR",
		Short:   "Print the proposal that deploys the app of a folder",
		Long:    "DIR holds app.json and src/. The proposal has one action, set_js_app. Its title names the folder, unless --title is given.",
		Example: "  concordat app proposal js-apps/banking > banking.json",
		Args:    exactArgs(1, "the app's folder"),
		RunE: func(c *cobra.Command, args []string) error {
			b, err := a.ReadApp(c.Context(), args[0])
			if err != nil {
				return err
			}
			if !unchecked {
				warnings, err := appcheck.ForProposal(c.Context(), b)
				a.Warn(warnings...)
				if err != nil {
					return fmt.Errorf("%w (--unchecked writes the proposal anyway)", err)
				}
			}
			text, err := b.Proposal(bundle.Options{})
			if err != nil {
				return err
			}
			if text, err = note.ForApp(args[0]).AddTo(text); err != nil {
				return err
			}
			_, err = a.Out.Write(append(text, '\n'))
			return err
		},
	}
	note.AddFlags(c)
	a.AddCCFFlag(c)
	c.Flags().BoolVar(&unchecked, "unchecked", false,
		"do not check that the modules load and export the functions of the endpoints: calls of a missing one answer 500")
	return c
}
