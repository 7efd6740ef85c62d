package gov

import (
	"context"
	"net/http"

	"concordat/governance"
	"concordat/governance/auth"
	"concordat/ledger/cose"
	"concordat/ledger/witness"
	"concordat/node/serve/http/frontend"
)

// ApprovalStatus says whether followers may approve a recovered service. It returns nil if the
// service is not Recovering.
type ApprovalStatus func(context.Context) (*witness.ApprovalStatus, error)

// SetApprovalStatus names what answers GET /gov/recovery/approvals. Call it before Endpoints.
func (h *Handlers) SetApprovalStatus(status ApprovalStatus) { h.approvalStatus = status }

func (h *Handlers) approvalEndpoints() []frontend.Endpoint {
	const path = "/recovery/approvals"
	status := noTxEndpoint(path, h.getApprovals)
	// A follower believes the node whose evidence it checked. That node may have joined a forged
	// service, so it must not pass a response on without looking at it.
	status.Forwarding = frontend.ForwardNever
	signed := signedByMemberOrFollower(auth.Policy{Type: cose.TypeApproval, Active: true})
	return []frontend.Endpoint{status, writeEndpoint(path+"/{memberId}", signed, recordApproval)}
}

func (h *Handlers) getApprovals(c *frontend.Context) error {
	var status *witness.ApprovalStatus
	if h.approvalStatus != nil {
		var err error
		c.Session.Away()
		status, err = h.approvalStatus(c.Ctx)
		c.Session.Back() // if it fails, the client is gone and the response is dropped
		if err != nil {
			return err
		}
	}
	if status == nil {
		return notFound("The service is not Recovering.")
	}
	return respondJSON(c, status)
}

func recordApproval(c *frontend.Context) error {
	req := signedRequest(c)
	err := governance.CheckPathMember(c.Param("memberId"), req.MemberID)
	if err == nil {
		err = governance.RecordApproval(c.Tx(), req)
	}
	if err != nil {
		return toHTTPError(c, err)
	}
	return c.Raw(http.StatusNoContent, "", nil)
}
