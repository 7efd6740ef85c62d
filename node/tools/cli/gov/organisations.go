// organisations.go has the commands by which organisations come and go.

package gov

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"concordat/governance/action"
	"concordat/governance/preview"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/textfile"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow"
	"concordat/node/tools/govern/consortium"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/govern/review"
	"concordat/node/tools/govern/roster"
)

// eventCommand submits the one proposal for an event in the life of a consortium.
type eventCommand struct {
	app
	flags    proposeFlags
	terms    consortium.Terms
	legacy   consortium.LegacyTerms
	newKeys  string // the folder of a rotation
	isHybrid bool   // its recovery key is to be hybrid
	former   bool   // record those who left
}

// complete gives a command the flags of a proposal, and a connection for run.
func (e *eventCommand) complete(c *cobra.Command,
	run func(context.Context, *client.Client, []string) error) *cobra.Command {
	f := &e.flags
	f.ServiceFlags.AddFlags(c, e.Env)
	f.addSignerFlags(c)
	f.addPrepareFlags(c)
	f.addProposeFlags(c, e.Env)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := e.validateFlags(c); err != nil {
			return err
		}
		service, err := f.Connect()
		if err != nil {
			return err
		}
		defer service.Close()
		err = run(c.Context(), service, args)
		if errors.As(err, new(consortium.Refusal)) {
			return cmdutil.Refused(err)
		}
		return err
	}
	return cmdutil.AllowIDOutput(c)
}

func (e *eventCommand) validateFlags(c *cobra.Command) error {
	if c.Flags().Changed("threshold") && e.terms.Threshold < 1 {
		return cmdutil.Usagef("--threshold %d: want 1 or more", e.terms.Threshold)
	}
	if c.Flags().Changed("replaces") && e.terms.Replaces == "" {
		return cmdutil.Usagef("--replaces is empty: name the organisation whose keys end")
	}
	return e.flags.validate()
}

const thresholdUsage = "the number of shares that a recovery needs afterwards (default: more than half if it is that now, and else as it is)"

const keepAuthorityUsage = "keep the certificate authority, and so the clients' ca_cert.pem, even if the leaver alone could have its key"

func (a app) admitCmd() *cobra.Command {
	e := &eventCommand{app: a}
	c := &cobra.Command{
		Use:   "admit CARD",
		Short: "Propose to admit an organisation, or to replace its keys",
		Long: "CARD is the file that `concordat init member` made. One proposal gives its organisation a vote, a recovery share and a seat\n" +
			"for one node. Compare the card's fingerprint with its owner first. The command prints the line with which the newcomer joins.\n" +
			"With --replaces, the old keys and nodes end as with `concordat gov expel`. A card with a revoked key is refused.\n" +
			"Exit code 4 means that nothing was proposed.",
		Example: "  concordat gov admit dave.card --vote\n  concordat gov admit bob.card --replaces bob --vote",
		Args:    cmdutil.ExactArgs(1, "the newcomer's card"),
	}
	c.Flags().StringVar(&e.terms.Replaces, "replaces", "",
		"the organisation whose lost or stolen keys this card replaces")
	c.Flags().IntVar(&e.terms.Threshold, "threshold", 0, thresholdUsage)
	c.Flags().BoolVar(&e.terms.KeepsAuthority, "keep-authority", false, keepAuthorityUsage)
	c.Flags().BoolVar(&e.terms.NoNode, "no-node", false,
		"it votes and holds a share, and runs no node")
	c.Flags().StringVar(&e.terms.AllowRevoked, "allow-revoked", "",
		"the former member, by name or id, whose revoked keys this card may bring back")
	return e.complete(c, e.admit)
}

func (e *eventCommand) admit(ctx context.Context, service *client.Client, args []string) error {
	card, err := readCard(args[0])
	if err != nil {
		return err
	}
	text, err := consortium.Admit(ctx, service, card, e.terms)
	if err != nil {
		return err
	}
	line, err := consortium.JoinLine(ctx, service, e.terms.Replaces, e.terms.NoNode)
	if err != nil {
		return err
	}
	fmt.Fprintf(e.Err, "The card of %s has the fingerprint %s.\n", card.Name, card.Fingerprint())
	if err := e.submit(ctx, text); err != nil || e.flags.dryRun {
		return err
	}
	fmt.Fprintf(e.Err, "Once it is accepted, %s runs:\n  %s\n", card.Name, line)
	return nil
}

