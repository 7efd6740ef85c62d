package operate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/cluster/join"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/shared/commitwait"
)

// proposerFlags are those of a command that proposes and votes.
type proposerFlags struct {
	cmdutil.ServiceFlags
	signer cmdutil.SignerFlags
	memory cmdutil.MemoryFlags
	note   cmdutil.NoteFlags
}

type replaceFlags struct {
	proposerFlags
	old, new string
	vote     bool
	wait     cmdutil.WaitFlags
}

// replaceRunner is one call of `concordat node replace`.
type replaceRunner struct {
	*cmdutil.App
	replaceFlags
}

// ReplaceCommand returns `concordat node replace`.
func ReplaceCommand(base *cmdutil.App) *cobra.Command {
	r := replaceRunner{App: base}
	c := &cobra.Command{
		Use:   "replace",
		Short: "Write the proposal that replaces a dead node by a new one",
		Long: "Asks the service which node is dead and which one waits to join, and prints one proposal that removes the first and\n" +
			"trusts the second. With --vote and a member's key it is proposed, with that member's vote. Exit code 3 means that no\n" +
			"node is dead, or that none waits.",
		Example: "  concordat node replace > replace.json\n" +
			"  concordat node replace --vote --member-cert alice_cert.pem --member-key alice_privk.pem\n" +
			"  concordat node replace --old 2f1a… --new 9c07…",
		Args: cmdutil.ExactArgs(0, "no arguments"),
		RunE: func(c *cobra.Command, _ []string) error { return r.run(c.Context()) },
	}
	r.AddFlags(c, base.Env)
	r.AddExpiredFlag(c)
	r.memory.AddFlags(c, base.Env)
	c.Flags().StringVar(&r.old, "old", "", "the node that leaves; default: the one that is dead")
	c.Flags().StringVar(&r.new, "new", "",
		"the node that replaces it; default: the one of the same operator that waits, at the same host if there are several")
	c.Flags().BoolVar(&r.vote, "vote", false, "propose it as a member, and vote for it")
	r.signer.AddFlags(c)
	r.note.AddFlags(c)
	r.wait.AddFlags(c, "a node is dead and another one waits for its seat")
	cmdutil.SignOnlyWith(c, "vote")
	return cmdutil.AllowIDOutput(c)
}

// replacement is the output of the command.
type replacement struct {
	Old      *Node           `json:"old"`
	New      *Node           `json:"new"`
	Proposal json.RawMessage `json:"proposal"`
	// Submitted is the proposal as the service has it; nil without --vote.
	Submitted   *client.Proposal `json:"submitted,omitempty"`
	Transaction string           `json:"transaction_id,omitempty"`
}

// CreatedID implements cmdutil.CreatedResult.
func (r *replacement) CreatedID() string { return r.Submitted.ID }

func (r *replaceRunner) validateFlags() error {
	switch {
	case r.vote && (r.signer.MemberCert == "" || r.signer.IsManual()):
		return cmdutil.Usagef("--vote needs --member-cert and --member-key or --signer: name the files of the member who signs")
	case !r.vote && r.Output == "id":
		return cmdutil.Usagef("--output id prints the id of a submitted proposal: add --vote")
	case !r.vote && r.signer != (cmdutil.SignerFlags{}):
		return cmdutil.Usagef("--signer, --member-cert and --member-key are for --vote")
	}
	return nil
}

func (r *replaceRunner) run(ctx context.Context) error {
	if err := r.validateFlags(); err != nil {
		return err
	}
	service, err := r.Connect()
	if err != nil {
		return err
	}
	var out *replacement
	if err := r.wait.Poll(ctx, func(ctx context.Context) error {
		nodes, err := fetchNodes(ctx, service)
		if err == nil {
			out, err = chooseReplacement(nodes, r.old, r.new)
		}
		return err
	}); err != nil {
		return err
	}
	if out.Proposal, err = join.BuildProposal(out.New.ID, []string{out.Old.ID}, time.Now()); err !=
		nil {
		return err
	}
	note := r.note.WithTitle("Replace node %.8s by %.8s", out.Old.ID, out.New.ID)
	if out.Proposal, err = note.AddTo(out.Proposal); err != nil {
		return err
	}
	if !r.vote {
		if !r.JSON() {
			fmt.Fprintln(r.Err, out.describeProposal()) // standard output has only the proposal
		}
		return r.Print(out, func(w io.Writer) { _, _ = w.Write(out.Proposal) })
	}
	return r.submitProposal(ctx, service, out)
}

// chooseReplacement finds the node that leaves and the one that takes its seat.
func chooseReplacement(nodes []*Node, oldID, newID string) (out *replacement, err error) {
	out = &replacement{}
	trusted := filterNodes(nodes, func(n *Node) bool { return n.Status == tables.NodeTrusted })
	waiting := filterNodes(nodes, (*Node).isWaiting)
	if newID != "" {
		if out.New, err = findByIDPrefix(waiting, "waits", newID); err != nil {
			return nil, err
		}
		waiting = []*Node{out.New}
	}
	if oldID != "" {
		out.Old, err = findByIDPrefix(trusted, "members trust", oldID)
	} else {
		out.Old, err = chooseDeadNode(trusted, waiting)
	}
	if err == nil && out.New == nil {
		out.New, err = chooseSuccessor(waiting, out.Old)
	}
	return out, err
}

