package upgrade

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"concordat/governance/certs"
	"concordat/governance/tables"
	"concordat/node/tools/govern/consortium"
	"concordat/node/tools/govern/constitutions"
	"concordat/node/tools/operate/health"
)

type args = map[string]any

const (
	setUpgrade     = "set_code_upgrade"
	setReplacement = "set_node_replacement"
	maxTrialDays   = 365
	// These are as in a founded service.
	unattendedUses, certificateDays = 1000, 90
)

func act(name string, a args) []consortium.Step { return []consortium.Step{{Name: name, Args: a}} }

// NextProposal returns what members vote on now, nil for nothing.
func (s *State) NextProposal() []byte {
	actions := s.nextActions()
	if len(actions) == 0 {
		return nil
	}
	return consortium.Proposal(actions...)
}

// nextActions returns all that can be decided now. The constitution in force runs the whole
// proposal, so an action that only the new one has waits for the next vote.
func (s *State) nextActions() []consortium.Step {
	if s.endTrial {
		return s.possible(append(s.dropCode(), s.beginUpgrade()...))
	}
	listing := s.possible(s.listCode())
	if len(listing) < len(s.listCode()) {
		return s.updateConstitution()
	}
	due := slices.Concat(listing, s.updateConstitution(), s.seatNode(),
		s.possible(s.dropCode()), s.possible(s.recoveryRules()), s.possible(s.beginUpgrade()),
		s.possible(s.safeDefaults()))
	if len(due) == 0 {
		return nil
	}
	if len(s.recoveryRules()) == 0 && len(s.seatsLeft()) > 0 {
		due = append(due, s.possible(s.replacementRule())...)
	}
	return append(due, s.possible(s.records)...)
}

// possible returns the actions that the constitution in force has.
func (s *State) possible(actions []consortium.Step) []consortium.Step {
	return slices.DeleteFunc(slices.Clone(actions), func(a consortium.Step) bool {
		return !constitutions.Load(s.constitution).Has(a.Name)
	})
}

func (s *State) listCode() []consortium.Step {
	return append(s.platform().measurements.add(s.policy, s.Code.Measurement),
		s.platform().hostData.add(s.policy, s.Code.HostData)...)
}

func (s *State) unlistOtherCode() []consortium.Step {
	return append(s.platform().measurements.removeOthers(s.policy, s.Code.Measurement),
		s.platform().hostData.removeOthers(s.policy, s.Code.HostData)...)
}

func (s *State) upgradeConstitution() (*constitutions.Completed, error) {
	return constitutions.Upgrade(s.constitution,
		s.format == tables.QuoteVirtual && len(s.listCode())+len(s.unlistOtherCode()) > 0)
}

// nextConstitution returns the one in force if that does not load, so that nodes can still get new
// code. The notes say so.
func (s *State) nextConstitution() string {
	next, err := s.upgradeConstitution()
	if err != nil {
		return s.constitution
	}
	return next.Text
}

func (s *State) updateConstitution() []consortium.Step {
	next := s.nextConstitution()
	if slices.Equal(strings.Fields(next), strings.Fields(s.constitution)) {
		return nil
	}
	return act("set_constitution", args{"constitution": next})
}

func (s *State) votedCode() Code {
	if s.voted == nil {
		return Code{}
	}
	return Code{s.voted.Measurement, s.voted.HostData}
}

func (s *State) hasMoved(n *node) bool { return s.Code.matches(n.code) }

func (s *State) seatsLeft() []*node {
	return slices.DeleteFunc(slices.Concat(s.vacant, s.trusted), s.hasMoved)
}

func (s *State) beginUpgrade() []consortium.Step {
	isNeeded := s.votedCode() != s.Code && len(s.seatsLeft()) > 0 &&
		(len(s.listCode())+len(s.unlistOtherCode()) > 0 || s.voted != nil)
	if !isNeeded && !s.changesTrial() {
		return nil
	}
	a := args{"platform": s.platform().name}
	if s.trialDays != nil && s.canSetTrial() {
		a["trial_days"] = *s.trialDays
	}
	if s.Code.Measurement != "" {
		a["measurement"] = s.Code.Measurement
	}
	if s.Code.HostData != "" {
		a["host_data"] = s.Code.HostData
	}
	return act(setUpgrade, a)
}

// canSetTrial reports whether the constitution in force takes the length of a trial. One that an
// old release has stored may not.
func (s *State) canSetTrial() bool { return strings.Contains(s.constitution, "trial_days") }

