package auto

import (
	"math"
	"slices"
	"time"

	"concordat/node/cluster/boot"
)

// faults are the kinds that one seed has. With all kinds at once, few services would ever open.
type faults struct {
	deadMachines, lostDisks, olderDisks, partitions, twins, unlistedCode bool
	absentFollowers, restoredFollowers, changesOfMembers, votesByHand    bool
}

// run gives every fifth seed one lasting fault at a time, and the others many faults that end.
func (w *world) run() {
	if w.oneIn(5) {
		w.found(pick(w, 3, 3, 3, 4, 5), pick(w, 3, 4, 5))
		w.runLastingFaults()
		return
	}
	w.hasRule = !w.oneIn(40)
	w.found(pick(w, 1, 2, 3, 3, 3, 4, 5, 5, 5), pick(w, 3, 4, 5))
	w.runManyFaults()
}

func (w *world) runManyFaults() {
	kinds := faults{
		deadMachines: w.oneIn(2), lostDisks: w.oneIn(5), olderDisks: w.oneIn(3),
		partitions: w.oneIn(3), twins: w.oneIn(4), unlistedCode: w.oneIn(10),
		absentFollowers: w.oneIn(2), restoredFollowers: w.oneIn(5),
		changesOfMembers: w.oneIn(3), votesByHand: w.oneIn(6),
	}
	w.hasFaults = true
	for range 1 + w.random.IntN(4) {
		w.disturbFollowers(kinds)
		w.pass(w.upTo(3 * time.Second))
		w.govern(kinds)
		w.endTwins()
		w.splitNetwork(kinds)
		if kinds.twins && w.oneIn(2) {
			w.startTwins(kinds)
		}
		w.pass(w.upTo(pick(w, tick, 5*time.Second)))
		if w.twins == nil || w.oneIn(2) {
			w.cutPower(kinds)
		}
		w.disturbFollowers(kinds)
		steps := pick(w, math.MaxInt, 1+w.random.IntN(20))
		w.runFor(pick(w, 8*time.Second, 16*time.Second, 16*time.Second, 40*time.Second), steps,
			func() bool { return w.twins == nil && w.isServed() })
		if w.stepsLeft <= 0 {
			w.cutPower(kinds)
		}
	}
	w.endFaults()
	gaveWay := w.reached[givesWay]
	w.runFor(recoveryLimit, math.MaxInt, w.isServed)
	if slices.ContainsFunc(w.running, w.isStuckInChange) {
		// The seats do not show that the old group lost its quorum. Nodes give up after 30 s.
		w.runFor(recoveryLimit, math.MaxInt, w.isServed)
	}
	if w.reached[givesWay] > gaveWay || slices.ContainsFunc(w.running, w.isAboutToGiveWay) {
		// A successor waits 30 s for an approval before it gives way to a better ledger.
		w.runFor(recoveryLimit, math.MaxInt, w.isServed)
	}
	if !w.isOver() {
		w.checkEnd()
	}
}

// govern is what members do between two power cuts.
func (w *world) govern(kinds faults) {
	if kinds.changesOfMembers {
		w.changeMembers(w.drawMembers())
	}
	m := pick(w, w.machines...)
	end := pick(w, m.disk, m.disk, m.backup).opened()
	if kinds.votesByHand && end != nil && !w.isOver() {
		w.recoverByHand(end, pick(w, noOverrides, w.drawOverrides))
	}
}

// isAboutToGiveWay reports whether another seat has more of the ledger than a node's successor.
func (w *world) isAboutToGiveWay(n *node) bool {
	return n.answer.Phase == boot.Successor && slices.ContainsFunc(w.running, func(o *node) bool {
		return o.answer.Position.After(n.answer.Position)
	})
}

func (w *world) endFaults() {
	w.hasFaults = false
	w.endTwins()
	w.splitNetwork(faults{})
	w.disturbFollowers(faults{})
	for _, m := range w.machines {
		if m.startAt = w.now; m.unlisted {
			m.node, m.unlisted = nil, false
		}
	}
	w.tracef("THE FAULTS END")
}

// cutPower stops all machines or some. Those that were dead come back.
func (w *world) cutPower(kinds faults) {
	all := !w.oneIn(3)
	for _, m := range w.machines {
		if !all && w.oneIn(2) {
			continue
		}
		wasDead := m.startAt == never
		m.node, m.startAt = nil, w.now+w.upTo(pick(w, time.Second, time.Second, 12*time.Second))
		if kinds.deadMachines && !wasDead && w.random.IntN(5) < 2 {
			m.startAt = never
		}
		switch {
		case kinds.lostDisks && w.oneIn(4):
			m.replaceDisk(nil)
		case kinds.olderDisks && w.oneIn(2):
			m.replaceDisk(m.backup)
		case w.oneIn(2):
			m.backup = m.disk
		}
		m.unlisted = kinds.unlistedCode && w.oneIn(4)
		w.tracef("POWER FAILS at %s, which keeps %s; dead: %t", m.address, m.disk,
			m.startAt == never)
	}
}

func (m *machine) replaceDisk(with *entry) { m.forgot, m.disk = append(m.forgot, m.disk), with }

func (w *world) splitNetwork(kinds faults) {
	splits := kinds.partitions && w.oneIn(2)
	for _, m := range w.machines {
		if m.side = both; splits {
			m.side = pick(w, left, right)
			w.tracef("%s is in half %d", m.address, m.side)
		}
	}
	for _, f := range w.followers {
		if f.side = both; splits {
			f.side = pick(w, left, right, both)
		}
	}
}

// startTwins lets most operators run a second node, from a copy of their disk or an older one. They
// show those nodes to some followers, and the first ones to others.
func (w *world) startTwins(kinds faults) {
	w.isIdle = w.oneIn(2)
	for _, m := range w.machines {
		if m.side = left; w.oneIn(5) {
			continue
		}
		m.twin = &machine{address: m.address, side: right, disk: m.disk, twin: m}
		if m.twin.forgot = slices.Clone(m.forgot); kinds.olderDisks {
			m.twin.replaceDisk(m.backup)
		}
		w.twins = append(w.twins, m.twin)
		w.tracef("%s gets a twin with %s", m.address, m.twin.disk)
	}
	for _, f := range w.followers {
		f.side = pick(w, left, right, right, right, both)
	}
}

// endTwins stops both nodes of each seat that has two. The operators keep one of the disks.
func (w *world) endTwins() {
	keepsTwins := w.oneIn(2)
	for _, twin := range w.twins {
		m := twin.twin
		if m.node = nil; keepsTwins {
			m.disk, twin.disk = twin.disk, m.disk
		}
		m.forgot = slices.Concat(m.forgot, twin.forgot, []*entry{twin.disk})
		w.tracef("%s and its twin stop, and leave %s", m.address, m.disk)
	}
	w.twins, w.isIdle = nil, false
}

func (w *world) disturbFollowers(kinds faults) {
	for _, f := range w.followers {
		if f.mode = current; kinds.absentFollowers {
			f.mode = pick(w, current, current, behind, behind, down)
		}
		if kinds.restoredFollowers && w.oneIn(3) {
			f.folder, f.wasRestored = f.backup, true
			w.tracef("%s is restored to %s", f.name, f.root)
		} else if w.oneIn(3) {
			f.backup = f.folder
		}
	}
}
