package node

import (
	"concordat/consensus"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/node/cluster"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/recovery"
	"concordat/node/serve/endpoints/operator"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/node/storage/capacity"
)

// operatorView is a node as the endpoints for operators see it.
type operatorView struct {
	*Node
	*cluster.Cluster
	*recovery.Recovery
}

// State implements operator.Node.
func (n operatorView) State() operator.State { return n.stage.Load().(operator.State) }

// StopNotice implements operator.Node.
func (n operatorView) StopNotice() bool { return n.stopNotice.Load() }

// SelfSignedCertPEM implements operator.Node.
func (n operatorView) SelfSignedCertPEM() string { return *n.certificates.selfSigned.Load() }

// Evidence implements operator.Node.
func (n operatorView) Evidence() *attest.Evidence { return n.id.evidence }

// Ready implements operator.Node. A node without a primary would serve old state, and so would a
// stalled or a retired one.
func (n operatorView) Ready(actor string) bool {
	return n.certificates.endorsed.Load() && !n.shedsUsers() && !n.cluster.IsRetired() &&
		(actor != "app" || n.appOpen.Load())
}

// OwnNodeInfo implements operator.Node.
func (n operatorView) OwnNodeInfo() tables.NodeInfo {
	info, _ := n.buildNodeInfo() // no error: the node would not have started
	return info
}

// Sessions implements operator.Node.
func (n operatorView) Sessions() server.Metrics { return n.server.Metrics() }

// NodeAddress implements operator.Node.
func (n operatorView) NodeAddress() string { return n.peer.Published }

// JSMetrics implements operator.Node.
func (n operatorView) JSMetrics(c *frontend.Context) (any, error) {
	return n.endpoints.JSMetrics(c)
}

// LastSigned implements operator.Node. It returns the newest committed signature transaction, which
// the commit point always is.
func (n operatorView) LastSigned() ledger.Seqno { return n.cluster.Committed().Seqno }

// Service implements operator.Node. It returns nil while no node can join.
func (n operatorView) Service() *membership.Service {
	if n.currentReplica() == nil || n.RefusesJoins() {
		return nil
	}
	s := n.id.service
	return &membership.Service{
		Key: s.key, Secrets: n.secrets, Startup: n.cluster.StartupSeqno(),
		PublicOnly: n.PublicOnly(), LastRecovered: n.LastRecovered(),
		COSE:      &membership.COSESignatures{Issuer: s.cose.Issuer, Subject: s.cose.Subject},
		Committed: n.state.Committed(), CaughtUp: n.cluster.CaughtUp,
	}
}

// Disks implements operator.Node.
func (n operatorView) Disks() capacity.Status { return n.disks.Status() }

// StateSizes implements monitor.Node.
func (n operatorView) StateSizes() kv.Stats { return n.state.Stats() }

// SnapshotTooLarge implements monitor.Node.
func (n operatorView) SnapshotTooLarge() bool { return n.snapshots.TooLarge() }

// readCommittedEntries returns committed entries for followers.
func (n *Node) readCommittedEntries(first, last ledger.Seqno, maxBytes int) ([][]byte, error) {
	r := n.currentReplica()
	if r == nil {
		return nil, consensus.ErrUncommitted
	}
	if n.history.Reader().IsDistant(first) {
		return n.fetchDistantEntries(first, last, maxBytes)
	}
	runs, _, err := r.ReadRuns(first, last, maxBytes)
	return runs, err
}
