package sim

import (
	"container/heap"
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"time"

	"concordat/consensus/core"
	"concordat/ledger"
)

// event is something that happens at a time; n orders events of the same time.
type event struct {
	at   time.Duration
	n    int
	node *node // nil for the world's own
	do   func()
}

type eventQueue []event

func (e eventQueue) Len() int { return len(e) }
func (e eventQueue) Less(i, j int) bool {
	return e[i].at < e[j].at || e[i].at == e[j].at && e[i].n < e[j].n
}
func (e eventQueue) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *eventQueue) Push(x any)   { *e = append(*e, x.(event)) }
func (e *eventQueue) Pop() any {
	old := *e
	last := old[len(old)-1]
	*e = old[:len(old)-1]
	return last
}

// world is one run.
type world struct {
	runPlan
	stranding      *strandingScenario // nil while there is none
	disksFullUntil time.Duration      // all disks are full until then
	rng            *rand.Rand
	now            time.Duration
	queue          eventQueue
	n              int
	hash           interface{ Sum64() uint64 }
	tracef         func(format string, args ...any)
	failed         error // the first failure of a checker
	// disasterAt is when all machines fail; 0 for never. origin is the last entry before the
	// service was created, or recovered.
	disasterAt    time.Duration
	links         *linkPlan // nil for a network without connections
	autoReplace   bool      // new nodes take the seats of dead ones, by the members' rule
	singleUseRule bool
	onlySickness  bool          // the run has no other faults, and its group stays
	stallTimeout  time.Duration // neverStalls in a run without sick nodes
	origin        ledger.TxID
	runningNode   *node // the node of the running event

	nodes    []*node // all nodes so far, in order of their start
	byID     map[uint64]*node
	healing  bool // no new faults
	net      network
	operator operator

	sealed    sealRecord
	reference *referenceLedger
	history   clientHistory

	stats Stats
}

// Result is the result of a run.
type Result struct {
	Hash  uint64
	Stats Stats
	Err   error
}

// Run runs one seed.
func Run(seed uint64, trace func(string)) Result {
	w := newWorld(seed, trace)
	w.catchBroken(seed, func() {
		w.startService()
		w.startFaults()
		w.run()
		if w.failed == nil {
			w.checkEnd()
		}
	})
	return Result{Hash: w.hash.Sum64(), Stats: w.stats, Err: w.failed}
}

// catchBroken turns a panic of a core into a failure, with the core's own message.
func (w *world) catchBroken(seed uint64, do func()) {
	defer func() {
		if p := recover(); p != nil {
			broken, ok := p.(*core.InvariantError)
			if !ok {
				panic(fmt.Sprintf("seed %d at %v in %s: %v", seed, w.now, w.runningNode, p))
			}
			w.failf("%s: %v", w.runningNode, broken)
		}
	}()
	do()
}

func newWorld(seed uint64, trace func(string)) *world {
	w := &world{
		rng: rand.New(rand.NewPCG(seed, 11)), sealed: sealRecord{seen: map[sealKey][32]byte{}},
		byID: map[uint64]*node{},
	}
	w.runPlan = drawPlan(w.rng)
	w.disasterAt, w.autoReplace = drawDisaster(seed, w.length), drawAutoReplace(seed)
	w.singleUseRule = hasSingleUseRule(seed)
	if w.stallTimeout = neverStalls; hasSickNodes(seed) {
		w.stallTimeout = stallTimeout
	}
	w.history.init()
	w.links, w.net.arrived, w.net.links = drawLinks(seed), map[[2]int]int{}, map[[2]int]*link{}
	w.reference = newReferenceLedger(&w.runPlan, &w.sealed)
	h := fnv.New64a()
	w.hash = h
	var line []byte
	w.tracef = func(format string, args ...any) {
		line = fmt.Appendf(line[:0], "%d ", w.now.Microseconds())
		if w.runningNode != nil {
			line = append(append(line, w.runningNode.name...), ' ')
		}
		line = fmt.Appendf(line, format, args...)
		_, _ = h.Write(line)
		if trace != nil {
			trace(string(line))
		}
	}
	w.tracef("%+v", w.runPlan)
	return w
}

// scheduleAfter schedules an event that belongs to no node.
func (w *world) scheduleAfter(d time.Duration, do func()) { w.scheduleOn(d, nil, do) }

func (w *world) scheduleOn(d time.Duration, n *node, do func()) {
	w.n++
	heap.Push(&w.queue, event{at: w.now + max(d, 0), n: w.n, node: n, do: do})
}

// jitter returns a time around d, sometimes much longer.
func (w *world) jitter(d time.Duration) time.Duration {
	if !w.healing && w.rng.IntN(50) == 0 {
		d *= 10
	}
	return time.Duration(w.rng.Float64() * 2 * float64(d))
}

