package governance

import (
	"slices"

	"concordat/governance/approval"
	"concordat/governance/auth"
	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
)

// RecordApproval writes a member's approval of a recovered service. It writes nothing if the member
// has approved already, or if the service needs no approvals any more.
//
// The service need not be ready now: the follower has signed, and can approve no other.
func RecordApproval(tx *kv.Tx, req *auth.Request) error {
	service, _, err := tables.Service.Get(tx)
	if err != nil {
		return err
	}
	if !tx.Map(tables.PreviousServiceIdentityTable).Has(tables.Z8) {
		return newRefusal(ResourceNotFound, "The service was never recovered.")
	}
	tally, err := approval.Count(tx)
	if err != nil {
		return err
	}
	if !tally.Expected.Matches(req.Payload) || len(req.Envelope) > witness.MaxMessage {
		return newRefusal(InvalidInput, "The request is not an approval of this recovery.")
	}
	if service.Status != tables.ServiceRecovering || slices.Contains(tally.Approved, req.MemberID) {
		return nil
	}
	if err := tally.CheckAllowed(); err != nil {
		return newRefusal(AuthorizationFailed,
			"Followers cannot open this service, so members run `concordat recover approve`: %v.",
			err)
	}
	return tables.Approvals.Put(tx, req.MemberID, req.Envelope)
}

// ReopenByApprovals does what a vote on transition_service_to_open does, if the approvals suffice
// and unseal succeeds. The entry removes all approvals, which tells it from an unattended opening.
func ReopenByApprovals(tx *kv.Tx, unseal func(*kv.Tx) error) error {
	service, _, err := tables.Service.Get(tx)
	if err != nil {
		return err
	}
	if service.Status != tables.ServiceRecovering {
		return newRefusal(ResourceNotFound, "The service is not Recovering.")
	}
	tally, err := approval.Count(tx)
	if err != nil {
		return err
	}
	if err := tally.CheckOpens(); err != nil {
		return err
	}
	if err := unseal(tx); err != nil {
		return err
	}
	tx.Map(tables.ApprovalsTable).Clear()
	return AwaitEndorsedRecovery(tx, service, tables.RecoveryTypeLocalUnsealing)
}
