// Package gov is `concordat gov`, the commands with which members govern a service.
package gov

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"concordat/governance/action"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/briefing"
	"concordat/node/tools/shared/commitwait"
)

// memberFlags name the signing member, and the time to wait for commit.
type memberFlags struct {
	cmdutil.ServiceFlags
	vaultFlags
	signer    cmdutil.SignerFlags
	memory    cmdutil.MemoryFlags // only for proposals and ballots
	unchecked bool                // likewise
	wait      bool
	commit    cmdutil.CommitFlags
}

func (f *memberFlags) addFlags(c *cobra.Command, env func(string) string) {
	f.ServiceFlags.AddFlags(c, env)
	f.AddExpiredFlag(c)
	f.addPrepareFlags(c)
	f.addFinishFlags(c)
	f.addSignerFlags(c)
}

// addSignerFlags declares the flags that name the member, and the time to wait.
func (f *memberFlags) addSignerFlags(c *cobra.Command) {
	f.signer.AddFlags(c)
	c.Flags().BoolVar(&f.wait, "wait", true, "wait until the service committed the transaction")
	f.commit.AddFlags(c)
}

func (f *memberFlags) connectAsMember() (*client.Client, *client.Member, error) {
	if f.signer.MemberCert == "" || f.signer.IsManual() {
		return nil, nil,
			cmdutil.Usagef("--member-cert and --member-key are missing: name the files of the member who signs, or keep them with `concordat login`")
	}
	if err := f.commit.Validate(); err != nil {
		return nil, nil, err
	}
	m, err := f.signer.LoadMember(&f.ServiceFlags)
	if err != nil {
		return nil, nil, err
	}
	c, err := f.Connect()
	return c, m, err
}

// waitCommitted waits until a transaction is committed, and reports whether it is. An error tells
// why not.
func (a app) waitCommitted(ctx context.Context, f *memberFlags, service *client.Client,
	id ledger.TxID) (bool, error) {
	if !f.wait || id.IsZero() {
		return false, nil
	}
	err := f.commit.Wait(ctx, a.Err, service, id)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return false,
			cmdutil.NotReady(fmt.Errorf("transaction %s is not committed after %s: it may still commit, so look with `concordat gov show` before you repeat a proposal", id, f.commit.Limit()))
	case err != nil && !errors.Is(err, client.ErrInvalid):
		return false,
			cmdutil.NotReady(fmt.Errorf("the service recorded it as transaction %s, but does not tell whether that is committed: %w. Before you repeat a proposal, ask another node with `concordat gov show --url`", id, err))
	}
	return err == nil, err
}

// sendAndReport signs one request as a member, waits for its commit, and prints the new state of
// the proposal. It prints the result even if the commit did not come in time.
func (a app) sendAndReport(ctx context.Context, f *memberFlags,
	send func(*client.Client, *client.Member) (*client.Proposal, error)) error {
	service, m, err := f.connectAsMember()
	if err != nil {
		return err
	}
	if f.wait {
		service.LearnNodes(ctx)
	}
	p, err := send(service, m)
	if err != nil {
		return err
	}
	return a.reportProposal(ctx, f, service, p, m.ID)
}

// reportProposal waits for the commit of the result of a member's request, and prints it.
func (a app) reportProposal(ctx context.Context, f *memberFlags, service *client.Client,
	p *client.Proposal, memberID string) error {
	committed, waitErr := a.waitCommitted(ctx, f, service, p.TxID)
	result := newProposalView(p, committed)
	if waitErr == nil {
		result.CannotPass = briefing.New(service).CannotPass(ctx, p)
	}
	if err := a.printProposal(result); err != nil {
		return err
	}
	if committed && p.State == "Accepted" {
		a.warnOfUnseenChange(ctx, service, p.TxID)
	}
	a.adviseExport(ctx, service, p)
	if waitErr == nil && p.State == "Open" && result.CannotPass == "" {
		a.adviseReview(p.ID)
	}
	return cmp.Or(waitErr, commitwait.CheckNotRejected(p, memberID))
}

