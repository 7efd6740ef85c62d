package recoveries

import (
	"errors"
	"fmt"
	"slices"

	"concordat/ledger"
	"concordat/ledger/witness"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/tools/recover/recoveryplan"
)

// follower is the state of a member's follower.
type follower string

const (
	current follower = "current"
	behind  follower = "behind" // it seldom reaches a node
	stuck   follower = "stuck"  // it reaches nodes, and follows no recovery
	absent  follower = "absent"
)

var followers = []follower{current, behind, stuck, absent}

type member struct {
	name     string
	follower follower
	verified *tx
	memory   witness.Memory

	// The product sees none of these.
	saw      []*tx      // commits that a node showed the follower
	helped   []*service // with a vote or a share
	accepted []*tx      // losses
}

func newMember(i int, f follower, first *tx) *member {
	m := &member{name: fmt.Sprintf("member %d (%s)", i, f), follower: f, verified: first}
	m.memory.Verified = checkpoint(first)
	return m
}

func checkpoint(t *tx) witness.Checkpoint {
	return witness.Checkpoint{
		Service: t.service.key, Began: t.service.began, ID: t.id, Tree: t.tree(),
	}
}

// decide asks the guard about the service of a ledger.
func (m *member) decide(t *tx) witness.Decision {
	return m.memory.Decide(&witness.Candidate{
		Service: t.service.key, Began: t.service.began,
		Tree: func(seqno ledger.Seqno) (ledger.Digest, error) {
			if seqno+1 < t.service.first {
				return ledger.Digest{}, errors.New("the ledger begins with a snapshot")
			}
			return t.at(seqno).tree(), nil
		},
		Missing: func() (*witness.Gap, error) {
			lost := m.verified.missingIn(t)
			if len(lost) == 0 {
				return nil, nil
			}
			return &witness.Gap{From: lost[len(lost)-1].id.Seqno, Exact: true}, nil
		},
	})
}

// pollService lets a follower poll the open service.
func (w *world) pollService(m *member) {
	if m.follower == absent || m.follower == behind && !w.oneIn(4) {
		return
	}
	t := w.committed
	m.saw = append(m.saw, t)
	if !w.verifiesLedger(m, t) {
		if w.without != seenServices {
			m.memory.Unverified = witness.MergeCheckpoints(m.memory.Unverified, checkpoint(t))
		}
		w.tracef("the follower of %s sees %s", m.name, t)
		return
	}
	m.verified, m.memory.Verified = t, checkpoint(t)
	m.memory.Unverified = m.memory.Pending(func(c witness.Checkpoint) bool {
		return t.at(c.ID.Seqno).tree() == c.Tree
	})
	w.tracef("the follower of %s verifies %s", m.name, t)
}

// verifiesLedger reports whether a follower verifies a ledger. After a recovery without members it
// needs the new certificate, which people are slow to give it.
func (w *world) verifiesLedger(m *member, t *tx) bool {
	switch k := t.service.kind; {
	case t.service == m.verified.service:
		return true
	case m.follower == stuck, (k == unattended || k == withoutMajority) && !w.oneIn(4):
		return false
	}
	return m.decide(t).Outcome != witness.Loses
}

// requestMemberHelp asks a member for a vote or a share. The guard decides, unless the member
// accepts a loss.
func (w *world) requestMemberHelp(m *member, first *tx) bool {
	if m.follower == absent {
		return true
	}
	if d := m.decide(first); d.Outcome != witness.Continues {
		if d.Err != nil || w.oneIn(2) {
			w.tracef("%s refuses: %s", m.name, d.Outcome)
			w.reached["a guard refuses"]++
			return false
		}
		w.tracef("%s accepts the loss from %d on", m.name, d.From)
		m.memory.Losses = append(m.memory.Losses, d.Losses...)
		for _, end := range append(slices.Clip(m.saw), w.committed) {
			m.accepted = append(m.accepted, slices.DeleteFunc(end.missingIn(first),
				func(t *tx) bool { return t.id.Seqno < d.From })...)
		}
	}
	m.helped = append(m.helped, first.service)
	if w.without != votedServices {
		voted := checkpoint(first)
		voted.Voted = true
		m.memory.Unverified = witness.MergeCheckpoints(m.memory.Unverified, voted)
	}
	return true
}

// recoverByMembers lets an operator present a copy, and members decide.
func (w *world) recoverByMembers() {
	address := pick(w, addresses)
	from, k := w.chooseLedger(address)
	if from == nil {
		return
	}
	first := w.begin(from, k, address)
	w.tracef("%s begins on %s, after %s", first.service.key, address, from)
	helpers, ok := w.twoHelp(first)
	if ok && k != withVote {
		var more []*member
		more, ok = w.twoHelp(first) // with their shares
		helpers = append(helpers, more...)
	}
	if !ok || w.oneIn(5) {
		w.abandonRecovery(first)
		return
	}
	w.checkMemberRecovery(first, helpers)
	if d := w.disks[address]; d.end != from {
		d.replace(disk{})
	}
	w.openService(first)
}

func (w *world) twoHelp(first *tx) (helpers []*member, ok bool) {
	for _, m := range shuffled(w, w.members) {
		if len(helpers) < 2 && w.requestMemberHelp(m, first) {
			helpers = append(helpers, m)
		}
	}
	return helpers, len(helpers) == 2
}

// abandonRecovery ends a recovery that did not open. A machine that had joined it has moved the end
// of its ledger into the files of that recovery.
func (w *world) abandonRecovery(first *tx) {
	w.tracef("%s never opens", first.service.key)
	address, from := pick(w, addresses), first.before
	d := w.disks[address]
	if address == first.nodes[0] || d.end == nil || d.end.service != from.service ||
		first.service.kind == fromSnapshot {
		return
	}
	for _, t := range []*tx{d.end, from} {
		if d.aside == nil || d.aside.service != t.service || lineage.Later(t.id, d.aside.id) {
			d.aside = t
		}
	}
	d.end = w.randomPrefix(d.end)
	w.tracef("%s had joined it, and is left with %s", address, d.end)
}

// chooseLedger returns the ledger that an operator recovers on a machine: that machine's own, a
// snapshot, or the best one by a plan. Warnings do not stop this operator.
func (w *world) chooseLedger(address string) (*tx, openingKind) {
	switch {
	case w.oneIn(3):
		return w.disks[address].end, withVote
	case w.oneIn(4) && len(w.snapshots) > 0:
		return pick(w, w.snapshots), fromSnapshot
	}
	var found []disk
	for _, address := range addresses {
		for _, d := range append(slices.Clip(w.backups[address]), *w.disks[address]) {
			if d.end != nil && !w.oneIn(3) {
				found = append(found, d)
			}
		}
	}
	if len(found) == 0 {
		return nil, ""
	}
	return w.makePlan(found), withShares
}

// makePlan makes a plan, with the certificate of one of the copies or with none.
func (w *world) makePlan(found []disk) *tx {
	named, unnamed := pick(w, found).end.service, w.oneIn(2)
	var copies []*recoveryplan.Copy
	for _, d := range found {
		c := &recoveryplan.Copy{Usable: unnamed || d.end.service == named, LastSigned: d.end.id}
		if w.without != planServices {
			c.Services, c.Leftovers = d.end.service.lineage, d.leftovers()
		}
		copies = append(copies, c)
	}
	p := recoveryplan.Choose(copies)
	best := found[slices.Index(copies, p.Best)].end
	if p.Safe {
		w.checkPlan(best, found)
	} else {
		w.reached["a plan warns"]++
	}
	return best
}
