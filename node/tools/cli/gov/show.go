package gov

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"concordat/governance/action"
	"concordat/governance/tables"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/briefing"
	"concordat/node/tools/govern/review"
)

func (a app) showCmd() *cobra.Command {
	var f cmdutil.ServiceFlags
	var view showFlags
	c := &cobra.Command{
		Use:   "show [PROPOSAL_ID]",
		Short: "Show a proposal, or list those the service remembers, open ones first",
		Long: "Shows what each action of a proposal is for, who proposed it, who voted how, and when, as far as the newest state tells.\n" +
			"It verifies the text against the id and the proposer's signature. If it leaves out code or long arguments, its first line says so.\n" +
			"A service forgets closed proposals when the next one closes; the ledger keeps them for ever.",
		Example:           "  concordat gov show\n  concordat gov show 2f1a…\n  concordat gov show 2f1a… --full\n  concordat gov show 2f1a… --extract ./proposed",
		Args:              cmdutil.AtMostOne("one proposal's id"),
		ValidArgsFunction: proposalCompletion(&f, false),
		RunE: func(c *cobra.Command, args []string) error {
			if err := view.validate(c, args); err != nil {
				return err
			}
			service, err := f.Connect()
			if err != nil {
				return err
			}
			if len(args) == 0 {
				return a.listProposals(c.Context(), service)
			}
			id, err := resolveProposalID(c.Context(), &f, args[0])
			if err != nil {
				return err
			}
			if view.wait.Wait {
				return refusedIfNotSigned(a.showWhenDecided(c.Context(), service, id, view))
			}
			return refusedIfNotSigned(a.showProposal(c.Context(), service, id, view))
		},
	}
	f.AddFlags(c, a.Env)
	f.AddExpiredFlag(c)
	c.Flags().BoolVar(&view.actions, "actions", false,
		"print the proposal's text as it was submitted")
	c.Flags().BoolVar(&view.full, "full", false, "print all arguments, also code")
	c.Flags().StringVar(&view.extract, "extract", "",
		"write the proposal, its constitution and its application into this new folder")
	view.wait.AddFlags(c, "the proposal is decided; exit code 1 unless it was accepted")
	return c
}

// showFlags choose what is shown of one proposal.
type showFlags struct {
	actions, full bool
	extract       string
	wait          cmdutil.WaitFlags
}

func (f *showFlags) validate(c *cobra.Command, args []string) error {
	switch extracts := c.Flags().Changed("extract"); {
	case extracts && (len(args) == 0 || f.extract == ""):
		return cmdutil.Usagef("--extract needs a proposal's id and a folder")
	case extracts && (f.actions || f.full):
		return cmdutil.Usagef("--extract excludes --actions and --full")
	case f.wait.Wait && len(args) == 0:
		return cmdutil.Usagef("--wait needs a proposal's id")
	case f.full && len(args) == 0:
		return cmdutil.Usagef("--full needs a proposal's id")
	}
	return nil
}

func (a app) showProposal(ctx context.Context, service *client.Client, id string,
	f showFlags) error {
	if !f.actions && f.extract == "" {
		return a.printDossier(ctx, service, id, f.full)
	}
	dossier, err := service.Submitted(ctx, id)
	switch {
	case err != nil:
		return err
	case f.actions:
		return a.printProposalText(dossier)
	}
	return a.extractFiles(dossier, f.extract)
}

// codeDoesNothing is the code of the service's warning that an action would have no effect.
const codeDoesNothing = "DoesNothing"

// listedProposal is a proposal with its description.
type listedProposal struct {
	client.Proposal
	noteView
	CreatedAt  *uint64           `json:"createdAt,omitempty"`
	Actions    []action.Step     `json:"actions"`
	Upgrade    *briefing.Upgrade `json:"upgrade,omitempty"`
	Tally      *briefing.Tally   `json:"tally,omitempty"`
	CannotPass string            `json:"cannotPass,omitempty"`
	// Omitted is the number of lines of arguments that the sentences lack.
	Omitted int `json:"omitted,omitempty"`
	folded  []action.Folded
	summary string
}

func (a app) listProposals(ctx context.Context, service *client.Client) error {
	brief := briefing.New(service)
	proposals, err := brief.List(ctx)
	if err != nil {
		return err
	}
	list := make([]listedProposal, 0, len(proposals)) // prints as [], not as null
	for _, p := range proposals {
		steps := brief.Steps(ctx, p.Text)
		arguments := review.UndescribedArguments(p.Text, steps)
		folded := review.FoldSteps(steps, arguments)
		upgrade := brief.Upgrade(ctx, p.Text, p.State)
		list = append(list, listedProposal{
			p.Proposal, newNoteView(p.Text), p.CreatedAt, steps, upgrade, p.Tally, p.Tally.WhyNot(),
			truncateArguments(arguments, 0, 0), folded,
			brief.Summarize(ctx, p.Text, steps, upgrade),
		})
	}
	members, _ := service.Members(ctx) // without them the ids stand alone
	if err := a.PrintWrapped(list, func(w io.Writer) {
		writeProposals(w, list, &client.Dossier{Members: review.WithFormer(ctx, service, members)})
	}); err != nil {
		return err
	}
	open := 0
	for _, p := range list {
		if p.State == string(tables.Open) {
			open++
		}
	}
	if open > 0 {
		a.Advise("%s open, at the top of this list. Before you vote, run `concordat gov diff ID`.",
			escape.Plural(open, "proposal is", "proposals are"))
	}
	return nil
}

