// Package approve is a member's whole part of a recovery: it decides whether a recovered service is
// genuine, votes to open it, and releases the member's recovery share to it.
//
// Each step reads from the service what is left to do, so an approval may be stopped and begun
// again at any time. successor.go says when a service counts as genuine.
package approve

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/retry"
	"concordat/ledger/keys"
	"concordat/node/attest"
	"concordat/node/client"
	"concordat/node/tools/follow/guard"
	"concordat/node/tools/recover/recoveryplan"
)

// pollInterval is the time between two looks at a service that waits.
const pollInterval = 250 * time.Millisecond

// Options have what a member knows from before the recovery, and its keys.
type Options struct {
	// URLs are the addresses of the successor's nodes.
	URLs   []string
	Member *client.Member
	// Trusted is a client with the certificates that the member trusts. CertFile names them.
	Trusted  *client.Client
	CertFile string
	// VerifyPin accepts only the code of the member's pin. It is nil without one.
	VerifyPin func(*client.Evidence) error
	// VerifyNode verifies the evidence in a node's row, as of now for the zero time.
	VerifyNode func(id string, row *tables.NodeInfo, at time.Time) (*attest.Claims, error)
	// NewCode has the digests of code that may run although the ledger does not list it.
	NewCode []string
	// NewGuard returns a guard at a service, with the member's followers and accepted risks.
	NewGuard func(*client.Client) (*guard.Guard, error)
	// HasBackup is that of guard.Guard.
	HasBackup bool
	// OpenShare decrypts the member's share. It is called only for a service that has passed all
	// checks, and may be nil for a member without a share.
	OpenShare func(sealed []byte) ([]byte, error)
	// Waits lets Run wait for nodes and other members.
	Waits  bool
	Person Person
}

// Person is the member's side of an approval. Only Agrees decides anything.
type Person interface {
	// Tell gets each line once. TellWait gets the reason at each look at a service that waits.
	Tell(text string)
	TellWait(reason string)
	// FindUndone returns what a successor takes back that continues the ledger after last.
	FindUndone(ctx context.Context, c *client.Client, last ledger.TxID) *recoveryplan.Undone
	// Show gets a successor that has passed all checks. Agrees is then asked whether to help it,
	// although some nodes of the earlier service are silent. An error is a no.
	Show(*Kept)
	Agrees(ctx context.Context, silent []string) error
	// ListStepsLeft returns what a member should do now that the service is open.
	ListStepsLeft(ctx context.Context, c *client.Client, member string) []string
}

// Approval is one member's help for one successor.
type Approval struct {
	o      Options
	trust  *memberTrust
	report Report
	// ballot is the yes that the last check of the member's memory allows.
	ballot string
	// proposal is the id of the member's own one, "" if this run made none.
	proposal string
	// unrelated has the ids of proposals that are about something else.
	unrelated map[string]bool
	share     []byte // decrypted; kept, so that a passphrase is asked for once
	sealed    []byte // the ciphertext of share
	submitted *client.Submission
	told      map[string]bool
}

// Report is how far an approval has come.
type Report struct {
	MemberID string `json:"member_id"`
	Open     bool   `json:"open"`
	// Kept is the successor that the member agreed to, nil before that.
	Kept *Kept `json:"recovery,omitempty"`
	// Silent names the nodes that gave no answer when the member agreed.
	Silent []string `json:"silent,omitempty"`
	// Voted and ShareSubmitted tell what this run has sent.
	Voted          bool   `json:"voted"`
	ShareSubmitted bool   `json:"share_submitted"`
	WaitingFor     string `json:"waiting_for,omitempty"`
	// NewCert is the certificate of the open service, if --service-cert does not cover it.
	NewCert string `json:"new_service_certificate,omitempty"`
	// Left has the steps that make the organisation as well set up as it was before.
	Left []string `json:"steps_left,omitempty"`
}

// New reads what the member's followers remember. It asks no successor.
func New(ctx context.Context, o Options) (*Approval, error) {
	trust, err := loadTrust(ctx, &o)
	if err != nil {
		return nil, err
	}
	return &Approval{
		o: o, trust: trust, report: Report{MemberID: o.Member.ID},
		unrelated: map[string]bool{}, told: map[string]bool{},
	}, nil
}

// Run goes on until the service is open, or until it may wait no longer: the report tells which.
func (r *Approval) Run(ctx context.Context) (*Report, error) {
	if err := r.stepUntilOpen(ctx); err != nil {
		return nil, err
	}
	return &r.report, nil
}

// stepUntilOpen returns nil when the service is open, or when it may wait no longer.
func (r *Approval) stepUntilOpen(ctx context.Context) error {
	for {
		err := r.step(ctx)
		switch {
		case r.report.Open:
			r.report.WaitingFor = ""
			return nil
		case ctx.Err() != nil: // a step that was cut short knows less than the one before
			r.report.WaitingFor = cmp.Or(r.report.WaitingFor, "the command was stopped")
			return nil
		case err == nil:
			continue
		case !isPassing(err):
			return err
		}
		if r.report.WaitingFor = err.Error(); !r.o.Waits {
			return nil
		}
		r.o.Person.TellWait(r.report.WaitingFor)
		if retry.Sleep(ctx, pollInterval) != nil {
			return nil
		}
	}
}

