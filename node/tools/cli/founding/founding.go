// Package founding is `concordat init` and `concordat join`. It reads flags and prints results;
// node/tools/govern/founding and node/tools/govern/rejoin do the work.
package founding

import (
	"github.com/spf13/cobra"

	"concordat/node/serve/endpoints/native"
	"concordat/node/tools/cli/cmdutil"
)

type app struct{ *cmdutil.App }

// InitCommand returns `concordat init`.
func InitCommand(base *cmdutil.App, offered native.Builtins) *cobra.Command {
	a := app{base}
	return cmdutil.Group(cobra.Command{
		Use: "init", Short: "Make a member, or found a service",
		Example: "  concordat init member alice\n" +
			"  concordat init service alice.card bob.card carol.card --threshold 2 --address alice.example.com:8000",
	}, a.memberCmd(), a.serviceCmd(offered))
}
