package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"concordat/consensus/core"
	"concordat/consensus/wellness"
)

// This file has the faults that leave a node alive and unable to work. In a run of RunSick they are
// the only faults, and come one at a time, so that the checkers can hold the service to its times.
// Some runs of Run have them among all the others, and check only that nothing is lost.

const (
	// stallTimeout is the configured election timeout. It is longer than raft's own, as in a
	// node. The slowest clock here has 26 ms between ticks.
	stallTimeout = 2 * electionTimeout
	// noticeInterval is that of pings, in the proportion of the defaults.
	noticeInterval = stallTimeout / 5
	// maxCommitPause and maxUnnoticed are what the manual promises, in election timeouts.
	maxCommitPause = 3 * stallTimeout
	maxUnnoticed   = 6 * stallTimeout
	// largePacket is the size above which a path with a wrong MTU loses a message.
	largePacket = 200
	// thinBytesPerSecond is less than the clients write.
	thinBytesPerSecond = 20_000
	// neverStalls is the timeout of runs without these faults, whose slow phases are no sickness.
	neverStalls = time.Hour
)

// ailment is one way to be sick.
type ailment struct {
	name string
	// parts are those of which the node may be accused. Without any, it counts as well.
	parts []wellness.Part
	// keepsLead means that a primary with it must not be deposed.
	keepsLead bool
}

var (
	frozenDisk   = &ailment{name: "frozen disk", parts: []wellness.Part{wellness.Disk}}
	slowDisk     = &ailment{name: "slow disk", parts: []wellness.Part{wellness.Disk}}
	frozenState  = &ailment{name: "frozen state folder", parts: []wellness.Part{wellness.Flush}}
	stuckSigner  = &ailment{name: "stuck signer", parts: []wellness.Part{wellness.Signing}}
	unreadLog    = &ailment{name: "unread log", parts: []wellness.Part{wellness.Log}, keepsLead: true}
	lostPackets  = &ailment{name: "lost large packets", parts: []wellness.Part{wellness.Link}}
	thinLink     = &ailment{name: "thin link", keepsLead: true}
	starvedTicks = &ailment{name: "starved processor", parts: []wellness.Part{wellness.Processor}}
	// tricklingLink moves a byte now and then, so that no part of its node stalls.
	tricklingLink = &ailment{name: "trickling link"}

	ailments = []*ailment{
		frozenDisk, slowDisk, frozenState, stuckSigner, unreadLog, lostPackets, thinLink,
		starvedTicks,
	}
)

// sickness is the ailment of a node.
type sickness struct {
	ailment      *ailment
	since, until time.Duration
}

func (n *node) has(a *ailment) bool {
	return n.sickness.ailment == a && n.w.now < n.sickness.until && !n.w.healing
}

// hasSickNodes reports whether a run of Run has these faults too.
func hasSickNodes(seed uint64) bool { return rand.New(rand.NewPCG(seed, 29)).IntN(8) == 0 }

// sickenAnyNode gives a node an ailment, and schedules itself again.
func (w *world) sickenAnyNode() {
	if w.healing {
		return
	}
	w.scheduleAfter(w.jitter(3*stallTimeout), w.sickenAnyNode)
	if n := w.pickVictim(); n != nil {
		w.sicken(n, ailments[w.rng.IntN(len(ailments))], 3*w.faultDuration())
	}
}

func (w *world) sicken(n *node, a *ailment, d time.Duration) {
	w.tracef("%s has a %s for %v", n, a.name, d)
	w.stats.Sickened++
	n.sickness = sickness{a, w.now, w.now + d}
}

// sickDelay returns how much longer a piece of work takes that an ailment holds up until its end.
func (n *node) sickDelay(a *ailment) time.Duration {
	if !n.has(a) {
		return 0
	}
	return n.sickness.until - n.w.now
}

// diskDelay returns how much longer a sick disk takes for a batch.
func (n *node) diskDelay() time.Duration {
	if n.has(slowDisk) {
		return min(2*stallTimeout, n.sickDelay(slowDisk))
	}
	return n.sickDelay(frozenDisk)
}