func readCard(name string) (*founding.Card, error) {
	text, err := textfile.ReadJSON(name, founding.MaxCardBytes)
	if err != nil {
		return nil, cmdutil.UsageIfMalformed(err)
	}
	card, err := founding.ParseCard(text)
	switch {
	case errors.As(err, new(founding.MalformedError)):
		return nil, cmdutil.Usagef("%s: %w", name, err)
	case err != nil:
		return nil, cmdutil.Refused(fmt.Errorf("%s: %w", name, err))
	}
	return card, nil
}

func (a app) expelCmd() *cobra.Command {
	e := &eventCommand{app: a}
	c := &cobra.Command{
		Use:   "expel NAME",
		Short: "Propose to remove an organisation with its operator and nodes",
		Long: "One proposal ends the organisation's vote, recovery share, operator, nodes and seats. The others get a new ledger secret and\n" +
			"new shares, and all other open proposals are dropped. Exit code 4 means that nothing was proposed, as when too few nodes\n" +
			"would answer, or too few members hold a share. If the leaver alone could have the key of the certificate authority,\n" +
			"as on the virtual platform or with a threshold of 1, the proposal also replaces that authority.\n\n" +
			"The command reads the ledger for the readers, grants, users and issuers that the organisation has proposed. Those with\n" +
			"its name or its key end too. The others stay, and the command and the proposal's reason list them.",
		Example: "  concordat gov expel carol --vote",
		Args:    cmdutil.ExactArgs(1, "the organisation's name"),
	}
	c.Flags().IntVar(&e.terms.Threshold, "threshold", 0, thresholdUsage)
	c.Flags().BoolVar(&e.terms.KeepsAuthority, "keep-authority", false, keepAuthorityUsage)
	c.Flags().BoolVar(&e.legacy.EndsAll, "end-all", false,
		"also end the readers, grants, users and issuers that it proposed for others")
	c.Flags().DurationVar(&e.legacy.SearchTime, "search-time", consortium.DefaultSearchTime,
		"how long to read the ledger for those; if that is not enough, all of them stay")
	return e.complete(c, e.expel)
}

func (e *eventCommand) expel(ctx context.Context, service *client.Client, args []string) error {
	text, legacy, err := consortium.Expel(ctx, service, args[0], e.terms, e.legacy)
	if err != nil {
		return err
	}
	if err := legacy.Fault(); err != nil {
		e.Warn(fmt.Sprintf("reading the ledger: %v", err))
	}
	for _, line := range legacy.Lines() {
		fmt.Fprintln(e.Err, line)
	}
	e.flags.note.Note = legacy.AddTo(e.flags.note.Note)
	return e.submit(ctx, text)
}

func (a app) recordCmd() *cobra.Command {
	e := &eventCommand{app: a}
	c := &cobra.Command{
		Use:   "record [CARD | NAME=OPERATOR_CERT]...",
		Short: "Propose to record which operator belongs to which member",
		Long: "A service that an earlier release founded, or that was founded by hand, does not know whose nodes are whose. Without\n" +
			"arguments this takes the cards of the invitation in this folder. NAME=none records a member who runs no node.\n" +
			"With --former it reads the whole ledger, and records those who left before the service remembered its former members.",
		Example: "  concordat gov record --vote\n  concordat gov record alice=alice_operator.pem bob=none --vote",
	}
	c.Flags().BoolVar(&e.former, "former", false,
		"record the members who left under an earlier constitution, so that their keys are refused")
	return e.complete(c, e.record)
}

func (e *eventCommand) recordFormer(ctx context.Context, service *client.Client) error {
	if err := consortium.CheckRemembers(ctx, service); err != nil {
		return err
	}
	known, err := roster.FetchFormer(ctx, service)
	if err != nil {
		return fmt.Errorf("the node lists no former members, so upgrade it first: %w", err)
	}
	cert := service.ServiceCert()
	node, err := follow.NewNode(e.flags.CurrentURL(ctx, cert), cert)
	if err != nil {
		return err
	}
	defer node.Close()
	leavers, err := founding.FindLeavers(ctx, node)
	if err != nil {
		return fmt.Errorf("reading the ledger: %w", err)
	}
	if steps := consortium.FormerRecords(leavers, known); len(steps) > 0 {
		return e.submit(ctx, consortium.Proposal(steps...))
	}
	return e.reportRecorded("former member")
}

