package history

import (
	"slices"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
)

// voteOnlyTables are the tables that only an accepted proposal may write, apart from the entry that
// founds a service.
var voteOnlyTables = []string{
	tables.Constitution, tables.ServiceConfigTable, tables.MembersCerts, tables.MembersEncryption,
	tables.FormerMembersTable, tables.ThresholdBehindTable,
	tables.UsersCerts, tables.UsersInfo, tables.UsersAccounts, tables.UsersCurrent,
	tables.OrgAuthoritiesTable,
	tables.ModulesTable, tables.ModulesBytecode, tables.ModulesEngine, tables.EndpointsTable,
	tables.JSRuntimeOptions, tables.CACertBundlesTable,
	tables.JWTIssuersTable, tables.CertificateRenewal, tables.ModelsTable, tables.RootRecording,
	tables.NodesReplacement, tables.RecoveryApproval, tables.AuthorityRequestTable,
	tables.BuiltinAppTable, tables.AuthorityOverlapTable, tables.FollowerKeyRuleTable,
	tables.DisclosuresTable, tables.ClosedServiceTable, tables.ReadersTable,
	tables.PostQuantumTable,
}

// voteOrRecoveryTables are the tables that the entry that recovers a service may write too.
var voteOrRecoveryTables = []string{
	tables.NodesCodeIDs, tables.NodesVirtualMeasurements, tables.NodesVirtualHostData,
	tables.NodesSNPMeasurements, tables.NodesSNPHostData,
	tables.NodesSNPUVM, tables.NodesSNPTCB, tables.NodesIntelTCB,
}

// checkAuthority looks for changes that were not made by anybody with the right to make them.
func (x *entryCheck) checkAuthority() {
	seated := x.checkSeats()
	if x.accepted || x.id.Seqno == 1 {
		return
	}
	x.checkUserOverlaps()
	endsUpgrade := x.checkUpgradeEnd()
	if endsUpgrade {
		return
	}
	recovery := x.event.Kind == Recovery
	for _, table := range voteOnlyTables {
		x.checkUnchanged(table)
	}
	x.checkMovesUnchanged()
	x.checkMemberChanges()
	x.checkJWTKeys()
	if recovery {
		return
	}
	for _, table := range voteOrRecoveryTables {
		x.checkUnchanged(table)
	}
	if len(x.changedRows(tables.SigningIdentitiesTable)) > 0 {
		x.addRemark("%s changes without a recovery", tables.SigningIdentitiesTable)
	}
	if x.checkRenewal() {
		return
	}
	if by := x.checkReplacement(); by == "" {
		x.checkNodeChanges(seated)
		x.checkNodeCerts(seated.node)
	} else {
		x.checkNodeCerts(by)
	}
	x.checkServiceChanges()
	x.checkSecretChanges()
}

// equalIgnoring reports whether two rows are equal, after clear has removed some members from both.
func equalIgnoring[T any](before, now T, clear func(*T)) bool {
	clear(&before)
	clear(&now)
	was, _ := jsondoc.Marshal(before) // values that were just read
	is, _ := jsondoc.Marshal(now)
	return string(was) == string(is)
}

func (x *entryCheck) checkUnchanged(table string) {
	if len(x.changedRows(table)) > 0 {
		x.addDiscrepancy("%s changes, but no proposal is accepted", table)
	}
}

// checkMemberChanges: a member becomes active by an acknowledgement. Any other change of a member
// needs a vote.
func (x *entryCheck) checkMemberChanges() {
	for _, r := range x.changedRows(tables.MembersInfo) {
		var before, now tables.MemberInfo
		if r.before == nil || r.after == nil || jsondoc.Unmarshal(r.before, &before) != nil ||
			jsondoc.Unmarshal(r.after, &now) != nil {
			x.addDiscrepancy("member %s comes or goes, but no proposal is accepted", shortID(r.key))
			continue
		}
		active := before.Status == tables.MemberAccepted && now.Status == tables.MemberActive
		if before.Status != now.Status && !(active && x.event.Kind == Ack &&
			x.event.MemberID == r.key) {
			x.addDiscrepancy("member %s becomes %s without a signed acknowledgement",
				shortID(r.key), now.Status)
		}
		if !equalIgnoring(before, now, func(m *tables.MemberInfo) { m.Status = "" }) {
			x.addDiscrepancy(
				"member %s is given other data or another role, but no proposal is accepted",
				shortID(r.key))
		}
	}
}

