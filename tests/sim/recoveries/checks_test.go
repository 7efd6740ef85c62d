package recoveries

import "slices"

// documentedRisk is a loss that a manual names, with the words that do so.
type documentedRisk struct{ manual, words string }

var (
	unseenService = documentedRisk{"spec/recovery.md", "Machines that never saw a newer service reopen the older one while all that know of it are off. So after an opening by members or without a majority, do not start the other machines for a recovery without members"}
	staleDisk     = documentedRisk{"spec/recovery.md", "A disk that was put back from an older copy still counts for the majority. But it has forgotten its latest transactions, which node it chose to reopen the service, and any newer service that it knew of."}
	minorityWins  = documentedRisk{"spec/recovery.md", "goes on after `failover_timeout` with those that answer. Then a node whose ledger lacks committed transactions can win"}
	noFollower    = documentedRisk{"SECURITY.md", "Members without a follower, with CCF's tools or with `--memory none` are not protected"}
	shortMemory   = documentedRisk{"SECURITY.md", "A follower remembers the ledger only as far as it has seen it"}

	risks = []documentedRisk{unseenService, staleDisk, minorityWins, noFollower, shortMemory}
)

const acceptedLoss = "a member accepts a loss"

// checkUnattendedRecovery compares a service that nodes open with what was committed.
func (s *runningMachines) checkUnattendedRecovery(first *tx) {
	from := first.before
	for _, address := range sortedKeys(s.roles) {
		if s.knowsMissingService(address, from.service) {
			s.fail("%s is reopened, and %s knows of a service that it lacks", from, address)
		}
	}
	lost := s.committed.missingIn(from)
	for _, t := range lost {
		if r, ok := s.excusingRisk(first, t, lost); ok {
			s.reached[r.words]++
		} else {
			s.fail("%s is reopened %s, and %s is lost", from, first.service.kind, t)
		}
	}
}

// knowsMissingService reports whether a machine that is up could tell of an opened service that
// another lacks.
func (s *runningMachines) knowsMissingService(address string, than *service) bool {
	d := *s.disks[address]
	if s.roles[address] != elects {
		d.saw = nil
	}
	return d.knowsMore(than)
}

// excusingRisk returns the risk by which nodes may lose a transaction.
func (s *runningMachines) excusingRisk(first, t *tx, lost []*tx) (documentedRisk, bool) {
	old := first.before.service
	foreign := t.service != old || t.tail // another service committed it
	few := func(t *tx) bool { return !old.continues(t.service) && t.service.kind != unattended }
	forgot := func(d disk) bool {
		return d.holds(t) || foreign && (d.knowsMore(old) || d.record.Service == old.key)
	}
	switch {
	case foreign && slices.ContainsFunc(lost, few):
		return unseenService, true
	case slices.ContainsFunc(addresses, func(address string) bool {
		d := s.disks[address]
		counted := address == first.nodes[0] || d.record.Service == old.key && d.record.Vote != ""
		return counted && slices.ContainsFunc(d.forgot, forgot)
	}):
		return staleDisk, true
	}
	return minorityWins, first.service.kind == withoutMajority &&
		!slices.ContainsFunc(s.voters(old), func(a string) bool { return s.disks[a].holds(t) })
}

// checkNoStandstill checks that no earlier attempt stops three machines that agree.
func (s *runningMachines) checkNoStandstill() {
	own := s.committed.service
	if len(s.voters(own)) < len(addresses) {
		return
	}
	for _, d := range s.disks {
		if d.knowsMore(own) || d.aside != nil || d.forgot != nil {
			return
		}
	}
	s.fail("all machines have %s, and none goes on", own.key)
}

// checkMemberRecovery compares a service that members open with what was committed. A member whose
// follower could know of a lost transaction must have accepted its loss.
func (w *world) checkMemberRecovery(first *tx, helpers []*member) {
	for _, t := range w.committed.missingIn(first) {
		why := noFollower.words
		for _, m := range helpers {
			switch {
			case slices.Contains(m.accepted, t):
				why = acceptedLoss
			case m.couldKnow(t, first):
				w.fail("%s helps %s to open, and never accepted the loss of %s", m.name, first, t)
			case m.follower != absent && why != acceptedLoss:
				why = shortMemory.words
			}
		}
		w.reached[why]++
	}
}

// couldKnow reports whether the follower was shown a transaction, or the member helped to open its
// service, which a ledger lacks as a whole, and has not given that service up since.
func (m *member) couldKnow(t, in *tx) bool {
	shown := func(seen *tx) bool { return seen.service == t.service && seen.has(t) }
	gaveUp := slices.ContainsFunc(m.accepted, func(a *tx) bool { return a.service == t.service })
	return m.verified.has(t) && m.follower != absent || slices.ContainsFunc(m.saw, shown) ||
		slices.Contains(m.helped, t.service) && !in.service.continues(t.service) && !gaveUp
}

// checkPlan checks a plan without a warning. The best copy has all that the others show to be
// committed, apart from what an earlier recovery on its way left out.
func (w *world) checkPlan(best *tx, found []disk) {
	for _, t := range w.committed.missingIn(best) {
		if t.tail || t.service != best.service && best.service.continues(t.service) {
			continue
		}
		if slices.ContainsFunc(found, func(d disk) bool {
			return d.end.has(t) || t.service == best.service && d.aside.has(t) &&
				d.aside.service == t.service
		}) {
			w.fail("the plan takes %s without a warning, and another copy has %s", best, t)
		}
	}
}
