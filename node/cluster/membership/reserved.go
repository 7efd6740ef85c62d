package membership

import "concordat/governance/tables"

// hasReservedSeat reports whether members admitted a node's operator, whose seat is not taken yet.
func (x *replacementSearch) hasReservedSeat(in string) bool {
	return tables.ReservedSeats.Has(x.tx, x.rows[in].Operator)
}

// reservedSeatRefusal says why a node does not get its operator's reserved seat, "" if it does.
func (x *replacementSearch) reservedSeatRefusal(in string) string {
	row := x.rows[in]
	if why := tables.ReservedSeatRefusal(x.tx, &row); why != "" {
		return why
	}
	return x.ruleRefusal(in)
}

// fillReservedSeat returns the change that gives a node its reserved seat, or nil.
func (x *replacementSearch) fillReservedSeat() *seatChange {
	for _, in := range x.ids {
		if x.isCandidate(in) && x.reservedSeatRefusal(in) == "" {
			c := x.newSeatChange(x.rows[in].Operator, in)
			c.Cause = tables.CauseReserved
			return c
		}
	}
	return nil
}