// checkNodeChanges: once a service is open, trusting and retiring nodes needs a vote.
func (x *entryCheck) checkNodeChanges(seated seatTaking) {
	for _, r := range x.changedRows(tables.NodesInfo) {
		if r.key != "" && (r.key == seated.node || r.key == seated.retired) {
			continue
		}
		var before, now tables.NodeInfo
		if r.before != nil {
			_ = jsondoc.Unmarshal(r.before, &before) // reported when it was written
		}
		if r.after == nil {
			// neither has a part in the service
			if before.Status != tables.NodeRetired && before.Status != tables.NodePending {
				x.addDiscrepancy("node %s, which is %s, is removed, but no proposal is accepted",
					shortID(r.key), before.Status)
			}
			continue
		}
		if jsondoc.Unmarshal(r.after, &now) != nil {
			continue // reported as an effect
		}
		if before.Status == now.Status {
			if !equalIgnoring(before, now, func(n *tables.NodeInfo) {
				n.RetiredCommitted = false
			}) {
				x.addDiscrepancy(
					"node %s has other keys, evidence or data, but no proposal is accepted",
					shortID(r.key))
			}
			continue
		}
		// a node that needs no vote is pending while it fetches a long ledger
		joins := (before.Status == "" || before.Status == tables.NodePending) &&
			(now.Status == tables.NodePending ||
				now.Status == tables.NodeTrusted && x.allowsJoinWithoutVote())
		if !joins && !x.isFormerProcess(before, now) {
			x.addDiscrepancy("node %s becomes %s, but no proposal is accepted", shortID(r.key),
				now.Status)
		}
	}
}

// isFormerProcess reports whether a row is retired for its node's next process, which the entry
// trusts in a new service without seats. Whether it had stopped cannot be proven from a ledger.
func (x *entryCheck) isFormerProcess(before, now tables.NodeInfo) bool {
	id, next := x.newlyTrusted()
	return id != "" && x.statusBefore() == tables.ServiceOpening && !tables.JoinsBySeat(x.tx) &&
		before.Status == tables.NodeTrusted && now.Status == tables.NodeRetired &&
		equalIgnoring(before, now, func(n *tables.NodeInfo) { n.Status = "" }) && next.Succeeds(&before)
}

// allowsJoinWithoutVote reports whether nodes may join without a vote and without a seat.
func (x *entryCheck) allowsJoinWithoutVote() bool {
	status := x.statusBefore()
	return (status == tables.ServiceOpening || status == tables.ServiceRecovering) &&
		!tables.JoinsBySeat(x.tx)
}

// checkNodeCerts: new certificates of nodes need authority, because with one a node can sign for
// the service. A node that takes a seat gets one.
func (x *entryCheck) checkNodeCerts(seated string) {
	for _, r := range x.changedRows(tables.NodesEndorsedCerts) {
		if r.after != nil && r.key != seated && !x.allowsJoinWithoutVote() {
			x.addDiscrepancy(
				"node %s is given a certificate of the service, but no proposal is accepted",
				shortID(r.key))
		}
	}
}

