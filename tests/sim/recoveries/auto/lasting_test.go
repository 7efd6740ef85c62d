package auto

import (
	"math"
	"slices"
	"time"

	"concordat/node/cluster/boot"
)

// lastingFault is a fault of one organisation that lasts until the next power cut.
type lastingFault string

const (
	nodeOff       lastingFault = "is off"
	clockAhead    lastingFault = "has a clock that is ahead"
	clockBehind   lastingFault = "has a clock that is behind"
	unjoinable    lastingFault = "asks and answers, but has no channel"
	noWayOut      lastingFault = "answers, but reaches no node"
	noWayIn       lastingFault = "asks, but no node reaches it"
	oldDisk       lastingFault = "has an old disk"
	deadFollower  lastingFault = "has a dead follower"
	foreign       lastingFault = "runs an unrelated service"
	forgesLedger  lastingFault = "claims a later ledger"
	forgesQuorum  lastingFault = "claims a successor with a quorum"
	forgesPrimary lastingFault = "claims that the service still runs"
	// frozenDisk begins at any step, so only the oracle has it.
	frozenDisk lastingFault = "answers, but stores nothing"
)

var lastingFaults = []lastingFault{
	nodeOff, clockAhead, clockBehind, unjoinable, noWayOut, noWayIn, oldDisk, deadFollower,
	foreign, forgesLedger, forgesQuorum, forgesPrimary,
}

// promisedLimit is the time from the start of the last machine to an open service.
const promisedLimit = 60 * time.Second

func (m *machine) clockError() time.Duration {
	switch m.fault {
	case clockAhead:
		return 2 * time.Hour
	case clockBehind:
		return -2 * time.Hour
	}
	return 0
}

func (m *machine) hasChannels() bool {
	return m.fault != unjoinable && m.fault != noWayOut && m.fault != noWayIn
}

// forgedAnswer returns what a machine without a node tells one that has this ledger.
func (m *machine) forgedAnswer(ledger boot.Position) (a boot.Answer, answers bool) {
	a = boot.Answer{
		Node: "forged", Phase: boot.Open, Service: "foreign", Recoveries: 99, HasPrimary: true,
	}
	switch m.fault {
	case foreign:
	case forgesLedger:
		later := boot.Position{Recoveries: 99, Service: "foreign"}
		a = boot.Answer{Node: a.Node, Phase: boot.Waiting, Position: later, Floor: later}
	case forgesQuorum:
		a.Phase, a.Position, a.HasQuorum = boot.Successor, ledger, true
	case forgesPrimary:
		a.Service, a.Recoveries = ledger.Service, ledger.Recoveries
	default:
		return a, false
	}
	return a, true
}

// canServe reports whether a machine is expected back in the service.
func (m *machine) canServe() bool {
	return m.startAt != never && m.hasChannels() && m.clockError() == 0 && m.fault != frozenDisk
}

// runLastingFaults cuts the power under load a few times, each time with one other fault.
func (w *world) runLastingFaults() {
	for range 3 {
		pick(w, w.followers...).mode = pick(w, current, behind, down)
		w.serveClients(w.upTo(3 * time.Second))
		w.cutPowerWith(pick(w, lastingFaults...), w.random.IntN(len(w.machines)))
		for _, m := range w.machines {
			if m.startAt != never {
				m.startAt += w.upTo(pick(w, time.Second, time.Second, 12*time.Second))
			}
			if w.oneIn(2) {
				m.backup = m.disk
			}
		}
		w.checkComesBack()
		if w.isOver() {
			return
		}
	}
}

func (w *world) pass(d time.Duration) { w.runFor(d, math.MaxInt, func() bool { return false }) }

func (w *world) serveClients(d time.Duration) {
	w.hasFaults = true
	w.pass(d)
	w.hasFaults = false
}

// cutPowerWith restarts all machines and followers. Only one organisation has a fault then.
func (w *world) cutPowerWith(fault lastingFault, at int) {
	for _, m := range w.machines {
		m.node, m.startAt, m.fault = nil, w.now, ""
	}
	for _, f := range w.followers {
		f.mode = current
	}
	m := w.machines[at]
	m.fault = fault
	switch fault {
	case nodeOff, foreign, forgesLedger, forgesQuorum, forgesPrimary:
		m.startAt = never
	case oldDisk:
		m.replaceDisk(m.backup)
	case deadFollower:
		w.followers[at%len(w.followers)].mode = down
	}
	w.tracef("POWER FAILS, and then %s %s", m.address, fault)
}

// checkComesBack is the manual's promise. It counts no quorum.
func (w *world) checkComesBack() {
	for _, m := range w.machines {
		if m.startAt != never {
			w.pass(m.startAt - w.now)
		}
	}
	w.runFor(promisedLimit, math.MaxInt, w.isServed)
	switch {
	case w.isServed():
	case slices.ContainsFunc(w.running, w.isTied):
		w.endWith(tiedFollowers)
	default:
		w.fail("stuck: one fault keeps the service down")
	}
}

// isTied reports whether half of the members have approved a successor that lacks a commit.
func (w *world) isTied(n *node) bool {
	return n.log != nil && 2*len(n.log.approved) == len(n.log.members) && w.commit != nil &&
		!n.log.has(w.commit)
}
