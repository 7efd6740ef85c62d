package history

import (
	"maps"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
)

// signaturePoint is the last signature transaction, with its root.
type signaturePoint struct {
	id   ledger.TxID
	root string
}

// viewsPerRecovery is the number of views that a recovery adds.
const viewsPerRecovery = 2

// checkRecovery checks the entry that starts a recovered service. An operator without a vote writes
// it. It may only follow what the service before has signed, must keep the proofs of that service,
// and must not change anything else that members govern.
func (x *entryCheck) checkRecovery() {
	before, now := x.serviceInfo(x.rowBefore), x.serviceInfo(x.rowAfter)
	last := x.r.lastSignature
	if x.id.Seqno != last.id.Seqno+1 || x.id.View != last.id.View+viewsPerRecovery {
		x.addDiscrepancy("the service is recovered at %v, which is not directly after a signature and two views later: the last one is %v", x.id, last.id)
	}
	if sameKey(before.Cert, now.Cert) {
		x.addDiscrepancy("the recovered service has the key of the one before")
	}
	// old releases wrote less
	if now.CurrentServiceCreateTxID != "" || before.CurrentServiceCreateTxID != "" {
		x.checkRecoveryRecords(&before, &now)
	}
	x.checkRecoveredNodes()
}

// checkRecoveryRecords checks what a recovered service records of itself and of the one before.
func (x *entryCheck) checkRecoveryRecords(before, now *tables.ServiceInfo) {
	if now.CurrentServiceCreateTxID != x.id.String() {
		x.addDiscrepancy("the recovered service says that it begins at %.50s",
			now.CurrentServiceCreateTxID)
	}
	if valueOrZero(now.RecoveryCount) != valueOrZero(before.RecoveryCount)+1 {
		x.addDiscrepancy("recoveries are counted as %d, after %d", valueOrZero(now.RecoveryCount),
			valueOrZero(before.RecoveryCount))
	}
	var identity, root string
	if x.decodeWrittenCell(tables.PreviousServiceIdentityTable, &identity); identity !=
		before.Cert {
		x.addDiscrepancy("the identity recorded as the previous service's is not its certificate")
	}
	if x.decodeWrittenCell(tables.PreviousRootTable, &root); root != x.r.lastSignature.root {
		x.addDiscrepancy(
			"the root recorded as the last one of the previous service is %.64s, signed was %s",
			root, x.r.lastSignature.root)
	}
}

func valueOrZero(n *uint64) uint64 {
	if n == nil {
		return 0
	}
	return *n
}

func sameKey(a, b string) bool {
	x, err := keys.ParseCertPEM([]byte(a))
	if err != nil {
		return false
	}
	y, err := keys.ParseCertPEM([]byte(b))
	return err == nil && keys.CertKeyID(x) == keys.CertKeyID(y)
}

// decodeWrittenCell reads the row that the entry writes to a table with one row.
func (x *entryCheck) decodeWrittenCell(table string, v any) {
	if b, ok := x.ws.Single(table); ok {
		x.decodeRow(table, ledger.SingleKey, b, v)
	}
}

// checkRecoveredNodes checks that one new node is trusted, and that no earlier node remains.
func (x *entryCheck) checkRecoveredNodes() {
	trusted, touched := 0, map[string]bool{}
	for _, r := range x.changedRows(tables.NodesInfo) {
		touched[r.key] = true
		var before, now tables.NodeInfo
		if r.before != nil {
			_ = jsondoc.Unmarshal(r.before, &before) // reported when it was written
		}
		if r.after == nil {
			// Since 7.0.13 CCF removes all old nodes, each with its certificate.
			_, endorsed := x.rowAfter(tables.NodesEndorsedCerts, r.key)
			if before.Status != tables.NodePending && endorsed {
				x.addDiscrepancy(
					"node %s, which is %s, is removed by a recovery, and its certificate stays",
					shortID(r.key), before.Status)
			}
			continue
		}
		if jsondoc.Unmarshal(r.after, &now) != nil {
			continue // reported as an effect
		}
		if now.Status == tables.NodeTrusted {
			trusted++
		} else if now.Status != tables.NodeRetired || r.before == nil {
			x.addDiscrepancy("node %s becomes %s by a recovery", shortID(r.key), now.Status)
		}
	}
	if trusted != 1 {
		x.addDiscrepancy("a recovery makes %d nodes trusted", trusted)
	}
	// rows were decoded when they were written
	_ = tables.Nodes.Each(x.tx, func(id string, n tables.NodeInfo) bool {
		if n.Status == tables.NodeTrusted && !touched[id] {
			x.addDiscrepancy("node %s of the service before stays trusted", shortID(id))
		}
		return true
	})
}

// describeSecrets also checks who gets secrets. A node that was only ever pending was never trusted
// with them by any member.
func (x *entryCheck) describeSecrets(r *rowChange) {
	var parts map[string][]tables.NodeSecret
	if r.after == nil || !x.decodeRow(tables.EncryptedSecretsTable, ledger.SingleKey, r.after,
		&parts) {
		return
	}
	if !hasOldSecrets(parts) {
		x.addEffect("a new ledger secret is in force from the next entry on")
	} else {
		x.addEffect("the recovered ledger secrets are handed to the nodes")
	}
	for _, id := range slices.Sorted(maps.Keys(parts)) {
		var n tables.NodeInfo
		if b, ok := x.rowAfter(tables.NodesInfo, id); ok {
			_ = jsondoc.Unmarshal(b, &n) // reported when it was written
		}
		if n.Status != tables.NodeTrusted && n.Status != tables.NodeRetired {
			x.addDiscrepancy("ledger secrets are handed to %s, which is no trusted node",
				shortID(id))
		}
	}
}

// isLocalUnsealing reports whether the entry reopens a service with the secrets that a node had
// sealed, after a vote or without one. That node hands them out in the same entry.
func (x *entryCheck) isLocalUnsealing() bool {
	var kind string
	x.decodeWrittenCell(tables.LastRecoveryTypeTable, &kind)
	return kind == tables.RecoveryTypeLocalUnsealing && x.distributesOldSecrets() &&
		x.statusBefore() == tables.ServiceRecovering &&
		x.serviceInfo(x.rowAfter).Status == tables.ServiceWaiting
}

// distributesOldSecrets reports whether the entry hands out secrets, and only such as began before
// it. Nodes would take one without a seqno, or with the next one, as the new secret in force.
func (x *entryCheck) distributesOldSecrets() bool {
	var parts map[string][]tables.NodeSecret
	b, ok := x.ws.Single(tables.EncryptedSecretsTable)
	if !ok || jsondoc.Unmarshal(b, &parts) != nil {
		return false
	}
	for _, list := range parts {
		for _, s := range list {
			if s.Version == nil || *s.Version >= x.id.Seqno {
				return false
			}
		}
	}
	return hasOldSecrets(parts)
}

// hasOldSecrets reports whether a row has secrets from before a recovery. Those have a seqno.
func hasOldSecrets(parts map[string][]tables.NodeSecret) bool {
	for _, list := range parts {
		for _, s := range list {
			if s.Version != nil {
				return true
			}
		}
	}
	return false
}