// app is the invocation of the program that runs a command of this package.
type app struct{ *cmdutil.App }

// Command returns `concordat gov` with all its commands.
func Command(base *cmdutil.App) *cobra.Command {
	a := app{base}
	return cmdutil.Group(cobra.Command{
		Use: "gov", Short: "Govern a service as one of its members",
		Long: "Members change a service by signed proposals and votes. A closed service also asks for a key of your organisation.\n" +
			"Commands that change something return once the service has committed it. Exit code 3 means that it has not yet, or is not ready.\n" +
			"A command whose proposal the constitution rejects exits with 1, unless you voted against it.",
		Example: "  concordat gov new set_user --cert carol_cert.pem --vote --member-cert alice_cert.pem --member-key alice_privk.pem\n  concordat gov show",
	},
		a.activateCmd(), a.followerKeyCmd(), a.recoveryKeyCmd(), a.reportKeyringCmd(),
		a.newCmd(), a.draftCmd(), a.proposeCmd(), a.diffCmd(),
		a.voteCmd(), a.withdrawCmd(), a.admitCmd(), a.expelCmd(), a.recordCmd(), a.upgradeCmd(),
		a.rotateCmd(), a.switchKeysCmd(), a.discloseCmd(),
		a.showCmd(), a.membersCmd(), a.usersCmd(), a.nodesCmd(), a.constitutionCmd())
}

func (a app) proposeCmd() *cobra.Command {
	var f proposeFlags
	c := &cobra.Command{
		Use:   "propose FILE",
		Short: "Submit a proposal",
		Long: "FILE holds the JSON of a proposal, {\"actions\":[{\"name\":…,\"args\":…}]}, as `concordat gov new` writes it; - reads it from standard input.\n" +
			"--title and --reason replace those in the file. Voters see them as your words, apart from what the proposal does.\n" +
			"--dry-run asks the service what the proposal would do, and submits nothing; exit code 4 means that it would be refused or rejected, or fail.",
		Example: "  concordat gov propose set_user.json --member-cert alice_cert.pem --member-key alice_privk.pem\n" +
			"  concordat gov propose set_user.json --dry-run --member-cert alice_cert.pem --member-key alice_privk.pem\n" +
			"  concordat app proposal js-apps/banking | concordat gov propose - --vote --member-cert alice_cert.pem --member-key alice_privk.pem",
		Args: f.unlessFinished(cmdutil.ExactArgs(1, "the proposal's file, or -")),
		RunE: func(c *cobra.Command, args []string) error {
			return a.runPropose(c.Context(), &f, args)
		},
	}
	f.addFlags(c, a.Env)
	f.addProposeFlags(c, a.Env)
	return cmdutil.AllowIDOutput(c)
}

type proposeFlags struct {
	memberFlags
	note         cmdutil.NoteFlags
	vote, dryRun bool
	// isConfirmed is set by a command that has tried the proposal, and had its dangers accepted.
	isConfirmed bool
}

// addProposeFlags declares the flags of commands that submit proposals.
func (f *proposeFlags) addProposeFlags(c *cobra.Command, env func(string) string) {
	f.memory.AddFlags(c, env)
	f.note.AddFlags(c)
	c.Flags().BoolVar(&f.vote, "vote", false, "also vote for it: proposing alone is no vote")
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "show what it would do instead of submitting it")
	c.Flags().BoolVar(&f.unchecked, "unchecked", false,
		"neither check an app's bundle, nor check or complete a constitution, nor look for private keys: the service checks less")
}

func (f *proposeFlags) validate() error {
	if f.dryRun && (f.vote || f.usesVault()) {
		return cmdutil.Usagef(
			"--dry-run submits nothing: it excludes --vote, --prepare and --finish")
	}
	if f.finish != "" && f.note.Note != (action.Note{}) {
		return cmdutil.Usagef("--title and --reason are signed: give them with --prepare, not with --finish")
	}
	return nil
}

