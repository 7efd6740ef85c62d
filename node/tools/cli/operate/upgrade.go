package operate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/upgrade"
)

// UpgradeCommand returns `concordat upgrade`.
func UpgradeCommand(base *cmdutil.App) *cobra.Command {
	return cmdutil.Group(cobra.Command{
		Use: "upgrade", Short: "Upgrade a service without downtime",
		Long:    "Members propose an upgrade with `concordat gov upgrade`. Then each operator restarts a node.",
		Example: "  concordat upgrade plan",
	}, planCommand(base), configCommand(base))
}

// upgradePlanner is one call of `concordat upgrade plan`.
type upgradePlanner struct {
	*cmdutil.App
	service cmdutil.ServiceFlags
	signer  cmdutil.SignerFlags
	code    cmdutil.UpgradeFlags
}

func planCommand(base *cmdutil.App) *cobra.Command {
	p := upgradePlanner{App: base}
	p.code.Request.PlanOnly = true
	c := &cobra.Command{
		Use:   "plan [PROGRAM]",
		Short: "Say what members and operators do for an upgrade, and what is done",
		Long: "Looks at a running service and at the new program: the one named, that of the last upgrade, or this one if it is newer. It prints\n" +
			"in order what members vote and what operators do, so that the service never stops. With a member's key the service\n" +
			"previews the next vote; exit code 4 means that it would fail, or that the program lacks a feature in use.\n" +
			"After the last restart it shows until when the old code stays listed. It changes nothing: run it again after each step.",
		Example: "  concordat upgrade plan\n  concordat upgrade plan ./concordat-new --output json\n" +
			"  concordat upgrade plan --measurement 5fee…",
		Args: cmdutil.AtMostOne("the new program"),
		RunE: p.run,
	}
	p.service.AddFlags(c, base.Env)
	p.service.AddExpiredFlag(c)
	p.signer.AddFlags(c)
	p.code.AddFlags(c)
	return c
}

func (p *upgradePlanner) run(c *cobra.Command, args []string) error {
	service, err := p.service.Connect()
	if err != nil {
		return err
	}
	s, err := p.code.Fetch(c, service, args)
	if err != nil {
		return err
	}
	preview, refusal := p.preview(c.Context(), service, s.NextProposal())
	steps, notes := s.Plan(), append(s.Notes(), preview...)
	conclusion, done := s.Conclusion()
	if slices.ContainsFunc(steps, func(s upgrade.Step) bool { return !s.Done }) {
		conclusion, done = "", false
	}
	result := map[string]any{"code": s.Code, "done": done, "steps": steps}
	if ends := s.TrialEnds(); !ends.IsZero() {
		result["trial_ends"] = ends
	}
	if len(notes) > 0 {
		result["notes"] = notes
	}
	return errors.Join(refusal, p.Print(result, func(w io.Writer) {
		for i := range steps {
			writeStep(w, i+1, &steps[i])
		}
		for _, note := range notes {
			fmt.Fprintln(w, note)
		}
		if conclusion != "" {
			fmt.Fprintln(w, conclusion)
		}
	}))
}

// preview has the service try the next proposal. The error is only for one that would fail.
func (p *upgradePlanner) preview(ctx context.Context, service *client.Client,
	proposal []byte) (notes []string, err error) {
	if proposal == nil {
		return nil, nil
	}
	notes = []string{"With --vote in place of the file, `gov upgrade` proposes and votes."}
	if p.signer.MemberCert == "" || p.signer.IsManual() {
		return append(notes, "The next vote is not previewed: that takes a member's key."), nil
	}
	var result *client.Preview
	m, err := p.signer.LoadMember(&p.service)
	if err == nil {
		result, err = service.PreviewText(ctx, m, proposal)
	}
	if err != nil {
		return append(notes, "The next vote is not previewed: "+escape.Line(err.Error())), nil
	}
	if !result.Valid || !result.Applies {
		why, _, _ := strings.Cut(cmp.Or(result.Refusal, result.Failure), "\n")
		return nil, cmdutil.Refused(fmt.Errorf("the constitution would refuse the next vote (%s): write it to a file, and adapt it", escape.Line(why)))
	}
	notes = append(notes, "The service has previewed the next vote: it can be carried out.")
	for _, w := range result.Warnings {
		notes = append(notes, "  "+escape.Line(w.Text))
	}
	return notes, nil
}

func writeStep(w io.Writer, number int, s *upgrade.Step) {
	state := "to do"
	if s.Done {
		state = "done"
	}
	fmt.Fprintf(w, "%2d. %-5s  %-9s  %s\n", number, state, s.Who, s.Text)
	for _, line := range s.Actions {
		fmt.Fprintf(w, "%22s- %s\n", "", line)
	}
	for _, line := range s.Commands {
		fmt.Fprintf(w, "%24s%s\n", "", line)
	}
}

func configCommand(a *cmdutil.App) *cobra.Command {
	var platform string
	c := &cobra.Command{
		Use:   "config FILE",
		Short: "Prepare an older node's configuration for power cuts",
		Long: "Sets command.type Auto, sealing where the platform has it, and certificates of 90 days after a recovery. For followers,\n" +
			"interfaces that serve snapshots serve the ledger too, unless one does already. It writes JSON,\n" +
			"and keeps the former file as FILE.before for the old program. The node reads it at its next start.",
		Example: "  concordat upgrade config config.json --platform snp",
		Args:    cmdutil.ExactArgs(1, "the node's configuration"),
		RunE: func(_ *cobra.Command, args []string) error {
			changed, err := rewriteConfig(a, args[0], platform)
			if err != nil {
				return cmdutil.MarkMisuse(err)
			}
			return a.Print(map[string]any{"changed": append([]string{}, changed...)}, func(w io.Writer) {
				fmt.Fprintf(w, "Changed: %s.\n", cmp.Or(strings.Join(changed, ", "), "nothing"))
			})
		},
	}
	c.Flags().StringVar(&platform, "platform", "",
		"virtual, snp, azure-snp, sgx or tdx, if the configuration names none")
	return c
}

func rewriteConfig(a *cmdutil.App, file, platform string) (changed []string, err error) {
	info, err := os.Stat(file)
	if err != nil {
		return nil, err
	}
	before, err := a.ReadInput(file)
	if err != nil {
		return nil, err
	}
	after, changed, err := upgrade.UnattendedConfig(before, platform)
	if err != nil || len(changed) == 0 {
		return nil, err
	}
	err = atomicfile.Write(file+".before", bytes.NewReader(before),
		atomicfile.Options{Mode: info.Mode().Perm()})
	if err != nil {
		return nil, err
	}
	// In place, so that the file keeps the owner and group by which the node reads it.
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return nil, err
	}
	_, err = f.Write(after)
	return changed, errors.Join(err, f.Sync(), f.Close())
}
