package cosigning

import (
	"encoding/binary"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cosign"
	"concordat/ledger/kv"
	"concordat/ledger/receipt"
)

// RegisterHooks updates the register with every commit. onStatement is called for each statement.
func (c *Collector) RegisterHooks(state *kv.Store, onStatement func(ledger.Seqno)) {
	state.OnCommit(tables.NodesInfo, func(_ ledger.TxID, w ledger.MapWrites) {
		c.onNodesCommitted(w)
	})
	state.OnCommit(tables.SignaturesTable, func(_ ledger.TxID, w ledger.MapWrites) {
		c.onSignatureCommitted(w)
	})
	state.OnCommit(cosign.Table, func(id ledger.TxID, w ledger.MapWrites) {
		c.onStatementCommitted(w)
		onStatement(id.Seqno)
	})
}

// OnSnapshotLoaded fills the register from a state that came from a snapshot, for which no hooks
// ran.
func (c *Collector) OnSnapshotLoaded(tx *kv.Tx) {
	tables.Bytes{Name: tables.NodesInfo}.Each(tx, func(id string, value []byte) bool {
		c.registerNode(id, value)
		return true
	})
	if row, ok := tx.Map(cosign.Table).Get(tables.Z8); ok {
		c.onStatementCommitted(ledger.MapWrites{Writes: []ledger.Write{{Value: row}}})
	}
}

func (c *Collector) onNodesCommitted(w ledger.MapWrites) {
	for _, row := range w.Writes {
		c.registerNode(string(row.Key), row.Value)
	}
	for _, id := range w.Removes {
		c.cfg.Register.SetNodeTrusted(string(id), false)
	}
}

func (c *Collector) registerNode(id string, value []byte) {
	var row tables.NodeInfo
	err := jsondoc.Unmarshal(value, &row)
	c.cfg.Register.SetNodeTrusted(id, err == nil && row.Status == tables.NodeTrusted)
}

func (c *Collector) onSignatureCommitted(w ledger.MapWrites) {
	for _, row := range w.Writes {
		if s, err := receipt.ParseNodeSignature(row.Value); err == nil {
			c.cfg.Register.ObserveSignature(cosign.Root{ID: s.TxID, Root: s.Root})
		}
	}
	c.Wake()
}

func (c *Collector) onStatementCommitted(w ledger.MapWrites) {
	for _, row := range w.Writes {
		if s, err := cosign.Parse(row.Value); err == nil {
			c.cfg.Register.ObserveStatement(&s.Statement)
		}
	}
}

// Anchors returns what verifiers keep, as the ledger has it. It is nil before the first statement.
func Anchors(tx *kv.Tx) (*cosign.Anchors, error) {
	a := &cosign.Anchors{}
	var failed error
	tables.Bytes{Name: cosign.HandoverTable}.Each(tx, func(key string, row []byte) bool {
		s, err := cosign.Parse(row)
		if err == nil && key != string(binary.BigEndian.AppendUint64(nil, s.First().Seqno)) {
			err = cosign.ErrMalformed
		}
		if err != nil {
			failed = err
			return false
		}
		a.Handovers = append(a.Handovers, s)
		return true
	})
	if failed != nil || len(a.Handovers) == 0 {
		return nil, failed
	}
	text, ok, err := keyRow.Get(tx)
	if err == nil && ok {
		a.MLDSA, err = cosign.ParseMLDSAKey([]byte(text))
	}
	return a, err
}