// tickDelay returns how much later a starved node gets its next tick.
func (n *node) tickDelay() time.Duration {
	if n.has(starvedTicks) {
		return stallTimeout / 4
	}
	return 0
}

// observeAges tells the core of the work that only the shell sees.
func (n *node) observeAges() {
	var ages wellness.Ages
	for _, a := range []*ailment{frozenState, unreadLog} {
		if n.has(a) {
			ages[a.parts[0]] = n.w.now - n.sickness.since
		}
	}
	n.core.ObserveAges(ages)
}

// sickLinkDelay returns how much longer an ordered message takes. The bytes of a thin link move all
// the time. Those of a link that loses large packets do not, and all later ones wait.
func (w *world) sickLinkDelay(from, to *node, bytes int) time.Duration {
	// The message begins to leave when those before it have left.
	wait := max(w.linkBetween(from, to).orderedFreeAt-w.now, 0)
	if (from.has(lostPackets) || from.has(tricklingLink)) && bytes > largePacket {
		return max(from.sickDelay(from.sickness.ailment)-wait, 0)
	}
	thinFor := max(from.sickDelay(thinLink), to.sickDelay(thinLink))
	return min(time.Duration(bytes)*time.Second/thinBytesPerSecond, max(thinFor-wait, 0))
}

// exchangeNotices does what the pings of a real node do, and schedules itself again.
func (n *node) exchangeNotices() {
	w := n.w
	n.scheduleAfter(noticeInterval, n.exchangeNotices)
	for _, peer := range w.nodes {
		if peer == n || !peer.isRunning() {
			continue
		}
		var linkAge time.Duration
		if !w.arePartitioned(n, peer) {
			notice := n.core.NoticeFor(peer.id)
			peer.scheduleAfter(w.wire, func() { peer.core.ObserveNotice(n.id, notice) })
			if n.has(lostPackets) { // probes find that out on an idle link too
				linkAge = max(w.now-n.sickness.since-noticeInterval, 0)
			}
		}
		n.core.ObserveLink(peer.id, linkAge)
	}
}

// runRead reads entries for a lagging peer. That takes time only in runs with sick nodes.
func (n *node) runRead(j *core.ReadJob) {
	read := func() {
		n.w.stats.FileReads++
		_ = j.Run(n.readOld) // the core handles a failure
		n.core.Read(j)
	}
	if n.w.stallTimeout == neverStalls {
		read()
		return
	}
	n.scheduleAfter(n.w.jitter(n.w.runPlan.disk)+n.diskDelay(), read)
}

// RunSick runs one seed with three or five nodes, and each ailment at the primary, at a backup and
// at all nodes.
func RunSick(seed uint64, trace func(string)) Result {
	return runQuiet(seed, 3+2*int(seed%2), trace, func(w *world) {
		for _, i := range w.rng.Perm(3 * len(ailments)) {
			w.runEpisode(ailments[i/3], victims(i%3))
		}
	})
}

// runQuiet runs a scenario on a service without other faults. Memory holds few of its entries.
func runQuiet(seed uint64, nodes int, trace func(string), scenario func(*world)) Result {
	w := newWorld(seed, trace)
	w.founders, w.mode, w.maxPending = nodes, core.SyncCommit, 50
	w.runPlan.disk, w.signing, w.verify = time.Millisecond, time.Millisecond, time.Millisecond
	w.clients, w.pause, w.loss, w.dup, w.tail = 2, 40*time.Millisecond, 0, 0, 0
	w.raftBytes, w.kept, w.tailBytes = max(w.raftBytes, 20_000), 1000, 5000
	w.disasterAt, w.autoReplace, w.stallTimeout, w.onlySickness = 0, false, stallTimeout, true
	w.links = &linkPlan{bytesPerSecond: 5_000_000, delay: time.Millisecond, minWindow: 5000}
	w.catchBroken(seed, func() {
		w.startService()
		w.runOperator()
		w.runFor(4*stallTimeout, func() {})
		scenario(w)
		w.length = w.now
		if w.run(); w.failed == nil {
			w.checkEnd()
		}
	})
	return Result{Hash: w.hash.Sum64(), Stats: w.stats, Err: w.failed}
}

