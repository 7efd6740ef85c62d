package gov

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"concordat/governance/action"
	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/js-apps/library"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/briefing"
	"concordat/node/tools/govern/review"
)

func (a app) diffCmd() *cobra.Command {
	var f cmdutil.ServiceFlags
	var build string
	var full bool
	c := &cobra.Command{
		Use:   "diff PROPOSAL_ID",
		Short: "Show what an open proposal would do",
		Long: "The service tries the proposal on its newest state, as if it were accepted, and keeps nothing of it. Shown are its actions, warnings by weight,\n" +
			"what the constitution would decide, what the nodes would do, which other open proposals would be dropped, and the rows of\n" +
			"tables that would be different. Exit code 4 means that it could not be carried out now, or would be rejected.\n" +
			"The proposal's text is verified against its id and the proposer's signature. Changes of code are computed from it, and never cut.\n" +
			"Only those of a genuine constitution or app library, which this program knows, need --full.\n" +
			"--against compares that code with your own build instead. Exit code 4 means that they differ, and 3 that the text could not be verified.",
		Example:           "  concordat gov diff 2f1a…\n  concordat gov diff 2f1a… --against ./checkout",
		Args:              cmdutil.ExactArgs(1, "the proposal's id"),
		ValidArgsFunction: proposalCompletion(&f, true),
		RunE: func(c *cobra.Command, args []string) error {
			service, err := f.Connect()
			if err != nil {
				return err
			}
			id, err := resolveProposalID(c.Context(), &f, args[0])
			if err != nil {
				return err
			}
			dossier, err := service.Submitted(c.Context(), id)
			if err != nil {
				return refusedIfNotSigned(err)
			}
			if c.Flags().Changed("against") {
				return a.compareWithBuild(dossier, build)
			}
			return a.printDiff(c.Context(), service, dossier, id, full)
		},
	}
	f.AddFlags(c, a.Env)
	f.AddExpiredFlag(c)
	c.Flags().StringVar(&build, "against", "",
		"your own build: a folder with an application, constitution.js or CCF's four files, or the file of a bundle or a constitution;\nor the folder of a machine image")
	c.Flags().BoolVar(&full, "full", false, "also print the proposed code that does not change, and the changes of a genuine constitution or app library")
	return c
}

// effectsView is the output of `gov diff` and of a dry run, which has only the preview.
type effectsView struct {
	*client.Preview
	noteView
	upgradeView
	Verified     *bool                `json:"verified,omitempty"`
	Actions      []action.Step        `json:"actions,omitempty"`
	Arguments    []review.Argument    `json:"arguments,omitempty"`
	App          *review.Declarations `json:"app,omitempty"`
	showsLibrary bool                 // the files of an unchanged app library are printed too
	numbered     bool                 // lines of code have their numbers
	full         bool                 // the changes of a genuine constitution are printed too
	names        organisation.List
}

// printDiff prints what an open proposal asks for, and its effects. If the node does not try it,
// its code is still printed, and the command fails.
func (a app) printDiff(ctx context.Context, service *client.Client, dossier *client.Dossier,
	id string, full bool) error {
	p, previewErr := service.Preview(ctx, id)
	if previewErr != nil && dossier.State != "Open" {
		return previewErr
	} else if previewErr != nil {
		p = &client.Preview{Valid: true}
	}
	verdict, err := review.CompletePreview(ctx, service, dossier.Text, p)
	if err != nil {
		return err
	}
	if previewErr != nil {
		p.Truncated = true
		p.Warnings = slices.Insert(p.Warnings, 0, review.NoPreviewWarning(previewErr))
	}
	p.ProposalID, p.ProposerID = id, dossier.Proposer
	p.Warnings = review.AddUnverifiedWarning(p.Warnings, dossier)
	review.SortWarnings(p.Warnings)
	brief := briefing.New(service)
	steps := brief.Steps(ctx, dossier.Text)
	arguments := slices.DeleteFunc(review.UndescribedArguments(dossier.Text, steps),
		func(a review.Argument) bool { return a.InDiff && !full })
	err = a.printEffects(&effectsView{
		Preview: p, noteView: newNoteView(dossier.Text), Verified: new(dossier.Unverified == ""),
		Actions: steps, Arguments: arguments, names: fetchNames(ctx, service), full: full,
		upgradeView: newUpgradeView(ctx, brief, dossier, verdict),
		App:         review.DescribeApp(ctx, service, dossier.Text), showsLibrary: full,
	})
	if err = cmp.Or(previewErr, err); err == nil && dossier.State == "Open" {
		a.Advise("This was a preview: nothing has changed. Read any warnings above before you vote.\n"+
			"If you have not voted yet, do so with this command (add --no to vote against):\n"+
			"  concordat gov vote %s", cmdutil.ShellWord(id))
	}
	return err
}

