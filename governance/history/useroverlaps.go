package history

import (
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
)

// checkUserOverlaps: without a vote, the former certificate of a user can only end.
func (x *entryCheck) checkUserOverlaps() {
	for _, r := range x.changedRows(tables.UsersOverlaps) {
		if r.after != nil {
			x.addDiscrepancy("%s changes, but no proposal is accepted", tables.UsersOverlaps)
		}
	}
}

// describeUserOverlap describes a change of a row of tables.UsersOverlaps.
func (x *entryCheck) describeUserOverlap(r *rowChange) {
	var row tables.UserOverlap
	if r.after == nil {
		_ = jsondoc.Unmarshal(r.before, &row) // reported when it was written
		x.addEffect("the former certificate %s of account %s ends", shortID(row.ID), shortID(r.key))
	} else if x.decodeRow(tables.UsersOverlaps, r.key, r.after, &row) {
		x.addEffect("the former certificate %s of account %s lasts until its successor is used, or %s",
			shortID(row.ID), shortID(r.key), row.Until)
	}
}
