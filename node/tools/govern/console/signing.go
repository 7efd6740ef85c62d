package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/governance/action"
	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/cose"
	"concordat/node/client"
	"concordat/node/tools/govern/briefing"
	"concordat/node/tools/govern/consortium"
	"concordat/node/tools/govern/review"
	"concordat/node/tools/shared/webui"
)

var errNoMember = errors.New("no member is known here: start `concordat console` with --member-cert, and --member-key or --signer")

// signingCall wraps a call that needs a signature. If the signature is made elsewhere, the page
// gets a signingRequest instead of the result.
func (c *Console) signingCall(call webui.Call) webui.Call {
	return func(ctx context.Context, args json.RawMessage) (any, error) {
		if c.Member == nil {
			return nil, errNoMember
		}
		answer, err := call(ctx, args)
		var p *signatureRequired
		if !errors.As(err, &p) {
			return answer, err
		}
		c.pendingRequest.Store(p)
		return c.newSigningRequest(p)
	}
}

// signatureRequired is the error that carries a request without its signature.
type signatureRequired struct {
	*client.Unsigned
	description string
}

// signingRequest is what a person takes to the vault.
type signingRequest struct {
	Unsigned struct {
		What    string         `json:"what"`
		Request string         `json:"request"` // as `concordat gov --prepare` writes it
		ToSign  *client.ToSign `json:"sign"`
		// Later is the command that sends the saved request; "" if there is none.
		Later string `json:"later"`
	} `json:"unsigned"`
}

// finishCommands are the commands that send each type of request.
var finishCommands = map[string]string{
	cose.TypeProposal: "propose", cose.TypeBallot: "vote", cose.TypeWithdrawal: "withdraw",
	cose.TypeAck: "activate", cose.TypeStateDigest: "activate",
}

func (c *Console) newSigningRequest(p *signatureRequired) (*signingRequest, error) {
	text, err := json.MarshalIndent(p.Prepared, "", "  ")
	e := &signingRequest{}
	u := &e.Unsigned
	u.What, u.Request, u.ToSign = p.description, string(text)+"\n", p.ToSign
	if sender := finishCommands[p.Type]; sender != "" {
		u.Later = "concordat gov " + sender + " --finish member.request --signature answer.json" +
			c.ServiceFlags
	}
	return e, err
}

// confirmAndSign tells the terminal what will be signed, in words that do not come from the page,
// and then calls send, which signs and sends it.
func (c *Console) confirmAndSign(ctx context.Context, description string, send func() error) error {
	if c.ConfirmSigning != nil {
		if err := c.ConfirmSigning(ctx, escape.Line(description)); err != nil {
			return err
		}
	}
	err := send()
	var u *client.Unsigned
	if errors.As(err, &u) {
		return &signatureRequired{u, description}
	}
	return err
}

// describeProposal names a proposal by what it does, and only then by its proposer's title.
func (c *Console) describeProposal(ctx context.Context, text []byte) string {
	summary := action.Summarize(briefing.New(c.Service).Steps(ctx, text))
	description := fmt.Sprintf("(%s), text %.16s", summary, hexDigest(text))
	if title := action.ParseNote(text).Title; title != "" {
		description += ", proposer's title " + action.Quote(title)
	}
	return description
}

// proposalDraft is the text of a proposal that is not submitted.
type proposalDraft struct {
	Text string `json:"text"`
	// Accepted is as in a voteRequest.
	Accepted []string `json:"accepted"`
}

func (c *Console) previewDraft(ctx context.Context, d proposalDraft) (*draftPreview, error) {
	text := []byte(d.Text)
	var p *client.Preview
	err := c.confirmAndSign(ctx, "ask what a proposal would do "+c.describeProposal(ctx, text),
		func() (err error) {
			p, err = consortium.PreviewAtPrimary(ctx, c.Service, c.Member, text)
			return err
		})
	if err != nil {
		return nil, err
	}
	return c.reviewPreview(ctx, text, p)
}