// writeProposals puts the open proposals first, since they wait for the reader.
func writeProposals(w io.Writer, list []listedProposal, names *client.Dossier) {
	var closed []*listedProposal
	for i := range list {
		if p := &list[i]; p.State == string(tables.Open) {
			p.writeText(w, names)
		} else {
			closed = append(closed, p)
		}
	}
	switch len(list) {
	case 0:
		fmt.Fprintln(w,
			"There are no proposals: none is open, and the service remembers no closed one.")
	case len(closed):
		fmt.Fprintln(w, "No proposal is open.")
	}
	if len(closed) > 0 {
		fmt.Fprintln(w, "\nClosed:")
	}
	for _, p := range closed {
		p.writeText(w, names)
	}
}

func (p *listedProposal) writeText(w io.Writer, names *client.Dossier) {
	(&proposalView{Proposal: &p.Proposal, tally: p.Tally}).writeText(w)
	if p.Omitted > 0 {
		fmt.Fprintf(w, "  %s\n",
			diff.IncompleteWarning(p.Omitted, "See `concordat gov show ID --full`."))
	}
	if p.Upgrade != nil {
		fmt.Fprintf(w, "  %s\n", escape.Line(p.summary))
	}
	writeFolded(w, p.Actions, p.folded, nil)
	p.writeTitle(w)
	if p.CreatedAt != nil {
		fmt.Fprintf(w, "  Proposed by %s, signed %s\n",
			(&dossierView{source: names}).formatMember(p.Proposer), formatSeconds(*p.CreatedAt))
	}
}

// printProposalText prints the text of a proposal: byte for byte, unless it would steer a terminal.
func (a app) printProposalText(dossier *client.Dossier) error {
	review.WriteWarnings(a.Err, review.AddUnverifiedWarning(nil, dossier))
	text := string(dossier.Text)
	if a.OnTerminal() {
		text = strings.Join(diff.RenderText(text), "\n")
	}
	_, err := fmt.Fprintln(a.Out, strings.TrimSuffix(text, "\n"))
	return err
}

// dossierView is the output for one proposal.
type dossierView struct {
	*client.Proposal
	noteView
	upgradeView
	// CreatedAt is the time in the proposer's signed request, in seconds.
	CreatedAt    *uint64         `json:"createdAt,omitempty"`
	Tally        *briefing.Tally `json:"tally,omitempty"`
	ProposerName string          `json:"proposerName,omitempty"`
	Actions      []action.Step   `json:"actions"`
	// Arguments are those that the sentences lack. Incomplete: the first warning says what is
	// left out.
	Arguments  []review.Argument `json:"arguments"`
	Incomplete bool              `json:"incomplete"`
	// Verified: the text is the one that the proposer signed under this id.
	Verified bool            `json:"verified"`
	Ballots  []client.Ballot `json:"ballots"`
	History  []client.Event  `json:"history"`
	// Warnings are the warnings of `gov diff`, while the proposal is open. Untried is the reason
	// why there are none. Fails is the reason why it could not be carried out now.
	Warnings []client.Warning `json:"warnings"`
	Untried  string           `json:"untried,omitempty"`
	Fails    string           `json:"fails,omitempty"`
	source   *client.Dossier
}

func (a app) printDossier(ctx context.Context, service *client.Client, id string, full bool) error {
	reviewed, err := review.FetchDossier(ctx, service, id)
	if err != nil {
		return err
	}
	dossier, brief := reviewed.Dossier, briefing.New(service)
	d := &dossierView{
		Proposal: dossier.Proposal, ProposerName: dossier.Name(dossier.Proposer),
		Actions: brief.Steps(ctx, dossier.Text),
		// lists print as [], not as null
		Ballots: append([]client.Ballot{}, dossier.Ballots...), Warnings: []client.Warning{},
		History: append([]client.Event{}, dossier.History...), source: dossier,
		Verified: dossier.Unverified == "", noteView: newNoteView(dossier.Text),
		CreatedAt: dossier.CreatedAt, Tally: briefing.NewTally(dossier.Preview),
	}
	d.upgradeView = newUpgradeView(ctx, brief, dossier, reviewed.Constitution)
	if dossier.Untried != nil {
		d.Untried, d.Warnings = dossier.Untried.Error(), append(d.Warnings,
			review.NoPreviewWarning(dossier.Untried))
	}
	d.addArguments(full)
	if dossier.Preview != nil {
		d.addPreview(dossier.Preview)
	}
	d.Incomplete = len(d.Warnings) > 0 && d.Warnings[0].Code == diff.IncompleteCode
	d.Warnings = review.AddUnverifiedWarning(d.Warnings, dossier)
	review.SortWarnings(d.Warnings)
	if dossier.State == "Open" {
		a.showOverviewIfOpening(ctx, service, dossier.Text)
	}
	if err := a.PrintWrapped(d, d.writeText); err != nil {
		return err
	}
	if dossier.State == "Open" {
		a.Advise("The proposal is open. Before you vote, see what it would change:\n"+
			"  concordat gov diff %s", cmdutil.ShellWord(id))
	}
	return nil
}

