package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/cose"
	"concordat/node/client"
	"concordat/node/tools/briefing"
	"concordat/node/tools/webui"
)

var errNoMember = errors.New("no member is known here: start `concordat console` with --member-cert, and --member-key or --signer")

// signs is a call that needs a signature. If a person has to bring it, the page gets the request
// instead of an answer.
func (c *Console) signs(call webui.Call) webui.Call {
	return func(ctx context.Context, args json.RawMessage) (any, error) {
		if c.Member == nil {
			return nil, errNoMember
		}
		answer, err := call(ctx, args)
		var p *pending
		if !errors.As(err, &p) {
			return answer, err
		}
		c.waiting.Store(p)
		return c.errand(p)
	}
}

// pending is a request without its signature.
type pending struct {
	*client.Unsigned
	what string
}

// errand is what a person takes to the vault.
type errand struct {
	Unsigned struct {
		What    string         `json:"what"`
		Request string         `json:"request"` // as `concordat gov --prepare` writes it
		ToSign  *client.ToSign `json:"sign"`
		// Later is the command that sends the saved request; "" if there is none.
		Later string `json:"later"`
	} `json:"unsigned"`
}

// senders are the commands that send each type of request.
var senders = map[string]string{
	cose.TypeProposal: "propose", cose.TypeBallot: "vote", cose.TypeWithdrawal: "withdraw",
	cose.TypeAck: "activate", cose.TypeStateDigest: "activate",
}

func (c *Console) errand(p *pending) (*errand, error) {
	text, err := json.MarshalIndent(p.Prepared, "", "  ")
	e := &errand{}
	u := &e.Unsigned
	u.What, u.Request, u.ToSign = p.what, string(text)+"\n", p.ToSign
	if sender := senders[p.Type]; sender != "" {
		u.Later = "concordat gov " + sender + " --finish member.request --signature answer.json" +
			c.Place
	}
	return e, err
}

// sign tells the terminal what will be signed, in words that do not come from the page, and lets do
// sign and send it.
func (c *Console) sign(ctx context.Context, what string, do func() error) error {
	if c.Signing != nil {
		if err := c.Signing(ctx, escape.Line(what)); err != nil {
			return err
		}
	}
	err := do()
	var u *client.Unsigned
	if errors.As(err, &u) {
		return &pending{u, what}
	}
	return err
}

// about names a proposal by its text.
func (c *Console) about(ctx context.Context, text []byte) string {
	var titles []string
	for _, s := range briefing.New(c.Service).Steps(ctx, text) {
		titles = append(titles, s.Title)
	}
	return fmt.Sprintf("(%s), text %.16s", strings.Join(titles, "; "), digest(text))
}

// draft is the text of a proposal that is not submitted.
type draft struct {
	Text string `json:"text"`
}

func (c *Console) try(ctx context.Context, d draft) (*tried, error) {
	text := []byte(d.Text)
	var p *client.Preview
	err := c.sign(ctx, "ask what a proposal would do "+c.about(ctx, text), func() (err error) {
		p, err = c.Service.PreviewText(ctx, c.Member, text)
		return err
	})
	if err != nil {
		return nil, err
	}
	return c.reviewed(ctx, text, p)
}

func (c *Console) propose(ctx context.Context, d draft) (*result, error) {
	text := []byte(d.Text)
	what := "propose " + c.about(ctx, text)
	r, err := c.guarded(ctx, what, "", func(string) (*client.Proposal, error) {
		return c.Service.Propose(ctx, c.Member, text)
	})
	if r != nil {
		r.Digest = digest(text)
	}
	return r, err
}

// guarded does the same as act, but refuses to help a recovered service that lacks what the
// member's follower verified. A loss is recorded only after the terminal was told of it, and
// agreed. do gets the ballot to sign.
func (c *Console) guarded(ctx context.Context, what, ballot string,
	do func(ballot string) (*client.Proposal, error)) (*result, error) {
	lost, err := c.Guard.Foresee(ctx, ballot)
	if err != nil {
		return nil, err
	}
	if lost > 0 {
		what = fmt.Sprintf("accept the loss of the transactions from %d on, and %s", lost, what)
	}
	return c.act(ctx, what, func() (*client.Proposal, error) {
		ballot, err := c.Guard.Ballot(ctx, ballot)
		if err != nil {
			return nil, err
		}
		return do(ballot)
	})
}

// cast is a vote for the text that the page showed.
type cast struct {
	named
	Digest string `json:"digest"`
	Yes    bool   `json:"yes"`
	// Anyway: the member was asked about the doubts of the page, and still votes yes.
	Anyway bool `json:"anyway"`
}

var errOtherText = errors.New("the service shows another text for this proposal than this page did: nothing was signed. Ask other members and the operators")

