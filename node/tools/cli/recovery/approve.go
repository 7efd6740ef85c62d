// approve.go is `concordat recover approve`. Package approve has its rules.

package recovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow/guard"
	"concordat/node/tools/recover/approve"
	"concordat/node/tools/recover/recoveryplan"
	"concordat/node/tools/recover/restore"
)

// approveTimeout is how long the command waits for other people by default.
const approveTimeout = time.Hour

type approveFlags struct {
	shareFlags
	timeout time.Duration
	backup  backupFlags
	yes     bool
	newCode newCode
}

func (a app) approveCmd() *cobra.Command {
	var f approveFlags
	c := &cobra.Command{
		Use:   "approve [BACKUP]",
		Short: "Check a recovered service, vote for it, and submit your share",
		Long: "Shows what a recovered service keeps, and asks. It then votes to open that service, waits for the other members, hands\n" +
			"in your share if the service needs it, and waits until it is open. Members run it in any order, and may repeat it.\n\n" +
			"Nothing certifies a recovered service before it opens, so it must pass one of two checks before anything is sent:\n" +
			"  * --service-cert is its own certificate, which you got from an operator whom you trust; or\n" +
			"  * it continues the service that you trust, and every node with its secrets proves to run code that you know: that of\n" +
			"    --pin, or else what members had listed in your follower's copy of the ledger, or that of --new-code.\n" +
			"It must also continue the ledger as your follower verified it. --accept-loss gives missing transactions up.\n" +
			"And no known address may show the earlier service with a primary. --accept-fork opens a second service beside it.\n" +
			"A node that is silent may still run, so the command names each, and stops until you accept that: type SilentNodes at\n" +
			"its question, or give --accept SilentNodes. Without a terminal it also needs --yes.\n\n" +
			"With BACKUP it first rebuilds the working folder from your keys, as `recover start` does. `concordat up` then runs it.\n" +
			"If that backup, your follower or a node has a longer ledger, it says whom the recovery brings back.\n\n" +
			"Exit code 3: the service is not open yet. Exit code 4: it failed a check.",
		Example: "  concordat recover approve\n" +
			"  concordat recover approve --service-cert ca_cert.pem --pin service.pin.json --member-cert alice_cert.pem --member-key alice_privk.pem --recovery-key alice_enc_privk.pem",
		Args: cmdutil.AtMostOne("the location of a backup"),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 1 {
				if err := a.rebuildForApproval(c.Context(), c, &f, args[0]); err != nil {
					return err
				}
			}
			if p := cmdutil.ActiveProfile(c); p != nil {
				f.policy.AllowByDefault(p.Allow)
			}
			return a.runApprove(c.Context(), &f)
		},
	}
	f.addFlags(c, a.Env)
	f.backup.addFlags(c, a.Env)
	f.newCode.addFlag(c)
	c.Flags().BoolVar(&f.yes, "yes", false, "help to open a service that passes all checks, without a question")
	c.Flags().BoolVar(&f.wait, "wait", true, "wait for nodes and members until the service is open")
	c.Flags().DurationVar(&f.timeout, "timeout", approveTimeout,
		"how long to wait; exit code 3 if that was not long enough")
	return c
}

// validate checks only the flags. A member without a share needs no recovery key.
func (f *approveFlags) validate() error {
	switch {
	case f.signer.MemberCert == "" || f.signer.IsManual():
		return cmdutil.Usagef("--member-cert is needed, and --member-key or --signer: name them, or a profile that has them, or the BACKUP if you have only your keys")
	case f.recoveryKey != "" && f.share != "":
		return cmdutil.Usagef("--recovery-key and --share exclude each other")
	case f.pin != "" && len(f.newCode) > 0:
		return cmdutil.Usagef("--pin and --new-code exclude each other: each says which code may run")
	case f.timeout <= 0:
		return cmdutil.Usagef("--timeout %s: want more than 0, or --wait=false", f.timeout)
	}
	for _, address := range f.urls() {
		if !strings.HasPrefix(address, "https://") {
			return cmdutil.Usagef("--url %q: want https://HOST:PORT", address)
		}
	}
	if _, err := f.memory.AcceptedLossSeqno(); err != nil {
		return err
	}
	return f.policy.Validate()
}

func (f *approveFlags) urls() []string {
	return strings.Split(strings.ReplaceAll(f.URL, " ", ""), ",")
}

func (a app) runApprove(ctx context.Context, f *approveFlags) error {
	if err := f.validate(); err != nil {
		return err
	}
	approval, err := a.newApproval(ctx, f)
	if err != nil {
		return withExitCode(err)
	}
	ctx, stop := cmdutil.CancelOnSignal(ctx)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	r, err := approval.Run(ctx)
	if err != nil {
		return withExitCode(err)
	}
	if err := a.Print(r, func(w io.Writer) { writeReport(w, r) }); err != nil || r.Open {
		return err
	}
	return cmdutil.NotReady(fmt.Errorf("the service is not open yet: %s; `concordat recover approve` goes on from here",
		r.WaitingFor))
}

