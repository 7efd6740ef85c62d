package node

import (
	"context"
	"os"
	"path/filepath"

	"concordat/governance/tables"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/cluster/recovery/readiness"
	"concordat/node/cluster/transfer/catchup"
)

func (n *Node) newReadinessMonitor() *readiness.Monitor {
	return &readiness.Monitor{
		ID: n.ID(), Describe: n.describeReadiness, FetchPeer: n.cluster.FetchReadiness,
		Now: n.opts.Now,
	}
}

// describeReadiness makes the checks that this node's next boot would make.
func (n *Node) describeReadiness() readiness.Node {
	if n.currentReplica() == nil {
		return readiness.Node{}
	}
	tx := n.state.Begin()
	defer tx.Release()
	c := n.opts.Config
	return readiness.Node{
		Command: c.Command.Type, Unsynced: c.Ledger.Sync == "none", SetAside: n.listDropped(),
		Sealed:   n.recovery.Sealed != nil && n.recovery.Sealed.HasNewest(tx),
		Unlisted: membership.CheckPolicy(tx, n.id.claims, n.id.node.SPKI()) != nil,
	}
}

// findDropped warns of signed entries that were set aside here, and that a recovery left out. The
// files are the only record, so it warns at each start until the operator takes them away.
func (n *Node) findDropped(ctx context.Context) {
	tx := n.state.Begin()
	service, _, err := tables.Service.Get(tx)
	tx.Release()
	if err != nil || service.PreviousServiceIdentityVersion == nil {
		return
	}
	dir := n.opts.resolvePath(n.opts.Config.Ledger.Directory)
	ends := lineage.ReadEnds(service, n.history.Reader().Public)
	found := lineage.FindDropped(ctx, dir, catchup.QuarantineDir, ends)
	for _, d := range found {
		n.opts.Log.Warn("this node has set aside signed entries that the recovered service lacks: have members run `concordat roots check`, then move the file out of ledger.directory",
			"file", filepath.Join(dir, d.File), "last_signed", d.Last, "serious", d.Serious)
	}
	n.dropped.Store(&found)
}

// listDropped returns the first serious and the first other file that are still there.
func (n *Node) listDropped() (list []lineage.Dropped) {
	found := n.dropped.Load()
	if found == nil {
		return nil
	}
	dir := n.opts.resolvePath(n.opts.Config.Ledger.Directory)
	listed := map[bool]bool{}
	for _, d := range *found {
		if listed[d.Serious] {
			continue
		}
		if _, err := os.Stat(filepath.Join(dir, d.File)); err == nil {
			list, listed[d.Serious] = append(list, d), true
		}
	}
	return list
}