func (c *Console) vote(ctx context.Context, v cast) (*result, error) {
	text, err := c.Service.Actions(ctx, v.ID)
	if err != nil {
		return nil, err
	}
	if digest(text) != v.Digest {
		return nil, errOtherText
	}
	ballot, word, despite := client.BallotNo, client.VoteNo, ""
	if v.Yes {
		ballot, word = client.BallotYes, client.VoteYes
		if despite, err = c.despite(ctx, v); err != nil {
			return nil, err
		}
	}
	what := fmt.Sprintf("vote %s on proposal %s %s%s", word, v.ID, c.about(ctx, text), despite)
	return c.guarded(ctx, what, ballot, func(ballot string) (*client.Proposal, error) {
		return c.Service.Vote(ctx, c.Member, v.ID, ballot)
	})
}

// despite refuses a yes for a proposal that is in doubt, unless the member was asked. It then
// returns the doubts for the terminal.
func (c *Console) despite(ctx context.Context, v cast) (string, error) {
	d, err := c.proposal(ctx, v.named)
	if err != nil {
		return "", err
	}
	switch doubts := d.doubts.String(); {
	case d.Digest != v.Digest:
		return "", errOtherText
	case doubts == "":
		return "", nil
	case !v.Anyway:
		return "", fmt.Errorf("nothing was signed, since you may not have seen all: %s Open the proposal again", doubts)
	default:
		return ", despite this: " + doubts, nil
	}
}

func (c *Console) withdraw(ctx context.Context, of named) (*result, error) {
	return c.act(ctx, "withdraw proposal "+of.ID, func() (*client.Proposal, error) {
		return c.Service.Withdraw(ctx, c.Member, of.ID)
	})
}

func (c *Console) activate(ctx context.Context) (*result, error) {
	var id ledger.TxID
	err := c.sign(ctx, "acknowledge the service's state", func() (err error) {
		id, err = c.Service.Activate(ctx, c.Member)
		return err
	})
	if err != nil {
		return nil, err
	}
	return c.active(ctx, id)
}

// result says what became of a request.
type result struct {
	ID          string `json:"id"`
	State       string `json:"state"`
	Transaction string `json:"transaction"`
	// Digest is that of a new proposal's text, for a vote on it.
	Digest string `json:"digest,omitempty"`
}

// act signs and sends something about a proposal.
func (c *Console) act(ctx context.Context, what string, do func() (*client.Proposal, error)) (
	*result, error) {
	var p *client.Proposal
	err := c.sign(ctx, what, func() (err error) {
		p, err = do()
		return err
	})
	if err != nil {
		return nil, err
	}
	return c.settled(ctx, p)
}

// settled waits for the commit, so that a page never shows what an election may undo.
func (c *Console) settled(ctx context.Context, p *client.Proposal) (*result, error) {
	r := &result{ID: p.ID, State: p.State, Transaction: p.TxID.String()}
	if p.TxID.IsZero() {
		return r, nil
	}
	return r, c.Service.WaitCommitted(ctx, p.TxID)
}

func (c *Console) active(ctx context.Context, id ledger.TxID) (*result, error) {
	return &result{State: "Active", Transaction: id.String()}, c.Service.WaitCommitted(ctx, id)
}

// brought is the signature that a person brings for the newest request.
type brought struct {
	Signature string `json:"signature"`
}

// finish sends the request. It answers as the call would have that made the request.
func (c *Console) finish(ctx context.Context, b brought) (any, error) {
	p := c.waiting.Load()
	if p == nil {
		return nil, errors.New("no request waits for a signature: begin again")
	}
	a, err := c.Service.Finish(ctx, p.Prepared, []byte(b.Signature))
	if err != nil {
		return nil, err
	}
	c.waiting.CompareAndSwap(p, nil)
	switch p.Type {
	case cose.TypePreview:
		preview := new(client.Preview)
		if err := json.Unmarshal(a.Body, preview); err != nil {
			return nil, fmt.Errorf("the service's answer: %w", err)
		}
		return c.reviewed(ctx, p.Payload, preview)
	case cose.TypeAck:
		return c.active(ctx, a.TxID())
	case cose.TypeStateDigest: // the state is acknowledged by a second signature
		ack := client.AckSigning(c.Member.ID, a.Body)
		next, what, err := client.Prepare(c.Member.Cert, ack, time.Now())
		if err != nil {
			return nil, err
		}
		return nil, &pending{&client.Unsigned{Prepared: next, ToSign: what}, p.what}
	}
	made, err := client.ProposalOf(a)
	if err != nil {
		return nil, err
	}
	r, err := c.settled(ctx, made)
	if p.Type == cose.TypeProposal {
		r.Digest = digest(p.Payload)
	}
	return r, err
}
