package auto

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/node/cluster/boot"
)

// outcome is something that the seeds must reach.
type outcome string

const (
	servesAgain           outcome = "a successor serves with all seats"
	opensTwice            outcome = "a successor's successor opens"
	opensWithVacantSeats  outcome = "a successor opens with vacant seats"
	opensWithoutFollower  outcome = "a successor opens although a follower approved its sibling"
	givesUp               outcome = "a node gives up"
	givesWay              outcome = "a successor that stalls gives way to a better ledger"
	refusesRollback       outcome = "a follower refuses an older copy"
	refusesSibling        outcome = "a follower refuses a second successor"
	refusesCode           outcome = "a follower refuses unlisted code"
	refusesBesidePrevious outcome = "a follower refuses while the previous service runs"
	refusesVote           outcome = "a member refuses to vote"
	acceptsFork           outcome = "a member accepts a fork"
	opensByHand           outcome = "members open a successor by hand"
	changeIsSeen          outcome = "a change of the members is seen"
	otherMembers          outcome = "copies with different members both open"
	waitsWithoutRule      outcome = "members must act: they have not voted for approvals"
	waitsForDisks         outcome = "members must act: too many disks are lost"
	waitsAfterRollback    outcome = "members must act: followers know more than the disks"
	waitsAfterTail        outcome = "members must act: followers verified entries that were never committed"
)

// The risks that the design names, in its words.
const (
	olderDisk        outcome = "a seat that had it presents an older disk or none"
	twoNodes         outcome = "That takes a seat that runs two nodes at once"
	restoredFollower outcome = "A follower that is restored from a backup has forgotten commits and approvals"
	spentApprovals   outcome = "they cannot know that this successor never opened, and approve no other"
	tiedFollowers    outcome = "exactly half of the followers approve an older copy"
)

var risks = []outcome{olderDisk, twoNodes, restoredFollower, spentApprovals, tiedFollowers}

// outcomes leaves out those that only one of a thousand seeds has.
var outcomes = []outcome{
	servesAgain, opensTwice, opensWithVacantSeats, opensWithoutFollower, givesUp, refusesRollback,
	refusesSibling, refusesCode, refusesBesidePrevious, waitsWithoutRule, waitsForDisks,
	waitsAfterRollback, givesWay, refusesVote, acceptsFork, opensByHand, changeIsSeen,
	olderDisk, twoNodes, restoredFollower, spentApprovals,
}

// history is what happened.
type history struct {
	commit *entry     // the newest one of an open service that no opening has lost
	opened []*service // by approvals
	// seenChange is the last change of the members at a time when all were called seen.
	seenChange *entry
	// ended: the model goes no further, as after two histories by a risk that the design names.
	ended   bool
	failure string
	reached map[outcome]int
}

func (h *history) isOver() bool { return h.ended || h.failure != "" }

func (w *world) fail(format string, args ...any) {
	if !w.isOver() {
		w.failure = fmt.Sprintf(format, args...)
		w.tracef("FAILURE: %s", w.failure)
	}
}

func (w *world) endWith(risk outcome) {
	w.tracef("THE SEED ENDS: %s", risk)
	w.reached[risk]++
	w.ended = true
}

// checkJoin judges a node that shows its warrant to a service.
func (w *world) checkJoin(n *node, isSuccessor bool) {
	switch s := n.service; {
	case s.unlisted:
		w.fail("unlisted code: %s joins %s", n.id, s.key)
	case !isSuccessor:
	case n.disk == nil:
		w.fail("no ledger: %s joins the successor %s", n.id, s.key)
	default:
		for e := w.commit; e != nil && !s.previous.has(e); e = e.before {
			if e.isOpen() && n.disk.has(e) {
				w.fail("below the floor: %s has the commit %s, and joins %s", n.id, e, s.key)
			}
		}
	}
}

func (w *world) checkApproval(f *follower, s *service) {
	if s.unlisted {
		w.fail("unlisted code: %s approves %s", f.name, s.key)
	}
	for _, other := range w.findRunning(f) {
		w.fail("two services: %s approves %s, and sees %s serve", f.name, s.key, other.Address)
	}
}