func (w *world) oneIn(n int) bool { return w.rng.IntN(n) == 0 }

// faultPerMille returns true in n of a thousand cases.
func (w *world) faultPerMille(n int) bool { return n > 0 && !w.healing && w.rng.IntN(1000) < n }

func (w *world) failf(format string, args ...any) {
	if w.failed == nil {
		w.failed = fmt.Errorf("at %v: %w", w.now, fmt.Errorf(format, args...))
		w.tracef("FINDING %v", w.failed)
	}
}

// startService starts the founders of the service and the clients.
func (w *world) startService() {
	voters := make([]uint64, w.founders)
	for i := range voters {
		n := w.newNode()
		voters[i] = n.id
	}
	for _, n := range w.nodes {
		n.startAsFounder(voters)
	}
	w.runOnNode(w.nodes[0], w.nodes[0].core.Campaign)
	for range w.clients {
		w.scheduleAfter(w.jitter(w.pause), w.runClient)
	}
	w.scheduleAfter(w.jitter(w.pause), w.runObserver)
}

// startFaults starts the operator and the faults.
func (w *world) startFaults() {
	w.scheduleAfter(w.jitter(w.pause), w.runOperator)
	w.scheduleAfter(w.jitter(w.fault), w.injectFault)
	if w.autoReplace {
		w.scheduleAfter(w.jitter(w.fault), w.restartMachines)
	}
	if w.stallTimeout != neverStalls {
		w.scheduleAfter(w.jitter(w.fault), w.sickenAnyNode)
	}
}

// run runs events until the time is over, and then without new faults until every member has
// everything.
func (w *world) run() {
	healed := w.length + 600*electionTimeout
	for w.runNextEvent() {
		w.maybeStartDisaster()
		switch {
		case w.now < w.length:
		case !w.healing:
			w.healFaults()
		case w.hasConverged():
			return
		case w.now > healed:
			w.failf("liveness: %s", w.describeNodes())
		}
	}
}

// runNextEvent runs one event. It returns false when there was none, or a check failed.
func (w *world) runNextEvent() bool {
	if w.failed != nil || len(w.queue) == 0 {
		return false
	}
	e := heap.Pop(&w.queue).(event)
	w.now = e.at
	w.dispatchEvent(e)
	if w.sealed.violation != "" {
		w.failf("%s", w.sealed.violation)
	}
	return true
}

// dispatchEvent runs one event, unless it belongs to a node that is dead or paused.
func (w *world) dispatchEvent(e event) {
	n := e.node
	if n == nil {
		e.do()
		return
	}
	switch {
	case n.dead:
	case n.pausedTo > w.now:
		w.n++
		heap.Push(&w.queue, event{at: n.pausedTo, n: w.n, node: n, do: e.do})
	default:
		w.runOnNode(n, e.do)
	}
}

// runOnNode runs an action on a node, carries out the requests of its core, and checks the node.
func (w *world) runOnNode(n *node, do func()) {
	before := w.runningNode
	w.runningNode = n
	do()
	n.drainEffects()
	if !n.dead && n.core != nil {
		n.checkInvariants()
	}
	w.runningNode = before
}

// currentLeader returns an active leader with the highest view; nil if there is none.
func (w *world) currentLeader() (leader *node) {
	for _, n := range w.nodes {
		if n.isRunning() && n.core.IsLeader() && (leader == nil ||
			n.core.Role().View > leader.core.Role().View) {
			leader = n
		}
	}
	return leader
}

// anyRunning returns a random running node.
func (w *world) anyRunning() *node {
	var list []*node
	for _, n := range w.nodes {
		if n.isRunning() {
			list = append(list, n)
		}
	}
	if len(list) == 0 {
		return nil
	}
	return list[w.rng.IntN(len(list))]
}

// checkCommit checks the entries up to a point that a node reports as committed, and extends the
// reference.
func (w *world) checkCommit(n *node, to ledger.TxID) {
	for s := n.compared + 1; s <= to.Seqno; s++ {
		raw, err := n.readEntry(s)
		if err != nil {
			w.failf("%s: committed entry %d cannot be read: %v", n, s, err)
			return
		}
		if s <= w.reference.lastID().Seqno {
			if string(raw) != string(w.reference.raw[s-1]) {
				w.failf("I8: %s has another entry %d than was committed, which is %v",
					n, s, w.reference.idAt(s))
				return
			}
		} else if err := w.appendReported(n, raw); err != nil {
			w.failf("%s: %w", n, err)
			return
		}
		if view := n.core.ViewAt(s); view != w.reference.idAt(s).View {
			w.failf("I13: %s says that %v is in view %d", n, w.reference.idAt(s), view)
		}
		n.compared = s
	}
	w.checkCosigning(n)
	w.checkRecoverable(n)
}

