// Package nodeevidence verifies the evidence of a service's nodes, as its ledger stores it.
package nodeevidence

import (
	"errors"

	"concordat/governance/tables"
	"concordat/node/attest"
	"concordat/node/attest/pin"
	"concordat/node/client"
	"concordat/node/client/attested"
)

// NewVerifier returns the verifier of all platforms that accepts these words of --allow. Its error
// may be an attested.UnknownWordError.
func NewVerifier(allow []string) (attest.Verifier, error) {
	return attested.Policy{Allow: allow}.Verifier()
}

// NewPastVerifier is NewVerifier for evidence on a ledger, which may have expired since.
func NewPastVerifier(allow []string) (attest.Verifier, error) {
	return NewVerifier(append([]string{attested.AllowExpired}, allow...))
}

// VerifyRow verifies the evidence in a node's row, and that it is about the node with this id.
func VerifyRow(registry attest.Registry, id string, row *tables.NodeInfo) (*attest.Claims, error) {
	q := &row.QuoteInfo
	c, err := pin.Verify(registry, &client.Evidence{
		NodeID: id, Format: string(q.Format), Quote: q.Quote, Endorsements: q.Endorsements,
		UVMEndorsements: q.UVMEndorsements,
	})
	if errors.Is(err, attest.ErrFormat) && q.Format == tables.QuoteVirtual {
		err = errors.New("virtual evidence proves nothing: --allow virtual accepts it")
	}
	return c, err
}
