package operator

import (
	"concordat/governance/tables"
	"concordat/node/http/frontend"
)

// approvalStatus tells what the rule for approvals needs to do without people.
type approvalStatus struct {
	// NotSealing counts the trusted nodes that do not seal the ledger secret. If one of them has
	// the best ledger after a power cut, members hand in their shares.
	NotSealing int `json:"nodes_without_sealing"`
}

// readApprovalStatus returns nil if members have not voted the rule.
func readApprovalStatus(c *frontend.Context) (*approvalStatus, error) {
	if _, ruled, err := tables.ApprovingRecoveries.Get(c.Tx()); err != nil || !ruled {
		return nil, err
	}
	s := &approvalStatus{}
	return s, eachNode(c, func(_ string, row *tables.NodeInfo) {
		if row.Status == tables.NodeTrusted && !row.WillLocallySealLedgerSecrets {
			s.NotSealing++
		}
	})
}
