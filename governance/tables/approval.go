package tables

// ApprovalRule is the row of RecoveryApproval. It has no settings: more than half of the active
// members approve.
type ApprovalRule struct{}
