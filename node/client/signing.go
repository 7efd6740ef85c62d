package client

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
)

// Signing is a message to sign, with the path to send it to.
type Signing struct {
	Type       string
	ProposalID string // for ballots and withdrawals
	Path       string
	Payload    []byte
}

// ProposeSigning returns the message for a new proposal.
func ProposeSigning(text []byte) Signing {
	return Signing{Type: cose.TypeProposal, Path: "/gov/members/proposals:create", Payload: text}
}

// VoteSigning returns the message for a member's ballot.
func VoteSigning(member, id, ballot string) (Signing, error) {
	payload, err := json.Marshal(map[string]string{"ballot": ballot})
	path := fmt.Sprintf("/gov/members/proposals/%s/ballots/%s:submit", url.PathEscape(id), member)
	return Signing{Type: cose.TypeBallot, ProposalID: id, Path: path, Payload: payload}, err
}

// WithdrawSigning returns the message that withdraws a proposal.
func WithdrawSigning(id string) Signing {
	return Signing{
		Type: cose.TypeWithdrawal, ProposalID: id,
		Path: fmt.Sprintf("/gov/members/proposals/%s:withdraw", url.PathEscape(id)),
	}
}

// DigestSigning returns the message that requests a newer state digest.
func DigestSigning(member string) Signing {
	return Signing{
		Type: cose.TypeStateDigest, Path: "/gov/members/state-digests/" + member + ":update",
	}
}

// AckSigning returns the message that acknowledges a state digest, the response to DigestSigning.
func AckSigning(member string, payload []byte) Signing {
	return Signing{
		Type: cose.TypeAck, Path: "/gov/members/state-digests/" + member + ":ack", Payload: payload,
	}
}

func (c *Client) sendSigned(ctx context.Context, m *Member, s Signing) (*Answer, error) {
	return c.sendSignedAt(ctx, m, s, time.Now())
}

func (c *Client) sendSignedAt(ctx context.Context, m *Member, s Signing,
	createdAt time.Time) (*Answer, error) {
	body, err := m.sign(ctx, s, createdAt)
	if err != nil {
		return nil, fmt.Errorf("signing the %s: %w", s.Type, err)
	}
	return c.postCOSE(ctx, s.Path, body)
}

func (c *Client) postCOSE(ctx context.Context, path string, body []byte) (*Answer, error) {
	a, err := c.Do(ctx, http.MethodPost, path+govVersion,
		http.Header{"Content-Type": {"application/cose"}}, body)
	if err != nil {
		return nil, err
	}
	return a, a.Err()
}

// Prepared is a request that waits for a signature made elsewhere, for members whose key never
// leaves a vault. It has nothing secret.
type Prepared struct {
	Type      string `json:"type"`
	Path      string `json:"path"`
	MemberID  string `json:"member_id"`
	Cert      string `json:"member_cert"`
	Alg       int64  `json:"alg"`
	Protected []byte `json:"protected"`
	Payload   []byte `json:"payload"`
}

// ToSign is the digest that the vault signs, with an algorithm of COSE. It has the form that CCF's
// ccf_cose_sign1_prepare prints.
type ToSign struct {
	Alg   int64  `json:"alg"`
	Value string `json:"value"` // base64
}

// Prepare makes a request, with the digest to sign. The same arguments give the same request.
func Prepare(cert []byte, s Signing, createdAt time.Time) (*Prepared, *ToSign, error) {
	parsed, err := keys.ParseCertPEM(cert)
	if err != nil {
		return nil, nil, fmt.Errorf("member certificate: %w", err)
	}
	key, err := keys.CertKey(parsed)
	if err != nil {
		return nil, nil, fmt.Errorf("member certificate: %w", err)
	}
	p := &Prepared{
		Type: s.Type, Path: s.Path, MemberID: keys.CertID(parsed.Raw), Cert: string(cert),
		Alg: cose.Algorithm(key.Curve), Payload: s.Payload,
	}
	h := cose.RequestHeader{
		Kid: p.MemberID, Type: s.Type, ProposalID: s.ProposalID,
		CreatedAt: cose.UnixSeconds(createdAt),
	}
	protected, digest, err := cose.PrepareGov(p.Alg, h, s.Payload)
	if err != nil {
		return nil, nil, fmt.Errorf("preparing the %s: %w", s.Type, err)
	}
	p.Protected = protected
	return p, &ToSign{p.Alg, base64.StdEncoding.EncodeToString(digest)}, nil
}

// MemberIDOf returns the id of the member with a certificate.
func MemberIDOf(cert []byte) (string, error) {
	parsed, err := keys.ParseCertPEM(cert)
	if err != nil {
		return "", fmt.Errorf("member certificate: %w", err)
	}
	return keys.CertID(parsed.Raw), nil
}

// ErrSignature: the signature is not over the prepared request.
var ErrSignature = errors.New("the signature does not verify: the member's key must sign the prepared request")

// Sign adds a vault's response: a signature in DER, or r and s one after the other. It may be
// bytes, base64 or hex, alone or in the JSON of Azure, AWS, Google or HashiCorp's Vault.
func (p *Prepared) Sign(signature []byte) (envelope []byte, err error) {
	parsed, err := keys.ParseCertPEM([]byte(p.Cert))
	if err != nil {
		return nil, fmt.Errorf("the prepared request: member certificate: %w", err)
	}
	key, err := keys.CertKey(parsed)
	if err != nil {
		return nil, fmt.Errorf("the prepared request: member certificate: %w", err)
	}
	list, err := parseSignerResponse(signature, scalarSize(key))
	if err != nil {
		return nil, err
	}
	for _, s := range list {
		envelope = cose.FinishGov(p.Protected, p.Payload, s.encodeRaw(scalarSize(key)))
		m, err := cose.ParseGov(envelope)
		if err != nil {
			return nil, fmt.Errorf("the prepared request: %w", err)
		}
		if m.Verify(key) == nil {
			return envelope, nil
		}
	}
	return nil, ErrSignature
}

// Finish sends a prepared request with its signature.
func (c *Client) Finish(ctx context.Context, p *Prepared, signature []byte) (*Answer, error) {
	body, err := p.Sign(signature)
	if err != nil {
		return nil, err
	}
	return c.postCOSE(ctx, p.Path, body)
}

// ProposalOf reads the response to a proposal, a ballot or a withdrawal.
func ProposalOf(a *Answer) (*Proposal, error) {
	if a.Status == http.StatusNoContent {
		return nil, ErrNoProposal
	}
	p := &Proposal{TxID: a.TxID()}
	if err := json.Unmarshal(a.Body, p); err != nil {
		return nil, fmt.Errorf("the service's answer: %w", err)
	}
	return p, nil
}
