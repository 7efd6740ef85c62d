package gov

import (
	"context"
	"net/http"

	"concordat/governance"
	"concordat/ledger"
	"concordat/ledger/witness"
	"concordat/node/serve/http/frontend"
)

// SignedRoots returns what the service signed in a committed signature transaction.
type SignedRoots func(ctx context.Context, id ledger.TxID) (witness.Statement, bool)

// SetSignedRoots names where the roots that members record are looked up. Without it none is
// recorded. Call it before Endpoints.
func (h *Handlers) SetSignedRoots(signed SignedRoots) { h.signedRoots = signed }

func (h *Handlers) recordRoot(c *frontend.Context) error {
	req := signedRequest(c)
	err := governance.CheckPathMember(c.Param("memberId"), req.MemberID)
	if err == nil {
		err = governance.RecordRoot(c.Tx(), req, func(id ledger.TxID) (witness.Statement, bool) {
			if h.signedRoots == nil {
				return witness.Statement{}, false
			}
			return h.signedRoots(c.Ctx, id)
		})
	}
	if err != nil {
		return toHTTPError(c, err)
	}
	return c.Raw(http.StatusNoContent, "", nil)
}
