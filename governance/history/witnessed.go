package history

import (
	"cmp"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/witness"
)

// witnessed checks the roots that members record. They are many, so a good one is only counted.
func (x *entry) witnessed() {
	for _, r := range x.rows(tables.MemberRootsTable) {
		var row tables.MemberRoot
		switch {
		case r.now == nil && tables.MemberCerts.Has(x.tx, r.key):
			x.wrong("the root of member %s is removed, but the member is not", short(r.key))
		case r.now != nil && x.decode(tables.MemberRootsTable, r.key, r.now, &row):
			x.r.summary.Roots++
			if req := x.signed(r.key, row.Message); req != nil {
				x.memberRoot(r.key, req, row.Seqno)
			}
		}
	}
}

func (x *entry) memberRoot(member string, req *cose.Request, seqno ledger.Seqno) {
	said, id, err := witness.ParseStatement(req.Payload)
	next, ruled, _ := tables.NextRoot(x.tx, member) // a bad row was reported when it was written
	var why string
	switch status := x.memberInfo(member).Status; {
	case err != nil || req.Type != cose.TypeRoot || id.Seqno != seqno:
		why = "the member signed something else"
	case status != tables.MemberActive:
		why = "the member is " + cmp.Or(string(status), "unknown")
	case !ruled || seqno < next:
		why = "no rule allows it now"
	case !x.r.roots.may(seqno, said.Root):
		why = "this ledger never had it"
	default:
		return
	}
	x.wrong("a root of member %s is recorded, but %s", short(member), why)
}

// may reports whether a root may be the one over the entries before a seqno. It cannot tell for one
// that is older than all remembered ones.
func (r *roots) may(seqno ledger.Seqno, root string) bool {
	r.trim()
	at := r.oldest
	if seqno < at.Size() || seqno > r.size() {
		return seqno < at.Size()
	}
	for _, leaf := range r.leaves[:seqno-at.Size()] {
		at.Append(leaf)
	}
	return at.Root().Hex() == root
}
