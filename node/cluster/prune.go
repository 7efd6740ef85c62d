package cluster

import (
	"context"
	"time"

	"concordat/consensus"
	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/kv"
	"concordat/node/cluster/membership"
)

// How long the rows of a retired node are kept after its retirement is complete, and how often the
// primary prunes such rows.
const (
	retiredRowTTL        = 24 * time.Hour
	pruneRetiredInterval = time.Minute
)

// pruneRetired removes the rows of nodes that retired long ago. Where machines are replaced every
// day, no operator does it. Each node counts the time, so that a new primary knows it too.
func (c *Cluster) pruneRetired(ctx context.Context) {
	retry.Every(ctx, pruneRetiredInterval, func(ctx context.Context) {
		r := c.cfg.Ledger()
		old := c.retired.Expired(c.cfg.Now(), fullyRetiredIDs(c.Members()), retiredRowTTL)
		if len(old) == 0 || !r.CanReplicate() || !c.cfg.Open() || len(c.NodesStillCopying(ctx)) >
			0 {
			return
		}
		committed := r.Committed().Seqno // before Begin, see membership.IsRowCommitted
		tx := r.Begin()
		removed, err := removeRetiredRows(tx, old, committed)
		if err == nil {
			err = tx.Err()
		}
		if err != nil || len(removed) == 0 {
			tx.Release()
		} else if _, err = r.Submit(tx, consensus.SubmitOptions{}); err == nil {
			c.cfg.Log.Info("nodes that retired long ago are removed from the tables",
				"nodes", removed)
		}
		if err != nil {
			c.cfg.Log.Info("removing nodes that retired long ago: trying again", "err", err)
		}
	})
}

// fullyRetiredIDs returns the nodes whose retirement is complete.
func fullyRetiredIDs(l *membership.List) (ids []string) {
	for _, m := range l.Members {
		if m.Row.Status == tables.NodeRetired && m.Row.RetiredCommitted {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// removeRetiredRows removes the rows of these nodes, if no node needs them any more.
func removeRetiredRows(tx *kv.Tx, ids []string,
	committed ledger.Seqno) (removed []string, err error) {
	for _, id := range ids {
		row, ok, err := tables.Nodes.Get(tx, id)
		if err != nil {
			return nil, err
		}
		if !ok || !membership.Removable(tx, id, &row, committed) {
			continue
		}
		if err := governance.RemoveRetiredNode(tx, id, &row); err != nil {
			return nil, err
		}
		removed = append(removed, id)
	}
	return removed, nil
}
