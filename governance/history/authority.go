package history

import (
	"slices"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
)

// byVote are the tables that only an accepted proposal may write, apart from the entry that founds
// a service.
var byVote = []string{
	tables.Constitution, tables.ServiceConfigTable, tables.MembersCerts, tables.MembersEncryption,
	tables.UsersCerts, tables.UsersInfo,
	tables.ModulesTable, tables.ModulesBytecode, tables.ModulesEngine, tables.EndpointsTable,
	tables.JSRuntimeOptions, tables.CACertBundlesTable,
	tables.JWTIssuersTable, tables.CertificateRenewal, tables.ModelsTable, tables.RootRecording,
	tables.NodesReplacement,
}

// byVoteOrRecovery are the tables that the entry that recovers a service may write too.
var byVoteOrRecovery = []string{
	tables.NodesCodeIDs, tables.NodesVirtualMeasurements, tables.NodesVirtualHostData,
	tables.NodesSNPMeasurements, tables.NodesSNPHostData,
	tables.NodesSNPUVM, tables.NodesSNPTCB, tables.NodesIntelTCB,
}

// unauthorised looks for changes that were not made by anybody with the right to make them.
func (x *entry) unauthorised() {
	if x.accepted || x.id.Seqno == 1 {
		return
	}
	recovery := x.event.Kind == Recovery
	for _, table := range byVote {
		x.unasked(table)
	}
	x.memberStatus()
	x.jwtKeys()
	if recovery {
		return
	}
	for _, table := range byVoteOrRecovery {
		x.unasked(table)
	}
	if len(x.rows(tables.SigningIdentitiesTable)) > 0 {
		x.remark("%s changes without a recovery", tables.SigningIdentitiesTable)
	}
	if x.renewal() {
		return
	}
	if by := x.replacement(); by == "" {
		x.nodeStatus()
		x.nodeCerts("")
	} else {
		x.nodeCerts(by)
	}
	x.serviceStatus()
	x.secrets()
}

// same reports whether two rows are equal, after clear has removed some members from both.
func same[T any](before, now T, clear func(*T)) bool {
	clear(&before)
	clear(&now)
	was, _ := jsondoc.Marshal(before) // values that were just read
	is, _ := jsondoc.Marshal(now)
	return string(was) == string(is)
}

func (x *entry) unasked(table string) {
	if len(x.rows(table)) > 0 {
		x.wrong("%s changes, but no proposal is accepted", table)
	}
}

// memberStatus: a member becomes active by an acknowledgement. Any other change of a member needs a
// vote.
func (x *entry) memberStatus() {
	for _, r := range x.rows(tables.MembersInfo) {
		var before, now tables.MemberInfo
		if r.before == nil || r.now == nil || jsondoc.Unmarshal(r.before, &before) != nil ||
			jsondoc.Unmarshal(r.now, &now) != nil {
			x.wrong("member %s comes or goes, but no proposal is accepted", short(r.key))
			continue
		}
		active := before.Status == tables.MemberAccepted && now.Status == tables.MemberActive
		if before.Status != now.Status && !(active && x.event.Kind == Ack &&
			x.event.MemberID == r.key) {
			x.wrong("member %s becomes %s without a signed acknowledgement",
				short(r.key), now.Status)
		}
		if !same(before, now, func(m *tables.MemberInfo) { m.Status = "" }) {
			x.wrong("member %s is given other data or another role, but no proposal is accepted",
				short(r.key))
		}
	}
}

// nodeStatus: once a service is open, trusting and retiring nodes needs a vote.
func (x *entry) nodeStatus() {
	for _, r := range x.rows(tables.NodesInfo) {
		var before, now tables.NodeInfo
		if r.before != nil {
			_ = jsondoc.Unmarshal(r.before, &before) // reported when it was written
		}
		if r.now == nil {
			// neither has a part in the service
			if before.Status != tables.NodeRetired && before.Status != tables.NodePending {
				x.wrong("node %s, which is %s, is removed, but no proposal is accepted",
					short(r.key), before.Status)
			}
			continue
		}
		if jsondoc.Unmarshal(r.now, &now) != nil {
			continue // reported as an effect
		}
		if before.Status == now.Status {
			if !same(before, now, func(n *tables.NodeInfo) { n.RetiredCommitted = false }) {
				x.wrong("node %s has other keys, evidence or data, but no proposal is accepted",
					short(r.key))
			}
			continue
		}
		joins := before.Status == "" && (now.Status == tables.NodePending ||
			now.Status == tables.NodeTrusted && x.begins())
		if !joins {
			x.wrong("node %s becomes %s, but no proposal is accepted", short(r.key), now.Status)
		}
	}
}

