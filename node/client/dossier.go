package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"

	"concordat/ledger"
	"concordat/ledger/keys"
)

// Dossier is a proposal with everything that the service reports about it.
type Dossier struct {
	*Proposal
	Text []byte // as it was submitted
	// Unverified says why Text could not be checked against the id and the proposer's signature. It
	// is "" if it was checked.
	Unverified string
	Members    []MemberInfo
	Ballots    []Ballot
	// Gone counts the ballots of members who were removed since. They do not count.
	Gone    int
	History []Event // empty from services of CCF, which have no history
	// Preview has the effects of an open proposal, on the newest state. It is nil if the service
	// cannot compute them; Untried is the reason, or nil for services of CCF, which have no
	// previews.
	Preview *Preview
	Untried error
	// CreatedAt is the time in the proposer's signed request, in seconds since 1970. It is nil
	// unless Text was checked.
	CreatedAt *uint64
}

// Ballot is one member's ballot.
type Ballot struct {
	MemberID string `json:"memberId"`
	Name     string `json:"name,omitempty"` // see Dossier.Name
	Vote     string `json:"vote"`           // one of the constants below
	Source   string `json:"source,omitempty"`
	Failure  string `json:"failure,omitempty"`
	// Void: the ballot would not count today, because its member is not active.
	Void bool `json:"void,omitempty"`
}

// What a ballot says.
const (
	VoteYes    = "yes"
	VoteNo     = "no"
	VoteScript = "script" // depends on something; Source has the script
	VoteFailed = "failed"
)

// Submitted fetches a proposal, its text and the members, and leaves the rest of the dossier empty.
// It returns ErrNotSigned if the node shows another text than the id stands for.
func (c *Client) Submitted(ctx context.Context, id string) (*Dossier, error) {
	d := &Dossier{}
	var err error
	if d.Proposal, err = c.Proposal(ctx, id); err != nil {
		return nil, err
	}
	if d.Text, err = c.Actions(ctx, id); err != nil {
		return nil, err
	}
	if d.Members, err = c.Members(ctx); err != nil {
		return nil, err
	}
	if d.Unverified, err = c.verifyProposal(ctx, id, d); err != nil {
		return nil, err
	}
	return d, nil
}

// Dossier fetches a proposal, as Submitted does, and everything around it.
func (c *Client) Dossier(ctx context.Context, id string) (*Dossier, error) {
	d, err := c.Submitted(ctx, id)
	if err != nil {
		return nil, err
	}
	if d.State == "Open" {
		d.Preview, d.Untried = c.fetchPreview(ctx, id)
	}
	if err := d.fetchBallots(ctx, c); err != nil {
		return nil, err
	}
	d.History, _ = c.History(ctx, id)
	return d, nil
}

// Incomplete reports whether the dossier of an open proposal lacks some of its effects.
func (d *Dossier) Incomplete() bool {
	return d.State == "Open" && (d.Preview == nil || d.Preview.Truncated)
}

// fetchPreview returns the effects of a proposal, or why the service cannot compute them.
func (c *Client) fetchPreview(ctx context.Context, id string) (*Preview, error) {
	p, err := c.Preview(ctx, id)
	switch {
	case NotThere(err):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return p, nil
}

// Name returns the name in a member's certificate, "" for people who are no members any more.
// Nothing proves that name.
func (d *Dossier) Name(member string) string {
	for _, m := range d.Members {
		if m.ID == member {
			return NameIn(m.Cert)
		}
	}
	return ""
}

// NameIn returns the holder's name in a certificate, PEM. Nothing proves that name.
func NameIn(cert string) string {
	parsed, err := keys.ParseCertPEM([]byte(cert))
	if err != nil {
		return ""
	}
	return parsed.Subject.CommonName
}

// fetchBallots fetches the ballot of each member, until none is missing. The proposal itself may
// have removed members who decided it.
func (d *Dossier) fetchBallots(ctx context.Context, c *Client) error {
	for _, m := range d.Members {
		if len(d.Ballots) == d.Proposal.Ballots {
			return nil
		}
		source, err := c.Ballot(ctx, d.ID, m.ID)
		if NotThere(err) {
			continue
		}
		if err != nil {
			return err
		}
		b := d.interpretBallot(m.ID, source)
		b.Void = d.State == "Open" && m.Status != "Active"
		d.Ballots = append(d.Ballots, b)
	}
	if d.State == "Open" {
		d.Gone = d.Proposal.Ballots - len(d.Ballots)
	}
	return nil
}

// NotThere reports whether the service answered that it has no such thing.
func NotThere(err error) bool {
	var e *ServiceError
	return errors.As(err, &e) && e.Status == http.StatusNotFound
}

// constantBallot matches a ballot that depends on nothing. Default values of parameters are code,
// and a line that ends with return returns nothing.
var constantBallot = regexp.MustCompile(
	`^(?:` + lossRemark + `\d+ on\n)?` +
		`\s*export\s+function\s+vote\s*\([\w\s,]*\)\s*\{\s*return[ \t]+(true|false)\s*;?\s*\}\s*;?\s*$`)

var voteNames = map[bool]string{true: VoteYes, false: VoteNo}

// Ballots that depend on nothing but the member's own decision.
const (
	BallotYes = "export function vote(proposal, proposerId) { return true; }"
	BallotNo  = "export function vote(proposal, proposerId) { return false; }"
)

// lossRemark begins a ballot whose member accepts that a recovery loses transactions.
const lossRemark = "// accepts the loss of the transactions from "

// AcceptingLoss returns a ballot that also says on the ledger which loss its member accepts.
func AcceptingLoss(ballot string, from ledger.Seqno) string {
	return fmt.Sprintf("%s%d on\n%s", lossRemark, from, ballot)
}

// ReadBallot returns what a ballot's text means: yes, no, or that it is a script. No text is none.
func ReadBallot(source string) string {
	m := constantBallot.FindStringSubmatch(source)
	switch {
	case source == "":
		return ""
	case m == nil:
		return VoteScript
	}
	return voteNames[m[1] == "true"]
}

// interpretBallot returns the vote that a ballot stands for. What the service counted wins over its
// text.
func (d *Dossier) interpretBallot(member, source string) Ballot {
	b := Ballot{MemberID: member, Name: d.Name(member), Vote: ReadBallot(source)}
	if b.Vote == VoteScript {
		b.Source = source
	}
	if yes, counted := d.FinalVotes[member]; counted {
		b.Vote = voteNames[yes]
	}
	if failure, ok := d.VoteFailure[member]; ok {
		var f struct{ Reason string }
		_ = json.Unmarshal(failure, &f) // a failure of another form is shown as empty
		b.Vote, b.Failure = VoteFailed, f.Reason
	}
	return b
}
