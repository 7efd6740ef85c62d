package client

import (
	"context"
	"fmt"
	"time"

	"concordat/ledger"
	"concordat/ledger/merkle"
	"concordat/ledger/witness"
)

// Seal signs what a member says about a ledger. kind is cose.TypeRoot, cose.TypeLoss or
// cose.TypeCheckpoints.
func (m *Member) Seal(ctx context.Context, kind string, payload []byte) (*witness.Seal, error) {
	message, err := m.sign(ctx, Signing{Type: kind, Payload: payload}, time.Now())
	if err != nil {
		return nil, fmt.Errorf("signing the %s: %w", kind, err)
	}
	return &witness.Seal{Cert: string(m.Cert), Message: message}, nil
}

// Signs reports whether the member can sign without a person who brings the signature.
func (m *Member) Signs() bool { return m.key != nil || m.signer != nil }

// RecordRoot records a root on the ledger that a member has signed.
func (c *Client) RecordRoot(ctx context.Context, r *witness.Root) error {
	if r.Seal() == nil {
		return fmt.Errorf("no member signed the root of %s", r.ID)
	}
	_, err := c.postCOSE(ctx, "/gov/members/roots/"+r.Member+":record", r.Seal().Message)
	return err
}

// OwnReceipt waits for the receipt of a committed transaction, as Receipt does. It also works while
// the service is not open, for transactions since its recovery.
func (c *Client) OwnReceipt(ctx context.Context, id ledger.TxID) ([]byte, error) {
	return c.pollReceipt(ctx, "/node", id)
}

// ServiceCert returns the PEM certificates that the client trusts.
func (c *Client) ServiceCert() []byte { return c.cert }

// Edges returns what the service says about its Merkle tree. Nothing in it is verified.
func (c *Client) Edges(ctx context.Context) merkle.Edges {
	return func(index uint64) (*merkle.Branch, error) {
		edge := new(merkle.Branch)
		return edge, c.GetJSON(ctx, fmt.Sprintf("/node/service/edge?seqno=%d", index), edge)
	}
}
