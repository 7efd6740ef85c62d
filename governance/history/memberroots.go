package history

import (
	"cmp"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/witness"
)

// checkMemberRoots checks the roots that members record. They are many, so a valid one is only
// counted.
func (x *entryCheck) checkMemberRoots() {
	for _, r := range x.changedRows(tables.MemberRootsTable) {
		var row tables.MemberRoot
		switch {
		case r.after == nil && tables.MemberCerts.Has(x.tx, r.key):
			x.addDiscrepancy("the root of member %s is removed, but the member is not",
				shortID(r.key))
		case r.after != nil && x.decodeRow(tables.MemberRootsTable, r.key, r.after, &row):
			x.r.summary.Roots++
			if req := x.verifyEnvelope(r.key, row.Message); req != nil {
				x.checkMemberRoot(r.key, req, row.Seqno)
			}
		}
	}
}

func (x *entryCheck) checkMemberRoot(member string, req *cose.Request, seqno ledger.Seqno) {
	statement, id, err := witness.ParseStatement(req.Payload)
	next, hasRule, _ := tables.NextRoot(x.tx, member) // a bad row was reported when it was written
	var why string
	switch status := x.memberInfo(member).Status; {
	case err != nil || req.Type != cose.TypeRoot || id.Seqno != seqno:
		why = "the member signed something else"
	case status != tables.MemberActive:
		why = "the member is " + cmp.Or(string(status), "unknown")
	case !hasRule || seqno < next:
		why = "no rule allows it now"
	case !x.r.roots.mayHaveRoot(seqno, statement.Root):
		why = "this ledger never had it"
	default:
		return
	}
	x.addDiscrepancy("a root of member %s is recorded, but %s", shortID(member), why)
}

// mayHaveRoot reports whether a root may be the one over the entries before a seqno. It cannot tell
// for one that is older than all retained ones.
func (r *rootHistory) mayHaveRoot(seqno ledger.Seqno, root string) bool {
	r.trimLeaves()
	at := r.oldest
	if seqno < at.Size() || seqno > r.size() {
		return seqno < at.Size()
	}
	for _, leaf := range r.leaves[:seqno-at.Size()] {
		at.Append(leaf)
	}
	return at.Root().Hex() == root
}
