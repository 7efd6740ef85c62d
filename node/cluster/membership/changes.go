package membership

import (
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
)

// Change is the change of one node's row by a transaction.
type Change struct {
	NodeID string
	RaftID uint64
	Status tables.NodeStatus // "" for a row that was removed
}

// Voter reports whether the node votes from this change on.
func (c Change) Voter() bool { return c.Status == tables.NodeTrusted }

// Changes returns the changes of nodes.info in a write set. It is called for every transaction, and
// only compares the names of the maps unless this table is among them. It ignores rows that cannot
// be read, and keys that are not node ids: nonsense from a constitution must not change who votes.
func Changes(ws ledger.WriteSet) []Change {
	m, ok := ws.Map(tables.NodesInfo)
	if !ok {
		return nil
	}
	list := make([]Change, 0, len(m.Writes)+len(m.Removes))
	add := func(key []byte, status tables.NodeStatus) {
		if id, ok := RaftID(string(key)); ok {
			list = append(list, Change{NodeID: string(key), RaftID: id, Status: status})
		}
	}
	for _, w := range m.Writes {
		var row struct {
			Status tables.NodeStatus `json:"status"`
		}
		if jsondoc.Unmarshal(w.Value, &row) == nil && row.Status != "" {
			add(w.Key, row.Status)
		}
	}
	for _, key := range m.Removes {
		add(key, "")
	}
	return list
}
