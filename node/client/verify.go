package client

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
)

// ErrNotSigned means that a node shows a proposal that is not the one its id stands for.
var ErrNotSigned = errors.New("this node shows another proposal than the one that was signed")

// signedProposal has what a proposal's id is made of. The id is the SHA-256 of the ledger's Merkle
// root at the time, followed by the SHA-256 of the proposer's signature. The signature covers the
// text and the id of the proposer's certificate. So a node can show only one text for an id.
type signedProposal struct {
	Request []byte // COSE_Sign1
	Root    string
}

// verifyProposal checks the text and the proposer of a dossier against the id that a ballot would
// name. It returns why that is not possible, or ErrNotSigned if they do not match.
func (c *Client) verifyProposal(ctx context.Context, id string,
	d *Dossier) (unverified string, err error) {
	const unchecked = "The text was not checked against the proposer's signature. "
	var signed signedProposal
	err = c.GetJSON(ctx, "/gov/members/proposals/"+url.PathEscape(id)+"/signature"+govVersion,
		&signed)
	if refusal, ok := errors.AsType[*ServiceError](err); ok {
		return unchecked + "This node does not give it: " +
			refusal.Message, nil
	}
	if err != nil {
		return "", err
	}
	request, err := signed.matchDossier(id, d)
	if err == nil {
		i := slices.IndexFunc(d.Members, func(m MemberInfo) bool { return m.ID == d.Proposer })
		if i < 0 {
			return unchecked + "This node does not list the proposer as a member.", nil
		}
		err = verifyMemberSignature(request, d.Members[i].Cert)
	}
	if err != nil {
		return "", fmt.Errorf("%w: %w. Do not vote: ask another node, and tell the other members",
			ErrNotSigned, err)
	}
	if request.HasCreatedAt {
		d.CreatedAt = &request.CreatedAt
	}
	return "", nil
}

// matchDossier returns the request if it is that of the id, and has the text and proposer of the
// dossier.
func (s *signedProposal) matchDossier(id string, d *Dossier) (*cose.Request, error) {
	request, err := cose.ParseGov(s.Request)
	if err != nil {
		return nil, err
	}
	root, err := hex.DecodeString(s.Root)
	digest := sha256.Sum256(request.Signature)
	made := sha256.Sum256(append(root, digest[:]...))
	switch {
	case err != nil || len(root) != sha256.Size || hex.EncodeToString(made[:]) != id || d.ID != id:
		return nil, errors.New("the id is that of another request")
	case request.Type != cose.TypeProposal || !bytes.Equal(request.Payload, d.Text):
		return nil, errors.New("the proposer signed another text")
	case request.Kid != d.Proposer:
		return nil, errors.New("another member proposed it")
	}
	return request, nil
}

// verifyMemberSignature checks a request's signature with the certificate that the request names.
func verifyMemberSignature(request *cose.Request, certPEM string) error {
	cert, err := keys.ParseCertPEM([]byte(certPEM))
	if err != nil || keys.CertID(cert.Raw) != request.Kid {
		return errors.New("the certificate is not the proposer's")
	}
	key, err := keys.CertKey(cert)
	if err != nil {
		return err
	}
	return request.Verify(key)
}
