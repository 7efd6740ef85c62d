package gov

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/governance/motion"
	"concordat/ledger/plain"
	"concordat/node/briefing"
	"concordat/node/cli/shell"
	"concordat/node/client"
)

func (a app) showCmd() *cobra.Command {
	var f shell.Service
	var actions bool
	c := &cobra.Command{
		Use:   "show [PROPOSAL_ID]",
		Short: "Show a proposal, or list those the service remembers",
		Long: "Shows what each action of a proposal is for, who proposed it, who voted how, and when, as far as the newest state tells.\n" +
			"A service forgets closed proposals when the next one closes; the ledger keeps them for ever.",
		Example:           "  concordat gov show\n  concordat gov show 2f1a…\n  concordat gov show 2f1a… --actions",
		Args:              shell.AtMostOne("one proposal's id"),
		ValidArgsFunction: proposals(&f, false),
		RunE: func(c *cobra.Command, args []string) error {
			service, err := f.Connect()
			if err != nil {
				return err
			}
			if len(args) == 0 {
				return a.list(c.Context(), service)
			}
			id, err := proposalID(c.Context(), &f, args[0])
			if err != nil {
				return err
			}
			if actions {
				return a.text(c.Context(), service, id)
			}
			return a.show(c.Context(), service, id)
		},
	}
	f.Add(c, a.Env)
	f.AddExpired(c)
	c.Flags().BoolVar(&actions, "actions", false, "print the proposal's text as it was submitted")
	return c
}

// doesNothing is the code of the service's warning that an action would have no effect.
const doesNothing = "DoesNothing"

// listed is a proposal with its description.
type listed struct {
	client.Proposal
	Actions    []motion.Step `json:"actions"`
	CannotPass string        `json:"cannotPass,omitempty"`
}

func (a app) list(ctx context.Context, service *client.Client) error {
	proposals, err := service.Proposals(ctx)
	if err != nil {
		return err
	}
	list := make([]listed, 0, len(proposals)) // prints as [], not as null
	brief := briefing.New(service)
	for _, p := range proposals {
		text, err := service.Actions(ctx, p.ID)
		if err != nil && !client.NotThere(err) { // it may have been forgotten meanwhile
			return err
		}
		list = append(list, listed{p, brief.Steps(ctx, text), brief.CannotPass(ctx, &p)})
	}
	return a.Print(list, func(w io.Writer) {
		if len(list) == 0 {
			fmt.Fprintln(w,
				"There are no proposals: none is open, and the service remembers no closed one.")
		}
		for i := range list {
			(&proposal{Proposal: &list[i].Proposal, CannotPass: list[i].CannotPass}).write(w)
			writeActions(w, list[i].Actions)
		}
	})
}

func writeActions(w io.Writer, actions []motion.Step) {
	for i, action := range actions {
		fmt.Fprintf(w, "  %d. %s: %s\n", i+1, plain.Line(action.Name), plain.Line(action.Sentence))
	}
}

func (a app) text(ctx context.Context, service *client.Client, id string) error {
	text, err := service.Actions(ctx, id)
	if err != nil {
		return err
	}
	if !bytes.HasSuffix(text, []byte("\n")) {
		text = append(text, '\n')
	}
	_, err = a.Out.Write(text)
	return err
}

// dossier is the output for one proposal.
type dossier struct {
	*client.Proposal
	ProposerName string          `json:"proposerName,omitempty"`
	Actions      []motion.Step   `json:"actions"`
	Ballots      []client.Ballot `json:"ballots"`
	History      []client.Event  `json:"history"`
	// Warnings are the warnings of `gov diff`, while the proposal is open. Untried is the reason
	// why there are none. Fails is the reason why it could not be carried out now.
	Warnings []client.Warning `json:"warnings"`
	Untried  string           `json:"untried,omitempty"`
	Fails    string           `json:"fails,omitempty"`
	of       *client.Dossier
}

func (a app) show(ctx context.Context, service *client.Client, id string) error {
	of, err := service.Dossier(ctx, id)
	if err != nil {
		return err
	}
	d := &dossier{
		Proposal: of.Proposal, ProposerName: of.Name(of.Proposer),
		Actions: briefing.New(service).Steps(ctx, of.Text),
		// lists print as [], not as null
		Ballots: append([]client.Ballot{}, of.Ballots...), Warnings: []client.Warning{},
		History: append([]client.Event{}, of.History...), of: of,
	}
	if of.Untried != nil {
		d.Untried = of.Untried.Error()
	}
	if of.Preview != nil {
		d.tried(of.Preview)
	}
	if of.State == "Open" {
		a.briefOpening(ctx, service, of.Text)
	}
	return a.Print(d, d.write)
}

// tried adds the effects of the proposal, so that the text claims only what would really happen.
func (d *dossier) tried(p *client.Preview) {
	d.Warnings, d.Fails = append(d.Warnings, p.Warnings...), untraced(p.Failure)
	for i := range d.Actions {
		if p.Applies {
			d.Actions[i].Tried()
		}
	}
	for _, w := range p.Warnings {
		if w.Code == doesNothing && w.Action > 0 && w.Action <= len(d.Actions) {
			d.Actions[w.Action-1].Sentence = "Does nothing: see the warning."
		}
	}
}

func (d *dossier) who(member string) string {
	if name := d.of.Name(member); name != "" {
		return plain.Line(name) + " (" + shell.Short(member) + ")"
	}
	return shell.Short(member)
}

func (d *dossier) write(w io.Writer) {
	(&proposal{Proposal: d.Proposal}).write(w)
	fmt.Fprintf(w, "Proposed by %s\n", d.who(d.Proposer))
	if len(d.Warnings) > 0 {
		fmt.Fprintln(w)
		writeWarnings(w, d.Warnings)
	}
	if d.Untried != "" {
		fmt.Fprintf(w,
			"\nThe proposal could not be tried, so warnings may be missing here: %s\n",
			plain.Line(d.Untried))
	}
	if d.Fails != "" {
		fmt.Fprintf(w, "\nNothing of it would happen now, since it would fail: %s\n",
			plain.Line(d.Fails))
	}
	if len(d.Actions) > 0 {
		fmt.Fprintln(w, "\nActions, which take effect together or not at all:")
	}
	writeActions(w, d.Actions)
	if len(d.Ballots)+d.of.Gone > 0 {
		fmt.Fprintln(w, "\nBallots:")
	}
	for _, b := range d.Ballots {
		writeBallot(w, &b, d.who(b.MemberID))
	}
	if d.of.Gone > 0 {
		fmt.Fprintf(w, "  %d of members who were removed since: not counted\n", d.of.Gone)
	}
	if len(d.History) > 0 {
		fmt.Fprintln(w, "\nHistory:")
	}
	for _, e := range d.History {
		fmt.Fprintf(w, "  %s %s", e.TransactionID, e.What)
		if e.MemberID != "" {
			fmt.Fprintf(w, " by %s", d.who(e.MemberID))
		}
		if e.CreatedAt != nil {
			fmt.Fprintf(w, ", signed at %s by its clock",
				time.Unix(int64(*e.CreatedAt), 0).UTC().Format(time.RFC3339))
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
		word = "failed: " + plain.Line(b.Failure)
	}
	if b.Void {
		word += " (not counted: not an active member)"
	}
	fmt.Fprintf(w, "  %s: %s\n", who, word)
	if b.Source == "" {
		return
	}
	for line := range strings.SplitSeq(strings.TrimSuffix(b.Source, "\n"), "\n") {
		fmt.Fprintf(w, "    | %s\n", plain.Text(line))
	}
}