// dryRun fetches and prints the effects of a proposal that is not submitted.
func (a app) dryRun(ctx context.Context, f *memberFlags, text []byte) error {
	service, m, err := f.connectAsMember()
	if err != nil {
		return err
	}
	p, err := service.PreviewText(ctx, m, text)
	if err != nil {
		return err
	}
	if reason := whyNotProposal(text); !p.Valid && reason != "" {
		p.Refusal = reason + " (" + stripStackTrace(p.Refusal) + ")"
	}
	var verdict *review.Constitution
	if p.Applies {
		if verdict, err = review.CompletePreview(ctx, service, text, p); err != nil {
			return err
		}
	}
	err = a.printEffects(&effectsView{
		Preview: p, noteView: newNoteView(text), names: fetchNames(ctx, service), full: true,
		upgradeView: newUpgradeView(ctx, briefing.New(service),
			&client.Dossier{Proposal: &client.Proposal{State: "Open"}, Text: text}, verdict),
		App: review.DescribeApp(ctx, service, text),
	})
	if err == nil {
		a.Advise("Nothing was submitted. To submit the proposal, repeat the command without --dry-run.")
	}
	return err
}

// printEffects prints the effects, and fails if the proposal would.
func (a app) printEffects(p *effectsView) error {
	p.numbered = a.OnTerminal() // programs read the lines by their signs
	if err := a.PrintWrapped(p, p.writeText); err != nil {
		return err
	}
	switch {
	case !p.Valid && !p.Applies && p.Failure == "":
		return cmdutil.Refused(errors.New("the proposal would be refused"))
	case !p.Applies:
		return cmdutil.Refused(errors.New("the proposal could not be carried out"))
	case p.Resolution != nil && p.Resolution.Now.State == string(tables.Rejected):
		return cmdutil.Refused(errors.New("the constitution would reject the proposal"))
	}
	return nil
}

func (p *effectsView) writeText(w io.Writer) {
	doubts, others := splitDoubts(p.Warnings)
	if review.WriteWarnings(w, doubts); len(doubts) > 0 {
		fmt.Fprintln(w)
	}
	p.writeUpgrade(w, "", "\n")
	if len(p.Actions)+len(p.Arguments) > 0 {
		fmt.Fprintln(w, "The proposal asks for:")
		writeActions(w, p.Actions, p.Arguments)
		fmt.Fprintln(w)
	}
	p.writeRanked(w, others, "", "\n")
	p.writeNote(w, "", "\n")
	p.writeOutcome(w)
	p.writeResolution(w)
	for _, e := range p.Effects {
		fmt.Fprintf(w, "\n%s\n", escape.Line(e.Text))
	}
	if len(p.Drops) > 0 {
		fmt.Fprintf(w, "\nOpen proposals that would be dropped: %s\n",
			escape.Line(strings.Join(p.Drops, ", ")))
	}
	p.writeDeclarations(w)
	p.writeChanges(w)
	if p.Verified != nil && *p.Verified {
		fmt.Fprintln(w, "\n"+verifiedNotice)
	}
}

// verifiedNotice says what was checked of a proposal, and what was not.
const verifiedNotice = "Verified: the actions and their code are what the proposer signed under this id.\n" +
	"The state in force, the ballots and all other effects are as the node tells them."

func (p *effectsView) writeOutcome(w io.Writer) {
	if p.ProposalID == "" {
		fmt.Fprint(w, "If this were proposed and accepted")
	} else {
		fmt.Fprintf(w, "If proposal %s were accepted", escape.Line(p.ProposalID))
	}
	if p.TransactionID != "" {
		fmt.Fprintf(w, ", on the state of transaction %s", escape.Line(p.TransactionID))
	}
	fmt.Fprintln(w, ":")
	if !p.Valid {
		fmt.Fprintf(w, "\nNot valid: %s\n", withMargin(p.Refusal))
	}
	if p.Failure != "" {
		fmt.Fprintf(w,
			"\nIt would fail: %s\nNothing of it would be kept, and the deciding vote would not count.\n", withMargin(p.Failure))
	}
}

// withMargin returns a script's message, in which a proposer may have put line breaks, so that its
// further lines cannot pass for those of the command.
func withMargin(message string) string { return strings.Join(diff.RenderText(message), "\n    | ") }

