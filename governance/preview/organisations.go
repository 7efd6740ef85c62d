// organisations.go says what becomes of organisations, and what a proposal leaves behind of one.

package preview

import (
	"reflect"
	"slices"
	"strings"

	"concordat/governance/action"
	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/ledger/kv"
)

// Codes of the warnings about organisations.
const (
	OperatorStays    = "OperatorStays"
	RestartNeedsVote = "RestartNeedsVote"
	RecordChanged    = "RecordChanged"
	NoRecord         = "NoRecord"
	LeaverCanRead    = "LeaverCanRead"
	NoFailureLeft    = "NoFailureLeft"
	// RevokedKeyReturns: the proposal overrides a revocation.
	RevokedKeyReturns = "RevokedKeyReturns"
	KeysAttested      = "KeysAttested"
)

// leaverKnowledge says what the keys that a service ends are still good for.
const leaverKnowledge = "can still read the public ledger, and keeps its copies. Private data from before the organisation's nodes left can still be decrypted with enough old shares, or with the ledger secrets that those nodes sealed on their disks. On the virtual platform, their operator can read those secrets."

const organisationEffect = "organisation"

func (r *dryRun) checkOrganisations(after *stateSummary) {
	for i := range r.before.organisations {
		was := &r.before.organisations[i]
		is := after.organisations.ByMember(was.MemberID)
		switch {
		case after.hasRotated(was.MemberID):
			r.reportRotation(was)
		case is == nil:
			r.checkLeaver(was, after)
		case was.Recorded && (!is.Recorded || is.OperatorID != was.OperatorID):
			r.warn(RecordChanged,
				"The record of %s would no longer have its present operator: `gov expel` would miss that operator's nodes. Keep name and operator_id in the member's data.", was.Name)
		}
	}
	for i := range after.organisations {
		if !r.isRotatedIn(after.organisations[i].MemberID, after) {
			r.checkNewRecord(&after.organisations[i], after)
		}
	}
	r.checkRuleCoverage(after)
	r.checkAllowedKeys()
	r.checkRevokedRights(after)
	r.checkKeysInUse(after)
	r.reportNumbers(after)
}

// hasRotated reports whether a member's organisation is still there, with newer keys.
func (s *stateSummary) hasRotated(id string) bool {
	next := s.former.AfterRotations(id)
	return next != id && s.organisations.ByMember(next) != nil
}

// isRotatedIn reports whether a member is the next one of an organisation that is there today.
func (r *dryRun) isRotatedIn(id string, after *stateSummary) bool {
	return slices.ContainsFunc(r.before.active, func(old string) bool {
		return old != id && after.former.AfterRotations(old) == id
	})
}

func (r *dryRun) reportRotation(o *organisation.Organisation) {
	r.addEffect(organisationEffect,
		"The organisation %s would vote and hold its share with the new keys at once, and keep its nodes. Its present keys would be revoked.", o.Name)
	r.warn(KeysAttested,
		"By this proposal %s attests that nobody else has its present keys, which still open the ledger up to now. A thief could claim the same: compare the card's fingerprint with %[1]s. For stolen keys, use `concordat gov admit --replaces`.", o.Name)
}

// checkAllowedKeys warns of each former member whose revocation the proposal overrides.
func (r *dryRun) checkAllowedKeys() {
	tables.FormerMembers.EachReadable(r.Tx, func(id string, f organisation.Former) {
		if f.MemberID = id; f.AllowedBy == r.p.ID {
			r.warn(RevokedKeyReturns,
				"The revoked keys of %s, member %s, could be in force again, for whoever has them now.",
				f.Describe(), action.NameWithID("", id))
		}
	})
}

