package guard

import (
	"context"
	"fmt"
	"slices"

	"concordat/ledger/base/escape"
	"concordat/ledger/keyring"
	"concordat/ledger/witness"
)

// FindKeyringGap returns nil if a ledger needs no keyring, or if one of the nodes has a file of it.
func FindKeyringGap(record keyring.Record, nodes []keyring.NodeStatus) *witness.KeyringGap {
	if !record.Ready {
		return nil
	}
	gap := &witness.KeyringGap{LossID: record.LossID()}
	if len(nodes) == 0 {
		gap.Unknown = "no node has listed its files"
	}
	for _, n := range nodes {
		if slices.ContainsFunc(n.Files, record.Fits) {
			return nil
		}
		if n.Silent {
			gap.Unknown = fmt.Sprintf("node %.8s has not listed its files", n.NodeID)
		}
	}
	return gap
}

// fetchKeyringGap takes the successor's word for its ledger too, since a member may have no copy.
func (g *Guard) fetchKeyringGap(ctx context.Context) (*witness.KeyringGap, error) {
	status, err := g.Service.Keyring(ctx)
	switch {
	case isClosedRoute(err):
		g.Notify("warning: a recovery without its keyring may go unnoticed: " + escape.Line(err.Error()))
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("asking for the keyring: %w", err)
	case status.Record == nil:
		return nil, nil
	}
	return FindKeyringGap(*status.Record, status.Nodes), nil
}
