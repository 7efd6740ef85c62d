package cli

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"concordat/js-apps/bundle"
)

func (a *app) appDigestCmd() *cobra.Command {
	return &cobra.Command{
		Use:     "digest DIR",
		Short:   "Print the digest that names an app in proposals, proofs and pins",
		Long:    "DIR holds app.json and src/. The digest covers the modules and the endpoints, as they are deployed.",
		Example: "  concordat app digest js-apps/banking",
		Args:    exactArgs(1, "the app's folder"),
		RunE: func(_ *cobra.Command, args []string) error {
			b, err := bundle.Build(args[0])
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
}
