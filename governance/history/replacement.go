package history

import (
	"fmt"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
)

// A node may take the seat of a dead one without a vote, under a rule that members voted before.
// The entry says which rule and which use of it. Whether the old node was really silent, or had
// stopped, cannot be proven from a ledger.

// nodeSwap is a change of nodes by the rule: one leaves, and one takes its seat.
type nodeSwap struct {
	use       tables.Replacement
	rule      tables.ReplacementRule
	in, out   tables.NodeInfo
	last      tables.Replacement
	ruleSeqno uint64 // seqno of the rule in force
}

// checkReplacement returns the node that takes a seat by the rule, or "". It reports an entry that
// the rule does not allow.
func (x *entryCheck) checkReplacement() string {
	b, written := x.writtenRow(tables.ReplacementTable, ledger.SingleKey)
	s := nodeSwap{}
	if !written || !x.decodeRow(tables.ReplacementTable, "", b, &s.use) {
		return ""
	}
	why := x.readSwap(&s)
	for _, check := range []func(*nodeSwap) string{
		x.serviceViolation, x.usageViolation, x.seatViolation, x.codeViolation,
	} {
		if why == "" {
			why = check(&s)
		}
	}
	if why != "" {
		x.addDiscrepancy("node %s takes the seat of %s, but %s", shortID(s.use.NodeID),
			shortID(s.use.Replaces),
			why)
		return ""
	}
	x.remarkOnDifferences(&s)
	return s.use.NodeID
}

// remarkOnDifferences names what members never saw of the new node. It is no discrepancy: primaries
// of an earlier release compare only host, operator and code, and an entry does not name a release.
func (x *entryCheck) remarkOnDifferences(s *nodeSwap) {
	fields, err := s.in.Differences(&s.out)
	if err != nil {
		fields = []string{"a field that cannot be read"}
	}
	if len(fields) > 0 && !s.use.Moved {
		x.addRemark("node %s differs from %s, whose seat it takes, in %s: no member saw that, and only earlier releases allow it",
			shortID(s.use.NodeID), shortID(s.use.Replaces), strings.Join(fields, ", "))
	}
}

// readSwap reads the rule and the two nodes. It returns what is wrong with them, "" for nothing.
func (x *entryCheck) readSwap(s *nodeSwap) string {
	text, hasRule := x.rowBefore(tables.NodesReplacement, ledger.SingleKey)
	if !hasRule || jsondoc.Unmarshal(text, &s.rule) != nil {
		return "members set no rule for that"
	}
	s.ruleSeqno, _ = x.tx.Map(tables.NodesReplacement).Version([]byte(ledger.SingleKey))
	if text, ok := x.rowBefore(tables.ReplacementTable, ledger.SingleKey); ok {
		_ = jsondoc.Unmarshal(text, &s.last) // reported when it was written
	}
	rows := x.changedRows(tables.NodesInfo)
	if s.use.Cause == tables.CauseVacant {
		return x.readVacantSwap(s, rows)
	}
	if s.use.Cause == tables.CauseReserved {
		return x.readReservedSwap(s, rows)
	}
	if len(rows) != 2 || !x.hasNodeTransition(rows, s.use.Replaces, tables.NodeTrusted,
		tables.NodeRetired, &s.out) ||
		!x.hasNodeTransition(rows, s.use.NodeID, tables.NodePending, tables.NodeTrusted, &s.in) {
		return "these are not the two nodes that change"
	}
	return ""
}

// readVacantSwap reads the node that fills a vacant seat, and the one that had it.
func (x *entryCheck) readVacantSwap(s *nodeSwap, rows []rowChange) string {
	if len(rows) != 1 ||
		!x.hasNodeTransition(rows, s.use.NodeID, tables.NodePending, tables.NodeTrusted, &s.in) {
		return "that is not the one node that changes"
	}
	vacant := tables.ReadVacantSeats(x.tx)
	id, why := vacant.Find(&s.in)
	if s.use.Moved { // moveViolation checks the seat
		id, why = s.use.Replaces, ""
	}
	switch {
	case why != "":
		return why
	case id != s.use.Replaces || vacant[id].Node == nil:
		return "that is not its vacant seat"
	}
	s.out = *vacant[id].Node
	return ""
}

