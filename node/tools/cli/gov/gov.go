// Package gov is `concordat gov`, the commands with which members govern a service.
package gov

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"concordat/governance/constitution"
	"concordat/ledger"
	"concordat/ledger/base/textfile"
	"concordat/ledger/cose"
	"concordat/node/client"
	"concordat/node/tools/briefing"
	"concordat/node/tools/cli/cmdutil"
)

// memberFlags name the signing member, and the time to wait for commit.
type memberFlags struct {
	cmdutil.Service
	vaultFlags
	by      cmdutil.Signer
	memory  cmdutil.Memory // only for proposals and ballots
	wait    bool
	timeout time.Duration
}

// commitLimit is how long a command waits for commit by default: ten times the longest time that a
// signature may take by default.
const commitLimit = 10 * time.Second

func (f *memberFlags) add(c *cobra.Command, env func(string) string) {
	f.Service.Add(c, env)
	f.AddExpired(c)
	f.addPrepare(c)
	f.addFinish(c)
	f.addKeys(c)
}

// addKeys declares the flags that name the member, and the time to wait.
func (f *memberFlags) addKeys(c *cobra.Command) {
	f.by.Add(c)
	c.Flags().BoolVar(&f.wait, "wait", true, "wait until the service committed the transaction")
	c.Flags().DurationVar(&f.timeout, "timeout", commitLimit,
		"how long to wait for the commit; exit code 3 if that was not long enough")
}

func (f *memberFlags) open() (*client.Client, *client.Member, error) {
	switch {
	case f.by.MemberCert == "" || f.by.ByHand():
		return nil, nil,
			cmdutil.Usage("--member-cert and --member-key are missing: name the files of the member who signs")
	case f.timeout <= 0:
		return nil, nil, cmdutil.Usage("--timeout %s: want more than 0, or --wait=false", f.timeout)
	}
	m, err := f.by.Member(&f.Service)
	if err != nil {
		return nil, nil, err
	}
	c, err := f.Connect()
	return c, m, err
}

// settle waits until a transaction is committed, and reports whether it is. An error tells why not.
func (f *memberFlags) settle(ctx context.Context, service *client.Client,
	id ledger.TxID) (bool, error) {
	if !f.wait || id.IsZero() {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	err := service.WaitCommitted(ctx, id)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return false,
			cmdutil.NotReady(fmt.Errorf("transaction %s is not committed after %s: it may still commit, ask again with a longer --timeout", id, f.timeout))
	case err != nil && !errors.Is(err, client.ErrInvalid):
		return false,
			cmdutil.NotReady(fmt.Errorf("the service recorded it as transaction %s, but does not tell whether that is committed: %w. Ask another node with --url", id, err))
	}
	return err == nil, err
}

// act signs one request as a member, waits for its commit, and prints the new state of the
// proposal. It prints the result even if the commit did not come in time.
func (a app) act(ctx context.Context, f *memberFlags,
	do func(*client.Client, *client.Member) (*client.Proposal, error)) error {
	service, m, err := f.open()
	if err != nil {
		return err
	}
	if f.wait {
		service.LearnNodes(ctx)
	}
	p, err := do(service, m)
	if err != nil {
		return err
	}
	return a.settled(ctx, f, service, p)
}

// settled waits for the commit of a result and prints it.
func (a app) settled(ctx context.Context, f *memberFlags, service *client.Client,
	p *client.Proposal) error {
	committed, waitErr := f.settle(ctx, service, p.TxID)
	result := resultOfAct(p, committed)
	if waitErr == nil {
		result.CannotPass = briefing.New(service).CannotPass(ctx, p)
	}
	if err := a.printProposal(result); err != nil {
		return err
	}
	return waitErr
}

// app is the call of the program that runs a command of this package.
type app struct{ *cmdutil.App }

// Command returns `concordat gov` with all its commands.
func Command(of *cmdutil.App) *cobra.Command {
	a := app{of}
	return cmdutil.Group(cobra.Command{
		Use: "gov", Short: "Govern a service as one of its members",
		Long: "Members change a service by signed proposals and votes. Nothing here needs a TLS client certificate: the signature counts.\n" +
			"Commands that change something return once the service has committed it. Exit code 3 means that it has not yet, or is not ready.",
		Example: "  concordat gov new set_user --cert carol_cert.pem --vote --member-cert alice_cert.pem --member-key alice_privk.pem\n  concordat gov show",
	},
		a.activateCmd(), a.newCmd(), a.draftCmd(), a.proposeCmd(), a.diffCmd(),
		a.voteCmd(), a.withdrawCmd(),
		a.showCmd(), a.membersCmd(), a.usersCmd(), a.nodesCmd(), a.constitutionCmd())
}

