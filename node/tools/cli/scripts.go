// scripts.go says which JavaScript a command may run if the program's engine is not confined. A
// script could then read the keys in the process, and all files of its user. Package runtime
// enforces the rule wherever a source is compiled, so it holds for each new command too.

package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"concordat/governance/history/replay"
	"concordat/js-apps/runtime"
	"concordat/node/client"
	"concordat/node/tools/govern/constitutions"
)

// RestrictScripts keeps an unconfined engine from running code that others wrote, for the life of
// the process. Call it before Main.
func RestrictScripts() {
	if runtime.Form() == runtime.PlainForm {
		runtime.Restrict(IsOwnScript)
	}
}

// IsOwnScript reports whether a source has no code but that of this program or of a release: a
// default constitution, or a ballot that only says yes or no.
func IsOwnScript(source string) bool {
	vote := client.ReadBallot(source)
	return vote == client.VoteYes || vote == client.VoteNo || source == replay.FailedBallot ||
		constitutions.IsOwn(source)
}

// scriptCommands may run any script. A node must, and the others run only the user's own code.
var scriptCommands = []string{
	"node", "dev", "dev join", "dev node", "app new", "app proposal", "app test", "app update",
	"init service",
}

// liftRestriction ends the rule of RestrictScripts for one of scriptCommands.
func liftRestriction(c *cobra.Command) {
	if slices.Contains(scriptCommands, strings.TrimPrefix(c.CommandPath(), c.Root().Name()+" ")) {
		runtime.Restrict(nil)
	}
}
