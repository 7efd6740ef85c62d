// Package recovery is `concordat recover`, the commands for a service that lost its nodes: choose
// a copy of the ledger, rehearse the recovery, approve it, and check and submit recovery shares.
package recovery

import (
	"github.com/spf13/cobra"

	"concordat/node/host/docref"
	"concordat/node/tools/cli/cmdutil"
)

// app is the invocation of the program that runs a command of this package.
type app struct{ *cmdutil.App }

// Command returns `concordat recover` with all its commands.
func Command(base *cmdutil.App) *cobra.Command {
	a := app{base}
	return cmdutil.Group(cobra.Command{
		Use: "recover", Short: "Recover a service that lost its quorum",
		Long: "A service that lost most of its nodes comes back from one copy of its ledger and the recovery shares of its members.\n" +
			"One organisation runs `recover start`, and each member `recover approve`.\n" +
			"For the steps, see " + docref.Cite("RECOVER.md") + ".",
		Example: "  concordat recover plan node0 node1 node2 --service-cert service_cert.pem\n" +
			"  concordat recover rehearse backup --service-cert service_cert.pem\n" +
			"  concordat recover approve\n" +
			"  concordat recover submit-share --dry-run --member-cert alice_cert.pem --recovery-key alice_enc_privk.pem",
	}, a.startCmd(), a.planCmd(), a.rehearseCmd(), a.approveCmd(), a.checkShareCmd(),
		a.submitShareCmd())
}
