// retired.go tells whether this node is retired. Its state then stands still for ever.

package cluster

import (
	"sync/atomic"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
)

// ownRetirement is what a node knows of its own retirement.
type ownRetirement struct {
	committed atomic.Bool
	// isolated: its row says so, and no primary tells it whether that is committed.
	isolated atomic.Bool
	// refused: the others have completed it. They may cut this node off before it has learnt that
	// the group is without it.
	refused atomic.Bool
}

// observeContact keeps a refusal, since those who refused may stop.
func (r *ownRetirement) observeContact(seen contactObservation, isIsolated bool) {
	r.isolated.Store(seen.retired && isIsolated)
	r.refused.Store(seen.retired && (seen.refused || r.refused.Load()))
}

func (r *ownRetirement) isKnown() bool { return r.committed.Load() || r.isolated.Load() }

// observeCommit reads committed writes to the table of nodes.
func (r *ownRetirement) observeCommit(self string, rows ledger.MapWrites) {
	for _, w := range rows.Writes {
		var row tables.NodeInfo
		if string(w.Key) == self && jsondoc.Unmarshal(w.Value, &row) == nil &&
			row.Status == tables.NodeRetired {
			r.committed.Store(true)
		}
	}
}

// OnNodesCommitted must be called for each committed write to the table of nodes.
func (n *Nodes) OnNodesCommitted(_ ledger.TxID, rows ledger.MapWrites) {
	n.retirement.observeCommit(n.selfID(), rows)
}

// IsRetired implements frontend.Topology. A retired primary serves until it has handed over.
func (n *Nodes) IsRetired() bool {
	if !n.retirement.isKnown() {
		return false
	}
	r := n.cfg.Ledger()
	return r != nil && !r.CanReplicate()
}

// HasLeft reports whether this node is retired, and the group needs its vote no more.
func (n *Nodes) HasLeft() bool {
	return n.IsRetired() && (n.retirement.refused.Load() || !n.cfg.Ledger().Group().Has(n.RaftID()))
}
