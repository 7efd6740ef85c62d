package history

import (
	"cmp"
	"fmt"
	"strings"

	"concordat/governance/approval"
	"concordat/governance/tables"
	"concordat/ledger"
)

// checkApprovals checks the approvals that an entry records, and the opening that uses them up.
func (x *entryCheck) checkApprovals() {
	opens := false
	for _, r := range x.changedRows(tables.ApprovalsTable) {
		var envelope []byte
		if r.after == nil {
			opens = true
		} else if x.decodeRow(tables.ApprovalsTable, r.key, r.after, &envelope) {
			x.checkApproval(r.key, envelope)
		}
	}
	// The first entry of a recovery removes those that an earlier one did not use.
	if opens && x.serviceInfo(x.rowAfter).CurrentServiceCreateTxID != x.id.String() {
		x.checkApprovedOpening()
	}
}

func (x *entryCheck) checkApproval(member string, envelope []byte) {
	if x.event.Kind == Service {
		x.event.Kind = Approval
	}
	x.addEffect("the follower of member %s approves the recovery", x.memberName(member))
	req := x.verifyFollowerEnvelope(member, envelope)
	if req == nil {
		return
	}
	expected, err := approval.Expected(x.tx)
	_, hasRule := x.rowBefore(tables.RecoveryApproval, ledger.SingleKey)
	var why string
	switch status := x.memberInfo(member).Status; {
	case err != nil || x.statusBefore() != tables.ServiceRecovering:
		why = "no recovery goes on"
	case !approval.IsMessage(req, expected):
		why = "the member signed something else"
	case status != tables.MemberActive:
		why = "the member is " + cmp.Or(string(status), "unknown")
	case !hasRule:
		why = "no rule allows it"
	default:
		return
	}
	x.addDiscrepancy("an approval of member %s is recorded, but %s", shortID(member), why)
}

// checkApprovedOpening checks an entry that removes approvals. The tally is of the state before it,
// so the entry must not change who gets the secrets.
func (x *entryCheck) checkApprovedOpening() {
	if x.accepted || !x.isLocalUnsealing() {
		x.addDiscrepancy("approvals are removed, but they open no service")
		return
	}
	tally, err := approval.Count(x.tx)
	if err == nil {
		err = tally.CheckOpens()
	}
	switch {
	case err != nil:
		x.addDiscrepancy("approvals open the service, but %v", err)
	case len(x.changedRows(tables.NodesInfo)) > 0:
		x.addDiscrepancy("approvals open the service, but the same entry changes its nodes")
	case !x.handsSecretsToTrustedNodes():
		x.addDiscrepancy("approvals open the service, but a node that is not trusted gets secrets")
	default:
		x.event.Kind, x.event.Approvals = ApprovedOpening, tally.Approved
		x.addEffect("%s", x.describeApprovedOpening())
	}
}

// handsSecretsToTrustedNodes is stricter than describeSecrets, which allows CCF's retired nodes.
func (x *entryCheck) handsSecretsToTrustedNodes() bool {
	var parts map[string][]tables.NodeSecret
	x.decodeWrittenCell(tables.EncryptedSecretsTable, &parts)
	for id := range parts {
		if n, _, err := tables.Nodes.Get(x.tx, id); err != nil || n.Status != tables.NodeTrusted {
			return false
		}
	}
	return true
}

// describeApprovedOpening says whose followers opened the service.
func (x *entryCheck) describeApprovedOpening() string {
	name := x.memberNames()
	var names []string
	for _, id := range x.event.Approvals {
		names = append(names, name(id))
	}
	return fmt.Sprintf("the service was opened by the followers of %d of %d members: %s",
		len(names), x.countActiveMembers(), strings.Join(names, ", "))
}

// checkAuthorityRequest: each write of this row makes a new certificate authority, also one that
// leaves the row as it is. The checks of changed rows do not see that one.
func (x *entryCheck) checkAuthorityRequest() {
	row, written := x.writtenRow(tables.AuthorityRequestTable, ledger.SingleKey)
	if !written || len(x.changedRows(tables.AuthorityRequestTable)) > 0 {
		return
	}
	x.addEffect("request for a certificate authority repeated: %s", row)
	if !x.accepted {
		x.addDiscrepancy("%s is written, but no proposal is accepted", tables.AuthorityRequestTable)
	}
}

// describeRecoveryRules says what a vote decided about approvals and the certificate authority.
func (x *entryCheck) describeRecoveryRules() (list []string) {
	for _, r := range x.changedRows(tables.RecoveryApproval) {
		list = append(list, "recovery by the members' followers was "+
			ifElse(r.after == nil, "ended", "allowed"))
	}
	for _, r := range x.changedRows(tables.FollowerKeyRuleTable) {
		list = append(list, "keys of followers were "+ifElse(r.after == nil, "ended", "allowed"))
	}
	_, existed := x.rowBefore(tables.AuthorityRequestTable, ledger.SingleKey)
	_, exists := x.rowAfter(tables.AuthorityRequestTable, ledger.SingleKey)
	_, written := x.writtenRow(tables.AuthorityRequestTable, ledger.SingleKey)
	_, overlaps := x.writtenRow(tables.AuthorityOverlapTable, ledger.SingleKey)
	switch {
	case written && overlaps:
		list = append(list, "a new certificate authority was announced")
	case written:
		list = append(list, "the certificate authority was "+ifElse(existed, "replaced", "made"))
	case existed && !exists:
		list = append(list, "the certificate authority was removed")
	}
	return list
}
