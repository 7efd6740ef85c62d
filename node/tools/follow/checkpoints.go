// checkpoints.go has what a follower remembers of transactions that it cannot verify, so that a
// memory that is stuck does not agree with a service that drops them.

package follow

import (
	"cmp"
	"context"
	"math"
	"os"
	"slices"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/merkle"
	"concordat/ledger/witness"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/internal/sourceplan"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/follow/verified"
)

// checkpointAt returns the checkpoint of an audited point.
func checkpointAt(at *audit.Point) witness.Checkpoint {
	return witness.Checkpoint{
		Service: verified.KeyID(at.ServiceCert()), Began: at.Began(), ID: at.Last, Tree: at.Root,
	}
}

// addCheckpoints records how far services have come. The Watcher makes that durable.
func (f *Follower) addCheckpoints(list ...witness.Checkpoint) {
	list = slices.DeleteFunc(slices.Clone(list),
		func(c witness.Checkpoint) bool { return !c.IsValid() })
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.loadCheckpoints = witness.MergeCheckpoints(f.mu.loadCheckpoints, list...)
}

// pruneCheckpoints drops those of some checkpoints that are no longer pending.
func (f *Follower) pruneCheckpoints(of, pending []witness.Checkpoint) {
	f.mu.Lock()
	defer f.mu.Unlock()
	ended := func(c witness.Checkpoint) bool {
		return slices.Contains(of, c) && !slices.Contains(pending, c)
	}
	f.mu.loadCheckpoints = slices.DeleteFunc(slices.Clone(f.mu.loadCheckpoints), ended)
}

// loadCheckpoints returns a list that does not change.
func (f *Follower) loadCheckpoints() []witness.Checkpoint {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.loadCheckpoints
}

// checkpointClaim makes a checkpoint of what a node of an open service has committed, if that is a
// recovered service which the follower does not follow, or its own one while it is stuck. It takes
// the node's word: whatever keeps the follower from verifying must not keep it from remembering.
func (f *Follower) checkpointClaim(ctx context.Context, v *verifiedView, s *trackedSource,
	claim Claim, stuck bool) {
	id := verified.KeyID(claim.Service)
	successor := !v.knowsService(claim.Service) && claim.Began.Seqno > 1
	behind := stuck && id == verified.KeyID(v.trustedCert()) && claim.Commit.Seqno > v.headSeqno()
	if !claim.Open || v.headSeqno() == 0 || claim.Commit == s.checkpointed ||
		!successor && !behind {
		return
	}
	edge, err := f.sourceEdges(ctx, s).At(claim.Commit.Seqno)
	if err == nil { // else at the next probe
		s.checkpointed = claim.Commit
		f.addCheckpoints(witness.Checkpoint{
			Service: id, Began: max(claim.Began.Seqno, 1), ID: claim.Commit, Tree: edge.Root(),
		})
	}
}

// sourceEdges returns what a source says about its Merkle tree. A node is asked for entries only
// if it serves no edges, because those are much smaller.
func (f *Follower) sourceEdges(ctx context.Context, s *trackedSource) merkle.Edges {
	inEntries := witness.LedgerEdges(func(from ledger.Seqno, use func(*ledger.Entry) error) error {
		run, err := s.Entries(ctx, from, f.opts.MaxUnsigned)
		if err != nil {
			return err
		}
		return memdir.UseEntries(run, use)
	})
	return func(index uint64) (*merkle.Branch, error) {
		if n, ok := s.Source.(*Node); ok {
			if edge, err := n.edges(ctx).At(index); err == nil {
				return edge, nil
			}
		}
		return inEntries(index)
	}
}