// tell passes a line on, unless this run has done so.
func (r *Approval) tell(text string) {
	if !r.told[text] {
		r.told[text] = true
		r.o.Person.Tell(text)
	}
}

// step does the next thing that the member can do. It returns nil if it has done something.
func (r *Approval) step(ctx context.Context) error {
	n, err := r.findNode(ctx)
	if err != nil {
		return err
	}
	defer n.Close()
	switch {
	case n.Status == statusOpen:
		return r.finish(ctx, n)
	case r.report.Kept == nil:
		return r.review(ctx, n)
	case n.Status == statusWaiting:
		return r.handInShare(ctx, n)
	}
	return r.vote(ctx, n)
}

// review shows what a successor keeps, and asks. It leaves no trace.
func (r *Approval) review(ctx context.Context, n *contact) error {
	kept, err := r.describeKept(ctx, n)
	if err != nil {
		return err
	}
	g, err := r.newGuard(n)
	if err != nil {
		return err
	}
	g.DryRun, g.Notify = true, func(text string) {
		kept.Memory, r.told[text] = append(kept.Memory, text), true
	}
	g.OnRisk = func(risk string) { kept.Risks = append(kept.Risks, risk) }
	var silent []string
	g.OnSilent = func(_ context.Context, nodes []string) error {
		silent = nodes
		return nil
	}
	if kept.LostFrom, err = g.Check(ctx, n.info); err != nil {
		return err
	}
	r.o.Person.Show(kept)
	if err := r.o.Person.Agrees(ctx, silent); err != nil {
		return err
	}
	r.report.Kept, r.report.Silent = kept, silent
	return nil
}

// newGuard returns the guard for a successor whose certificate may have come from a stranger.
func (r *Approval) newGuard(n *contact) (*guard.Guard, error) {
	g, err := r.o.NewGuard(n.Client)
	if err != nil {
		return nil, err
	}
	g.Accept.Code = r.trust.verifyPin != nil || r.trust.covers(n.service, "") ||
		len(r.trust.newCode) > 0
	g.HasBackup = r.o.HasBackup
	for _, cert := range r.trust.certs {
		g.KnownCerts = append(g.KnownCerts, keys.CertPEM(cert.Raw)...)
	}
	return g, nil
}

// checkBeforeSending runs before each message that helps to open the service. Since the last one,
// the follower may have verified more, and nodes may have joined. Under sealing a vote alone gives
// those the secrets.
func (r *Approval) checkBeforeSending(ctx context.Context, n *contact) error {
	if err := n.checkHolders(ctx); err != nil {
		return err
	}
	g, err := r.newGuard(n)
	if err != nil {
		return err
	}
	g.Member, g.Notify = r.o.Member, r.tell
	r.ballot, err = g.CheckBallot(ctx, client.BallotYes)
	return err
}

// handInShare submits the member's share, if the service needs it.
func (r *Approval) handInShare(ctx context.Context, n *contact) error {
	r.withdrawSpareProposal(ctx, n)
	switch s := r.submitted; {
	case n.previous.Unsealed || s != nil && s.Missing() == 0:
		return errReadsPrivate
	case s != nil:
		return waitingf("it has your share, and needed %s then, of other members",
			escape.Plural(s.Missing(), "more share", "more shares"))
	}
	encrypted, err := n.EncryptedShare(ctx, r.o.Member.ID)
	if client.NotThere(err) {
		return waitingf("it needs the shares of other members, since you have none")
	} else if err != nil {
		return err
	}
	if r.o.OpenShare == nil {
		return ErrShareNeeded
	}
	if err := r.checkBeforeSending(ctx, n); err != nil {
		return err
	}
	if r.share == nil {
		if r.share, err = r.o.OpenShare(encrypted.Share); err != nil {
			return err
		}
		r.sealed = encrypted.Share
		return nil // a person may have typed a passphrase meanwhile, so all is checked again
	}
	if _, err := VerifyShare(r.share, encrypted.Commitments, r.o.Member.ID); err != nil {
		return err
	}
	encrypted.Share = r.sealed // a node that lags may show a share from before the hybrid key
	s, err := Submit(ctx, n.Client, r.o.Member, encrypted, r.share)
	if err != nil {
		return err
	}
	r.report.ShareSubmitted = true
	if err := n.WaitCommitted(ctx, s.TxID); err != nil {
		return err
	}
	r.submitted = s
	r.tell("your share is handed in")
	return nil
}

// finish waits until an open service serves.
func (r *Approval) finish(ctx context.Context, n *contact) error {
	a, err := n.Do(ctx, http.MethodGet, "/node/ready/app", nil, nil)
	if err != nil {
		return err
	}
	if a.Status != http.StatusNoContent {
		return waitingf("it is about to open")
	}
	r.withdrawSpareProposal(ctx, n)
	if r.report.Open = true; !r.trust.covers(n.service, n.Endorsements()) {
		r.report.NewCert = string(n.ServiceCert())
	}
	r.report.Left = r.o.Person.ListStepsLeft(ctx, n.Client, r.o.Member.ID)
	return nil
}