// addArguments adds what the sentences lack, and a first warning if that is not all of it.
func (d *dossierView) addArguments(full bool) {
	if d.Arguments = review.UndescribedArguments(d.source.Text, d.Actions); full {
		return
	}
	missing := diff.Omissions{
		Lines: truncateArguments(d.Arguments, maxArgumentLines, maxArgumentBytes),
	}
	for _, a := range d.Arguments {
		if d.isGenuine() && a.InDiff && a.Name == "constitution" { // the verdict stands for it
			missing.Lines -= a.Omitted
		}
	}
	if missing.Lines > 0 {
		d.Warnings = append(d.Warnings, client.Warning{Code: diff.IncompleteCode,
			Text: missing.String() + " See `concordat gov diff`, or add --full."})
	}
}

// addPreview adds the effects of the proposal, so that the text claims only what would really
// happen.
func (d *dossierView) addPreview(p *client.Preview) {
	d.Warnings, d.Fails = append(d.Warnings, p.Warnings...), stripStackTrace(p.Failure)
	for i := range d.Actions {
		if p.Applies {
			d.Actions[i].MarkEffective()
		}
	}
	for _, w := range p.Warnings {
		if w.Code == codeDoesNothing && w.Action > 0 && w.Action <= len(d.Actions) {
			d.Actions[w.Action-1].Sentence = "Does nothing: see the warning."
		}
	}
}

func (d *dossierView) formatMember(member string) string {
	if name := d.source.Name(member); name != "" {
		return escape.Line(name + " (" + cmdutil.ShortID(member) + ")")
	}
	return escape.Line(cmdutil.ShortID(member))
}

func (d *dossierView) writeText(w io.Writer) {
	doubts, others := splitDoubts(d.Warnings)
	review.WriteWarnings(w, doubts)
	(&proposalView{Proposal: d.Proposal, tally: d.Tally}).writeText(w)
	fmt.Fprintf(w, "Proposed by %s\n", d.formatMember(d.Proposer))
	if d.CreatedAt != nil {
		fmt.Fprintf(w, "Signed %s, by the proposer's clock\n", formatSeconds(*d.CreatedAt))
	}
	if d.Verified {
		fmt.Fprintln(w, "Verified: the actions are what the proposer signed under this id.")
	}
	d.writeUpgrade(w, "\n", "")
	if d.Fails != "" {
		fmt.Fprintf(w, "\nNothing of it would happen now, since it would fail: %s\n",
			escape.Line(d.Fails))
	}
	if len(d.Actions)+len(d.Arguments) > 0 {
		fmt.Fprintln(w, "\nActions, which take effect together or not at all:")
	}
	writeActions(w, d.Actions, d.Arguments)
	d.writeRanked(w, others, "\n", "")
	d.writeNote(w, "\n", "")
	if len(d.Ballots)+d.source.Gone > 0 {
		fmt.Fprintln(w, "\nBallots:")
	}
	for _, b := range d.Ballots {
		writeBallot(w, &b, d.formatMember(b.MemberID))
	}
	if d.source.Gone > 0 {
		fmt.Fprintf(w, "  %d of members who were removed since: not counted\n", d.source.Gone)
	}
	if len(d.History) > 0 {
		fmt.Fprintln(w, "\nHistory:")
	}
	for _, e := range d.History {
		fmt.Fprintf(w, "  %s", escape.Line(e.TransactionID+" "+e.What))
		if e.MemberID != "" {
			fmt.Fprintf(w, " by %s", d.formatMember(e.MemberID))
		}
		if e.CreatedAt != nil {
			fmt.Fprintf(w, ", signed at %s by its clock", formatSeconds(*e.CreatedAt))
		}
		fmt.Fprintln(w)
	}
}

func writeBallot(w io.Writer, b *client.Ballot, who string) {
	word := b.Vote
	switch b.Vote {
	case client.VoteScript:
		word = "decides by a script"
	case client.VoteFailed:
		word = "failed: " + escape.Line(b.Failure)
	}
	if b.Void {
		word += " (not counted: not an active member)"
	}
	fmt.Fprintf(w, "  %s: %s\n", who, word)
	writeListing(w, "    ", b.Source)
}
