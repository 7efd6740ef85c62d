package membership

import (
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

// completedUpgrade returns the upgrade in force if all seats have moved, or nil. Each new node must
// run and have the ledger, since the seat of one that fails needs the old code.
func (s *Observation) completedUpgrade(tx *kv.Tx) *tables.CodeUpgrade {
	x := &replacementSearch{Observation: s, tx: tx, rows: map[string]tables.NodeInfo{}}
	u := x.committedUpgrade()
	if u == nil || !u.IsListed(tx) || x.requireOpenService() != "" {
		return nil
	}
	left, err := u.SeatsLeft(tx)
	if err == nil {
		err = x.loadNodes()
	}
	if err != nil || len(left) > 0 || !x.allRowsCommitted() {
		return nil
	}
	for _, id := range x.ids {
		since, _ := tx.Map(tables.NodesInfo).Version([]byte(id))
		if x.rows[id].Status == tables.NodeTrusted && (!x.isAlive(id) || s.Acked[id] < since) {
			return nil
		}
	}
	return u
}

// finishUpgrade drops the old code once the last seat has moved.
func (k *Replacer) finishUpgrade() error {
	s := k.Observe()
	s.Committed = k.Ledger.Committed().Seqno
	tx := k.Ledger.Begin()
	u := s.completedUpgrade(tx)
	if err := tx.Err(); err != nil || u == nil {
		tx.Release()
		return err
	}
	u.EachRemoval(tx, func(table, key string) { tx.Map(table).Delete([]byte(key)) })
	id, err := k.Submit(tx)
	if err == nil {
		k.Log.Info("the upgrade is complete: the old code may no longer join", "tx", id.String())
	}
	return err
}
