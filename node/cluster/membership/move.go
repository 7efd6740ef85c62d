package membership

import (
	"slices"

	"concordat/governance/tables"
)

// completeMove returns the change that takes a seat to the address that members voted for, or nil.
func (x *replacementSearch) completeMove(dead []string) *seatChange {
	for _, in := range x.ids {
		m := x.moveOf(in)
		if m == nil || x.moveRefusal(m, dead, in) != "" {
			continue
		}
		c := x.newSeatChange(m.Seat, in)
		c.Moved = true
		if m.Vacant {
			c.Cause = tables.CauseVacant
		}
		return c
	}
	return nil
}

// moveOf returns the move that a node waits for, or nil.
func (x *replacementSearch) moveOf(in string) *tables.OpenMove {
	if !x.isCandidate(in) {
		return nil
	}
	row := x.rows[in]
	return tables.FindMove(x.tx, &row)
}

// moveRefusal says why a node does not get the seat of its move, "" if it does. Each move has a
// vote of its own, so it waits for no backoff.
func (x *replacementSearch) moveRefusal(m *tables.OpenMove, dead []string, in string) string {
	row := x.rows[in]
	switch vacant, fields := x.vacantSeatAt(in), m.Differences(&row); {
	case !m.Vacant && !slices.Contains(dead, m.Seat):
		return "the node at its old address still has the seat: stop that one"
	case vacant != "" && vacant != m.Seat:
		return "another seat has its new address: move it to a free one"
	case fields != "":
		return "it differs from the node at its old address in " + fields +
			": configure it like that node, or let members trust it"
	case !x.namesOperator(&row):
		return "the rule does not name its operator: members have to trust it themselves"
	case !x.runsTrustedCode(in):
		return reasonOtherCode
	}
	return ""
}