// checkClock judges the decision of a node with a wrong clock. Any voter may come to lead.
func (w *world) checkClock(n *node, d boot.Decision) {
	if n.clockError() != 0 && d.Action != boot.Wait {
		w.fail("wrong clock: %s decides to %s", n.id, d.Action)
	}
}

// checkCommit judges a commit. A service that has an opened successor commits no more.
func (w *world) checkCommit(e *entry) {
	if !e.isOpen() {
		return
	}
	w.tracef("%s is committed", e)
	for _, s := range w.opened {
		switch {
		case s.previous.service != e.service:
		case slices.ContainsFunc(s.holders, func(m *machine) bool { return m.twin != nil }):
			w.endWith(twoNodes)
		default:
			w.fail("two services: %s is committed after %s opened", e, s.key)
		}
	}
	w.commit = e
}

// checkOpening judges the entry that begins to open a successor.
func (w *world) checkOpening(e *entry) {
	s := e.service
	if slices.Contains(w.opened, s) { // an election took its first opening back
		return
	}
	if !w.hasRule {
		w.fail("no rule: %s opens", s.key)
	}
	if !w.isQuorum(s.previous, slices.Collect(maps.Values(e.group))) {
		w.fail("no quorum: %s opens with %v after %v", s.key, e.group, s.previous.group)
	}
	w.checkFormerMajority(s)
	w.checkOneHistory(s)
	w.checkFollowersLoseNothing(s)
	w.checkDisksLoseNothing(s)
	w.opened = append(w.opened, s)
	for what, happens := range map[outcome]bool{
		opensTwice: s.recoveries > 1, opensWithVacantSeats: len(e.group) < len(w.machines),
		opensWithoutFollower: slices.ContainsFunc(w.followers, func(f *follower) bool {
			return f.helpedSibling(s)
		}),
	} {
		if happens {
			w.reached[what]++
		}
	}
}

// isQuorum reports whether addresses are most seats, and the others cannot commit to a ledger.
func (w *world) isQuorum(of *entry, addresses []string) bool {
	isAway := func(address string) bool { return !slices.Contains(addresses, address) }
	othersCommit := 2*count(slices.Collect(maps.Values(of.group)), isAway) > len(of.group)
	return 2*len(addresses) > len(w.machines) && !othersCommit
}

func (s *service) isSibling(other *service) bool {
	return s != other && s.previous != nil && s.previous.service == other.previous.service
}

func (k knowledge) helpedSibling(s *service) bool {
	return slices.ContainsFunc(k.helped, s.isSibling)
}

// checkOneHistory is invariant 1. Only a follower that forgot one approval gives the other.
func (w *world) checkOneHistory(s *service) {
	for _, other := range w.opened {
		if !s.isSibling(other) {
			continue
		}
		forgetful, knowing := 0, 0
		for f, k := range s.approvers {
			switch earlier, ok := other.approvers[f]; {
			case !ok:
			case slices.Contains(k.helped, other) || slices.Contains(earlier.helped, s):
				knowing++
			default:
				forgetful++
			}
		}
		if knowing == 0 && !slices.Equal(s.previous.members, other.previous.members) {
			w.endWith(otherMembers) // checkFormerMajority has judged that
		}
		if knowing > 0 || forgetful == 0 {
			w.fail("two successors: %s and %s open", other.key, s.key)
		}
		w.endWith(restoredFollower)
	}
}

// checkFollowersLoseNothing is invariant 2. A follower that approved counts with what it knew then.
func (w *world) checkFollowersLoseNothing(s *service) {
	var all []knowledge
	for _, f := range s.previous.members {
		k, approved := s.approvers[f]
		if !approved {
			k = f.knowledge
		}
		all = append(all, k)
	}
	for _, k := range all {
		for _, e := range k.shown {
			for ; !s.previous.has(e); e = e.before {
				if n := count(all, func(k knowledge) bool { return k.knows(e) }); 2*n >= len(all) {
					w.fail("followers lose: %s opens without %s, which %d know", s.key, e, n)
				}
			}
		}
	}
}