// chooseDeadNode returns the node that has been silent for longest. Those at whose host a node
// waits come first.
func chooseDeadNode(trusted, waiting []*Node) (*Node, error) {
	found := filterNodes(trusted, (*Node).isDead)
	if len(found) == 0 {
		return nil, cmdutil.NotReady(fmt.Errorf("no node is dead: the primary heard of each one in the last %.0f seconds. Try again in a moment, or name the node that is to leave with --old", silenceTimeout.Seconds()))
	}
	if awaited := filterNodes(found, func(old *Node) bool {
		return len(candidatesAtHost(old, waiting)) > 0
	}); len(awaited) > 0 {
		found = awaited
	}
	return slices.MaxFunc(found, func(a, b *Node) int {
			return cmp.Compare(a.silentFor(), b.silentFor())
		}),
		nil
}

// candidatesAtHost returns the nodes that wait at the host of another one, and may follow it.
func candidatesAtHost(old *Node, waiting []*Node) []*Node {
	return filterNodes(waiting, func(n *Node) bool {
		return n.mayReplace(old) && n.host() == old.host()
	})
}

// chooseSuccessor returns the node that waits for the seat of another one.
func chooseSuccessor(waiting []*Node, old *Node) (*Node, error) {
	here := candidatesAtHost(old, waiting)
	if len(here) == 0 {
		here = filterNodes(waiting, func(n *Node) bool { return n.mayReplace(old) })
	}
	switch {
	case len(here) == 0 && len(waiting) > 0:
		return nil, cmdutil.NotReady(fmt.Errorf("no node that waits is of the operator of %s: start one with that operator's key and try again, or name another with --new", old))
	case len(here) == 0:
		return nil, cmdutil.NotReady(fmt.Errorf("no node waits for the seat of %s: start one with `concordat up`, or with command.type Auto or Join in its configuration, and try again", old))
	case len(here) == 1:
		return here[0], nil
	}
	var names []string
	for _, n := range here {
		names = append(names, n.String())
	}
	return nil, fmt.Errorf("several nodes wait (%s): name the one that is to replace %s with --new",
		strings.Join(names, ", "), old)
}

// describeProposal returns a sentence that says what the proposal does.
func (r *replacement) describeProposal() string {
	why := "is to leave"
	if r.Old.Stopped {
		why = "has stopped"
	} else if r.Old.isDead() {
		why = fmt.Sprintf("was not heard of for %.0f seconds", r.Old.silentFor().Seconds())
	}
	return fmt.Sprintf("Node %s %s. Node %s waits, and lacks %s. This proposal gives it the other's seat; members submit it with `concordat gov propose FILE --vote`:",
		r.Old, why, r.New, escape.Plural(*r.New.Behind, "transaction", "transactions"))
}

// ballotYes is the vote of the member who proposes.
const ballotYes = "export function vote(proposal, proposerId) { return true; }"

func (r *replaceRunner) submitProposal(ctx context.Context, service *client.Client,
	out *replacement) error {
	m, err := r.signer.LoadMember(&r.ServiceFlags)
	if err != nil {
		return err
	}
	p, err := r.proposeAndVote(ctx, r.App, service, m, out.Proposal)
	if p == nil {
		return err
	}
	out.Submitted, out.Transaction = p, cmdutil.FormatTxID(p.TxID)
	return errors.Join(r.Print(out, out.writeText), err)
}

// proposeAndVote returns a proposal and an error if it was rejected, or only the wait for the
// commit failed.
func (f *proposerFlags) proposeAndVote(ctx context.Context, a *cmdutil.App, service *client.Client,
	m *client.Member, text []byte) (*client.Proposal, error) {
	service.LearnNodes(ctx) // the contacted node may be the one that leaves
	yes, err := f.memory.GuardBallot(ctx, a, service, m.ID, m, ballotYes)
	if err != nil {
		return nil, err
	}
	draft := cmdutil.Draft{Text: text, HasVote: true, Memory: &f.memory}
	if err := a.ConfirmDraft(ctx, service, m, draft); err != nil {
		return nil, err
	}
	p, err := cmdutil.Propose(ctx, service, m, text, yes)
	if err != nil {
		return nil, err
	}
	err = commitwait.Wait(ctx, service, p.TxID, commitwait.Timeout, cmdutil.WaitPrinter(a.Err))
	if errors.Is(err, context.DeadlineExceeded) {
		err = cmdutil.NotReady(fmt.Errorf("%w: proposal %s may still commit, so ask `concordat gov show` before you propose it again", err, p.ID))
	}
	return p, cmp.Or(err, commitwait.CheckNotRejected(p, m.ID))
}

// writeText prints what became of the submitted proposal.
func (r *replacement) writeText(w io.Writer) {
	p := r.Submitted
	if p.State == string(tables.Accepted) {
		fmt.Fprintf(w, "Node %s replaces node %s: proposal %s is accepted.\n",
			r.New, r.Old, p.ID)
		return
	}
	fmt.Fprintf(w,
		"Node %s is to replace node %s: proposal %s is %s with %s. The other members look at it with `concordat gov diff %s`, and vote with\n  concordat gov vote %s\n",
		r.New, r.Old, p.ID, p.State, escape.Plural(p.Ballots, "ballot", "ballots"),
		cmdutil.ShortID(p.ID), p.ID)
}