// begins reports whether nodes may join without a vote.
func (x *entry) begins() bool {
	status := x.statusBefore()
	return status == tables.ServiceOpening || status == tables.ServiceRecovering
}

// nodeCerts: new certificates of nodes need authority, because with one a node can sign for the
// service. A node that takes a place by the rule gets one.
func (x *entry) nodeCerts(byRule string) {
	for _, r := range x.rows(tables.NodesEndorsedCerts) {
		if r.now != nil && r.key != byRule && !x.begins() {
			x.wrong("node %s is given a certificate of the service, but no proposal is accepted",
				short(r.key))
		}
	}
}

// jwtKeys: nodes may refresh only the keys of issuers for which members asked for it.
func (x *entry) jwtKeys() {
	for _, r := range x.rows(tables.JWTKeysTable) {
		var before, now []tables.JWTKey
		// absent, or reported when it was written
		_, _ = jsondoc.Unmarshal(r.before, &before), jsondoc.Unmarshal(r.now, &now)
		for _, k := range slices.Concat(before, now) {
			var issuer tables.JWTIssuer
			equal := func(other tables.JWTKey) bool {
				return same(k, other, func(*tables.JWTKey) {})
			}
			if slices.ContainsFunc(before, equal) && slices.ContainsFunc(now, equal) {
				continue
			}
			if b, ok := x.old(tables.JWTIssuersTable, k.Issuer); !ok ||
				jsondoc.Unmarshal(b, &issuer) != nil || !issuer.AutoRefresh {
				x.wrong("a signing key of the JWT issuer %.100s changes, but no proposal is accepted and nodes were not to refresh it", k.Issuer)
			}
		}
	}
}

// secrets: a new ledger secret needs a vote. There are two exceptions: a recovery hands out the old
// ones, and the service may replace the current one by itself.
func (x *entry) secrets() {
	for _, r := range x.rows(tables.EncryptedSecretsTable) {
		status := x.statusBefore()
		recovers := status == tables.ServiceRecovering || status == tables.ServiceWaiting
		switch {
		case recovers && !x.handsOutPast():
			x.wrong("a recovery hands out a ledger secret that is not one of the past")
		case !recovers && !x.renewed(r.now):
			x.wrong("ledger secrets are handed out, but no proposal is accepted and no recovery goes on")
		}
	}
}

// renewed reports whether the service replaced its secret in the way it does when somebody loses
// the right to it. The new secret goes only to the nodes that members trust and those that still
// vote. There are new shares, which are checked like any others. So the change lets no additional
// node or member read anything.
func (x *entry) renewed(row []byte) bool {
	_, sealed := x.ws.Single(tables.HistoricalSecretTable)
	_, dealt := x.ws.Single(tables.RecoverySharesTable)
	var parts map[string][]tables.NodeSecret
	if !sealed || !dealt || x.statusBefore() != tables.ServiceOpen ||
		jsondoc.Unmarshal(row, &parts) != nil {
		return false
	}
	for id := range parts {
		var n tables.NodeInfo
		b, ok := x.old(tables.NodesInfo, id)
		if !ok || jsondoc.Unmarshal(b, &n) != nil ||
			n.Status != tables.NodeTrusted && (n.Status != tables.NodeRetired ||
				n.RetiredCommitted) {
			return false
		}
	}
	return true
}

// unattended: a node may reopen a service without members if they allowed that before, and if it
// restores the old secrets in the same entry.
func (x *entry) unattended() bool { return x.config().UnattendedRecovery && x.unsealed() }

// serviceStatus: members open a service. The only other change of its status is the end of a
// recovery.
func (x *entry) serviceStatus() {
	if len(x.rows(tables.ServiceInfoTable)) == 0 {
		return // reading it costs more than all other checks of an application's transaction
	}
	before, now := x.service(x.old), x.service(x.now)
	finished := before.Status == tables.ServiceWaiting && now.Status == tables.ServiceOpen
	if before.Status != now.Status && !finished && !x.unattended() {
		x.wrong("the service becomes %s, but no proposal is accepted", now.Status)
	}
	if before.Cert != now.Cert {
		x.wrong("the service has another certificate, but no proposal is accepted")
	}
	if !same(before, now, func(s *tables.ServiceInfo) {
		s.Status, s.Cert, s.PreviousServiceIdentityVersion = "", "", nil
	}) {
		x.wrong("what the service says of itself changes, but no proposal is accepted")
	}
}