// checkLeaver reports what ends with a member, and warns of what does not.
func (r *dryRun) checkLeaver(o *organisation.Organisation, after *stateSummary) {
	name := r.before.organisations.MemberLabel(o.MemberID)
	switch {
	case after.hasUnknownOperator() && !r.before.admitsOperator(o.OperatorID) &&
		(!o.Recorded || o.OperatorID != ""):
		r.warn(OperatorStays,
			"No record says which nodes belong to %s. Its nodes, if it has any, would stay in the service and get each new ledger secret. Run `concordat gov record`, then `concordat gov expel`.", name)
	case !o.Recorded:
	case after.admitsOperator(o.OperatorID) && after.organisations.ByOperator(o.OperatorID) == nil:
		r.warn(OperatorStays,
			"The operator of %s stays, with a seat or in the replacement rule: its nodes would get each new ledger secret. `concordat gov expel %s` removes them too.", name, o.Name)
	case o.Active || len(o.Nodes) > 0:
		r.warn(LeaverCanRead, "Whoever has the present keys of %s %s", name, leaverKnowledge)
	}
	if o.Recorded {
		r.addEffect(organisationEffect,
			"The present keys of %s would no longer vote, approve a recovery or get a share.", name)
	}
	for _, n := range o.Nodes {
		if n.Status == string(tables.NodeTrusted) && !slices.Contains(after.trusted, n.ID) {
			r.reportLeavingNode(n.ID, len(after.trusted))
		}
	}
}

func (r *dryRun) reportLeavingNode(id string, left int) {
	node := r.before.formatNode(id)
	r.addEffect(organisationEffect, "The service would retire %s, and go on with %s.", node,
		escape.Plural(left, "node", "nodes"))
	if left == 1 || left == 2 {
		r.warn(NoFailureLeft,
			"Without %s the service stops whenever a node fails or restarts, until it has three nodes again.", node)
	}
}

// checkNewRecord reports a new member, and a record that is new or changed.
func (r *dryRun) checkNewRecord(o *organisation.Organisation, after *stateSummary) {
	was := r.before.organisations.ByMember(o.MemberID)
	switch {
	case !o.Recorded:
		if was == nil && r.before.hasRecords() {
			r.warn(NoRecord,
				"Member %s would have no record as an organisation, no operator, and no seat for a node. `concordat gov admit CARD` admits a whole organisation.", r.formatMember(o.MemberID))
		}
	case was != nil && was.Recorded && was.Name == o.Name && was.OperatorID == o.OperatorID:
	case after.organisations.ByName(o.Name) == nil ||
		o.OperatorID != "" && after.organisations.ByOperator(o.OperatorID) == nil:
		r.warn(RecordChanged, "Member %s would have the name or the operator of another member.",
			r.formatMember(o.MemberID))
	case was != nil:
		r.addEffect(organisationEffect, "Member %s would be recorded as %s, with %s.",
			r.formatMember(o.MemberID), o.Name, after.describeNodesOf(o))
	case o.Reserved && after.ruleNames(o.OperatorID):
		r.addEffect(organisationEffect,
			"Once %s has joined, it would vote and get a share, and its node would take a seat without a further vote. Until then it counts for no majority.", o.Name)
	case o.OperatorID != "":
		r.warn(RestartNeedsVote,
			"A node of %s would need a vote of its own: it has no seat under the replacement rule.", o.Name)
	default:
		r.addEffect(organisationEffect,
			"Once %s has joined, it would vote and get a share. It would run no node.", o.Name)
	}
}

// checkRuleCoverage warns of operators for whom the replacement rule no longer works, and of new
// nodes for which it never would.
func (r *dryRun) checkRuleCoverage(after *stateSummary) {
	if after.rule == nil {
		return
	}
	for _, id := range after.trusted {
		operator := after.nodes[id].Operator
		isNews := r.before.rule == nil || r.before.ruleNames(operator) ||
			!slices.Contains(r.before.trusted, id)
		if isNews && !after.ruleNames(operator) {
			r.warn(RestartNeedsVote,
				"The replacement rule would not name the operator of %s: each restart of that node would need a vote. `concordat gov new set_node_replacement --with` adds an operator to the rule.", after.formatNode(id))
		}
	}
	for _, operator := range after.waiting {
		if r.before.ruleNames(operator) && !after.ruleNames(operator) {
			r.warn(RestartNeedsVote,
				"The replacement rule would no longer name %s: its node would need a vote to take its seat.", after.organisations.OperatorLabel(operator))
		}
	}
}