func (e *eventCommand) reportRecorded(who string) error {
	if e.Output == "id" {
		return consortium.Refusal("every " + who + " has a record, so there is nothing to propose")
	}
	return e.Print(map[string]bool{"recorded": true}, func(w io.Writer) {
		fmt.Fprintf(w, "Every %s has a record: there is nothing to propose.\n", who)
	})
}

func (e *eventCommand) record(ctx context.Context, service *client.Client, args []string) error {
	if e.former && len(args) > 0 {
		return cmdutil.Usagef("--former finds them in the ledger: leave the arguments out")
	} else if e.former {
		return e.recordFormer(ctx, service)
	}
	members, err := service.Members(ctx)
	if err != nil {
		return err
	}
	records := make([]consortium.Record, len(args))
	for i, word := range args {
		records[i], err = e.readRecord(word)
		if err != nil {
			return err
		}
	}
	steps, err := consortium.Records(members, records)
	if len(args) == 0 {
		steps, err = consortium.MissingRecords(ctx, service, ".")
	}
	if err != nil {
		return err
	}
	if len(steps) > 0 {
		return e.submit(ctx, consortium.Proposal(steps...))
	}
	if err := consortium.CheckRecorded(members); err != nil {
		return err
	}
	return e.reportRecorded("member")
}

func (e *eventCommand) readRecord(word string) (consortium.Record, error) {
	member, file, isPair := strings.Cut(word, "=")
	if !isPair {
		card, err := readCard(word)
		if err != nil {
			return consortium.Record{}, err
		}
		return consortium.RecordOf(card), nil
	}
	if file == "none" {
		return consortium.Record{Member: member}, nil
	}
	cert, err := e.flags.Credentials.ReadCert(file)
	return consortium.Record{Member: member, OperatorCert: string(cert)}, err
}

// submit tries the proposal first, unless the member's key is not at hand.
func (e *eventCommand) submit(ctx context.Context, text []byte) error {
	text, err := e.flags.note.AddTo(text)
	if err != nil {
		return err
	}
	if !e.flags.dryRun && e.flags.prepare == "" {
		if err := e.tryProposal(ctx, text); err != nil {
			return err
		}
	}
	return e.submitProposal(ctx, &e.flags, "the proposal", text)
}

// tryProposal prints the numbers and warnings of a proposal, or refuses one that would fail.
func (e *eventCommand) tryProposal(ctx context.Context, text []byte) error {
	service, m, err := e.flags.connectAsMember()
	if err != nil {
		return err
	}
	defer service.Close()
	p, err := consortium.PreviewAtPrimary(ctx, service, m, text)
	if err != nil {
		return err
	}
	if !p.Applies {
		why := stripStackTrace(cmp.Or(p.Refusal, p.Failure))
		return consortium.Refusal("nothing was proposed: " + escape.Line(why))
	}
	if err := checkWarnings(text, p.Warnings); err != nil {
		return err
	}
	for _, effect := range p.Effects {
		if effect.Name == preview.NumbersEffect {
			fmt.Fprintln(e.Err, escape.Line(effect.Text))
		}
	}
	if _, err := review.CompletePreview(ctx, service, text, p); err != nil {
		return err
	}
	review.WriteWarnings(e.Err, p.Warnings)
	if e.flags.isConfirmed = true; !e.flags.vote && !cmdutil.IsAcceptedAtOnce(p) {
		return nil
	}
	return e.AcceptDangers(ctx, e.flags.memory.Accepted, p.Warnings)
}

// checkWarnings refuses a proposal that would stop the service, or whose card names a key in use
// as its operator's. A record of an operator that exists may do the latter.
func checkWarnings(text []byte, warnings []client.Warning) error {
	p, _ := action.ParseProposal(text) // this program has made it
	hasCard := false
	for _, proposed := range p.Actions {
		name, _ := proposed.Name()
		hasCard = hasCard || name == action.Admission || name == action.Rotation
	}
	for _, w := range warnings {
		switch {
		case w.Code == preview.QuorumLost:
			return consortium.Refusal("nothing was proposed. Afterwards only " + escape.Line(w.Text))
		case w.Code == preview.OperatorKeyInUse && hasCard:
			return consortium.Refusal("nothing was proposed: ask for a card that `concordat init member` made in an empty folder. " + escape.Line(w.Text))
		}
	}
	return nil
}
