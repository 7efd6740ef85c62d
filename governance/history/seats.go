package history

import (
	"bytes"
	"maps"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
)

// Without a vote, seats change in three ways: a recovery inherits or removes them, a node takes one
// before the service opens, or the rule for dead nodes fills one. The audit repeats that step on
// the state before the entry, and compares the rows.

// seatTaking is a node that an entry rightly trusts for a seat, and the holder that it retires.
type seatTaking struct{ node, retired string }

// checkSeats describes and checks what an entry does to seats.
func (x *entryCheck) checkSeats() (taken seatTaking) {
	x.describeTable(tables.VacantSeatsTable, (*entryCheck).describeVacantSeat)
	x.describeTable(tables.ReservedSeatsTable, (*entryCheck).describeReservedSeat)
	x.describeTable(tables.SeatingTable, (*entryCheck).describeSeating)
	if x.id.Seqno == 1 {
		return taken
	}
	expected := x.r.state.store.Begin()
	defer expected.Release()
	if x.event.Kind == Recovery {
		if x.repeatInheritance(expected) {
			x.compareSeats(expected, "a recovery leaves other seats than those of the service before: see row %s of %s")
		}
		return taken
	}
	x.checkSeatQuorum()
	switch {
	case x.accepted:
		if len(x.changedRows(tables.SeatingTable)) > 0 {
			x.addDiscrepancy("%s changes, which no proposal can do", tables.SeatingTable)
		}
		return taken
	case tables.JoinsBySeat(x.tx):
		taken = x.repeatSeatTaking(expected)
	default:
		var use tables.Replacement // checkReplacement checks the use
		if b, ok := x.writtenRow(tables.ReplacementTable, ledger.SingleKey); ok &&
			jsondoc.Unmarshal(b, &use) == nil && use.Cause == tables.CauseVacant {
			tables.VacantSeats.Delete(expected, use.Replaces)
		} else if use.Cause == tables.CauseReserved {
			tables.ReservedSeats.Delete(expected, use.Replaces)
		}
	}
	x.compareSeats(expected,
		"no proposal is accepted, and row %s of %s does not follow from a node that takes its seat")
	return taken
}

// compareSeats reports each row about seats that the entry leaves otherwise than expected.
func (x *entryCheck) compareSeats(expected *kv.Tx, format string) {
	for _, table := range []string{
		tables.VacantSeatsTable, tables.ReservedSeatsTable, tables.SeatingTable,
	} {
		touched := map[string]bool{}
		for _, ws := range []ledger.WriteSet{x.ws, expected.WriteSet()} {
			m, _ := ws.Map(table)
			for _, w := range m.Writes {
				touched[string(w.Key)] = true
			}
			for _, key := range m.Removes {
				touched[string(key)] = true
			}
		}
		for _, key := range slices.Sorted(maps.Keys(touched)) {
			want, wanted := expected.Map(table).Get([]byte(key))
			if got, ok := x.rowAfter(table, key); ok != wanted || !bytes.Equal(got, want) {
				x.addDiscrepancy(format, ifElse(key == ledger.SingleKey, "0", shortID(key)), table)
			}
		}
	}
}

// newlyTrusted returns the first node that the entry trusts, and that was unknown or pending.
func (x *entryCheck) newlyTrusted() (id string, row tables.NodeInfo) {
	for _, r := range x.changedRows(tables.NodesInfo) {
		var before, now tables.NodeInfo
		// absent, or reported when it was written
		_, _ = jsondoc.Unmarshal(r.before, &before), jsondoc.Unmarshal(r.after, &now)
		if now.Status == tables.NodeTrusted &&
			(r.before == nil || before.Status == tables.NodePending) {
			return r.key, now
		}
	}
	return "", row
}

// repeatInheritance writes what a recovery must do to seats, and reports whether it could.
func (x *entryCheck) repeatInheritance(expected *kv.Tx) bool {
	if _, inherits := x.writtenRow(tables.SeatingTable, ledger.SingleKey); !inherits {
		tables.ClearSeats(expected)
		return true
	}
	for _, table := range voteOrRecoveryTables {
		x.checkUnchanged(table)
	}
	id, row := x.newlyTrusted()
	seats, err := tables.InheritedSeats(expected)
	if err == nil {
		err = seats.Begin(expected, id, &row)
	}
	if err != nil {
		x.addDiscrepancy("node %s begins a recovery that inherits seats, but %v", shortID(id), err)
	}
	return err == nil
}

// repeatSeatTaking writes what the entry must do to seats for the node that it trusts. Whether a
// holder had really stopped cannot be proven from a ledger.
func (x *entryCheck) repeatSeatTaking(expected *kv.Tx) seatTaking {
	id, row := x.newlyTrusted()
	if id == "" {
		return seatTaking{}
	}
	claim, err := tables.ClaimSeat(expected, &row)
	if err == nil && claim.Refusal == "" {
		err = claim.Take(expected, id)
	}
	switch {
	case err != nil:
		claim.Refusal = err.Error()
	case claim.Refusal != "":
	case !claim.Held:
		return seatTaking{node: id}
	case x.hasNodeTransition(x.changedRows(tables.NodesInfo), claim.ID, tables.NodeTrusted,
		tables.NodeRetired, new(tables.NodeInfo)):
		return seatTaking{id, claim.ID}
	default:
		claim.Refusal = "the node that holds its seat is not retired"
	}
	x.addDiscrepancy("node %s is trusted without a seat: %s", shortID(id), claim.Refusal)
	return seatTaking{}
}

// checkSeatQuorum: a service that inherited seats begins to open only with a quorum of them.
func (x *entryCheck) checkSeatQuorum() {
	if len(x.changedRows(tables.ServiceInfoTable)) == 0 ||
		x.statusBefore() != tables.ServiceRecovering ||
		x.serviceInfo(x.rowAfter).Status == tables.ServiceRecovering {
		return
	}
	// rows that cannot be read were reported when they were written
	if c, inherited, _ := tables.CountSeats(x.tx); inherited && !c.HasQuorum() {
		x.addDiscrepancy("the service opens without a quorum of seats: nodes hold %d of %d, and %d of %d voting ones",
			c.Taken, c.Seats, c.TakenVoting, c.Voting)
	}
}

func (x *entryCheck) describeVacantSeat(r *rowChange) {
	var seat tables.VacantSeat
	switch {
	case r.after == nil:
		x.addEffect("seat %s is vacant no more", shortID(r.key))
	case !x.decodeRow(tables.VacantSeatsTable, r.key, r.after, &seat):
	case seat.Node == nil:
		x.addEffect("seat %s is vacant: a founder's, of operator %s", shortID(r.key),
			shortID(seat.Operator))
	default:
		x.addEffect("seat %s is vacant: the one at %.100s, of %s", shortID(r.key), seat.Address(),
			ifElse(seat.Operator == "", "no operator", "operator "+shortID(seat.Operator)))
	}
}

func (x *entryCheck) describeSeating(r *rowChange) {
	var before, now tables.SeatingRecord
	if r.after == nil {
		x.addEffect("the service inherits no seats")
		return
	}
	if !x.decodeRow(tables.SeatingTable, r.key, r.after, &now) {
		return
	}
	_ = jsondoc.Unmarshal(r.before, &before) // absent, or reported when it was written
	for _, id := range slices.Sorted(maps.Keys(now.Holders)) {
		if _, held := before.Holders[id]; !held {
			x.addEffect("node %s takes a seat: %d of %d are taken", shortID(id), len(now.Holders),
				now.Seats)
		}
	}
}