// hasNodeTransition reports whether one of the rows gives a node another status, and nothing else
// but the ledger secret that a trusted node gets.
func (x *entryCheck) hasNodeTransition(rows []rowChange, id string, from, to tables.NodeStatus,
	is *tables.NodeInfo) bool {
	i := slices.IndexFunc(rows, func(r rowChange) bool { return r.key == id })
	var was tables.NodeInfo
	if i < 0 || rows[i].before == nil || rows[i].after == nil ||
		jsondoc.Unmarshal(rows[i].before, &was) != nil ||
		jsondoc.Unmarshal(rows[i].after, is) != nil {
		return false
	}
	return was.Status == from && is.Status == to &&
		equalIgnoring(was, *is, func(n *tables.NodeInfo) {
			n.Status = ""
			if to == tables.NodeTrusted {
				n.LedgerSecretSeqno = nil
			}
		})
}

func (x *entryCheck) serviceViolation(*nodeSwap) string {
	if status := x.statusBefore(); status != tables.ServiceOpen {
		return fmt.Sprintf("the service is %s", status)
	}
	return ""
}

func (x *entryCheck) usageViolation(s *nodeSwap) string {
	used := uint64(1)
	if s.last.Rule == s.ruleSeqno {
		used = s.last.Used + 1
	}
	switch {
	case s.use.Rule != s.ruleSeqno:
		return fmt.Sprintf("the rule in force is of %d, not of %d", s.ruleSeqno, s.use.Rule)
	case s.use.Used != used:
		return fmt.Sprintf("this is use %d of the rule, not %d", used, s.use.Used)
	case used > s.rule.Uses:
		return fmt.Sprintf("the rule allows %s, and this is use %d",
			escape.Plural(s.rule.Uses, "use", "uses"), used)
	case s.use.Cause == tables.CauseStopped || s.use.Cause == tables.CauseVacant:
	case s.use.Cause == tables.CauseReserved:
	case s.use.SilentSeconds < s.rule.SilentSeconds:
		return fmt.Sprintf("that one was silent for %d seconds, not %d", s.use.SilentSeconds,
			s.rule.SilentSeconds)
	}
	return ""
}

func (x *entryCheck) seatViolation(s *nodeSwap) string {
	host, operator := s.in.Seat()
	oldHost, oldOperator := s.out.Seat()
	named := slices.Contains(s.rule.Operators, operator)
	if len(s.rule.Operators) == 0 {
		named = s.in.QuoteInfo.Format == tables.QuoteVirtual
	}
	switch {
	case s.use.Moved && named:
		return x.moveViolation(s)
	case host == "" || host != oldHost:
		return "they are on different hosts"
	case operator != oldOperator:
		return "they have different operators"
	case !named:
		return "the rule is not for its operator"
	}
	return ""
}

// codeViolation: the new node runs what another trusted node runs, or what an upgrade names.
// `ledger show --node-evidence` verifies the evidence of both.
func (x *entryCheck) codeViolation(s *nodeSwap) string {
	found := x.isUpgradeCode(&s.in)
	tables.Nodes.EachReadable(x.tx, func(id string, n tables.NodeInfo) {
		found = found || id != s.use.Replaces && n.Status == tables.NodeTrusted &&
			n.CodeDigest == s.in.CodeDigest && n.QuoteInfo.Format == s.in.QuoteInfo.Format
	})
	if !found {
		return "no other trusted node runs its code"
	}
	return ""
}

func (x *entryCheck) describeReplacement(r *rowChange) {
	var use tables.Replacement
	if r.after == nil || !x.decodeRow(tables.ReplacementTable, r.key, r.after, &use) {
		return
	}
	cause := fmt.Sprintf("which was silent for %d seconds", use.SilentSeconds)
	switch use.Cause {
	case tables.CauseStopped:
		cause = "which said that it had stopped"
	case tables.CauseVacant:
		cause = "whose seat was vacant"
	case tables.CauseReserved:
		cause = "its operator, for whom it was reserved"
	}
	x.addEffect("node %s took the seat of %s, %s: use %d of the rule of %d", shortID(use.NodeID),
		shortID(use.Replaces), cause, use.Used, use.Rule)
}