func (a app) proposeCmd() *cobra.Command {
	var f proposeFlags
	c := &cobra.Command{
		Use:   "propose FILE",
		Short: "Submit a proposal",
		Long: "FILE holds the JSON of a proposal, {\"actions\":[{\"name\":…,\"args\":…}]}, as `concordat gov new` writes it; - reads it from standard input.\n" +
			"--dry-run asks the service what the proposal would do, and submits nothing; exit code 4 means that it would be refused, or fail.",
		Example: "  concordat gov propose set_user.json --member-cert alice_cert.pem --member-key alice_privk.pem\n" +
			"  concordat gov propose set_user.json --dry-run --member-cert alice_cert.pem --member-key alice_privk.pem\n" +
			"  concordat app proposal js-apps/banking | concordat gov propose - --vote --member-cert alice_cert.pem --member-key alice_privk.pem",
		Args: f.unlessFinished(cmdutil.ExactArgs(1, "the proposal's file, or -")),
		RunE: func(c *cobra.Command, args []string) error {
			return a.propose(c.Context(), &f, args)
		},
	}
	f.add(c, a.Env)
	f.addOwn(c, a.Env)
	return cmdutil.MakesID(c)
}

type proposeFlags struct {
	memberFlags
	vote, dryRun, unchecked bool
}

// addOwn declares the flags of commands that submit proposals.
func (f *proposeFlags) addOwn(c *cobra.Command, env func(string) string) {
	f.memory.Add(c, env)
	c.Flags().BoolVar(&f.vote, "vote", false, "also vote for it: proposing alone is no vote")
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "show what it would do instead of submitting it")
	c.Flags().BoolVar(&f.unchecked, "unchecked", false,
		"do not check the application's bundle, nor look for private keys: the service checks less")
}

func (f *proposeFlags) fit() error {
	if f.dryRun && (f.vote || f.inVault()) {
		return cmdutil.Usage(
			"--dry-run submits nothing: it excludes --vote, --prepare and --finish")
	}
	return nil
}

func (a app) propose(ctx context.Context, f *proposeFlags, args []string) error {
	if err := f.fit(); err != nil {
		return err
	}
	if f.finish != "" {
		return a.finishProposal(ctx, &f.memberFlags, cose.TypeProposal)
	}
	text, err := a.ReadInput(args[0])
	if err != nil {
		return err
	}
	if !f.unchecked {
		// a text that is not JSON may still be a proposal for the service's constitution
		text = textfile.Loose(text)
	}
	return a.submit(ctx, f, args[0], text)
}

// examine looks for what the service would not refuse. name says where the proposal is from.
func (a app) examine(ctx context.Context, f *proposeFlags, name string, text []byte) error {
	if f.unchecked {
		return nil
	}
	if err := cmp.Or(checkSecrets(text), a.checkBundles(ctx, text)); err != nil {
		return fmt.Errorf("%s: %w (--unchecked sends it anyway)", name, err)
	}
	return nil
}

