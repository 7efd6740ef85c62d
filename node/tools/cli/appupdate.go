package cli

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/develop/appfolder"
	"concordat/node/tools/develop/scaffold"
)

func (a *app) appUpdateCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "update [DIR]",
		Short: "Give an app this program's version of the app library",
		Long: "Replaces the folder concordat among the app's sources, or adds it, and renews the declarations in DIR/types. DIR is this\n" +
			"folder by default. It refuses to replace a library that was edited. Each version reads what earlier ones have stored.",
		Example: "  concordat app update notes",
		Args:    cmdutil.AtMostOne("the app's folder"),
		RunE: func(_ *cobra.Command, args []string) error {
			dir := append(args, ".")[0]
			u, err := appfolder.UpdateLibrary(dir)
			if err == nil && u.From != u.To {
				err = scaffold.RenewTypes(dir)
			}
			if err != nil {
				return err
			}
			return a.print(u, func(w io.Writer) {
				if u.From == u.To {
					fmt.Fprintf(w, "%s has version %d already\n", u.Folder, u.To)
				} else {
					fmt.Fprintf(w, "%s has version %d now: run `concordat app test`, and deploy the app again\n", u.Folder, u.To)
				}
			})
		},
	}
}