func (s *stateSummary) readOrganisations(tx *kv.Tx) {
	s.organisations, s.waiting = tables.ReadOrganisations(tx), tables.ReservedSeats.Keys(tx)
	s.former = tables.ReadFormer(tx)
	for _, seat := range tables.ReadVacantSeats(tx) {
		s.waiting = append(s.waiting, seat.Operator)
	}
	slices.Sort(s.waiting)
	if rule, ok, err := tables.ReplacingNodes.Get(tx); ok && err == nil {
		s.rule = &rule
	}
}

// ruleNames reports whether the replacement rule is for an operator. One without operators is for
// all of a virtual service.
func (s *stateSummary) ruleNames(operator string) bool {
	return s.rule != nil &&
		(len(s.rule.Operators) == 0 || slices.Contains(s.rule.Operators, operator))
}

// listOperators returns those who have a seat, or whom the replacement rule lists.
func (s *stateSummary) listOperators() []string {
	list := slices.Clone(s.waiting)
	for _, id := range s.trusted {
		list = append(list, s.nodes[id].Operator)
	}
	if s.rule != nil {
		list = append(list, s.rule.Operators...)
	}
	return list
}

func (s *stateSummary) admitsOperator(id string) bool {
	return id != "" && slices.Contains(s.listOperators(), id)
}

func (s *stateSummary) hasUnknownOperator() bool {
	return slices.ContainsFunc(s.listOperators(), func(id string) bool {
		return id != "" && s.organisations.ByOperator(id) == nil
	})
}

func (s *stateSummary) hasRecords() bool {
	for i := range s.organisations {
		if s.organisations[i].Recorded {
			return true
		}
	}
	return false
}

// formatNode returns "bob's node (1a2b3c4d…)", or "node" and the id if its owner is unknown.
func (s *stateSummary) formatNode(id string) string {
	if s.organisations.ByNode(id) != nil {
		return s.organisations.NodeLabel(id) + " (" + action.NameWithID("", id) + ")"
	}
	for _, f := range s.former {
		if f.OperatorID != "" && f.OperatorID == s.nodes[id].Operator {
			return "former member " + f.Label() + "'s node (" + action.NameWithID("", id) + ")"
		}
	}
	return "node " + id
}

// formatNodeFirst is formatNode for the start of a sentence.
func (s *stateSummary) formatNodeFirst(id string) string {
	text := s.formatNode(id)
	if rest, unnamed := strings.CutPrefix(text, "node "); unnamed {
		return "Node " + rest
	}
	return text
}

func (s *stateSummary) describeNodesOf(o *organisation.Organisation) string {
	var addresses []string
	for _, n := range o.Nodes {
		if row := s.nodes[n.ID]; row.Status == tables.NodeTrusted {
			addresses = append(addresses, action.FormatName(row.Address()))
		}
	}
	if len(addresses) == 0 {
		return "no trusted node"
	}
	return "what runs at " + formatList(addresses)
}

// onlyLosesOperators reports whether the replacement rule stays as it is, for fewer operators.
// The next key of an operator who rotates is no further operator.
func (c *stateComparison) onlyLosesOperators() bool {
	old, now := decodeBoth[tables.ReplacementRule](c, tables.NodesReplacement, singleKey)
	for _, id := range c.writtenKeys(tables.FormerMembersTable) {
		_, f := decodeBoth[organisation.Former](c, tables.FormerMembersTable, id)
		if f.Why == organisation.Rotated && slices.Contains(old.Operators, f.OperatorID) {
			_, next := decodeBoth[tables.MemberInfo](c, tables.MembersInfo, f.Successor)
			old.Operators = append(old.Operators,
				organisation.FromMember(f.Successor, next.MemberData).OperatorID)
		}
	}
	fewer := len(now.Operators) > 0 && isSubset(now.Operators, old.Operators)
	old.Operators = now.Operators
	return fewer && reflect.DeepEqual(old, now)
}
