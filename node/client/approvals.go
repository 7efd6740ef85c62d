package client

import (
	"context"

	"concordat/ledger/witness"
)

const approvalsPath = "/gov/recovery/approvals"

// RecoveryApprovals asks a recovered service whether followers may approve it, and for whom it
// waits. Nothing in the response is verified. A service that is not Recovering answers with 404.
func (c *Client) RecoveryApprovals(ctx context.Context) (*witness.ApprovalStatus, error) {
	s := new(witness.ApprovalStatus)
	if err := c.GetJSON(ctx, approvalsPath+govVersion, s); err != nil {
		return nil, err
	}
	return s, nil
}

// ApproveRecovery submits a member's signed message of type cose.TypeApproval. It may be repeated,
// also after the service has opened.
func (c *Client) ApproveRecovery(ctx context.Context, memberID string, envelope []byte) error {
	_, err := c.postCOSE(ctx, approvalsPath+"/"+memberID, envelope)
	return err
}
