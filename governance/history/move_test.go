package history_test

import (
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

var movingOperator = strings.Repeat("9", 64)

// newMoveFixture lets a node move from the host old to new, and has one that waits at a host.
func newMoveFixture(t *testing.T, host, data string) (*world, *replacementChange) {
	w, c := newReplacementFixture(t, twoUses)
	c.use.Replaces, c.use.NodeID, c.use.Moved = strings.Repeat("1", 64), strings.Repeat("2", 64), true
	ask := func(id, host, data string) {
		c.setAddress(host + ":2")
		c.in.Status, c.in.LedgerSecretSeqno, c.in.Operator = tables.NodePending, nil, movingOperator
		c.in.RPCInterfaces = map[string]jsondoc.Opaque{"a": []byte(`{"bind_address":"` + host + `:1"}`)}
		c.in.NodeData = []byte(data)
		w.commit(func(tx *kv.Tx) error { return tables.Nodes.Put(tx, id, c.in) })
	}
	ask(c.use.Replaces, "old", "1")
	w.decide(`{"actions":[{"name":"transition_node_to_trusted","args":{"node_id":"` + c.use.Replaces +
		`","valid_from":"20260101000000Z"}},{"name":"move_node","args":{"operator":"` +
		movingOperator + `","from":"old:1","address":"new:1","peer_address":"new:2"}}]}`)
	ask(c.use.NodeID, host, data)
	tx := w.store.Begin()
	defer tx.Release()
	out, _, err := tables.Nodes.Get(tx, c.use.Replaces)
	fixture.Check(t, err)
	c.out, c.also = out, endMove
	c.in.Status, c.out.Status = tables.NodeTrusted, tables.NodeRetired
	return w, c
}

func endMove(tx *kv.Tx) error {
	tables.Moves.Delete(tx, movingOperator)
	return nil
}

func TestAMoveIsAuditedAgainstItsVote(t *testing.T) {
	w, c := newMoveFixture(t, "new", "1")
	w.commit(c.write)
	w.checkNoDiscrepancies()

	w, c = newMoveFixture(t, "third", "1")
	w.commit(c.write)
	w.checkReplacementReported("no such move")

	w, c = newMoveFixture(t, "new", "1")
	w.decide(`{"actions":[{"name":"cancel_node_move","args":{"operator":"` + movingOperator + `"}}]}`)
	w.commit(c.write)
	w.checkReplacementReported("no such move")

	w, c = newMoveFixture(t, "new", "2")
	w.commit(c.write)
	w.checkReplacementReported("does not cover its node_data")

	w, c = newMoveFixture(t, "new", "1")
	c.also = nil
	w.commit(c.write)
	w.checkReplacementReported("does not end exactly that move")

	w, _ = newMoveFixture(t, "new", "1")
	w.commit(endMove)
	w.checkLastHasDiscrepancy(tables.MovesTable + " changes")
}