func (c *Console) submitProposal(ctx context.Context, d proposalDraft) (*submitResult, error) {
	text := []byte(d.Text)
	if _, err := review.CheckProposal(ctx, c.Service, text); err != nil {
		return nil, fmt.Errorf("nothing was signed: %w", err)
	}
	var accepting string
	if tried := c.triedDraft.Load(); tried != nil && tried.digest == hexDigest(text) {
		var err error
		if accepting, err = checkAccepted(tried.dangers, d.Accepted); err != nil {
			return nil, err
		}
	}
	description := "propose " + c.describeProposal(ctx, text) + accepting
	r, err := c.submitGuarded(ctx, description, "", func(string) (*client.Proposal, error) {
		return c.Service.Propose(ctx, c.Member, text)
	})
	if r != nil {
		r.Digest = hexDigest(text)
	}
	return r, err
}

// submitGuarded does the same as signAndSubmit, but refuses to help a recovered service that the
// guard refuses. A risk is taken only after the terminal was told of it, and agreed. send gets the
// ballot to sign.
func (c *Console) submitGuarded(ctx context.Context, description, ballot string,
	send func(ballot string) (*client.Proposal, error)) (*submitResult, error) {
	risks, err := c.Guard.PreviewRisks(ctx, ballot)
	if err != nil {
		return nil, err
	}
	for _, risk := range risks {
		description = fmt.Sprintf("accept %s, and %s", risk, description)
	}
	return c.signAndSubmit(ctx, description, func() (*client.Proposal, error) {
		ballot, err := c.Guard.CheckBallot(ctx, ballot)
		if err != nil {
			return nil, err
		}
		return send(ballot)
	})
}

// voteRequest is a vote for the text that the page showed.
type voteRequest struct {
	proposalRef
	Digest string `json:"digest"`
	Yes    bool   `json:"yes"`
	// Anyway: the member was asked about the caveats of the page, and still votes yes.
	Anyway bool `json:"anyway"`
	// Accepted are the names of dangers, as the member has typed them.
	Accepted []string `json:"accepted"`
}

var errTextMismatch = errors.New("the service shows another text for this proposal than this page did: nothing was signed. Ask other members and the operators")

func (c *Console) submitVote(ctx context.Context, v voteRequest) (*submitResult, error) {
	text, err := c.Service.Actions(ctx, v.ID)
	if err != nil {
		return nil, err
	}
	if hexDigest(text) != v.Digest {
		return nil, errTextMismatch
	}
	ballot, word, despite := client.BallotNo, client.VoteNo, ""
	if v.Yes {
		ballot, word = client.BallotYes, client.VoteYes
		if _, err := review.CheckProposal(ctx, c.Service, text); err != nil {
			return nil, fmt.Errorf("nothing was signed: %w", err)
		}
		if despite, err = c.checkCaveats(ctx, v); err != nil {
			return nil, err
		}
	}
	description := fmt.Sprintf("vote %s on proposal %s %s%s", word, v.ID,
		c.describeProposal(ctx, text), despite)
	return c.submitGuarded(ctx, description, ballot, func(ballot string) (*client.Proposal, error) {
		return c.Service.Vote(ctx, c.Member, v.ID, ballot)
	})
}

// checkCaveats refuses a yes for a proposal with caveats, unless the member was asked, and for one
// with a danger that the member has not accepted. It returns both for the terminal.
func (c *Console) checkCaveats(ctx context.Context, v voteRequest) (despite string, err error) {
	d, err := c.fetchProposal(ctx, v.proposalRef)
	if err != nil {
		return "", err
	}
	caveats := d.voteCaveats.String()
	switch {
	case d.Digest != v.Digest:
		return "", errTextMismatch
	case caveats != "" && !v.Anyway:
		return "", fmt.Errorf("nothing was signed, since you may not have seen all: %s Open the proposal again", caveats)
	case caveats != "":
		despite = ", despite this: " + caveats
	}
	accepting, err := checkAccepted(d.Dangers, v.Accepted)
	return accepting + despite, err
}