// checkRecoverable checks I17: if power were lost everywhere now, the disks of any majority would
// lead a recovery to a ledger with all that was called committed. The first node to report a commit
// may have applied the next group already, as in checkDurable.
func (w *world) checkRecoverable(by *node) {
	if w.mode != core.SyncCommit || by.core.Group().Joint() {
		return
	}
	w.stats.PowerChecks++
	groups := [][]uint64{by.core.Group().Voters, by.group.Voters, by.groupBefore.Voters}
	for _, o := range w.nodes {
		// until a joint configuration is over, leaving nodes have all that was reported
		if o.isRunning() {
			groups = append(groups, o.core.Group().Voters, o.core.Group().Outgoing)
		}
	}
	var wrong *node
	told := by.core.Committed()
	for _, voters := range groups {
		if len(voters) == 0 {
			continue // there was none before
		}
		if wrong = w.findLossyRecoveryDisk(voters, told); wrong == nil {
			return
		}
	}
	w.failf("I17: %s calls %v committed, and a recovery may prefer the disk of %s, which ends at %v", by, told, wrong, wrong.lastDurable())
}

// findLossyRecoveryDisk returns a voter whose disk lacks the last committed transaction and is the
// best of a majority. A recovery takes the copy with the newest view, and of these the longest.
func (w *world) findLossyRecoveryDisk(voters []uint64, last ledger.TxID) *node {
	for _, id := range voters {
		best := w.byID[id]
		if best == nil || best.durable >= last.Seqno && best.written[last.Seqno-1] == last.View {
			continue
		}
		behind := 0
		for _, other := range voters {
			if n := w.byID[other]; n != nil && !recoveryPrefers(n, best) {
				behind++
			}
		}
		if behind > len(voters)/2 {
			return best
		}
	}
	return nil
}

// lastDurable returns the last transaction on the synced disk.
func (n *node) lastDurable() ledger.TxID {
	if n.durable == 0 {
		return ledger.TxID{}
	}
	return ledger.TxID{View: n.written[n.durable-1], Seqno: n.durable}
}

// recoveryPrefers reports whether a recovery takes the disk of a rather than that of b.
func recoveryPrefers(a, b *node) bool {
	x, y := a.lastDurable(), b.lastDurable()
	return x.View > y.View || x.View == y.View && x.Seqno > y.Seqno
}

// appendReported adds an entry that a node reports as committed to the reference, and checks its
// durability.
func (w *world) appendReported(n *node, raw []byte) error {
	signature, err := w.appendToReference(raw)
	if err == nil && signature && w.mode == core.SyncCommit {
		err = w.checkDurable(n, w.reference.lastID())
	}
	return err
}

// appendToReference adds an entry, and compares it with what clients and the operator did.
func (w *world) appendToReference(raw []byte) (signature bool, err error) {
	ws, signature, err := w.reference.appendEntry(raw)
	if err != nil {
		return false, err
	}
	id := w.reference.lastID()
	w.checkReplacement(id, ws)
	w.stats.Entries++
	w.history.runDeferredChecks(w, id)
	if signature {
		w.stats.Committed++
		return true, nil
	}
	return false, errors.Join(w.history.checkCommittedTx(w, id, ws),
		w.operator.observeCommit(w, id, ws))
}

// checkDurable checks I11: all that is called committed is on the disks of a majority. The first
// node to report a commit may have applied the next group already.
func (w *world) checkDurable(n *node, id ledger.TxID) error {
	if w.durableIn(n.core.Group(), id) || w.durableIn(n.group, id) ||
		w.durableIn(n.groupBefore, id) {
		return nil
	}
	for _, o := range w.nodes {
		if o.isRunning() && w.durableIn(o.core.Group(), id) {
			return nil
		}
	}
	return fmt.Errorf("I11: %v is called committed and not durable on a majority of %s", id,
		w.nodeNames(n.core.Group().Voters))
}

func (w *world) durableIn(g core.Group, id ledger.TxID) bool {
	return w.durableOn(g.Voters, id) && (!g.Joint() || w.durableOn(g.Outgoing, id))
}

func (w *world) durableOn(voters []uint64, id ledger.TxID) bool {
	have := 0
	for _, v := range voters {
		if n := w.byID[v]; n != nil && n.durable >= id.Seqno && n.written[id.Seqno-1] == id.View {
			have++
		}
	}
	return have > len(voters)/2
}

func (w *world) nodeNames(ids []uint64) (names []string) {
	for _, id := range ids {
		if n := w.byID[id]; n != nil {
			names = append(names, n.name)
		}
	}
	return names
}
