// Package disclosure is `concordat disclosure`, the commands of a reader to whom members have
// disclosed a table.
package disclosure

import (
	"errors"
	"net/http"

	"github.com/spf13/cobra"

	"concordat/node/client"
	"concordat/node/tools/audit/disclosed"
	"concordat/node/tools/cli/cmdutil"
)

// app is the invocation of the program that runs a command of this package.
type app struct{ *cmdutil.App }

// Command returns `concordat disclosure` with all its commands.
func Command(base *cmdutil.App) *cobra.Command {
	a := app{base}
	return cmdutil.Group(cobra.Command{
		Use: "disclosure", Short: "Fetch, verify and prove the rows that members disclosed to you",
		Long: "Members vote for a grant with `concordat gov disclose`. Its reader then gets what was written to a table in a period,\n" +
			"with a proof that no row is missing. Exit code 4 means that the service refused, or that something is not proven.",
		Example: fetchExample,
	}, a.fetchCmd(), a.verifyCmd(), a.proveCmd())
}

// addCertFlag declares --service-cert for a command that works offline.
func addCertFlag(c *cobra.Command, file *string) {
	c.Flags().StringVar(file, "service-cert", "service_cert.pem",
		"certificate of the service, or of its authority")
	cmdutil.UseProfile(c)
}

// withExitCode gives refusals and false proofs their exit code.
func withExitCode(err error) error {
	response, ok := errors.AsType[*client.ServiceError](err)
	isDenied := ok &&
		(response.Status == http.StatusForbidden || response.Status == http.StatusUnauthorized)
	if isDenied || errors.Is(err, disclosed.ErrNotProven) {
		return cmdutil.Refused(err)
	}
	if errors.Is(err, client.ErrUnknown) { // a repeat only records one more read
		return cmdutil.NotReady(err)
	}
	return err
}
