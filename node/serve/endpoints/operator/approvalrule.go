package operator

import (
	"concordat/governance/tables"
	"concordat/node/nodeapi"
	"concordat/node/serve/http/frontend"
)

// readApprovalStatus returns nil if members have not voted the rule.
func readApprovalStatus(c *frontend.Context) (*nodeapi.ApprovalRule, error) {
	if _, ruled, err := tables.ApprovingRecoveries.Get(c.Tx()); err != nil || !ruled {
		return nil, err
	}
	s := &nodeapi.ApprovalRule{}
	return s, eachNode(c, func(_ string, row *tables.NodeInfo) {
		if row.Status == tables.NodeTrusted && !row.WillLocallySealLedgerSecrets {
			s.NotSealing++
		}
	})
}
