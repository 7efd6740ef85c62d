package sim

import (
	"container/heap"
	"slices"
	"time"

	"concordat/consensus/core"
	"concordat/tests/sim/simfs"
)

// faultKinds are the faults. One that is listed several times is more frequent.
var faultKinds = []func(*world){
	(*world).crashNode, (*world).crashNode, (*world).crashNode,
	(*world).splitNetwork, (*world).splitNetwork, (*world).blockOneWay,
	(*world).blockOneLink, (*world).flapLink, (*world).isolateLeader,
	(*world).isolateLeader, (*world).slowDisk, (*world).failSync,
	(*world).fillDisk, (*world).slowSigner, (*world).jumpClock,
	(*world).fillAllDisks, (*world).pauseNode, (*world).transferLeadership,
	(*world).transferLeadership, (*world).saveDiskImages, (*world).drainNode,
}

// injectFault injects a random fault, and schedules itself again.
func (w *world) injectFault() {
	if w.healing {
		return
	}
	w.scheduleAfter(w.jitter(w.fault), w.injectFault)
	switch {
	case w.reference.lastID().Seqno == 0:
	case w.autoReplace && w.oneIn(3):
		w.crashNode()
	default:
		faultKinds[w.rng.IntN(len(faultKinds))](w)
	}
}

// faultDuration returns the length of a fault: up to six election timeouts.
func (w *world) faultDuration() time.Duration {
	return time.Duration((0.2 + 6*w.rng.Float64()*w.rng.Float64()) * float64(electionTimeout))
}

func (w *world) blockLinks(d time.Duration, blocked func(from, to *node) bool) {
	w.net.blocks = append(w.net.blocks, linkBlock{until: w.now + d, blocked: blocked})
}

// randomSides assigns a random side to every present and future node.
func (w *world) randomSides() func(*node) bool {
	bits := w.rng.Uint64()
	return func(n *node) bool { return bits>>(n.num%64)&1 == 1 }
}

func (w *world) splitNetwork() {
	left, d := w.randomSides(), w.faultDuration()
	w.tracef("split for %v", d)
	w.stats.FullPartition++
	w.blockLinks(d, func(from, to *node) bool { return left(from) != left(to) })
}

func (w *world) blockOneWay() {
	left, d := w.randomSides(), w.faultDuration()
	w.tracef("one way for %v", d)
	w.stats.OneWay++
	w.blockLinks(d, func(from, to *node) bool { return left(from) && !left(to) })
}

func (w *world) blockOneLink() {
	a, b := w.anyRunning(), w.anyRunning()
	if a == nil || a == b {
		return
	}
	d := 2 * w.faultDuration()
	w.tracef("no link between %s and %s for %v", a, b, d)
	w.stats.PartialPartition++
	w.blockLinks(d, func(from, to *node) bool {
		return from == a && to == b || from == b && to == a
	})
}

func (w *world) flapLink() {
	a, b := w.anyRunning(), w.anyRunning()
	if a == nil || a == b {
		return
	}
	d, began, period := 2*w.faultDuration(), w.now,
		time.Duration(1+w.rng.IntN(100))*time.Millisecond
	w.tracef("a flapping link between %s and %s for %v", a, b, d)
	w.stats.Flapping++
	w.blockLinks(d, func(from, to *node) bool {
		return (from == a && to == b || from == b && to == a) && (w.now-began)/period%2 == 0
	})
}

func (w *world) isolateLeader() {
	l := w.currentLeader()
	if l == nil {
		return
	}
	d := w.faultDuration()
	w.tracef("%s, which leads, is alone for %v", l, d)
	w.stats.Isolated++
	if w.oneIn(2) {
		w.operator.nextChangeAt = w.now // a change of the group that is likely to be lost
	}
	w.blockLinks(d, func(from, to *node) bool { return from == l || to == l })
}

