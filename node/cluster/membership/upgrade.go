package membership

import (
	"cmp"
	"slices"
	"time"

	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/ledger/kv"
)

// committedUpgrade returns the upgrade in force, or nil. An election may undo one that is not
// committed.
func (x *replacementSearch) committedUpgrade() *tables.CodeUpgrade {
	u, found, err := tables.Upgrading.Get(x.tx)
	since, _ := x.tx.Map(tables.CodeUpgradeTable).Version(tables.Z8)
	if err != nil || !found || since > x.Committed {
		return nil
	}
	return &u
}

// Reasons for the steps of an upgrade, as the log has them.
const (
	stepBegun    = "an upgrade is under way"
	stepTrial    = "all seats run the new code: the old code stays listed during the trial"
	stepWentBack = "a node runs the old code again: the trial begins anew when it has moved"
	stepComplete = "the upgrade is complete: the old code may no longer join"
	stepOutgrown = stepComplete + ", because it lacks a feature that members may use"
	stepForget   = "the record of the last upgrade's trial is removed"
)

// advanceUpgrade writes the next step of the upgrade in force, and names it; "" if none is due.
// The steps are: note what the old code supports, begin the trial, and drop the old code.
func (s *Observation) advanceUpgrade(tx *kv.Tx) (step string, err error) {
	x := &replacementSearch{Observation: s, tx: tx, rows: map[string]tables.NodeInfo{}}
	u, trial := tables.ReadUpgrade(tx)
	if u == nil && tables.Bytes(tables.Trial).Has(tx, string(tables.Z8)) &&
		x.requireOpenService() == "" {
		tx.Map(tables.UpgradeTrialTable).Delete(tables.Z8) // the drop must write nothing else
		return stepForget, nil
	}
	if x.committedUpgrade() == nil || x.requireOpenService() != "" {
		return "", nil
	}
	if err := x.loadNodes(); err != nil {
		return "", err
	}
	if trial == nil {
		since, _ := tx.Map(tables.CodeUpgradeTable).Version(tables.Z8)
		return stepBegun, tables.Trial.Put(tx,
			tables.UpgradeTrial{Upgrade: since, Features: x.oldFeatures(u)})
	}
	left, err := u.SeatsLeft(tx)
	isTrusted := func(id string) bool { return x.rows[id].Status == tables.NodeTrusted }
	if trial.Ends != 0 && slices.ContainsFunc(left, isTrusted) { // a vacant seat may be a new one's
		trial.Ends = 0
		return stepWentBack, tables.Trial.Put(tx, *trial)
	}
	if err != nil || len(left) > 0 || !u.IsListed(tx) || !x.allRowsCommitted() {
		return "", err
	}
	if step, err = x.judgeTrial(u, trial); step == stepComplete || step == stepOutgrown {
		u.EachRemoval(tx, func(table, key string) { tx.Map(table).Delete([]byte(key)) })
	}
	return step, err
}

// judgeTrial begins the trial, or says that it is over. All seats have moved.
func (x *replacementSearch) judgeTrial(u *tables.CodeUpgrade,
	trial *tables.UpgradeTrial) (step string, err error) {
	switch {
	// If all nodes went back, only the list of code would keep the old program from the feature.
	case features.Support{Features: trial.Features}.IsOutgrown(x.tx):
		return stepOutgrown, nil
	case !x.allNodesWork():
		return "", nil
	case u.Days() == 0 || !u.ListsOldCode(x.tx):
		return stepComplete, nil
	}
	now, err := x.AgreedNow()
	switch {
	case err != nil:
		return "", err
	case trial.Ends == 0:
		trial.Ends = now.Add(time.Duration(u.Days()) * 24 * time.Hour).Unix()
		return stepTrial, tables.Trial.Put(x.tx, *trial)
	case now.Unix() >= trial.Ends:
		return stepComplete, nil
	}
	return "", nil
}

// allNodesWork reports whether each trusted node runs and has the ledger. The seat of a new node
// that fails needs the old code.
func (x *replacementSearch) allNodesWork() bool {
	return !slices.ContainsFunc(x.ids, func(id string) bool {
		since, _ := x.tx.Map(tables.NodesInfo).Version([]byte(id))
		return x.rows[id].Status == tables.NodeTrusted && (!x.isAlive(id) || x.Acked[id] < since)
	})
}

// oldFeatures returns the features that all old code has, and those that are in use, since the old
// code ran with them. The code of an upgrade that this one has replaced is old too.
func (x *replacementSearch) oldFeatures(u *tables.CodeUpgrade) []string {
	var lists [][]string
	if earlier, found, err := tables.Trial.Get(x.tx); err == nil && found {
		lists = append(lists, earlier.Features)
	}
	for _, id := range x.ids {
		if row := x.rows[id]; row.Status != tables.NodePending && u.IsOld(&row) {
			lists = append(lists, features.OfNode(&row).Features)
		}
	}
	for _, seat := range tables.ReadVacantSeats(x.tx) {
		if seat.Node != nil && u.IsOld(seat.Node) {
			lists = append(lists, features.OfNode(seat.Node).Features)
		}
	}
	if len(lists) == 0 { // a recovery has removed the rows
		lists = append(lists, features.OfOldestPeer().Features)
	}
	names := slices.DeleteFunc(slices.Clone(lists[0]), func(name string) bool {
		return slices.ContainsFunc(lists,
			func(l []string) bool { return !slices.Contains(l, name) })
	})
	return slices.Compact(slices.Sorted(slices.Values(append(names, features.Used(x.tx)...))))
}

// advanceUpgrade submits the next step of the upgrade, if one is due.
func (k *Replacer) advanceUpgrade() error {
	s := k.Observe()
	s.Committed = k.Ledger.Committed().Seqno
	tx := k.Ledger.Begin()
	step, err := s.advanceUpgrade(tx)
	if err = cmp.Or(err, tx.Err()); err != nil || step == "" {
		tx.Release()
		return err
	}
	id, err := k.Submit(tx)
	if err == nil {
		k.Log.Info(step, "tx", id.String())
	}
	return err
}
