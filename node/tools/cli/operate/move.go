package operate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/briefing"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/govern/move"
	"concordat/node/tools/govern/roster"
)

// moveRunner is one call of `concordat node move`.
type moveRunner struct {
	*cmdutil.App
	proposerFlags
	from, peer, bind string
	cancel, print    bool

	to founding.Addresses
}

// MoveCommand returns `concordat node move`.
func MoveCommand(base *cmdutil.App) *cobra.Command {
	r := moveRunner{App: base}
	c := &cobra.Command{
		Use:   "move ADDRESS",
		Short: "Propose that your node moves to another address",
		Long: "Proposes, with your vote, that your organisation's node moves its seat to HOST:PORT. It keeps running where it is.\n" +
			"Once members have accepted, stop it, take your folder to that address, and run `concordat up` there, which changes\n" +
			"the configuration. The service needs three nodes, and automatic node replacement.",
		Example: "  concordat node move new.example.com:8000\n  concordat node move --cancel",
		Args:    cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) error {
			if err := r.parseArgs(args); err != nil {
				return err
			}
			return r.run(c.Context())
		},
	}
	r.AddFlags(c, base.Env)
	r.memory.AddFlags(c, base.Env)
	r.signer.AddFlags(c)
	r.note.AddFlags(c)
	c.Flags().StringVar(&r.peer, "peer-address", "",
		"where other nodes are to reach yours (default: the port plus 1000)")
	c.Flags().StringVar(&r.bind, "bind", "", "where the node is to listen, behind NAT")
	c.Flags().StringVar(&r.from, "old-address", "", "the node's present address, if you run several")
	c.Flags().BoolVar(&r.cancel, "cancel", false, "propose instead that the node stays where it is")
	c.Flags().BoolVar(&r.print, "print", false, "only print the proposal, for concordat gov propose")
	return cmdutil.AllowIDOutput(c)
}

func (r *moveRunner) parseArgs(args []string) (err error) {
	switch {
	case r.cancel && (len(args) > 0 || r.from+r.peer+r.bind != ""):
		return cmdutil.Usagef("--cancel takes no address")
	case !r.cancel && len(args) != 1:
		return cmdutil.Usagef("want the node's new address as HOST:PORT, not %d arguments", len(args))
	case r.print && r.Output == "id":
		return cmdutil.Usagef("--output id prints the id of a submitted proposal: leave out --print")
	case !r.print && (r.signer.MemberCert == "" || r.signer.IsManual()):
		return cmdutil.Usagef("there is no member's key: run this in your organisation's folder, or add --print")
	case r.cancel:
		return nil
	}
	r.to, err = founding.NewAddresses(args[0], r.peer, r.bind)
	if err != nil {
		return cmdutil.UsageError(err)
	}
	return nil
}

// moveResult is the output of the command.
type moveResult struct {
	Proposal json.RawMessage `json:"proposal"`
	// Submitted is the proposal as the service has it; nil if none was submitted.
	Submitted   *client.Proposal `json:"submitted,omitempty"`
	Transaction string           `json:"transaction_id,omitempty"`
}

// CreatedID implements cmdutil.CreatedResult.
func (r *moveResult) CreatedID() string {
	if r.Submitted == nil {
		return ""
	}
	return r.Submitted.ID
}

func nextMoveStep() string {
	if founding.HasUnits(".") {
		return "disable your node's unit, run `concordat systemd export`, and install node.zip at the new address"
	}
	return "stop your node, and run `concordat up` in this folder at the new address"
}

func (r *moveRunner) run(ctx context.Context) error {
	service, err := r.Connect()
	if err != nil {
		return err
	}
	text, isAccepted, err := r.buildProposal(ctx, service)
	if err != nil {
		return err
	}
	out := new(moveResult)
	out.Proposal, err = r.note.AddTo(text)
	switch {
	case err != nil:
		return err
	case r.print:
		return r.Print(out, func(w io.Writer) { _, _ = w.Write(out.Proposal) })
	case isAccepted:
		return r.Print(out, func(w io.Writer) {
			fmt.Fprintf(w, "Members have accepted this move already.\nnext: %s\n", nextMoveStep())
		})
	}
	return r.submitProposal(ctx, service, out)
}

// submitProposal tries the proposal first, so that no member votes on one that would fail.
func (r *moveRunner) submitProposal(ctx context.Context, service *client.Client,
	out *moveResult) error {
	m, err := r.signer.LoadMember(&r.ServiceFlags)
	if err != nil {
		return err
	}
	preview, err := service.PreviewText(ctx, m, out.Proposal)
	if err != nil {
		return err
	}
	if why := cmp.Or(preview.Refusal, preview.Failure); why != "" {
		return fmt.Errorf("nothing was proposed: %s", escape.Line(why))
	}
	sentence := briefing.New(service).Steps(ctx, out.Proposal)[0].Sentence
	p, err := r.proposeAndVote(ctx, r.App, service, m, out.Proposal)
	if p == nil {
		return err
	}
	out.Submitted, out.Transaction = p, cmdutil.FormatTxID(p.TxID)
	return errors.Join(err, r.Print(out, func(w io.Writer) {
		fmt.Fprintf(w, "%s\n%s %s: %s\n", escape.Line(sentence), p.ID, p.State,
			escape.Plural(p.Ballots, "ballot", "ballots"))
		if p.State == string(tables.Open) {
			fmt.Fprintf(w, "The other members read it with `concordat gov diff %.8s`, and vote.\n", p.ID)
		}
		if !r.cancel {
			fmt.Fprintf(w, "next: once it is accepted, %s\n", nextMoveStep())
		}
	}))
}

// buildProposal also reports whether members have accepted the same move before.
func (r *moveRunner) buildProposal(ctx context.Context,
	service *client.Client) (text []byte, isAccepted bool, err error) {
	folder := move.Folder(filepath.Dir(r.signer.MemberCert))
	operator, err := r.findOperator(ctx, service, folder)
	if err != nil {
		return nil, false, err
	}
	state, err := move.Fetch(ctx, service)
	if err != nil {
		return nil, false, err
	}
	open := state.MoveOf(operator)
	if r.cancel && open == nil {
		return nil, false, errors.New("your node has no accepted move ahead of it: `concordat gov withdraw` ends an open proposal")
	} else if r.cancel {
		return move.Cancellation(operator), false, nil
	}
	m, err := state.Plan(operator, r.from, r.to)
	if err == nil {
		err = move.CheckConstitution(ctx, service)
	}
	if err == nil {
		err = folder.SaveBind(m.Address, r.bind)
	}
	return move.Proposal(operator, m), open != nil && open.Move == m, err
}

// findOperator prefers the member's record to the folder, which is all that a service without
// records has.
func (r *moveRunner) findOperator(ctx context.Context, service *client.Client,
	folder move.Folder) (string, error) {
	if r.signer.MemberCert != "" {
		cert, errCert := r.Credentials.ReadCert(r.signer.MemberCert)
		id, errID := client.MemberIDOf(cert)
		list, errList := roster.Fetch(ctx, service)
		if err := cmp.Or(errCert, errID, errList); err != nil {
			return "", err
		}
		if o := list.ByMember(id); o != nil && o.OperatorID != "" {
			return o.OperatorID, nil
		}
	}
	if operator := folder.Operator(); operator != "" {
		return operator, nil
	}
	return "", errors.New("it is unknown which node is yours: run this in your organisation's folder")
}
