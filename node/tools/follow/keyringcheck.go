// keyringcheck.go finds out whether a successor has the keyring that its ledger needs.

package follow

import (
	"context"

	"concordat/ledger/keyring"
	"concordat/ledger/witness"
	"concordat/node/tools/follow/guard"
)

// fetchKeyringGap asks a successor only if its audited ledger needs a keyring.
func (s *auditedSuccessor) fetchKeyringGap(ctx context.Context, source *trackedSource,
	node approvalSource) *witness.KeyringGap {
	if !s.keyring.Ready {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, source.requestTimeout())
	defer cancel()
	status, err := node.fetchSuccessorKeyring(ctx, s.service)
	if err != nil {
		return &witness.KeyringGap{LossID: s.keyring.LossID(), Unknown: err.Error()}
	}
	return guard.FindKeyringGap(s.keyring, status.Nodes)
}

func (n *Node) fetchSuccessorKeyring(ctx context.Context, service string) (*keyring.Status, error) {
	c, err := n.connTo(service)
	if err != nil {
		return nil, err
	}
	return c.writer.Keyring(ctx)
}
