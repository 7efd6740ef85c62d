package gov

import (
	"net/http"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/node/serve/http/frontend"
)

type digestView struct {
	MemberID    string `json:"memberId"`
	StateDigest string `json:"stateDigest"`
}

func getStateDigest(c *frontend.Context) error {
	id := c.Param("memberId")
	digest, err := governance.StateDigest(c.Tx(), id)
	if err != nil {
		return toHTTPError(c, err)
	}
	return respondJSON(c, digestView{id, digest})
}

func updateStateDigest(c *frontend.Context) error {
	req := signedRequest(c)
	if err := governance.CheckPathMember(c.Param("memberId"), req.MemberID); err != nil {
		return toHTTPError(c, err)
	}
	digest, err := governance.UpdateStateDigest(c.Tx(), req)
	if err != nil {
		return toHTTPError(c, err)
	}
	return respondJSON(c, digestView{req.MemberID, digest})
}

func (h *Handlers) ackStateDigest(c *frontend.Context) error {
	req := signedRequest(c)
	if err := governance.CheckPathMember(c.Param("memberId"), req.MemberID); err != nil {
		return toHTTPError(c, err)
	}
	if err := h.engine.Ack(c.Tx(), req); err != nil {
		return toHTTPError(c, err)
	}
	return c.Raw(http.StatusNoContent, "", nil)
}

func getEncryptedShare(c *frontend.Context) error {
	id, err := memberParam(c)
	if err != nil {
		return err
	}
	share, err := governance.EncryptedShare(c.Tx(), id)
	if err != nil {
		return toHTTPError(c, err)
	}
	commitments, _, err := tables.ShareCommitments.Get(c.Tx())
	if err != nil {
		return err
	}
	var nodeKeys map[string]string
	if keys.IsHybridCiphertext(share) {
		if nodeKeys, err = governance.TrustedNodeKeys(c.Tx()); err != nil {
			return err
		}
	}
	return respondJSON(c, struct {
		Commitments    []byte `json:"commitments,omitempty"` // of verifiable shares; CCF has none
		EncryptedShare []byte `json:"encryptedShare"`
		MemberID       string `json:"memberId"`
		// NodeKeys are those for which the member seals a hybrid share when it submits it.
		NodeKeys map[string]string `json:"nodeKeys,omitempty"`
	}{commitments, share, id, nodeKeys})
}

func (h *Handlers) submitShare(c *frontend.Context) error {
	if h.recovering() {
		return toHTTPError(c, &governance.Error{
			Code:    governance.AlreadyRecovering,
			Message: "Node is already recovering private ledger.",
		})
	}
	s, err := h.engine.SubmitShare(c.Tx(), signedRequest(c), c.Param("memberId"))
	if err != nil {
		return toHTTPError(c, err)
	}
	return respondJSON(c, struct {
		FullKeySubmitted  bool   `json:"fullKeySubmitted"`
		Message           string `json:"message"`
		RecoveryThreshold uint64 `json:"recoveryThreshold"`
		SubmittedCount    int    `json:"submittedCount"`
	}{s.FullKey, s.Message, s.Threshold, s.Submitted})
}
