package keyrings

import (
	"context"
	"slices"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/erasure"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
)

func gracePeriod(rule *tables.ErasureRule) uint64 {
	return min(rule.GraceSeconds, tables.MaxGraceSeconds)
}

// runPrimaryRound takes at most one step. All that it needs is on the ledger, so a new primary goes
// on where the old one stopped.
func (k *Keeper) runPrimaryRound(ctx context.Context, service string) error {
	k.search.dropped = 0
	voters, outgoing, isPrimary := k.cfg.Peers.Voters()
	if k.roundView = k.cfg.Ledger().View(); !isPrimary || k.roundView == 0 {
		return nil
	}
	tx := k.cfg.Ledger().Begin()
	rule := k.ruleIfSettled(tx)
	tx.Release()
	if rule == nil {
		return nil
	}
	record := k.committed.record
	acceptsLoss := rule.AcceptedLoss == record.LossID()
	switch {
	case record.Service != service, acceptsLoss, !record.Ready && k.ring == nil:
		return k.beginEra(ctx, service, acceptsLoss)
	case !record.Ready:
		if !k.isOnMajority(ctx, voters) || len(outgoing) > 0 && !k.isOnMajority(ctx, outgoing) {
			return nil
		}
		return k.submit(func(tx *kv.Tx, _ time.Time) error {
			record.Ready = true
			record.Write(tx)
			return nil
		})
	case record.Grace != gracePeriod(rule):
		// Backups read the grace period from the newest file, so there must be a new one.
		return k.submit(func(tx *kv.Tx, _ time.Time) error {
			record.Grace = gracePeriod(readRule(tx))
			record.Write(tx)
			erasure.AppendPuncture(tx, 0, nil)
			return nil
		})
	}
	return k.recordCompletion(ctx)
}

// ruleIfSettled returns nil while an earlier step is not committed.
func (k *Keeper) ruleIfSettled(tx *kv.Tx) *tables.ErasureRule {
	if record, _ := keyring.ReadRecord(tx); record != k.committed.record {
		return nil
	}
	return readRule(tx)
}

// submit sequences one step. After a conflict or an election, a later round takes it again.
func (k *Keeper) submit(write func(tx *kv.Tx, now time.Time) error) error {
	now, err := k.cfg.AgreedNow()
	if err != nil {
		return err
	}
	l := k.cfg.Ledger()
	tx := l.Begin()
	defer tx.Release()
	if k.ruleIfSettled(tx) == nil {
		return nil
	}
	if err := write(tx, now); err != nil || !tx.Wrote() {
		return err
	}
	_ = l.Submit(tx, k.roundView)
	return nil
}

// isOnMajority reports whether more than half of some nodes have stored the keyring.
func (k *Keeper) isOnMajority(ctx context.Context, nodes []string) bool {
	copies := 0
	for _, node := range k.pollNodes(ctx, nodes, pollTimeout) {
		if node.Current != nil && node.Current.ID == k.committed.record.ID && !node.DiskError &&
			slices.Contains(node.Files, *node.Current) {
			copies++
		}
	}
	return copies > len(nodes)/2
}

// recordCompletion asks the nodes only once the members' reports would complete an erasure.
func (k *Keeper) recordCompletion(ctx context.Context) error {
	tx := k.cfg.Ledger().Begin()
	_, isDue := k.newCompletion(tx, nil)
	trusted := trustedNodes(tx)
	tx.Release()
	if !isDue {
		return nil
	}
	nodes := k.pollNodes(ctx, trusted, pollTimeout)
	return k.submit(func(tx *kv.Tx, now time.Time) error {
		generation, ok := k.newCompletion(tx, nodes)
		if ok && slices.Equal(trustedNodes(tx), trusted) {
			erasure.RecordCompletion(tx, generation, uint64(now.UnixMilli()))
		}
		return nil
	})
}

// newCompletion returns the oldest generation that a member or one of the nodes retains, and
// whether that completes a further erasure.
func (k *Keeper) newCompletion(tx *kv.Tx, nodes []keyring.NodeStatus) (uint64, bool) {
	r := readRetention(tx, k.committed.record, k.committed.generation)
	oldest := r.newest
	if !r.hasErasures(r.completed, oldest) {
		return 0, false
	}
	members := readMembers(tx)
	oldest = min(oldest, r.oldestOf(backupFiles(members)...))
	for _, member := range members {
		oldest = min(oldest, r.oldestOfMember(member))
	}
	for _, node := range nodes {
		oldest = min(oldest, r.oldestOfNode(node))
	}
	return oldest, r.hasErasures(r.completed, oldest)
}
