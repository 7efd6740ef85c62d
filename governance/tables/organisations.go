package tables

import (
	"slices"

	"concordat/governance/organisation"
	"concordat/ledger/kv"
)

// ReservedSeatsTable is Concordat's own. Its keys are the operators of admitted organisations whose
// first node has not come yet. Unlike a vacant seat, such a seat has no address and no disk. So it
// counts for no quorum, and a recovery leaves it as it is.
const ReservedSeatsTable = "public:ccf.gov.nodes.reserved_seats"

// ReservedSeats is the handle of ReservedSeatsTable.
var ReservedSeats = Bytes{ReservedSeatsTable}

// FormerMembersTable and ThresholdBehindTable are Concordat's own, and only the constitution writes
// them. The first has a row for each member who left. The second has the recovery threshold
// while that is to be more than half of the members, and too few are active to raise it.
const (
	FormerMembersTable   = "public:ccf.gov.members.former"
	ThresholdBehindTable = "public:ccf.gov.service.threshold_behind"
)

// FormerMembers is the handle of FormerMembersTable.
var FormerMembers = Rows[organisation.Former]{FormerMembersTable}

// ReadFormer returns the members who left, without those whom members have let in again.
func ReadFormer(tx *kv.Tx) (list organisation.FormerList) {
	FormerMembers.EachReadable(tx, func(id string, f organisation.Former) {
		if f.MemberID = id; !MemberCerts.Has(tx, id) {
			list = append(list, f)
		}
	})
	list.Sort()
	return list
}

// ReadOrganisations returns an organisation for each member whose row can be read.
func ReadOrganisations(tx *kv.Tx) (list organisation.List) {
	Members.EachReadable(tx, func(id string, m MemberInfo) {
		o := organisation.FromMember(id, m.MemberData)
		o.Active = m.Status == MemberActive
		o.RecoveryKey, _ = MemberKeys.PEM(tx, id)
		list = append(list, o)
	})
	Nodes.EachReadable(tx, func(id string, n NodeInfo) {
		list.AddNode(n.Operator, organisation.Node{ID: id, Status: string(n.Status)})
	})
	list.Reserve(ReservedSeats.Keys(tx))
	return list
}

// ReservedSeatRefusal says why a node may not take a reserved seat, "" if it may. An operator gets
// no second seat this way, and no address that belongs to another seat.
func ReservedSeatRefusal(tx *kv.Tx, n *NodeInfo) (why string) {
	if n.Operator == "" || !ReservedSeats.Has(tx, n.Operator) {
		return "no seat is reserved for its operator"
	}
	if ReadOrganisations(tx).ByOperator(n.Operator) == nil {
		return "its operator no longer belongs to a member"
	}
	compare := func(operator, address string) {
		if operator == n.Operator {
			why = "its operator has a seat already: members have to trust a second node themselves"
		} else if why == "" && address == n.Address() {
			why = "another seat has the address of its node_to_node_interface: publish another one"
		}
	}
	for _, seat := range ReadVacantSeats(tx) {
		compare(seat.Operator, seat.Address())
	}
	Nodes.EachReadable(tx, func(_ string, other NodeInfo) {
		if other.Status == NodeTrusted {
			compare(other.Operator, other.Address())
		}
	})
	return why
}

// NamesOperator reports whether an operator has a trusted node, or is in the replacement rule.
func NamesOperator(tx *kv.Tx, id string) bool {
	rule, _, _ := ReplacingNodes.Get(tx) // a rule that cannot be read names no operator
	found := slices.Contains(rule.Operators, id)
	Nodes.EachReadable(tx, func(_ string, n NodeInfo) {
		found = found || n.Status == NodeTrusted && n.Operator == id
	})
	return found
}