// victims says which nodes an episode makes sick.
type victims int

const (
	atPrimary victims = iota
	atBackup
	atAll
)

// runFor runs events for some time, and a check after each.
func (w *world) runFor(d time.Duration, check func()) {
	for end := w.now + d; w.now < end && w.runNextEvent(); {
		check()
	}
}

// runEpisode lets an ailment last, and then gives the nodes time to recover.
func (w *world) runEpisode(a *ailment, v victims) {
	const length = maxUnnoticed + 2*stallTimeout
	primary := w.currentLeader()
	if primary == nil {
		w.failf("no node leads although all are well: %s", w.describeNodes())
		return
	}
	switch v {
	case atAll:
		w.checkLeadDoesNotCircle(a, 3*length)
	case atBackup:
		w.checkOneSickNode(w.nodes[primary.num%len(w.nodes)], a, length)
	default:
		w.checkOneSickNode(primary, a, length)
	}
	w.runFor(3*stallTimeout, func() {})
	for end := w.now + 100*stallTimeout; w.failed == nil && !w.areAllWell(); {
		if w.runFor(stallTimeout, func() {}); w.now > end {
			w.failf("the nodes have not recovered from a %s: %s", a.name, w.describeNodes())
		}
	}
}

func (w *world) areAllWell() bool {
	return w.currentLeader() != nil && !slices.ContainsFunc(w.nodes, func(n *node) bool {
		return n.core.Health().Own != wellness.Report{}
	})
}

// checkOneSickNode checks that commits go on, that the node is named and no other, and that the
// lead changes only if it has to.
func (w *world) checkOneSickNode(n *node, a *ailment, length time.Duration) {
	began, elections, wasPrimary := w.now, w.stats.Elections, n == w.currentLeader()
	committed, committedAt := w.reference.lastID(), w.now
	// Only a primary signs.
	isNamed := len(a.parts) == 0 || a == stuckSigner && !wasPrimary
	w.sicken(n, a, length)
	w.runFor(length-tick, func() {
		if last := w.reference.lastID(); last != committed {
			committed, committedAt = last, w.now
		} else if w.now-committedAt > maxCommitPause && (a != thinLink || !wasPrimary) {
			w.failf("nothing commits beside the %s of %s: %s", a.name, n, w.describeNodes())
		}
		if l := w.currentLeader(); !isNamed && l != nil {
			isNamed = slices.Contains(a.parts, l.reportOn(n).Stall.Part)
		}
		if !isNamed && w.now-began > maxUnnoticed {
			w.failf("the primary does not know of the %s of %s", a.name, n)
		}
	})
	wanted := wasPrimary && !a.keepsLead
	if got := w.stats.Elections > elections; got != wanted || wanted && w.currentLeader() == n {
		w.failf("%s had a %s, and %s leads after %d elections", n, a.name, w.currentLeader(),
			w.stats.Elections-elections)
	}
}

// reportOn returns what a node knows of a voter's health.
func (n *node) reportOn(voter *node) wellness.Report {
	if voter == n {
		return n.core.Health().Own
	}
	return n.core.Health().Peers[voter.id]
}

// checkLeadDoesNotCircle makes all nodes sick. Each may be tried once, since a node cannot know of
// a stuck signer before it leads.
func (w *world) checkLeadDoesNotCircle(a *ailment, length time.Duration) {
	elections := w.stats.Elections
	for _, n := range w.nodes {
		w.sicken(n, a, length)
	}
	w.runFor(length, func() {})
	if count := w.stats.Elections - elections; count >= len(w.nodes) {
		w.failf("all nodes had a %s, and there were %d elections", a.name, count)
	}
}
