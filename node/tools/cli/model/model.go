// Package model is `concordat model`, the commands that bring models into a service and run them.
package model

import (
	"github.com/spf13/cobra"

	"concordat/node/tools/cli/cmdutil"
)

// app is the invocation of the program that runs a command of this package.
type app struct{ *cmdutil.App }

// Command returns `concordat model` with all its commands. setModel is a new command for the
// action set_model, which becomes `model propose`.
func Command(base *cmdutil.App, setModel *cobra.Command) *cobra.Command {
	a := app{base}
	return cmdutil.Group(cobra.Command{
		Use: "model", Short: "Bring ONNX models into a service, and check their answers",
		Long: "Members vote a model in by the digest of its file. Then the file is uploaded, and the nodes keep it encrypted.",
		Example: "  concordat model propose loan-risk.onnx --licence MIT --all-users --vote --member-cert alice_cert.pem --member-key alice_privk.pem\n" +
			"  concordat model upload loan-risk.onnx --member-cert alice_cert.pem --member-key alice_privk.pem",
	},
		a.inspectCmd(), a.runCmd(), a.packCmd(), a.proposeCmd(setModel), a.uploadCmd(),
		a.listCmd(), a.replayCmd(),
	)
}
