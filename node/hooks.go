package node

import (
	"context"
	"encoding/json"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
)

// registerHooks registers what the node does when the ledger changes: open a frontend, present
// another certificate, learn another ledger secret. No hook may wait: see kv.Hook.
func (n *Node) registerHooks() {
	n.certificates.registerHooks(n.state)
	n.state.OnCommit(tables.ServiceInfoTable, n.onServiceCommitted)
	n.state.OnApply(tables.EncryptedSecretsTable, n.rekeys.Applied)
	n.state.OnApply(tables.EncryptedSecretsTable, func(ledger.TxID, ledger.MapWrites) {
		n.secretSealer.Wake()
	})
	n.recovery.RegisterHooks(n.state)
	n.state.OnCommit(tables.HistoricalSecretTable, func(ledger.TxID, ledger.MapWrites) {
		n.secretSealer.Wake()
	})
	n.state.OnRollback(n.secrets.Rollback)
	n.state.OnCommit(tables.SignaturesTable, n.onSignatureCommitted)
	n.state.OnEveryCommit(n.index.Committed)
	n.state.OnEveryCommit(n.timeline.Committed)
	n.endpoints.RegisterHooks(n.state)
	n.cluster.RegisterHooks(n.state, n.history.Stated)
	n.state.OnCommit(tables.NodesInfo, n.cluster.OnNodesCommitted)
	n.rekeyer.RegisterHooks(n.state)
	n.snapshots.RegisterHooks(n.state)
	n.readiness.RegisterHooks(n.state)
	n.keyring.RegisterHooks(n.state)
}

// onSnapshotLoaded runs the work of the hooks for a state that came from a snapshot, which calls
// none. Changes after the snapshot come through the hooks.
func (n *Node) onSnapshotLoaded() {
	head := n.state.Head()
	tx := n.state.Begin()
	defer tx.Release()
	row := func(table, key string) (w ledger.MapWrites, version ledger.Seqno, ok bool) {
		value, ok := tx.Map(table).Get([]byte(key))
		if ok {
			version, _ = tx.Map(table).Version([]byte(key))
		}
		return ledger.MapWrites{
			Name: table, Writes: []ledger.Write{{Key: []byte(key), Value: value}},
		}, version, ok
	}
	if w, at, ok := row(tables.EncryptedSecretsTable, ledger.SingleKey); ok {
		n.rekeys.Applied(ledger.TxID{Seqno: at}, w)
		n.secrets.MarkFinal()
	}
	if w, _, ok := row(tables.AuthorityTable, ledger.SingleKey); ok {
		n.certificates.onAuthorityApplied(head, w)
	}
	if w, _, ok := row(tables.NodesEndorsedCerts, n.ID()); ok {
		n.certificates.onApply(head, w)
		n.certificates.onCommit(head, w)
	}
	if w, _, ok := row(tables.ServiceInfoTable, ledger.SingleKey); ok {
		n.onServiceCommitted(head, w)
	}
	n.onSignatureCommitted(head, ledger.MapWrites{})
	n.endpoints.OnSnapshotLoaded(tx)
	n.cluster.OnSnapshotLoaded(tx)
	n.readiness.OnSnapshotLoaded(tx)
}

// onSignatureCommitted notes a signature transaction that the group has committed, perhaps before
// clients may be told so. With one of its first, a new primary refreshes token keys.
func (n *Node) onSignatureCommitted(id ledger.TxID, _ ledger.MapWrites) {
	n.writes.Committed(id)
	n.history.Signed(id.Seqno)
	if n.cluster.OnSignatureCommitted() {
		n.endpoints.TokenKeys.Wake()
		n.endpoints.Scheduler.Wake()
	}
}

// onServiceCommitted opens the application once the service is open under its
// current key.
func (n *Node) onServiceCommitted(_ ledger.TxID, w ledger.MapWrites) {
	for _, write := range w.Writes {
		var row struct{ Cert, Status string }
		if err := json.Unmarshal(write.Value, &row); err != nil {
			continue // written by a constitution that knows what it does
		}
		cert, err := keys.ParseCertPEM([]byte(row.Cert))
		if err != nil {
			continue
		}
		if row.Status == string(tables.ServiceOpen) &&
			keys.CertKeyID(cert) == n.id.service.key.ID() {
			n.appOpen.Store(true)
			if r := n.currentReplica(); r != nil {
				// not here, inside of consensus
				n.goBackground(func(context.Context) { r.EndRecovery() })
			}
		}
	}
}
