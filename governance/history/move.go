package history

import (
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
)

// checkMovesUnchanged: without a vote, a move can only end, and only by a replacement.
func (x *entryCheck) checkMovesUnchanged() {
	for _, r := range x.changedRows(tables.MovesTable) {
		var use tables.Replacement
		text, _ := x.writtenRow(tables.ReplacementTable, ledger.SingleKey)
		if r.after != nil || jsondoc.Unmarshal(text, &use) != nil || !use.Moved {
			x.checkUnchanged(tables.MovesTable)
			return
		}
	}
}

// moveViolation: the node is where members let its seat go, and the entry uses that vote up.
func (x *entryCheck) moveViolation(s *nodeSwap) string {
	m := tables.FindMove(x.tx, &s.in)
	if m == nil || m.Seat != s.use.Replaces || m.Vacant != (s.use.Cause == tables.CauseVacant) {
		return "members voted for no such move"
	}
	if fields := m.Differences(&s.in); fields != "" {
		return "the move does not cover its " + fields
	}
	rows := x.changedRows(tables.MovesTable)
	if len(rows) != 1 || rows[0].key != m.Operator || rows[0].after != nil {
		return "the entry does not end exactly that move"
	}
	return ""
}

func (x *entryCheck) describeMove(r *rowChange) {
	var m tables.Move
	if r.after == nil {
		x.addEffect("the move of operator %s ends", shortID(r.key))
	} else if x.decodeRow(tables.MovesTable, r.key, r.after, &m) {
		x.addEffect("operator %s may move its node from %s to %s, and %s for other nodes",
			shortID(r.key), m.From, m.Address, m.PeerAddress)
	}
}