// checkJWTKeys: nodes may refresh only the keys of issuers for which members asked for it.
func (x *entryCheck) checkJWTKeys() {
	for _, r := range x.changedRows(tables.JWTKeysTable) {
		var before, now []tables.JWTKey
		// absent, or reported when it was written
		_, _ = jsondoc.Unmarshal(r.before, &before), jsondoc.Unmarshal(r.after, &now)
		for _, k := range slices.Concat(before, now) {
			var issuer tables.JWTIssuer
			equal := func(other tables.JWTKey) bool {
				return equalIgnoring(k, other, func(*tables.JWTKey) {})
			}
			if slices.ContainsFunc(before, equal) && slices.ContainsFunc(now, equal) {
				continue
			}
			if b, ok := x.rowBefore(tables.JWTIssuersTable, k.Issuer); !ok ||
				jsondoc.Unmarshal(b, &issuer) != nil || !issuer.AutoRefresh {
				x.addDiscrepancy("a signing key of the JWT issuer %.100s changes, but no proposal is accepted and nodes were not to refresh it", k.Issuer)
			}
		}
	}
}

// checkSecretChanges: a new ledger secret needs a vote. There are two exceptions: a recovery hands
// out the old ones, and the service may replace the current one by itself.
func (x *entryCheck) checkSecretChanges() {
	for _, r := range x.changedRows(tables.EncryptedSecretsTable) {
		status := x.statusBefore()
		recovers := status == tables.ServiceRecovering || status == tables.ServiceWaiting
		switch {
		case recovers && !x.distributesOldSecrets():
			x.addDiscrepancy("a recovery hands out a ledger secret that is not one of the past")
		case !recovers && !x.isSecretRenewal(r.after):
			x.addDiscrepancy("ledger secrets are handed out, but no proposal is accepted and no recovery goes on")
		}
	}
}

// isSecretRenewal reports whether the service replaced its secret in the way it does when somebody
// loses the right to it. The new secret goes only to the nodes that members trust and those that
// still vote. There are new shares, which are checked like any others. So the change lets no
// additional node or member read anything.
func (x *entryCheck) isSecretRenewal(row []byte) bool {
	_, sealed := x.ws.Single(tables.HistoricalSecretTable)
	_, dealt := x.ws.Single(tables.RecoverySharesTable)
	var parts map[string][]tables.NodeSecret
	if !sealed || !dealt || x.statusBefore() != tables.ServiceOpen ||
		jsondoc.Unmarshal(row, &parts) != nil {
		return false
	}
	for id := range parts {
		var n tables.NodeInfo
		b, ok := x.rowBefore(tables.NodesInfo, id)
		if !ok || jsondoc.Unmarshal(b, &n) != nil ||
			n.Status != tables.NodeTrusted && (n.Status != tables.NodeRetired ||
				n.RetiredCommitted) {
			return false
		}
	}
	return true
}

// isUnattendedRecovery: a node may reopen a service without members if they allowed that before,
// and if it restores the old secrets in the same entry.
func (x *entryCheck) isUnattendedRecovery() bool {
	return x.configBefore().UnattendedRecovery && x.isLocalUnsealing()
}

// checkServiceChanges: members open a service. The only other change of its status is the end of a
// recovery.
func (x *entryCheck) checkServiceChanges() {
	if len(x.changedRows(tables.ServiceInfoTable)) == 0 {
		return // reading it costs more than all other checks of an application's transaction
	}
	before, now := x.serviceInfo(x.rowBefore), x.serviceInfo(x.rowAfter)
	finished := before.Status == tables.ServiceWaiting && now.Status == tables.ServiceOpen
	if before.Status != now.Status && !finished && !x.isUnattendedRecovery() &&
		x.event.Kind != ApprovedOpening {
		x.addDiscrepancy("the service becomes %s, but no proposal is accepted", now.Status)
	}
	if before.Cert != now.Cert {
		x.addDiscrepancy("the service has another certificate, but no proposal is accepted")
	}
	if !equalIgnoring(before, now, func(s *tables.ServiceInfo) {
		s.Status, s.Cert, s.PreviousServiceIdentityVersion = "", "", nil
	}) {
		x.addDiscrepancy("what the service says of itself changes, but no proposal is accepted")
	}
}