func (a app) runPropose(ctx context.Context, f *proposeFlags, args []string) error {
	if err := f.validate(); err != nil {
		return err
	}
	if f.finish != "" {
		return a.finishProposal(ctx, &f.memberFlags, cose.TypeProposal)
	}
	read := a.ReadText // a text that is not JSON may still suit the service's constitution
	if f.unchecked {
		read = a.ReadInput
	}
	text, err := read(args[0])
	if err != nil {
		return err
	}
	if text, err = f.note.AddTo(text); err != nil {
		return fmt.Errorf("%s: %w", args[0], err)
	}
	return a.submitProposal(ctx, f, args[0], text)
}

// submitProposal signs and sends a proposal, or does what else the flags ask for.
func (a app) submitProposal(ctx context.Context, f *proposeFlags, name string, text []byte) error {
	service, _ := f.Connect() // without it, the step that needs the service says why
	if service != nil {
		defer service.Close()
	}
	if err := cmp.Or(f.validate(),
		a.checkProposal(ctx, &f.memberFlags, service, name, text)); err != nil {
		return f.refusedIfFault(err)
	}
	switch {
	case f.prepare != "":
		f.ifConnected(func(service *client.Client) { a.showOverviewIfOpening(ctx, service, text) })
		return a.prepareRequest(&f.memberFlags, client.ProposeSigning(text))
	case f.dryRun:
		return explainProposalError(a.dryRun(ctx, &f.memberFlags, text), name, text)
	}
	return a.sendAndReport(ctx, &f.memberFlags, func(service *client.Client,
		m *client.Member) (*client.Proposal, error) {
		// A constitution may accept a proposal without a ballot.
		a.showOverviewIfOpening(ctx, service, text)
		yes, err := f.memory.GuardBallot(ctx, a.App, service, m.ID, m, ballotYes)
		if err != nil {
			return nil, err
		}
		if !f.vote {
			yes = ""
		}
		if !f.isConfirmed {
			draft := cmdutil.Draft{Text: text, HasVote: f.vote, Memory: &f.memory}
			if err := a.ConfirmDraft(ctx, service, m, draft); err != nil {
				return nil, explainProposalError(err, name, text)
			}
		}
		p, err := cmdutil.Propose(ctx, service, m, text, yes)
		return p, explainProposalError(err, name, text)
	})
}

// Ballots that depend on nothing but the member's own decision.
const (
	ballotYes = "export function vote(proposal, proposerId) { return true; }"
	ballotNo  = "export function vote(proposal, proposerId) { return false; }"
)

func (a app) voteCmd() *cobra.Command {
	var f voteFlags
	c := &cobra.Command{
		Use:   "vote PROPOSAL_ID",
		Short: "Vote on an open proposal",
		Long: "Votes for the proposal, or against it with --no. --ballot submits a script of your own, which exports vote(proposal, proposerId).\n" +
			"Look first: `concordat gov diff PROPOSAL_ID` shows what the proposal would do. If it lets more parties read or\n" +
			"loses data, or cannot be shown and verified whole, nothing but a no is signed until you accept that danger by its name:\n" +
			"at the question, or with --accept. A vote with a short id asks too, or needs --yes, since another proposal may have had\n" +
			"the same first digits.",
		Example: "  concordat gov vote 2f1a… --member-cert bob_cert.pem --member-key bob_privk.pem\n" +
			"  concordat gov vote 2f1a… --prepare vote.request --member-cert bob_cert.pem > to_sign.json",
		Args:              f.unlessFinished(cmdutil.ExactArgs(1, "the proposal's id")),
		ValidArgsFunction: proposalCompletion(&f.ServiceFlags, true),
		RunE: func(c *cobra.Command, args []string) error {
			return a.runVote(c.Context(), &f, args)
		},
	}
	f.addFlags(c, a.Env)
	f.memory.AddFlags(c, a.Env)
	c.Flags().BoolVar(&f.no, "no", false, "vote against")
	c.Flags().BoolVar(&f.yes, "yes", false,
		"take the proposal that a short id fits, without a question")
	c.Flags().BoolVar(&f.unchecked, "unchecked", false,
		"vote for an app or a constitution even if it does not load here, or a node lacks what it needs")
	c.Flags().StringVar(&f.ballot, "ballot", "", "file with a ballot script")
	return cmdutil.AllowIDOutput(c)
}