// isolateOnChange cuts a leader off when only its own log has a change of the group.
func (w *world) isolateOnChange(l *node, e core.SegmentEvent) {
	for _, c := range w.operator.pending {
		if c.id.View != e.View || c.id.Seqno < e.First || e.Last < c.id.Seqno ||
			w.startStranding(l, c) {
			continue
		}
		if !w.healing && w.oneIn(5) {
			w.tracef("%s is alone with its change of the group", l)
			w.stats.ChangesCut++
			w.blockLinks(w.faultDuration()+2*electionTimeout, func(from, to *node) bool {
				return from == l || to == l
			})
		}
	}
}

// pickVictim returns a node for a fault: often the leader.
func (w *world) pickVictim() *node {
	if l := w.currentLeader(); l != nil && w.oneIn(3) {
		return l
	}
	return w.anyRunning()
}

// crashNode ends a process. The next one on the machine may use its disk.
func (w *world) crashNode() {
	n := w.pickVictim()
	if w.oneIn(8) { // a node that is joining
		n = w.nodes[len(w.nodes)-1]
	}
	if n == nil || n.dead || !w.mayLose(n) {
		return
	}
	w.tracef("%s crashes", n)
	w.stats.Crashes++
	disk := n.fs.AfterKill()
	switch {
	case n.writing && w.oneIn(2):
		w.stats.CrashesInSync++
		n.fs.FailSync = true
		_ = n.disk.WriteBatch(n.work)
		disk = n.fs.AfterPowerLoss(w.rng)
	case w.oneIn(2):
		disk = n.fs.AfterPowerLoss(w.rng)
	}
	n.dead = true
	switch {
	case w.oneIn(3):
		w.stats.DiskLost++
		return
	case n.image != nil && w.oneIn(2):
		w.stats.DiskRolledBack++
		disk = n.image
	default:
		w.stats.DiskKept++
		if w.oneIn(2) && disk.CorruptByte(w.rng) {
			w.stats.DiskDamaged++
		}
	}
	w.operator.oldDisks = append(w.operator.oldDisks, disk)
}

// drainNode stops a process in good order. It sequences nothing more, and ends when all is
// committed or it has waited long enough.
func (w *world) drainNode() {
	n := w.pickVictim()
	if n == nil || n.faulty || n.pausedTo > w.now || !w.mayLose(n) {
		return
	}
	w.tracef("%s drains", n)
	w.stats.Drained++
	n.faulty = true
	w.runOnNode(n, n.core.Drain)
	until := w.now + 2*electionTimeout
	var wait func()
	wait = func() {
		if w.now < until && !n.core.AllCommitted() {
			n.scheduleAfter(tick, wait)
			return
		}
		w.tracef("%s leaves", n)
		n.dead = true
	}
	n.scheduleAfter(tick, wait)
}

// saveDiskImages saves a state to which a disk may be rolled back later.
func (w *world) saveDiskImages() {
	for _, n := range w.nodes {
		if n.isRunning() && w.oneIn(2) {
			n.image = n.fs.AfterKill()
		}
	}
}

func (w *world) slowDisk() {
	if n := w.pickVictim(); n != nil {
		n.slowDiskTo = w.now + w.faultDuration()
		w.stats.SlowDisk++
	}
}

func (w *world) slowSigner() {
	if n := w.pickVictim(); n != nil {
		n.slowSignerTo = w.now + w.faultDuration()
		w.stats.SlowSigner++
	}
}

// failSync lets the disk of a node soon fail permanently.
func (w *world) failSync() {
	w.failDisk(&w.stats.FailedSync, func(fs *simfs.FS) {
		if w.oneIn(2) {
			fs.FailSync = true
		} else {
			fs.FailIn = 1 + w.rng.IntN(20)
		}
	})
}

func (w *world) fillDisk() {
	w.failDisk(&w.stats.FullDisk, func(fs *simfs.FS) { fs.FreeSpace = int64(w.rng.IntN(3000)) })
}

