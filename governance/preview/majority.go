// majority.go says how many members would decide, and how many would decrypt the ledger.

package preview

import (
	"fmt"
	"strings"

	"concordat/governance/constitution"
	"concordat/governance/organisation"
	"concordat/governance/tables"
)

// Codes of the warnings about these numbers.
const (
	NoKeyToSpare    = "NoKeyToSpare"
	ThresholdBehind = "ThresholdBehind"
)

// NumbersEffect is the name of the effect that has majority and threshold, before and after.
const NumbersEffect = "numbers"

// countMembers counts those who have yet to join too: they need no further vote.
func (s *stateSummary) countMembers() organisation.Numbers {
	n := organisation.Numbers{Members: len(s.members), Threshold: int(s.config.RecoveryThreshold)}
	for id, m := range s.members {
		switch role := m.EffectiveRole(s.keys[id]); {
		case !s.keys[id]:
		case role == tables.Participant:
			n.Shares++
		case role == tables.Owner:
			n.HasOwner = true
		}
	}
	return n
}

// reportNumbers states them for each proposal by which an organisation comes or goes.
func (r *dryRun) reportNumbers(after *stateSummary) {
	was, is := r.before.countMembers(), after.countMembers()
	changes := was != is
	for id := range r.before.members {
		_, stays := after.members[id]
		changes = changes || !stays && !after.hasRotated(id)
	}
	if !changes || !r.before.hasRecords() {
		return
	}
	votes := fmt.Sprintf("The service has %d members today, and would have %d.", was.Members,
		is.Members)
	if constitution.HasMajorityRule(r.before.constitution) &&
		constitution.HasMajorityRule(after.constitution) {
		votes = fmt.Sprintf("The majority is %d of %d votes today, and would be %d of %d.",
			was.Majority(), was.Members, is.Majority(), is.Members)
	}
	r.addEffect(NumbersEffect,
		"%s The recovery threshold is %d of %d shares today, and would be %d of %d.%s", votes,
		was.Threshold, was.Shares, is.Threshold, is.Shares, describeInterim(after, is))
	if cost := is.LostKeyCost(); cost != "" {
		r.warn(NoKeyToSpare, "%s%s.", strings.ToUpper(cost[:1]), cost[1:])
	}
	if is.IsBehind() && is.Shares > was.Shares {
		r.warn(ThresholdBehind,
			"Any %d of %d members, who are no majority, could decrypt the whole ledger, past and future. Once all new members have joined, `concordat gov new set_recovery_threshold` raises the threshold to %d.",
			is.Threshold, is.Shares, is.Shares/2+1)
	}
}

// describeInterim says what holds while admitted members are not active, "" if all are.
func describeInterim(s *stateSummary, n organisation.Numbers) string {
	if len(s.active) == n.Members {
		return ""
	}
	return fmt.Sprintf(" Until all new members have joined, %d members would vote, and a recovery would need %d of %d shares.",
		len(s.active), n.Threshold, s.participants)
}