// newApproval reads the files that the flags name.
func (a app) newApproval(ctx context.Context, f *approveFlags) (_ *approve.Approval, err error) {
	o := approve.Options{
		URLs: f.urls(), CertFile: f.Cert, VerifyNode: f.policy.VerifyNode, NewCode: f.newCode,
		HasBackup: f.backup.name != "", Waits: f.wait, Person: &approver{app: a, flags: f},
	}
	if o.Member, err = f.signer.LoadMember(&f.ServiceFlags); err != nil {
		return nil, err
	}
	if o.Trusted, err = f.Connect(); err != nil {
		return nil, err
	}
	if f.pin != "" {
		if o.VerifyPin, err = f.policy.LoadPinVerifier(f.pin); err != nil {
			return nil, err
		}
	}
	o.NewGuard = func(c *client.Client) (*guard.Guard, error) {
		return f.memory.NewGuard(a.App, c, o.Member.ID)
	}
	if f.recoveryKey != "" || f.share != "" {
		o.OpenShare = func(sealed []byte) ([]byte, error) {
			return a.decryptShare(&f.shareFlags, sealed, o.Member.ID)
		}
	}
	return approve.New(ctx, o)
}

// withExitCode adds the exit code to an error of package approve.
func withExitCode(err error) error {
	switch {
	case errors.Is(err, approve.ErrRefused):
		return cmdutil.Refused(err)
	case errors.Is(err, approve.ErrNotReady):
		return cmdutil.NotReady(err)
	case errors.Is(err, approve.ErrShareNeeded):
		return cmdutil.UsageError(err)
	}
	return cmdutil.WithGuardExitCode(err)
}

// approver is the approve.Person at a terminal, or behind the flags of a script.
type approver struct {
	app
	flags   *approveFlags
	repeats cmdutil.RepeatFilter
}

func (p *approver) Tell(text string) { p.Say(text) }

func (p *approver) TellWait(reason string) {
	if p.repeats.Passes(reason, time.Now()) {
		p.Tell("waiting: " + reason)
	}
}

func (p *approver) Show(k *approve.Kept) { writeKept(p.Err, k) }

func (p *approver) Agrees(ctx context.Context, silent []string) error {
	err := p.flags.memory.AcceptSilent(ctx, p.App, silent)
	switch {
	case p.flags.yes:
		return err
	case !p.CanPrompt() && err != nil:
		return fmt.Errorf("%w --yes", err)
	case !p.CanPrompt():
		return cmdutil.Usagef("nothing was signed, since there is no terminal to confirm at: add --yes to help to open this service")
	case err == nil && !p.Confirm(ctx, "Help to open this service?"):
		return approve.ErrDeclined
	}
	return err
}

func (p *approver) FindUndone(ctx context.Context, c *client.Client,
	last ledger.TxID) *recoveryplan.Undone {
	f := p.flags
	h, closeHand := restore.OpenHand(ctx, f.backup.activeProfile(), f.memory.Path, f.backup.name)
	defer closeHand()
	return h.Undone(ctx, recoveryplan.NodeLedger(c), last)
}

func writeKept(w io.Writer, k *approve.Kept) {
	line := func(label, format string, args ...any) {
		fmt.Fprintf(w, "  %-8s %s\n", label, escape.Line(fmt.Sprintf(format, args...)))
	}
	fmt.Fprintf(w, "service %.8s recovers service %.8s\n", k.Service, k.Previous)
	if k.SignedAt.IsZero() {
		line("keeps", "all transactions up to %s; the node does not tell its time", k.Last)
	} else {
		line("keeps", "all transactions up to %s, signed at %s", k.Last, k.SignedAt.Format(time.RFC3339))
	}
	if k.LostFrom > 0 {
		line("LOSES", "any transactions that were committed from %d on", k.LostFrom)
	}
	for _, risk := range k.Risks {
		line("RISK", "%s", risk)
	}
	line("nodes", "%s", strings.Join(k.Nodes, ", "))
	if len(k.VacantSeats) > 0 {
		line("vacant", "%s", strings.Join(k.VacantSeats, ", "))
	}
	if k.Code == "" {
		line("code", "NOT checked, since you brought this service's certificate: its nodes can read your share; --pin checks them")
	} else {
		line("code", "every node proves to run %s", k.Code)
	}
	for _, text := range k.Memory {
		line("memory", "%s", text)
	}
	if len(k.Memory) == 0 && k.LostFrom == 0 {
		line("memory", "NO follower was asked: compare the last transaction with other members")
	}
}

func writeReport(w io.Writer, r *approve.Report) {
	switch {
	case !r.Open:
		return
	case r.Kept == nil:
		fmt.Fprintln(w, "the service is open: there is nothing to approve")
	default:
		fmt.Fprintln(w, "the service is open")
	}
	if r.NewCert != "" {
		fmt.Fprintf(w, "It has a new certificate. Save these lines in the place of your service_cert.pem, and give them to your clients:\n%s", r.NewCert)
	}
	if len(r.Left) > 0 {
		fmt.Fprintf(w, "\nnext:\n  %s\n", strings.Join(r.Left, "\n  "))
	}
}
