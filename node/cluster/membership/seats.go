package membership

import (
	"slices"

	"concordat/governance/tables"
)

// isStranger reports whether the ledger of a recovery names its operators, and not that of a node.
// A recovery without seats would otherwise give the secrets to an expelled operator.
func (c *joinAttempt) isStranger(row *tables.NodeInfo) bool {
	if c.service.Status != tables.ServiceRecovering {
		return false
	}
	rule, _, _ := tables.ReplacingNodes.Get(c.tx) // a bad row names nobody
	if len(rule.Operators) == 0 || slices.Contains(rule.Operators, row.Operator) {
		return false
	}
	hasRecords := false
	for _, o := range tables.ReadOrganisations(c.tx) {
		if o.OperatorID != "" && o.OperatorID == row.Operator {
			return false
		}
		hasRecords = hasRecords || o.Recorded
	}
	return hasRecords
}

// lacksSeat reports whether the service gives seats, and has none for a node. Where it gives none,
// only a stranger lacks one.
func (c *joinAttempt) lacksSeat(row *tables.NodeInfo) bool {
	if !tables.JoinsBySeat(c.tx) {
		return c.isStranger(row)
	}
	claim, err := tables.ClaimSeat(c.tx, row)
	return err != nil || claim.Refusal != ""
}

// takeSeat gives its seat to a node that lacks none, if the service gives seats. checkUnique has
// found that no holder of that seat runs. In a new service without seats, the node takes the place
// of its former process.
func (c *joinAttempt) takeSeat(row *tables.NodeInfo) error {
	if !tables.JoinsBySeat(c.tx) {
		if c.service.Status != tables.ServiceOpening {
			return nil
		}
		return tables.RetireFormerProcess(c.tx, row, c.runs)
	}
	claim, err := tables.ClaimSeat(c.tx, row)
	if err != nil {
		return err
	}
	return claim.Take(c.tx, c.id)
}

// recordMissingSeats notes why nodes wait in a service that gives seats.
func (x *replacementSearch) recordMissingSeats() error {
	if err := x.loadNodes(); err != nil {
		return err
	}
	x.recordReasons(func(id string) string {
		row := x.rows[id]
		claim, err := tables.ClaimSeat(x.tx, &row)
		if err != nil {
			return err.Error()
		}
		return claim.Refusal
	})
	return nil
}

// vacantSeatAt returns the vacant seat at a node's address, "" if there is none. Such a node takes
// no other seat, or the node that belongs there would find none.
func (x *replacementSearch) vacantSeatAt(in string) string {
	row := x.rows[in]
	return x.vacant.At(row.Address())
}

// vacantSeatRefusal says why a node does not get the vacant seat at its address, "" if it does.
func (x *replacementSearch) vacantSeatRefusal(in string) string {
	row := x.rows[in]
	if _, why := x.vacant.Find(&row); why != "" {
		return why
	}
	return x.ruleRefusal(in)
}

// ruleRefusal says why the rule is not for a node's operator or code, "" if it is.
func (x *replacementSearch) ruleRefusal(in string) string {
	row := x.rows[in]
	switch {
	case !x.namesOperator(&row):
		return "the rule does not name its operator: members have to trust it themselves"
	case !x.runsTrustedCode(in):
		return reasonOtherCode
	}
	return ""
}

// fillVacantSeat returns the change that gives a node its vacant or reserved seat, or nil. No node
// loses its vote by that, so it waits for no silence and no backoff.
func (x *replacementSearch) fillVacantSeat() *seatChange {
	for _, in := range x.ids {
		seat := x.vacantSeatAt(in)
		if seat != "" && x.isCandidate(in) && x.vacantSeatRefusal(in) == "" {
			c := x.newSeatChange(seat, in)
			c.Cause = tables.CauseVacant
			return c
		}
	}
	return x.fillReservedSeat()
}