// fillAllDisks fills the disks of all nodes at the same time, and frees space again later.
func (w *world) fillAllDisks() {
	d := w.faultDuration()
	w.tracef("all disks are full for %v", d)
	w.stats.AllFull++
	w.disksFullUntil = max(w.disksFullUntil, w.now+d)
}

func (w *world) failDisk(counter *int, fail func(*simfs.FS)) {
	n := w.pickVictim()
	if n == nil || n.faulty || !w.mayLose(n) {
		return
	}
	w.tracef("the disk of %s begins to fail", n)
	*counter++
	n.faulty = true
	fail(n.fs)
}

func (w *world) jumpClock() {
	if n := w.pickVictim(); n != nil {
		n.clockOffset += time.Duration((w.rng.Float64() - 0.1) * float64(4*time.Second))
		w.stats.ClockJumps++
	}
}

// pauseNode stops a node for more than two election timeouts.
func (w *world) pauseNode() {
	n := w.pickVictim()
	if n == nil || n.pausedTo > w.now {
		return
	}
	n.pausedTo = w.now + 2*electionTimeout + w.faultDuration()
	w.tracef("%s is paused until %v", n, n.pausedTo)
	w.stats.Pauses++
}

func (w *world) transferLeadership() {
	l := w.currentLeader()
	if l == nil || l.pausedTo > w.now {
		return
	}
	var to uint64
	if n := w.anyRunning(); n != nil && w.oneIn(2) {
		to = n.id
	}
	w.tracef("%s shall hand over to %s", l, w.byID[to])
	w.stats.Transfers++
	w.runOnNode(l, func() { l.core.Transfer(to) })
}

// healFaults ends all faults. Dead nodes stay dead.
func (w *world) healFaults() {
	w.tracef("healing")
	w.healing = true
	w.net.blocks = nil
	w.runPlan.disk, w.signing, w.verify = time.Millisecond, time.Millisecond, time.Millisecond
	for _, n := range w.nodes {
		n.slowDiskTo, n.slowSignerTo = 0, 0
		w.resumeNode(n)
		n.faulty, n.fs.FailIn, n.fs.FailSync, n.fs.FreeSpace = false, -1, false, -1
	}
}

// resumeNode ends the pause of a node. Its events were put off until the end of the pause, and run
// now: a node that works again does not wait for its own timers.
func (w *world) resumeNode(n *node) {
	if n.pausedTo <= w.now {
		return
	}
	for i := range w.queue {
		if e := &w.queue[i]; e.node == n && e.at == n.pausedTo {
			e.at = w.now
		}
	}
	heap.Init(&w.queue)
	n.pausedTo = w.now
}

// isolateAfterElection cuts a leader off right after its election. It may have written a signature
// transaction in its view that no other node ever gets. All others can communicate again, including
// the leader before it, which has its own unshared entries.
func (w *world) isolateAfterElection(l *node) {
	if w.healing || w.onlySickness || w.reference.lastID().Seqno == 0 || w.stranding != nil ||
		!w.oneIn(2) {
		return
	}
	d := w.faultDuration() + 3*electionTimeout
	w.scheduleAfter(time.Duration(w.rng.Float64()*3*float64(w.wire)), func() {
		if w.stranding != nil {
			return
		}
		w.stats.ElectedCut++
		w.tracef("%s is alone after its election", l)
		w.net.blocks = nil
		w.blockLinks(d, func(from, to *node) bool { return from == l || to == l })
	})
}

// strandingScenario is a sequence of blocked links around one change of the group. A member has the
// change, but does not know that it came into force. It is elected with the vote of the node that
// leaves, and comes back with that after the other has left. Random single faults never reach this
// case.
type strandingScenario struct {
	change                   voterChange
	leader, stranded, leaver *node
	joins                    func(*node) bool
	stage                    int // index of the stage
	until                    time.Duration
}