// checkAccepted refuses dangers that the member has not named. It returns them for the terminal.
func checkAccepted(dangers, accepted []string) (string, error) {
	for _, name := range dangers {
		if !slices.Contains(accepted, name) {
			return "", fmt.Errorf("nothing was signed, since the proposal may let more parties read, or lose data: to go on, type %s", strings.Join(dangers, " "))
		}
	}
	if len(dangers) == 0 {
		return "", nil
	}
	return ", accepting " + strings.Join(dangers, " and "), nil
}

func (c *Console) withdrawProposal(ctx context.Context, ref proposalRef) (*submitResult, error) {
	return c.signAndSubmit(ctx, "withdraw proposal "+ref.ID, func() (*client.Proposal, error) {
		return c.Service.Withdraw(ctx, c.Member, ref.ID)
	})
}

func (c *Console) activateMember(ctx context.Context) (*submitResult, error) {
	var id ledger.TxID
	err := c.confirmAndSign(ctx, "acknowledge the service's state", func() (err error) {
		id, err = c.Service.Activate(ctx, c.Member)
		return err
	})
	if err != nil {
		return nil, err
	}
	return c.awaitActivation(ctx, id)
}

// submitResult says what became of a request.
type submitResult struct {
	ID          string `json:"id"`
	State       string `json:"state"`
	Transaction string `json:"transaction"`
	// Digest is that of a new proposal's text, for a vote on it.
	Digest string `json:"digest,omitempty"`
}

// signAndSubmit signs and sends something about a proposal.
func (c *Console) signAndSubmit(ctx context.Context, description string,
	send func() (*client.Proposal, error)) (
	*submitResult, error) {
	var p *client.Proposal
	err := c.confirmAndSign(ctx, description, func() (err error) {
		p, err = send()
		return err
	})
	if err != nil {
		return nil, err
	}
	return c.awaitProposalCommit(ctx, p)
}

// awaitProposalCommit waits for the commit, so that a page never shows what an election may undo.
func (c *Console) awaitProposalCommit(ctx context.Context,
	p *client.Proposal) (*submitResult, error) {
	r := &submitResult{ID: p.ID, State: p.State, Transaction: p.TxID.String()}
	if p.TxID.IsZero() {
		return r, nil
	}
	return r, c.Service.WaitCommitted(ctx, p.TxID)
}

func (c *Console) awaitActivation(ctx context.Context, id ledger.TxID) (*submitResult, error) {
	return &submitResult{State: "Active", Transaction: id.String()}, c.Service.WaitCommitted(ctx,
		id)
}

// externalSignature is the signature that a person brings for the newest request.
type externalSignature struct {
	Signature string `json:"signature"`
}

// finishSigning sends the request. It returns what the call that made the request would have
// returned.
func (c *Console) finishSigning(ctx context.Context, b externalSignature) (any, error) {
	p := c.pendingRequest.Load()
	if p == nil {
		return nil, errors.New("no request waits for a signature: begin again")
	}
	a, err := c.Service.Finish(ctx, p.Prepared, []byte(b.Signature))
	if err != nil {
		return nil, err
	}
	c.pendingRequest.CompareAndSwap(p, nil)
	switch p.Type {
	case cose.TypePreview:
		preview := new(client.Preview)
		if err := json.Unmarshal(a.Body, preview); err != nil {
			return nil, fmt.Errorf("the service's answer: %w", err)
		}
		return c.reviewPreview(ctx, p.Payload, preview)
	case cose.TypeAck:
		return c.awaitActivation(ctx, a.TxID())
	case cose.TypeStateDigest: // the state is acknowledged by a second signature
		ack := client.AckSigning(c.Member.ID, a.Body)
		next, toSign, err := client.Prepare(c.Member.Cert, ack, time.Now())
		if err != nil {
			return nil, err
		}
		return nil, &signatureRequired{
			&client.Unsigned{Prepared: next, ToSign: toSign}, p.description,
		}
	}
	proposal, err := client.ProposalOf(a)
	if err != nil {
		return nil, err
	}
	r, err := c.awaitProposalCommit(ctx, proposal)
	if p.Type == cose.TypeProposal {
		r.Digest = hexDigest(p.Payload)
	}
	return r, err
}