func count[T any](list []T, fits func(T) bool) (n int) {
	for _, item := range list {
		if fits(item) {
			n++
		}
	}
	return n
}

// checkDisksLoseNothing is invariant 3.
func (w *world) checkDisksLoseNothing(s *service) {
	for ; w.commit != nil && !s.previous.has(w.commit) && !w.isOver(); w.commit = w.commit.before {
		e := w.commit
		switch {
		case slices.ContainsFunc(s.holders, func(m *machine) bool { return m.hides(e) }):
			w.reached[olderDisk]++
		default:
			w.fail("disks lose: %s opens without the commit %s", s.key, e)
		}
	}
}

// hides reports whether a machine's seat had an entry on a disk that it does not present.
func (m *machine) hides(e *entry) bool {
	disks := m.forgot
	if m.twin != nil {
		disks = slices.Concat(disks, m.twin.forgot, []*entry{m.twin.disk})
	}
	return slices.ContainsFunc(disks, func(disk *entry) bool { return disk.has(e) })
}

// checkEnd judges liveness, when the faults have been over for recoveryLimit.
func (w *world) checkEnd() {
	if w.isServed() {
		w.reached[servesAgain] += min(len(w.opened), 1)
		return
	}
	for _, n := range w.running {
		if n.self.WaitingFor == "" {
			w.fail("stuck: %s serves without all seats, or does not say for whom it waits", n.id)
		}
	}
	for _, n := range w.running {
		if n.leads && n.log.status == tables.ServiceRecovering && n.log.count.HasQuorum() {
			w.checkWaitingSuccessor(n)
			return
		}
	}
	w.checkWaitingNodes()
}

// checkWaitingNodes accepts that there is no successor only if too few seats have a ledger.
func (w *world) checkWaitingNodes() {
	var best *node
	var withLedger []string
	for _, n := range w.running {
		if n.disk == nil {
			continue
		}
		withLedger = append(withLedger, n.address)
		if best == nil || n.disk.opened().position().After(best.disk.opened().position()) {
			best = n
		}
	}
	if best != nil && w.isQuorum(best.disk.opened(), withLedger) {
		w.fail("stuck: a quorum of seats has ledgers, and there is no successor with a quorum")
	}
	if best != nil && !slices.ContainsFunc(w.running, func(n *node) bool {
		return strings.Contains(n.self.WaitingFor, "quorum of seats, and misses ")
	}) {
		w.fail("stuck: no node says which seats it misses")
	}
	w.reached[waitsForDisks]++
}

// checkWaitingSuccessor accepts that a successor waits only if too many followers have a reason to
// refuse it.
func (w *world) checkWaitingSuccessor(p *node) {
	sentence := w.status(p).WaitingFor
	if !w.hasRule && strings.Contains(sentence, "waits for its members") {
		w.reached[waitsWithoutRule]++
		return
	}
	refusing := 0
	for _, f := range p.log.members {
		if slices.Contains(p.log.approved, f.name) {
			continue
		}
		if !strings.Contains(sentence, f.name) {
			w.fail("stuck: %s does not name %s: %s", p.id, f.name, sentence)
		}
		if reason := w.reasonToRefuse(f, p.service); reason != "" {
			w.reached[reason]++
			refusing++
		}
	}
	if 2*refusing < len(p.log.members) {
		w.fail("stuck: %s waits for followers that have no reason to refuse", p.service.key)
	}
}

// reasonToRefuse returns "" if the design names no reason for a follower to refuse a successor.
func (w *world) reasonToRefuse(f *follower, s *service) outcome {
	for _, other := range f.helped {
		superseded := false // a sibling has opened, and s continues that
		for a := s.previous.service; a.previous != nil; a = a.previous.service {
			superseded = superseded || a == other || a.isSibling(other)
		}
		if other != s && !superseded {
			return spentApprovals
		}
	}
	for _, e := range f.shown {
		for ; !s.previous.has(e); e = e.before {
			if slices.ContainsFunc(w.machines, func(m *machine) bool { return m.hides(e) }) {
				return waitsAfterRollback
			}
			if !w.commit.has(e) { // from a successor that did not open
				return waitsAfterTail
			}
		}
	}
	return ""
}