type voteFlags struct {
	memberFlags
	no, yes bool
	ballot  string
}

func (a app) runVote(ctx context.Context, f *voteFlags, args []string) error {
	if f.finish != "" {
		return a.finishProposal(ctx, &f.memberFlags, cose.TypeBallot)
	}
	text := ballotYes
	if f.no {
		text = ballotNo
	}
	if f.ballot != "" {
		if f.no {
			return cmdutil.Usagef("--no and --ballot exclude each other")
		}
		b, err := a.ReadText(f.ballot)
		if err != nil {
			return err
		}
		text = string(b)
	}
	id, err := a.resolveVotedID(ctx, f, args[0], text)
	if err != nil {
		return err
	}
	if f.prepare != "" {
		cert, err := f.readMemberCert() // before the member is asked anything
		if err != nil {
			return err
		}
		member, err := client.MemberIDOf(cert)
		if err != nil {
			return err
		}
		f.ifConnected(func(service *client.Client) {
			a.showOverviewBeforeVote(ctx, service, id)
			err = a.checkVoted(ctx, &f.memberFlags, service, id, text)
		})
		if err == nil {
			err = a.confirmYes(ctx, &f.memberFlags, member, id, text)
		}
		if err != nil {
			return err
		}
		return a.prepareBallot(&f.memberFlags, id, text)
	}
	return a.sendAndReport(ctx, &f.memberFlags, func(service *client.Client,
		m *client.Member) (*client.Proposal, error) {
		a.showOverviewBeforeVote(ctx, service, id)
		if err := a.checkVoted(ctx, &f.memberFlags, service, id, text); err != nil {
			return nil, err
		}
		if err := a.confirmYes(ctx, &f.memberFlags, m.ID, id, text); err != nil {
			return nil, err
		}
		text, err := f.memory.GuardBallot(ctx, a.App, service, m.ID, m, text)
		if err != nil {
			return nil, err
		}
		return service.Vote(ctx, m, id, text)
	})
}

func (a app) withdrawCmd() *cobra.Command {
	var f memberFlags
	c := &cobra.Command{
		Use:               "withdraw PROPOSAL_ID",
		Short:             "Withdraw your own open proposal",
		Example:           "  concordat gov withdraw 2f1a… --member-cert alice_cert.pem --member-key alice_privk.pem",
		Args:              f.unlessFinished(cmdutil.ExactArgs(1, "the proposal's id")),
		ValidArgsFunction: proposalCompletion(&f.ServiceFlags, true),
		RunE: func(c *cobra.Command, args []string) error {
			if f.finish != "" {
				return a.finishProposal(c.Context(), &f, cose.TypeWithdrawal)
			}
			id, err := resolveProposalID(c.Context(), &f.ServiceFlags, args[0])
			if err != nil {
				return err
			}
			if f.prepare != "" {
				return a.prepareRequest(&f, client.WithdrawSigning(id))
			}
			return a.sendAndReport(c.Context(), &f, func(service *client.Client,
				m *client.Member) (*client.Proposal, error) {
				return service.Withdraw(c.Context(), m, id)
			})
		},
	}
	f.addFlags(c, a.Env)
	return cmdutil.AllowIDOutput(c)
}
