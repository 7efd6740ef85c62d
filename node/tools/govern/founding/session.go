package founding

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/keys"
	"concordat/node/attest"
	"concordat/node/client"
	"concordat/node/tools/recover/backup"
)

const (
	minPollDelay  = 50 * time.Millisecond
	maxPollDelay  = time.Second
	commitTimeout = 30 * time.Second
)

// Actor is a member who takes part in a founding.
type Actor struct {
	Member *client.Member
	// Verifier accepts the evidence that the charter allows.
	Verifier attest.Verifier
	// PastVerifier also accepts evidence that has expired since the ledger recorded it.
	PastVerifier attest.Verifier
	// Say gets a sentence for each step, and for each new reason to wait.
	Say func(string)
}

// Waiting is an error that passes when somebody else has acted.
type Waiting struct{ For string }

func (w *Waiting) Error() string { return "waiting for " + w.For }

// errActed asks for another look at the ledger.
var errActed = errors.New("the ledger does not show the last step yet")

var errNoLedger = errors.New("it has no ledger yet")

// session is one member's part in a founding. One goroutine uses it.
type session struct {
	Actor
	*reader
	folder     *Folder
	invitation string // its fingerprint
	// isPinStored is false until the folder has the certificate of the pinned service.
	isPinStored bool
	known       []string // addresses of nodes, apart from the founder's and those in the ledger
	// instructedDir is the node's folder while that has an instruction for the founder's pod.
	instructedDir string

	client *client.Client // nil if there is no connection
	remote *backup.Remote

	awaited  ledger.Seqno // of the member's last request
	proposed string       // the id of the member's own proposal
}

// poll reads the ledger and calls step, until that succeeds or fails for good. It stops waiting
// when the ledger has not grown for a timeout, unless that is zero.
func (s *session) poll(ctx context.Context, timeout time.Duration,
	step func(context.Context) error) error {
	backoff, said := retry.Backoff{Min: minPollDelay, Max: maxPollDelay}, ""
	for grownAt := time.Now(); ; {
		before := s.signed
		err := s.refresh(ctx)
		if s.signed != before {
			grownAt = time.Now()
			backoff.Reset()
		}
		if err == nil && (s.signed >= s.awaited || s.isOpen()) {
			err = step(ctx)
		} else if err == nil {
			err = errActed
		}
		_, waits := errors.AsType[*Waiting](err)
		switch {
		case err != nil && ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, errActed):
		case !waits, timeout > 0 && time.Since(grownAt) > timeout:
			return err
		case err.Error() != said:
			said = err.Error()
			s.Say(said)
		}
		if err := backoff.Sleep(ctx); err != nil {
			return err
		}
	}
}

// refresh reads what is new in the ledger, from any node that answers.
func (s *session) refresh(ctx context.Context) error {
	if s.client != nil {
		if err := s.readOrDisconnect(ctx); err == nil || errors.Is(err, ErrMismatch) {
			return err
		}
	}
	// If this fails, the lines below report an address that does not answer.
	if s.instructedDir != "" && s.pinned == "" &&
		handOver(ctx, s.instructedDir, s.charter.Address) == nil {
		s.instructedDir = ""
		s.Say("your node's pod has the instruction to found the service")
	}
	return s.findService(ctx)
}

// findService asks each known node for the pinned service. It takes a service with another origin
// only if no node has the pinned one.
func (s *session) findService(ctx context.Context) error {
	var failure, atOther error
	var other *session
	for _, address := range s.listAddresses() {
		err := s.connect(ctx, address)
		if err == nil {
			err = s.checkOrigin(ctx)
		}
		if errors.Is(err, errOtherService) {
			other, atOther = s.verifyOther(ctx, address)
			defer other.close()
			continue
		}
		if err == nil {
			err = s.readOrDisconnect(ctx)
		}
		if s.pinned == "" && s.Member != nil && s.Member.Signs() &&
			client.IsRefusedAsStranger(err) {
			return mismatch("it is closed, and knows none of your keys")
		}
		if err == nil || errors.Is(err, ErrMismatch) {
			return err
		}
		failure = err
	}
	if other != nil && atOther == nil {
		return s.moveTo(ctx, other)
	} else if errors.Is(atOther, ErrMismatch) {
		return atOther
	}
	return &Waiting{fmt.Sprintf("the node of %s at %s (%v)", s.charter.Founder, s.charter.Address,
		innermost(cmp.Or(atOther, failure)))}
}

func (s *session) listAddresses() (list []string) {
	founder := "https://" + s.charter.Address
	for _, address := range slices.Concat(s.known, s.urls()) {
		if address != founder && !slices.Contains(list, address) {
			list = append(list, address)
		}
	}
	return append(list, founder)
}

func innermost(err error) error {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err
}