// findDroppedCheckpoint returns a fault if a source has a recovered service that lacks what another
// one had committed, unless the organisation accepted that. If the source does not tell, the
// follower goes on, and the checkpoint raises an alert.
func (f *Follower) findDroppedCheckpoint(ctx context.Context, v *verifiedView, s *trackedSource,
	claim Claim) *Fault {
	id := verified.KeyID(claim.Service)
	if id == "" || v.knowsService(claim.Service) || claim.Began.Seqno <= 1 {
		return nil
	}
	for _, c := range f.loadCheckpoints() {
		if c.Voted || c.Service == id {
			continue
		}
		if claim.Began.Seqno > c.ID.Seqno {
			if on, err := c.On(f.sourceEdges(ctx, s)); on || err != nil {
				continue
			}
		}
		if !memdir.In(f.opts.Dir).AcceptsCheckpointLoss(c, id) {
			found := sourceplan.NewFault(Drops, "%s, and its service %s was recovered from a ledger that lacks that: see `concordat roots check`", c, id)
			return sourceplan.DropFault(found, math.MaxUint64) // the copy loses nothing
		}
	}
	return nil
}

// pendingCheckpoints returns those of some checkpoints that a root leaves pending.
func (k *rootWriter) pendingCheckpoints(root *witness.Root, losses []*witness.Loss,
	list []witness.Checkpoint) []witness.Checkpoint {
	var followed []string
	v := k.follower.view.Load()
	list = v.dropSiblings(list, root.ID.Seqno)
	for _, s := range v.Services {
		followed = append(followed, s.KeyID)
	}
	edges := k.copyEdges()
	return root.WithCheckpoints(list).Memory(losses).Pending(func(c witness.Checkpoint) bool {
		hasRoot, _ := root.On(edges) // after an error the checkpoint stays
		on, _ := c.On(edges)
		return hasRoot && on
	}, followed...)
}

// writeLooseCheckpoints writes checkpoints beside a root that has to stay as it is. The follower's
// head is one of them then.
func (k *rootWriter) writeLooseCheckpoints(written []witness.Checkpoint) (err error) {
	if at := k.follower.view.Load().Point; at != nil && !at.Recovers() {
		k.follower.addCheckpoints(checkpointAt(at))
	}
	for _, c := range k.follower.loadCheckpoints() {
		if !slices.Contains(written, c) {
			err = cmp.Or(err, k.memory.AddCheckpoint(c))
		}
	}
	return err
}

// removeMovedFiles removes the files of loose checkpoints that were moved into the root's file.
// Those for which the list had no room stay.
func removeMovedFiles(files []string, loose, list []witness.Checkpoint) (err error) {
	for i := 0; len(files) == len(loose) && i < len(files); i++ {
		if hasCheckpointOf(list, loose[i].Service) {
			err = cmp.Or(err, os.Remove(files[i]))
		}
	}
	return err
}

func hasCheckpointOf(list []witness.Checkpoint, service string) bool {
	return slices.ContainsFunc(list, func(c witness.Checkpoint) bool {
		return c.Service == service
	})
}

// checkpointAlerts returns an alert for each other service that is ahead of a root or beside it.
// No source needs to show that service any more, so a rollback does not end the alert.
// catchingUp leaves out those that the follower may be about to verify.
func checkpointAlerts(root *witness.Root, head *verified.Signature,
	catchingUp bool) (list []alert.Alert) {
	const check = "`concordat roots check` tells how to go on"
	for _, c := range root.Checkpoints() {
		add := func(kind alert.Kind, text string) {
			list = append(list, alert.New(kind, "service "+c.Service[:8], "%s, %s", c, text))
		}
		beside := root.ID.Seqno >= c.Began &&
			memdir.FindAcceptedLoss(root.Losses(), root, c.Service) == nil
		switch {
		case c.Service == root.Service || head != nil && c.Service == verified.KeyID(head.Service):
		case beside && c.Voted:
			add(alert.Trouble, "and the ledger went on without it: if it opened, its transactions are lost; "+check)
		case beside:
			add(alert.TurnedBack, "and the ledger that this follower verified lacks that: "+check)
		case !c.Voted && !catchingUp:
			add(alert.Trouble, "which this follower has not verified: name a source that has it, and give its certificate as --service-cert if members did not vote to open it")
		}
	}
	return list
}