func (p *effectsView) writeResolution(w io.Writer) {
	if p.Resolution == nil {
		return
	}
	fmt.Fprintf(w, "\nWith today's votes: %s\n", formatOutcome(p.Resolution.Now))
	for member, failure := range p.Resolution.Failures {
		fmt.Fprintf(w, "  the ballot of %s fails: %s\n", formatVoter(p.names, member),
			escape.Line(string(failure)))
	}
	for _, o := range p.Resolution.AfterYesOf {
		fmt.Fprintf(w, "  and one more yes, of %s: %s\n", formatVoter(p.names, o.MemberID),
			formatOutcome(o.Outcome))
	}
	if len(p.AssumedYes) > 0 {
		voters := mapSlice(p.AssumedYes, func(id string) string { return formatVoter(p.names, id) })
		fmt.Fprintf(w, "This preview assumes a yes of %s.\n", strings.Join(voters, ", "))
	}
}

func formatOutcome(o client.Outcome) string {
	if o.Failure != "" {
		return "fails: " + withMargin(o.Failure)
	}
	return escape.Line(o.State)
}

// writeDeclarations says what an app that uses the library declares anew.
func (p *effectsView) writeDeclarations(w io.Writer) {
	if p.App == nil {
		return
	}
	fmt.Fprintln(w, "\nThe app's code declares this, but its handlers can do more, so read them too:")
	if len(p.App.Changes)+len(p.App.Doubts) == 0 {
		fmt.Fprintln(w, "  No callers, tables or columns change.")
	}
	for _, line := range slices.Concat(p.App.Doubts, p.App.Changes) {
		fmt.Fprintf(w, "  %s\n", escape.Line(line))
	}
	if p.App.LibraryVersion > 0 {
		fmt.Fprintf(w, "The modules in /%s/ are version %d of Concordat's app library, unchanged.\n",
			library.Folder, p.App.LibraryVersion)
	}
}

// hidesRow reports whether that last line stands for a row. It stands for none while the node
// disagrees with the proposal's text.
func (p *effectsView) hidesRow(table string, r client.PreviewRow) bool {
	isDisputed := func(w client.Warning) bool { return w.Code == review.PreviewDiffers }
	return table == tables.ModulesTable && library.Has(r.Key) && !p.showsLibrary && p.App != nil &&
		p.App.LibraryVersion > 0 && !slices.ContainsFunc(p.Warnings, isDisputed)
}

func (p *effectsView) writeChanges(w io.Writer) {
	if p.Applies && len(p.Changes) == 0 && !p.Truncated {
		fmt.Fprintln(w, "\nNo table would be different.")
	}
	for _, t := range p.Changes {
		fmt.Fprintf(w, "\n%s\n", escape.Exact(t.Table))
		for _, r := range t.Rows {
			if p.hidesRow(t.Table, r) {
				continue
			}
			fmt.Fprintf(w, "  %s is %s\n", formatRowKey(r), escape.Line(r.Change))
			switch {
			case t.Table == tables.Constitution && p.isGenuine() && !p.full:
				fmt.Fprintln(w, "  The new text is genuine. --full prints its changes.")
			case p.numbered && review.HoldsFiles(t.Table):
				writeNumberedLines(w, r.Lines)
			default:
				writeDiffLines(w, r.Lines)
			}
			if r.Omitted > 0 {
				fmt.Fprintf(w, "  @@ %s @@\n", diff.Omissions{Lines: r.Omitted})
			}
		}
	}
	if p.Omitted == nil {
		return
	}
	for _, table := range slices.Sorted(maps.Keys(p.Omitted.Rows)) {
		fmt.Fprintf(w, "\nOf %s: %s\n", escape.Exact(table),
			diff.Omissions{Rows: p.Omitted.Rows[table]})
	}
}

// formatRowKey returns the key of a row so that it cannot pass for a line of a difference.
func formatRowKey(r client.PreviewRow) string {
	switch {
	case r.Key == "":
		return "the row"
	case strings.IndexAny(r.Key, `+- @\"`) == 0:
		return `"` + escape.Exact(r.Key) + `"`
	}
	return escape.Exact(r.Key)
}

func writeDiffLines(w io.Writer, difference []string) {
	for _, line := range diff.Render(difference) {
		fmt.Fprintf(w, "  %s\n", line)
	}
}

// writeNumberedLines writes each line after its numbers in the old and the new file.
func writeNumberedLines(w io.Writer, difference []string) {
	format := func(number int) string {
		if number == 0 {
			return ""
		}
		return strconv.Itoa(number)
	}
	for _, row := range diff.RenderNumbered(difference) {
		fmt.Fprintf(w, "  %4s %4s %s\n", format(row.Old), format(row.New), row.Text)
	}
}