// submit signs and sends a proposal, or does what else the flags ask for.
func (a app) submit(ctx context.Context, f *proposeFlags, name string, text []byte) error {
	if err := cmp.Or(f.fit(), a.examine(ctx, f, name, text)); err != nil {
		return err
	}
	switch {
	case f.prepare != "":
		f.ifConnected(func(service *client.Client) { a.briefOpening(ctx, service, text) })
		return a.prepare(&f.memberFlags, client.ProposeSigning(text))
	case f.dryRun:
		return explain(a.dryRun(ctx, &f.memberFlags, text), name, text)
	}
	return a.act(ctx, &f.memberFlags, func(service *client.Client,
		m *client.Member) (*client.Proposal, error) {
		// A constitution may accept a proposal without a ballot.
		a.briefOpening(ctx, service, text)
		yes, err := f.memory.Ballot(ctx, a.App, service, m.ID, m, ballotYes)
		if err != nil {
			return nil, err
		}
		p, err := service.Propose(ctx, m, text)
		if err != nil {
			return nil, explain(err, name, text)
		}
		if f.vote && p.State == "Open" {
			p, err = service.Vote(ctx, m, p.ID, yes)
		}
		return p, err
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
			"Look first: `concordat gov diff PROPOSAL_ID` shows what the proposal would do. If that cannot show all of it, or cannot\n" +
			"verify it, a vote at a terminal asks before it signs anything but a no.",
		Example: "  concordat gov vote 2f1a… --member-cert bob_cert.pem --member-key bob_privk.pem\n" +
			"  concordat gov vote 2f1a… --prepare vote.request --member-cert bob_cert.pem > to_sign.json",
		Args:              f.unlessFinished(cmdutil.ExactArgs(1, "the proposal's id")),
		ValidArgsFunction: proposals(&f.Service, true),
		RunE: func(c *cobra.Command, args []string) error {
			return a.vote(c.Context(), &f, args)
		},
	}
	f.add(c, a.Env)
	f.memory.Add(c, a.Env)
	c.Flags().BoolVar(&f.no, "no", false, "vote against")
	c.Flags().StringVar(&f.ballot, "ballot", "", "file with a ballot script")
	return cmdutil.MakesID(c)
}

type voteFlags struct {
	memberFlags
	no     bool
	ballot string
}

func (a app) vote(ctx context.Context, f *voteFlags, args []string) error {
	if f.finish != "" {
		return a.finishProposal(ctx, &f.memberFlags, cose.TypeBallot)
	}
	text := ballotYes
	if f.no {
		text = ballotNo
	}
	if f.ballot != "" {
		if f.no {
			return cmdutil.Usage("--no and --ballot exclude each other")
		}
		b, err := a.ReadText(f.ballot)
		if err != nil {
			return err
		}
		text = string(b)
	}
	id, isWhole := whole(args[0])
	if !isWhole { // somebody may have made another proposal with the same beginning
		return cmdutil.Usage("a vote is signed for one proposal: give its whole id, as `concordat gov show` prints it")
	}
	if f.prepare != "" {
		f.ifConnected(func(service *client.Client) { a.briefVoter(ctx, service, id) })
		if err := a.confirmYes(ctx, &f.memberFlags, id, text); err != nil {
			return err
		}
		return a.prepareBallot(&f.memberFlags, id, text)
	}
	return a.act(ctx, &f.memberFlags, func(service *client.Client,
		m *client.Member) (*client.Proposal, error) {
		a.briefVoter(ctx, service, id)
		if err := a.confirmYes(ctx, &f.memberFlags, id, text); err != nil {
			return nil, err
		}
		text, err := f.memory.Ballot(ctx, a.App, service, m.ID, m, text)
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
		Short:             "Take back your own open proposal",
		Example:           "  concordat gov withdraw 2f1a… --member-cert alice_cert.pem --member-key alice_privk.pem",
		Args:              f.unlessFinished(cmdutil.ExactArgs(1, "the proposal's id")),
		ValidArgsFunction: proposals(&f.Service, true),
		RunE: func(c *cobra.Command, args []string) error {
			if f.finish != "" {
				return a.finishProposal(c.Context(), &f, cose.TypeWithdrawal)
			}
			id, err := proposalID(c.Context(), &f.Service, args[0])
			if err != nil {
				return err
			}
			if f.prepare != "" {
				return a.prepare(&f, client.WithdrawSigning(id))
			}
			return a.act(c.Context(), &f, func(service *client.Client,
				m *client.Member) (*client.Proposal, error) {
				return service.Withdraw(c.Context(), m, id)
			})
		},
	}
	f.add(c, a.Env)
	return cmdutil.MakesID(c)
}

func (a app) constitutionCmd() *cobra.Command {
	var f cmdutil.Service
	var upgrade bool
	c := &cobra.Command{
		Use:   "constitution",
		Short: "Print the default constitution, or a service's with new actions",
		Long: "The default constitution accepts a proposal when more than half of the active members voted for it. Until the service is open, all founders count.\n" +
			"--upgrade prints the constitution of the service at --url, with the actions that this version adds. Nothing else in it changes.",
		Example: "  concordat gov constitution > constitution.js\n" +
			"  concordat gov constitution --upgrade > constitution.js && concordat gov new set_constitution --file constitution.js > upgrade.json",
		Args: cmdutil.ExactArgs(0, "no arguments"),
		RunE: func(c *cobra.Command, _ []string) error {
			text := constitution.Default()
			if upgrade {
				var err error
				if text, err = upgraded(c.Context(), &f); err != nil {
					return err
				}
			}
			return a.PrintData(map[string]string{"constitution": text}, func(w io.Writer) {
				fmt.Fprintln(w, text)
			})
		},
	}
	f.Add(c, a.Env)
	f.AddExpired(c)
	c.Flags().BoolVar(&upgrade, "upgrade", false,
		"print the service's own constitution, with the actions that it lacks")
	return c
}

// upgraded returns the constitution of a service, with the actions that it lacks.
func upgraded(ctx context.Context, f *cmdutil.Service) (string, error) {
	service, err := f.Connect()
	if err != nil {
		return "", err
	}
	text, err := service.Constitution(ctx)
	if err != nil {
		return "", err
	}
	return constitution.Upgrade(text), nil
}
