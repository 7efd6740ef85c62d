// Package web has the commands that serve pages for a browser on this machine.
package web

import (
	"bufio"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/shared/webui"
)

// app is the invocation of the program that runs a command of this package.
type app struct{ *cmdutil.App }

// ConsoleCommand returns `concordat console`.
func ConsoleCommand(base *cmdutil.App) *cobra.Command { return app{base}.consoleCmd() }

// ExploreCommand returns `concordat explore`.
func ExploreCommand(base *cmdutil.App) *cobra.Command { return app{base}.exploreCmd() }

// servePages serves pages until the person ends it. Each Enter prints a new address.
func (a app) servePages(ctx context.Context, s *webui.Server) error {
	return a.servePagesWithPrompt(ctx, s, func(string) bool { return false })
}

// servePagesWithPrompt is like servePages, and passes each line first to handleLine, which reports
// whether it consumed it.
func (a app) servePagesWithPrompt(ctx context.Context, s *webui.Server,
	handleLine func(line string) bool) error {
	fmt.Fprintf(a.Out, "Open this address in a browser on this machine. It works once; Enter prints a new one, Ctrl-C stops.\n  %s\n",
		s.Address())
	go func() {
		for lines := bufio.NewScanner(a.In); lines.Scan(); {
			if !handleLine(lines.Text()) {
				fmt.Fprintf(a.Out, "  %s\n", s.Address())
			}
		}
	}()
	return s.Serve(ctx)
}
