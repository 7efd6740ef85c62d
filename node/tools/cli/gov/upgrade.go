package gov

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/upgrade"
)

func (a app) upgradeCmd() *cobra.Command {
	var f proposeFlags
	var code cmdutil.UpgradeFlags
	c := &cobra.Command{
		Use:   "upgrade [PROGRAM]",
		Short: "Propose that all nodes move to new code",
		Long: "One proposal lists the new code, updates the constitution, and lets each seat take the new code. The new code is the one\n" +
			"named, that of the upgrade under way, or this program. When the last seat has moved, a trial begins, in which operators\n" +
			"can go back. Then the service drops the old code. A release with a known security flaw gets no trial.\n" +
			"The same proposal closes a service of 0.7.0 to strangers, unless you give --ccf.\n" +
			"Name the old code to give an upgrade up. Without --vote, --dry-run or a member's flags, it prints the proposal.\n" +
			"If the upgrade needs a further vote, run it again. Exit code 3 means that the next step is no vote,\n" +
			"and 4 that the program or a running node is too old.",
		Example: "  concordat gov upgrade /usr/bin/concordat-node --vote\n" +
			"  concordat gov upgrade --measurement 5fee… --dry-run\n" +
			"  concordat gov upgrade --end-trial --vote",
		Args: cmdutil.AtMostOne("the new program"),
		RunE: func(c *cobra.Command, args []string) error {
			service, err := f.Connect()
			if err != nil {
				return err
			}
			s, err := code.Fetch(c, service, args)
			if err != nil {
				return err
			}
			return a.proposeUpgrade(c.Context(), &f, s)
		},
	}
	f.ServiceFlags.AddFlags(c, a.Env)
	f.AddExpiredFlag(c)
	f.addSignerFlags(c)
	f.addPrepareFlags(c)
	f.addProposeFlags(c, a.Env)
	code.AddFlags(c)
	cmdutil.SignOnlyWith(c, "vote", "dry-run", "prepare", "member-cert", "member-key", "signer")
	return cmdutil.AllowIDOutput(c)
}

func (a app) proposeUpgrade(ctx context.Context, f *proposeFlags, s *upgrade.State) error {
	text, left := s.NextProposal(), s.DescribeStepsLeft()
	switch {
	case text == nil && len(left) > 0:
		a.printNotes(s.Notes())
		return cmdutil.NotReady(fmt.Errorf("nothing needs a vote now. %s", left[0]))
	case text == nil && a.Output == "id":
		return nil
	case text == nil:
		a.printNotes(s.Notes())
		conclusion, done := s.Conclusion()
		return a.Print(map[string]bool{"done": done}, func(w io.Writer) { fmt.Fprintln(w, conclusion) })
	}
	text, err := f.note.WithTitle("%s", s.Title()).AddTo(text)
	if err != nil {
		return err
	}
	a.printNotes(s.Notes())
	if f.signer == (cmdutil.SignerFlags{}) && f.prepare == "" && !f.vote && !f.dryRun &&
		a.Output != "id" {
		return a.PrintData(json.RawMessage(text), func(w io.Writer) {
			fmt.Fprintln(w, strings.TrimSpace(string(text)))
		})
	}
	err = a.submitProposal(ctx, f, "the upgrade", text)
	if err == nil && len(left) > 1 {
		a.printNotes([]string{"Once it is accepted:\n  " + strings.Join(left[1:], "\n  ")})
	}
	return err
}

// printNotes leaves standard output to the result.
func (a app) printNotes(lines []string) {
	if len(lines) > 0 && !a.JSON() {
		fmt.Fprintln(a.Err, strings.Join(lines, "\n"))
	}
}