// strandingStages are the states of a strandingScenario, in order: which links are blocked, and
// what ends the stage. The scenario ends when one of its three nodes stops, when faults heal, or
// when a stage times out.
var strandingStages = []struct {
	blocked func(s *strandingScenario, from, to *node) bool
	done    func(s *strandingScenario, w *world) bool
}{
	{ // only the stranded node gets the change
		func(s *strandingScenario, from, to *node) bool {
			return from == s.leaver || to == s.leaver
		},
		func(s *strandingScenario, _ *world) bool {
			return s.stranded.core.Last().Seqno >= s.change.id.Seqno
		},
	},
	{ // it acknowledges that, and gets no more; the leader and the new node go on
		func(s *strandingScenario, from, to *node) bool {
			return from == s.leaver || to == s.leaver || to == s.stranded
		},
		func(s *strandingScenario, w *world) bool {
			return s.leader.core.Group().Joint() &&
				slices.ContainsFunc(w.nodes, func(n *node) bool {
					return s.joins(n) && n.isRunning() && n.core.Last().Seqno > s.change.id.Seqno
				})
		},
	},
	{ // the node that leaves elects it
		func(s *strandingScenario, from, to *node) bool {
			return s.isStrandedOrLeaver(from) != s.isStrandedOrLeaver(to)
		},
		func(s *strandingScenario, _ *world) bool { return s.stranded.core.IsLeader() },
	},
	{ // the others complete the change
		func(s *strandingScenario, from, to *node) bool {
			return from == s.stranded || to == s.stranded
		},
		func(s *strandingScenario, _ *world) bool {
			return !s.leaver.core.Group().Has(s.leaver.id)
		},
	},
	{ // and the two groups meet again
		func(s *strandingScenario, from, to *node) bool {
			return s.isStrandedOrLeaver(from) != s.isStrandedOrLeaver(to)
		},
		func(*strandingScenario, *world) bool { return false },
	},
}

func (s *strandingScenario) isStrandedOrLeaver(n *node) bool {
	return n == s.stranded || n == s.leaver
}

// startStranding begins a strandingScenario when a leader of three has a change in its log that
// replaces another one of them.
func (w *world) startStranding(l *node, c voterChange) bool {
	group := l.core.Group()
	if w.stranding != nil || w.healing || group.Joint() || len(group.Voters) != 3 ||
		!slices.Contains(c.voters, l.id) {
		return false
	}
	s := &strandingScenario{change: c, leader: l, joins: func(n *node) bool {
		return slices.Contains(c.voters, n.id) && !group.Has(n.id)
	}}
	for _, id := range group.Voters {
		switch n := w.byID[id]; {
		case !n.isRunning():
			return false
		case id == l.id:
		case slices.Contains(c.voters, id):
			s.stranded = n
		default:
			s.leaver = n
		}
	}
	if s.stranded == nil || s.leaver == nil || len(c.voters) != 3 {
		return false
	}
	w.tracef("%s will be stranded, %s leaves", s.stranded, s.leaver)
	w.stranding, s.until = s, w.now+10*electionTimeout
	w.blockLinks(40*electionTimeout, func(from, to *node) bool {
		return w.stranding == s && strandingStages[s.stage].blocked(s, from, to)
	})
	w.advanceStranding(s)
	return true
}

func (w *world) advanceStranding(s *strandingScenario) {
	for _, n := range []*node{s.leader, s.stranded, s.leaver} {
		if !n.isRunning() {
			w.stranding = nil
		}
	}
	if w.healing || w.now > s.until {
		w.stranding = nil
	}
	if w.stranding != s {
		return
	}
	if strandingStages[s.stage].done(s, w) {
		s.stage++
		s.until = w.now + 10*electionTimeout
		w.tracef("strand: stage %d", s.stage)
		if s.stage == len(strandingStages)-1 {
			w.stats.Stranded++
		}
	}
	w.scheduleAfter(time.Millisecond, func() { w.advanceStranding(s) })
}
