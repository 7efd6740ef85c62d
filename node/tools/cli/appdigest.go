package cli

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"
)

func (a *app) appDigestCmd() *cobra.Command {
	c := &cobra.Command{
		Use:     "digest DIR",
		Short:   "Print the digest that names an app in proposals, proofs and pins",
		Long:    "DIR holds app.json and src/. The digest covers the modules and the endpoints, as they are deployed.",
		Example: "  concordat app digest js-apps/banking",
		Args:    exactArgs(1, "the app's folder"),
		RunE: func(c *cobra.Command, args []string) error {
			b, err := a.ReadApp(c.Context(), args[0])
			if err != nil {
				return err
			}
			digest, err := b.Digest()
			if err != nil {
				return err
			}
			return a.print(map[string]string{"digest": digest}, func(w io.Writer) {
				fmt.Fprintln(w, digest)
			})
		},
	}
	a.AddCCFFlag(c)
	return c
}
