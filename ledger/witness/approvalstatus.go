package witness

// ApprovalStatus is the response of GET /gov/recovery/approvals.
type ApprovalStatus struct {
	// Rule: members voted set_recovery_approval.
	Rule bool `json:"rule"`
	// Ready: followers may approve now.
	Ready bool `json:"ready"`
	// WaitingFor is one sentence. It is empty if nothing keeps the service from opening.
	WaitingFor string `json:"waitingFor"`
	Needed     int    `json:"needed"`
	// Approved and Missing are the ids of the active members.
	Approved []string `json:"approved"`
	Missing  []string `json:"missing"`
	Approval Approval `json:"approval"`
}