// changesTrial reports whether the upgrade in force needs another length of its trial.
func (s *State) changesTrial() bool {
	return s.votedCode() == s.Code && s.trialDays != nil && *s.trialDays != s.voted.Days() &&
		s.canSetTrial() && len(s.dropCode()) == 0
}

// isOnTrial reports whether all seats run the new code, and the service keeps the old one listed.
func (s *State) isOnTrial() bool {
	return s.votedCode() == s.Code && !s.trialEnds.IsZero() && len(s.seatsLeft()) == 0
}

// TrialEnds returns when the service drops the old code; zero until all seats have moved.
func (s *State) TrialEnds() time.Time { return s.trialEnds }

// dropCode removes the other code once all seats have moved, if the service does not do that, or
// members want no trial. So it also gives up an upgrade that no seat has taken.
func (s *State) dropCode() []consortium.Step {
	wantsNoTrial := s.trialDays != nil && *s.trialDays == 0
	if len(s.seatsLeft()) > 0 || s.votedCode() == s.Code && !wantsNoTrial {
		return nil
	}
	actions := s.unlistOtherCode()
	if s.voted != nil {
		actions = append(actions, act("remove_code_upgrade", nil)...)
	}
	return actions
}

// replacementRule returns a rule under which all seats can move, unless there is one, or none is
// possible. A rule in force keeps its terms. A new one lasts for the way there and back.
func (s *State) replacementRule() []consortium.Step {
	inForce, seats := s.network.Replacements, slices.Concat(s.trusted, s.vacant)
	if len(seats) < health.MinFaultTolerantNodes || inForce != nil &&
		(inForce.Left >= uint64(max(len(s.seatsLeft()), 1)) || s.rule == nil) {
		return nil
	}
	if inForce != nil {
		return act(setReplacement, s.rule)
	}
	rule := args{
		"uses":             2 * len(seats),
		"certificate_days": min(certificateDays, cmp.Or(s.maxNodeDays, certificateDays)),
	}
	if s.unattended {
		rule["uses"] = unattendedUses
	}
	operators := map[string]bool{}
	for _, n := range seats {
		operators[n.Operator] = true
	}
	if !operators[""] {
		rule["operators"] = slices.Sorted(maps.Keys(operators))
	} else if s.format != tables.QuoteVirtual {
		return nil
	}
	return act(setReplacement, rule)
}

// recoveryRules returns the rules that unattended recovery lacks, if members want that.
func (s *State) recoveryRules() (actions []consortium.Step) {
	if !s.unattended {
		return nil
	}
	if s.network.Approval == nil {
		actions = act("set_recovery_approval", nil)
	}
	if s.network.Authority == "" {
		actions = append(actions, act("set_certificate_authority", args{})...)
	}
	return append(actions, s.replacementRule()...)
}

// isIdentifiable reports whether the node that waits for a seat can be told from a stranger's.
func (s *State) isIdentifiable(seat *node) bool {
	return seat.Operator != "" || s.format == tables.QuoteVirtual
}

// successorOf returns the only node that waits with the new code where a seat's node has stopped.
func (s *State) successorOf(seat *node) *node {
	found := slices.DeleteFunc(slices.Clone(s.waiting), func(n *node) bool {
		isThere := seat.isDead() && n.host() == seat.host()
		return !isThere || n.Operator != seat.Operator || !s.hasMoved(n)
	})
	if len(found) != 1 || !s.isIdentifiable(seat) {
		return nil
	}
	return found[0]
}

func (s *State) hasRule() bool {
	return s.network.Replacements != nil && s.network.Replacements.Left > 0
}

// seatNode trusts one node that waits with the new code, if the rule does not.
func (s *State) seatNode() []consortium.Step {
	for _, seat := range s.seatsLeft() {
		n := s.successorOf(seat)
		if n == nil || s.hasRule() && !needsMembers(n.WaitsBecause) {
			continue
		}
		from := s.now.Add(-certs.ClockAllowance).UTC().Format(time.RFC3339)
		return append(act("transition_node_to_trusted", args{"node_id": n.ID, "valid_from": from}),
			act("remove_node", args{"node_id": seat.ID})...)
	}
	return nil
}

func (s *State) isReplacedByVote(id string) bool {
	return slices.ContainsFunc(s.seatNode(),
		func(a consortium.Step) bool { return a.Args["node_id"] == id })
}

// needsMembers reports whether a primary's reason for a node to wait ends only by a vote. Released
// primaries give it only in words.
func needsMembers(reason string) bool {
	return strings.Contains(reason, "members") || strings.Contains(reason, "rule does not name")
}
