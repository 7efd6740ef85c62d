package recovery

import (
	"concordat/governance/approval"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
)

// ExpectedApproval returns what followers sign for the service in a state.
func ExpectedApproval(tx *kv.Tx) (witness.Approval, error) { return approval.Expected(tx) }
