package history

import (
	"cmp"

	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
)

// readReservedSwap reads the first node of an admitted organisation. No node had its seat, so it
// is compared with itself.
func (x *entryCheck) readReservedSwap(s *nodeSwap, rows []rowChange) string {
	if len(rows) != 1 ||
		!x.hasNodeTransition(rows, s.use.NodeID, tables.NodePending, tables.NodeTrusted, &s.in) {
		return "that is not the one node that changes"
	}
	if s.use.Replaces != s.in.Operator {
		return "that is not the seat of its operator"
	}
	s.out = s.in
	return tables.ReservedSeatRefusal(x.tx, &s.in)
}

func (x *entryCheck) describeReservedSeat(r *rowChange) {
	x.addEffect("a seat is %s for operator %s",
		ifElse(r.after == nil, "no longer reserved", "reserved"), shortID(r.key))
}

// describeFormerMember says who left, when and why, and whose keys a proposal may bring back.
func (x *entryCheck) describeFormerMember(r *rowChange) {
	var before, now organisation.Former
	if r.after == nil {
		x.addEffect("former member %s is forgotten, and its keys are no longer revoked", shortID(r.key))
		return
	}
	if !x.decodeRow(tables.FormerMembersTable, r.key, r.after, &now) {
		return
	}
	_ = jsondoc.Unmarshal(r.before, &before) // absent, or reported when it was written
	now.MemberID = r.key
	who := formatPerson(now.Label(), r.key)
	if now.AllowedBy != "" && now.AllowedBy != before.AllowedBy {
		x.addEffect("former member %s, %s: this proposal may bring its keys back", who, now.Event())
	} else {
		x.addEffect("former member %s, %s: its keys are revoked", who, now.Event())
	}
}

// describeMemberData describes the record of an organisation in words, and other data as JSON.
func (x *entryCheck) describeMemberData(id string, data jsondoc.Opaque) {
	if o := organisation.FromMember(id, data); o.Recorded {
		x.addEffect("member %s: organisation %s, operator %s", x.memberName(id), o.Name,
			cmp.Or(shortID(o.OperatorID), "none"))
		data = organisation.OtherData(data)
		if data == nil {
			return
		}
	}
	x.addEffect("member %s: data %s", x.memberName(id), data)
}
