package client

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/node/client/credential"
)

// govVersion is the version of the governance API that this client uses.
const govVersion = "?api-version=2024-07-01"

// Member signs governance messages as one member of the consortium.
type Member struct {
	ID   string
	Cert []byte // PEM
	// key is nil if it is in a vault; then signer signs, unless that is nil too.
	key    *keys.PrivateKey
	signer Signer
}

// NewMember takes the member's certificate and private key, both PEM.
func NewMember(cert, key []byte) (*Member, error) {
	parsed, err := keys.ParseCertPEM(cert)
	if err != nil {
		return nil, fmt.Errorf("member certificate: %w", err)
	}
	private, err := keys.ParsePrivateKeyPEM(key)
	if err != nil {
		return nil, fmt.Errorf("member key: %w", err)
	}
	if public, err := keys.CertKey(parsed); err != nil || !private.ECDSA().PublicKey.Equal(public) {
		return nil, errors.New("member key: it does not belong to the member certificate")
	}
	return &Member{ID: keys.CertID(parsed.Raw), Cert: cert, key: private}, nil
}

// LoadMember reads the two files, which must not have a passphrase.
func LoadMember(certFile, keyFile string) (*Member, error) {
	cert, key, err := credential.Reader{}.ReadPair("member", certFile, keyFile)
	if err != nil {
		return nil, err
	}
	return NewMember(cert, key)
}

// Identity makes a user's or member's TLS client certificate from PEM.
func Identity(cert, key []byte) (*tls.Certificate, error) {
	certs, err := keys.ParseCertsPEM(cert) // package tls would skip a damaged one
	if err != nil {
		return nil, fmt.Errorf("client certificate: %w", err)
	}
	var chain []byte
	for _, c := range certs {
		chain = append(chain, keys.CertPEM(c.Raw)...)
	}
	c, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, fmt.Errorf("client certificate: %w", err)
	}
	return &c, nil
}

// Proposal is a proposal as the service reports it.
type Proposal struct {
	ID          string                     `json:"proposalId"`
	State       string                     `json:"proposalState"`
	Proposer    string                     `json:"proposerId"`
	Ballots     int                        `json:"ballotCount"`
	FinalVotes  map[string]bool            `json:"finalVotes,omitempty"`
	VoteFailure map[string]json.RawMessage `json:"voteFailures,omitempty"`
	// TxID is the transaction of the response, zero if it only read.
	TxID ledger.TxID `json:"-"`
}

func parseProposalResponse(a *Answer, err error) (*Proposal, error) {
	if err != nil {
		return nil, err
	}
	return ProposalOf(a)
}

// ErrNoProposal: a withdrawn proposal is unknown. It may have been closed and then forgotten.
var ErrNoProposal = fmt.Errorf("the service knows no such proposal")

// Propose submits a proposal, the JSON text of {"actions":[...]}. Members agree on time by what
// they sign. If the clocks of others are ahead, Propose signs the proposal again with their time.
// The error has ErrUnknown if a node says that it does not know what became of the proposal.
func (c *Client) Propose(ctx context.Context, m *Member, text []byte) (*Proposal, error) {
	at := time.Now()
	for attempt := 1; ; attempt++ {
		a, err := c.sendSignedAt(ctx, m, ProposeSigning(text), at)
		if a != nil && a.IsInDoubt() {
			return nil, fmt.Errorf("%w: %w", ErrUnknown, err)
		}
		earliest, tooOld := parseEarliestProposalTime(err)
		if !tooOld || attempt == maxSignAttempts || earliest.After(time.Now().Add(maxClockSkew)) {
			return parseProposalResponse(a, err)
		}
		at = earliest
	}
}

// Limits for signing a proposal again: how often, and how far ahead its time may be. Until that
// time others could repeat the proposal in the member's name.
const (
	maxSignAttempts = 4
	maxClockSkew    = 24*time.Hour + time.Minute
)

// parseEarliestProposalTime returns the time from which on the service accepts proposals, if it
// refused one for its time.
func parseEarliestProposalTime(err error) (time.Time, bool) {
	var refused *ServiceError
	if !errors.As(err, &refused) || refused.Code != "ProposalCreatedTooLongAgo" {
		return time.Time{}, false
	}
	words := strings.Fields(refused.Message)
	if len(words) == 0 {
		return time.Time{}, false
	}
	seconds, err := strconv.ParseInt(words[len(words)-1], 10, 64)
	return time.Unix(seconds, 0), err == nil
}

// Vote submits a ballot: the source of a module that exports vote().
func (c *Client) Vote(ctx context.Context, m *Member, id, ballot string) (*Proposal, error) {
	s, err := VoteSigning(m.ID, id, ballot)
	if err != nil {
		return nil, err
	}
	return parseProposalResponse(c.sendSigned(ctx, m, s))
}

// Withdraw withdraws the member's own open proposal.
func (c *Client) Withdraw(ctx context.Context, m *Member, id string) (*Proposal, error) {
	return parseProposalResponse(c.sendSigned(ctx, m, WithdrawSigning(id)))
}

// Proposal returns a proposal.
func (c *Client) Proposal(ctx context.Context, id string) (*Proposal, error) {
	p := new(Proposal)
	return p, c.GetJSON(ctx, "/gov/members/proposals/"+url.PathEscape(id)+govVersion, p)
}

// Proposals returns the proposals that the service remembers.
func (c *Client) Proposals(ctx context.Context) ([]Proposal, error) {
	var list struct{ Value []Proposal }
	return list.Value, c.GetJSON(ctx, "/gov/members/proposals"+govVersion, &list)
}

// Actions returns the text of a proposal as it was submitted.
func (c *Client) Actions(ctx context.Context, id string) ([]byte, error) {
	a, err := c.Do(ctx, http.MethodGet,
		"/gov/members/proposals/"+url.PathEscape(id)+"/actions"+govVersion, nil, nil)
	if err != nil {
		return nil, err
	}
	return a.Body, a.Err()
}

// Activate fetches the current state digest and acknowledges it. That makes an accepted member
// active.
func (c *Client) Activate(ctx context.Context, m *Member) (ledger.TxID, error) {
	a, err := c.sendSigned(ctx, m, DigestSigning(m.ID))
	if err != nil {
		return ledger.TxID{}, err
	}
	a, err = c.sendSigned(ctx, m, AckSigning(m.ID, a.Body))
	if err != nil {
		return ledger.TxID{}, err
	}
	return a.TxID(), nil
}
