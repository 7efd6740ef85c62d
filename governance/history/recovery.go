package history

import (
	"maps"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
)

// signedAt is the last signature transaction, with its root.
type signedAt struct {
	id   ledger.TxID
	root string
}

// viewsPerRecovery is the number of views that a recovery adds.
const viewsPerRecovery = 2

// recovery checks the entry that starts a recovered service. An operator without a vote writes it.
// It may only follow what the service before has signed, must keep the proofs of that service, and
// must not change anything else that members govern.
func (x *entry) recovery() {
	before, now := x.service(x.old), x.service(x.now)
	last := x.r.signed
	if x.id.Seqno != last.id.Seqno+1 || x.id.View != last.id.View+viewsPerRecovery {
		x.wrong("the service is recovered at %v, which is not directly after a signature and two views later: the last one is %v", x.id, last.id)
	}
	if sameKey(before.Cert, now.Cert) {
		x.wrong("the recovered service has the key of the one before")
	}
	// old releases wrote less
	if now.CurrentServiceCreateTxID != "" || before.CurrentServiceCreateTxID != "" {
		x.vouched(&before, &now)
	}
	x.recoveredNodes()
}

// vouched checks what a recovered service records of itself and of the one before.
func (x *entry) vouched(before, now *tables.ServiceInfo) {
	if now.CurrentServiceCreateTxID != x.id.String() {
		x.wrong("the recovered service says that it begins at %.50s", now.CurrentServiceCreateTxID)
	}
	if count(now.RecoveryCount) != count(before.RecoveryCount)+1 {
		x.wrong("recoveries are counted as %d, after %d", count(now.RecoveryCount),
			count(before.RecoveryCount))
	}
	var identity, root string
	if x.cell(tables.PreviousServiceIdentityTable, &identity); identity != before.Cert {
		x.wrong("the identity recorded as the previous service's is not its certificate")
	}
	if x.cell(tables.PreviousRootTable, &root); root != x.r.signed.root {
		x.wrong("the root recorded as the last one of the previous service is %.64s, signed was %s",
			root, x.r.signed.root)
	}
}

func count(n *uint64) uint64 {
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

// cell reads the row that the entry writes to a table with one row.
func (x *entry) cell(table string, v any) {
	if b, ok := x.ws.Single(table); ok {
		x.decode(table, ledger.SingleKey, b, v)
	}
}

// recoveredNodes checks that one new node is trusted, and that no earlier node remains.
func (x *entry) recoveredNodes() {
	trusted, touched := 0, map[string]bool{}
	for _, r := range x.rows(tables.NodesInfo) {
		touched[r.key] = true
		var before, now tables.NodeInfo
		if r.before != nil {
			_ = jsondoc.Unmarshal(r.before, &before) // reported when it was written
		}
		if r.now == nil {
			// Since 7.0.13 CCF removes all old nodes, each with its certificate.
			_, endorsed := x.now(tables.NodesEndorsedCerts, r.key)
			if before.Status != tables.NodePending && endorsed {
				x.wrong("node %s, which is %s, is removed by a recovery, and its certificate stays",
					short(r.key), before.Status)
			}
			continue
		}
		if jsondoc.Unmarshal(r.now, &now) != nil {
			continue // reported as an effect
		}
		if now.Status == tables.NodeTrusted {
			trusted++
		} else if now.Status != tables.NodeRetired || r.before == nil {
			x.wrong("node %s becomes %s by a recovery", short(r.key), now.Status)
		}
	}
	if trusted != 1 {
		x.wrong("a recovery makes %d nodes trusted", trusted)
	}
	// rows were decoded when they were written
	_ = tables.Nodes.Each(x.tx, func(id string, n tables.NodeInfo) bool {
		if n.Status == tables.NodeTrusted && !touched[id] {
			x.wrong("node %s of the service before stays trusted", short(id))
		}
		return true
	})
}

// secretEffect also checks who gets secrets. A node that was only ever pending was never trusted
// with them by any member.
func (x *entry) secretEffect(r *row) {
	var parts map[string][]tables.NodeSecret
	if r.now == nil || !x.decode(tables.EncryptedSecretsTable, ledger.SingleKey, r.now, &parts) {
		return
	}
	if !past(parts) {
		x.effect("a new ledger secret is in force from the next entry on")
	} else {
		x.effect("the recovered ledger secrets are handed to the nodes")
	}
	for _, id := range slices.Sorted(maps.Keys(parts)) {
		var n tables.NodeInfo
		if b, ok := x.now(tables.NodesInfo, id); ok {
			_ = jsondoc.Unmarshal(b, &n) // reported when it was written
		}
		if n.Status != tables.NodeTrusted && n.Status != tables.NodeRetired {
			x.wrong("ledger secrets are handed to %s, which is no trusted node", short(id))
		}
	}
}

// unsealed reports whether the entry reopens a service with the secrets that a node had sealed,
// after a vote or without one. That node hands them out in the same entry.
func (x *entry) unsealed() bool {
	var kind string
	x.cell(tables.LastRecoveryTypeTable, &kind)
	return kind == tables.RecoveryTypeLocalUnsealing && x.handsOutPast() &&
		x.statusBefore() == tables.ServiceRecovering &&
		x.service(x.now).Status == tables.ServiceWaiting
}

// handsOutPast reports whether the entry hands out secrets, and only such as began before it. Nodes
// would take one without a seqno, or with the next one, as the new secret in force.
func (x *entry) handsOutPast() bool {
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
	return past(parts)
}

// past reports whether a row has secrets from before a recovery. Those have a seqno.
func past(parts map[string][]tables.NodeSecret) bool {
	for _, list := range parts {
		for _, s := range list {
			if s.Version != nil {
				return true
			}
		}
	}
	return false
}