// connect trusts the service that the node names, since a ledger proves itself. Until the service
// is pinned, each node must also show evidence for the key of the connection.
func (s *session) connect(ctx context.Context, address string) error {
	text, err := client.ServiceOf(ctx, address)
	if err != nil {
		return err
	}
	cert, err := keys.ParseCertPEM(text) // only the first, if there are more
	if err != nil {
		return errors.New("it has no service yet")
	}
	o := client.Options{
		URL: address, ServiceCert: keys.CertPEM(cert.Raw), MaxAnswer: backup.MaxResponse,
	}
	if s.pinned == "" {
		code, verifier := &s.charter.Code, s.Verifier
		o.Demand = func(e *client.Evidence) error { return code.verifyEvidence(verifier, e) }
	}
	if s.client, err = client.New(o); err == nil {
		s.remote = &backup.Remote{Client: s.client}
	}
	return err
}

// readOrDisconnect keeps a connection only if it leads to the pinned service, or if the opening has
// been read. So a member's requests go to no other service.
func (s *session) readOrDisconnect(ctx context.Context) error {
	err := s.read(ctx, s.remote)
	switch {
	case err != nil, s.isOpen():
	case s.signed == 0:
		err = errNoLedger
	case keyID(s.client.ServiceCert()) == s.pinned:
	default:
		err = errors.New("it is of another service")
	}
	if err != nil {
		s.close()
	}
	return err
}

func (s *session) close() {
	if s.client != nil {
		s.client.Close()
		s.client = nil
	}
}

// activate returns nil once the ledger shows the member as active, or the service as open.
func (s *session) activate(ctx context.Context) error {
	if s.active[s.Member.ID] || s.isOpen() {
		return nil
	}
	id, err := s.client.Activate(ctx, s.Member)
	return s.awaitCommit(ctx, id, err, "you are an active member now")
}

// checkOpen returns nil once the service is open.
func (s *session) checkOpen(context.Context) error {
	if s.isOpen() {
		return nil
	}
	return &Waiting{cmp.Or(s.missing(), "the members' votes, which `concordat join INVITATION --wait` casts")}
}

// open takes the member's next step towards the opening, and returns nil once that has happened.
// If several members propose at once, all vote for the proposal that is first in the ledger.
func (s *session) open(ctx context.Context) error {
	if err := s.activate(ctx); err != nil || s.isOpen() {
		return err
	}
	if missing := s.missing(); missing != "" {
		return &Waiting{missing}
	}
	if len(s.proposals) == 0 {
		p, err := s.client.Propose(ctx, s.Member, s.opening)
		if err != nil {
			return classifyRequestError(err)
		}
		if p.State == string(tables.Rejected) {
			return errOpeningRejected
		}
		s.proposed = p.ID
		return s.awaitCommit(ctx, p.TxID, nil, "proposed the opening, as "+p.ID)
	}
	oldest := s.proposals[0]
	if _, voted := oldest.ballots[s.Member.ID]; voted {
		return &Waiting{"the vote of " + strings.Join(s.missingVoters(oldest), " or ") +
			", which `concordat follow` casts"}
	}
	p, err := s.client.Vote(ctx, s.Member, oldest.id, client.BallotYes)
	if err != nil {
		return classifyRequestError(err)
	}
	if p.State == string(tables.Rejected) {
		return errOpeningRejected
	}
	return s.awaitCommit(ctx, p.TxID, nil, "voted for the opening, proposal "+p.ID)
}

var errOpeningRejected = errors.New("the constitution has rejected the proposal that opens the service: let its resolve accept Concordat's actions, and found the service again")

// awaitCommit ends a step that sent a request. The next step waits until the ledger has it.
func (s *session) awaitCommit(ctx context.Context, id ledger.TxID, err error, done string) error {
	if err != nil {
		return classifyRequestError(err)
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	if err := s.client.WaitCommitted(ctx, id); err != nil {
		return &Waiting{fmt.Sprintf("a majority of the nodes (%v)", innermost(err))}
	}
	s.awaited = id.Seqno
	s.Say(done)
	return errActed
}

// overtakenCodes are the refusals of a request that another one came before.
var overtakenCodes = []string{
	"ProposalNotOpen", "ProposalNotFound", "VoteAlreadyExists", "StateDigestMismatch",
}

// classifyRequestError lets a request be repeated only if the service or the network failed. A
// signer that failed is not asked again, since it may count wrong PINs.
func classifyRequestError(err error) error {
	refusal, answered := errors.AsType[*client.ServiceError](err)
	_, unreached := errors.AsType[*url.Error](err)
	switch {
	case answered && slices.Contains(overtakenCodes, refusal.Code):
		return errActed
	case unreached, answered && refusal.Status >= http.StatusInternalServerError:
		return &Waiting{fmt.Sprintf("the service (%v)", innermost(err))}
	}
	return err
}

// withdrawLateProposal takes back the member's proposal if it came after the opening.
func (s *session) withdrawLateProposal(ctx context.Context) {
	if s.proposed == "" {
		return
	}
	if p, err := s.client.Proposal(ctx, s.proposed); err != nil || p.State != "Open" {
		return
	}
	if _, err := s.client.Withdraw(ctx, s.Member, s.proposed); err != nil {
		s.Say(fmt.Sprintf("your proposal %s is not needed any more: withdraw it (%v)", s.proposed, err))
	}
}
