package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"concordat/consensus/core"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
	"concordat/tests/sim/simfs"
)

// operator runs the service: it decides who votes, replaces dead nodes, and removes retired ones.
type operator struct {
	status       map[uint64]string // of the table of nodes, as committed
	pending      []voterChange     // changes of the group that may still come into force
	oldDisks     []*simfs.FS       // disks of dead nodes
	nextChangeAt time.Duration     // when the next change is due
	nextRekeyAt  time.Duration
	keys         int
	nextMarkerAt time.Duration
}

// voterChange is one transaction that changes the voters.
type voterChange struct {
	id     ledger.TxID
	voters []uint64
}

// runOperator does one thing on the primary, if there is one.
func (w *world) runOperator() {
	w.scheduleAfter(w.jitter(2*tick), w.runOperator)
	l := w.currentLeader()
	if l == nil || l.pausedTo > w.now {
		return
	}
	g := &w.operator
	w.runOnNode(l, func() {
		switch {
		case l.core.Last() == w.origin:
			w.writeGenesis(l)
		case w.autoReplace && w.runGovernance(l):
		case w.healing:
			if _, ok := w.reference.valueAt(stateKey(mapNames[1], "marker"),
				w.reference.lastID().Seqno); !ok && w.now >= g.nextMarkerAt {
				g.nextMarkerAt = w.now + electionTimeout
				w.writeKey(l, mapNames[1], []byte("marker"), []byte("healed"))
			}
		case w.oneIn(3) && w.completeRetirements(l):
		case w.now >= g.nextRekeyAt:
			w.renewSecret(l)
		case w.onlySickness:
		case w.now >= g.nextChangeAt && (!w.autoReplace || w.oneIn(12)): // the rule needs time
			w.changeVoters(l)
		}
	})
}

// renewSecret makes another ledger secret.
func (w *world) renewSecret(l *node) {
	g := &w.operator
	g.keys++
	if w.writeKey(l, secretsMap, make([]byte, 8), fmt.Appendf(nil, "secret %d", g.keys)) {
		w.stats.Rekeyed++
		g.nextRekeyAt = w.now + w.jitter(w.runPlan.rekey)
	}
}

// writeGenesis writes the first transaction of the service. In a recovered one it retires all nodes
// that had a vote before.
func (w *world) writeGenesis(l *node) {
	tx := l.store.Begin()
	defer tx.Release()
	for id, status := range w.operator.status {
		if status == trusted {
			w.setStatus(tx, id, tables.NodeRetired)
		}
	}
	for _, id := range l.core.Group().Voters {
		w.setStatus(tx, id, tables.NodeTrusted)
	}
	if w.autoReplace {
		if err := writeGenesisPolicy(tx); err != nil {
			w.failf("the service: %v", err)
		}
	}
	w.sequenceTx(l, tx, core.Request{StartsChunk: !w.origin.IsZero()})
	w.operator.nextChangeAt, w.operator.nextRekeyAt = w.now+w.jitter(w.runPlan.storm),
		w.now+w.jitter(w.runPlan.rekey)
}

// writeKey submits a transaction that reads nothing.
func (w *world) writeKey(l *node, mapName string, key, value []byte) bool {
	tx := l.store.Begin()
	defer tx.Release()
	tx.Map(mapName).Put(key, value)
	_, err := w.sequenceTx(l, tx, core.Request{})
	return err == nil
}

// sequenceTx submits a transaction of the operator, which is sealed at once.
func (w *world) sequenceTx(l *node, tx *kv.Tx, r core.Request) (ledger.TxID, error) {
	r.Tx, r.Writes = tx, tx.WriteSet()
	r.Size = ledger.EntrySize(r.Writes)
	var before []uint64
	regroups := len(voterChanges(r.Writes)) > 0
	if regroups {
		before = l.trustedNodes()
	}
	slot, err := l.core.Sequence(&r)
	if err != nil {
		w.countRefusal(l, err, true)
		return ledger.TxID{}, err
	}
	id := slot.ID()
	w.recordSequenced(l, &txRecord{id: id, node: l, committedBefore: w.reference.lastID().Seqno},
		&r)
	if err := slot.Seal(); err != nil {
		w.failf("%s: %v", l, err)
	}
	l.core.Fold()
	if regroups {
		if after := l.trustedNodes(); len(before) > 0 && !slices.Equal(before, after) {
			slices.Sort(after)
			w.operator.pending = append(w.operator.pending, voterChange{id, after})
		}
	}
	return id, nil
}

// changeVoters changes the voters.
func (w *world) changeVoters(l *node) {
	voters := l.trustedNodes()
	add, remove := w.chooseVoterChange(l, voters)
	for _, id := range voters { // a new node replaces the dead one whose seat it takes
		if !slices.Contains(remove, id) && slices.ContainsFunc(add, func(in uint64) bool {
			return w.byID[in].host == w.byID[id].host
		}) {
			remove = append(remove, id)
		}
	}
	if len(add)+len(remove) == 0 {
		return
	}
	after := slices.Clone(voters)
	after = append(slices.DeleteFunc(after, func(id uint64) bool {
		return slices.Contains(remove, id)
	}), add...)
	if !w.hasLiveMajority(after) {
		return
	}
	tx := l.store.Begin()
	defer tx.Release()
	for _, id := range add {
		w.setStatus(tx, id, tables.NodeTrusted)
	}
	for _, id := range remove {
		w.setStatus(tx, id, tables.NodeRetired)
	}
	w.tracef("change to %v", w.nodeNames(after))
	r := core.Request{CaughtUp: w.caughtUp}
	if w.oneIn(4) {
		r.CaughtUp = nil
	}
	id, err := w.sequenceTx(l, tx, r)
	if err != nil {
		return
	}
	w.operator.nextChangeAt = w.now + w.jitter(w.runPlan.storm)
	w.stats.Reconfigured++
	if slices.Contains(remove, l.id) {
		l.removal = id
		w.stats.LeadersRetired++
	}
}

// chooseVoterChange returns a random change of the group.
func (w *world) chooseVoterChange(l *node, voters []uint64) (add, remove []uint64) {
	var dead []uint64
	for _, id := range voters {
		if n := w.byID[id]; n.dead {
			dead = append(dead, id)
		}
	}
	some := slices.Clone(voters)
	w.rng.Shuffle(len(some), func(i, j int) { some[i], some[j] = some[j], some[i] })
	want := len(voters) // after the change
	switch {
	case len(dead) > 0 && !w.oneIn(4):
		remove = dead
		w.stats.Replaced += len(dead)
	case len(w.operator.pending) == 0 && len(voters) == w.founders:
		want = w.target
	case len(voters) == 3 && !w.autoReplace && w.oneIn(3): // see strandingScenario
		remove = some[:1]
	default:
		switch w.rng.IntN(6) {
		case 0:
			remove = some[:1]
		case 1:
			remove = []uint64{l.id}
		case 2:
			want = 1 + w.rng.IntN(maxVoters)
		case 3:
			want++
		case 4:
			want--
		case 5:
			remove = some[:w.rng.IntN(len(some)+1)] // most of them, or all
		}
	}
	want = min(max(want, 1), maxVoters)
	left := len(voters) - len(remove)
	for ; left > want; left-- { // shrink: remove dead nodes first
		for _, id := range append(dead, some...) {
			if !slices.Contains(remove, id) {
				remove = append(remove, id)
				break
			}
		}
	}
	for ; left < want; left++ {
		n := w.pickJoiner(add)
		if n == nil {
			break
		}
		add = append(add, n.id)
	}
	return add, remove
}

// pickJoiner returns a node that can become a member: one that is joining already, or a new one.
func (w *world) pickJoiner(not []uint64) *node {
	for _, n := range w.nodes {
		if status := w.operator.status[n.id]; n.join != nil && !n.dead && !n.faulty &&
			(status == "" || status == pending) && n.machine == n.host &&
			!slices.Contains(not, n.id) && !w.oneIn(3) && !w.inPendingChange(n.id) {
			return n
		}
	}
	if len(w.nodes) >= maxNodes {
		return nil
	}
	return w.newJoiner(w.takeOldDisk())
}

// inPendingChange reports whether a pending change names a node.
func (w *world) inPendingChange(id uint64) bool {
	return slices.ContainsFunc(w.operator.pending, func(c voterChange) bool {
		return slices.Contains(c.voters, id)
	})
}

// mayVote reports whether a node has a vote, or may get one by a pending change.
func (w *world) mayVote(id uint64) bool {
	return w.operator.status[id] == trusted || w.inPendingChange(id)
}

// takeOldDisk returns the disk of a dead node, for the next one on its machine.
func (w *world) takeOldDisk() *simfs.FS {
	g := &w.operator
	if len(g.oldDisks) == 0 {
		return nil
	}
	c := g.oldDisks[0]
	g.oldDisks = g.oldDisks[1:]
	return c
}

// anyHasStatus reports whether a node has this status.
func (g *operator) anyHasStatus(status string) bool {
	for _, s := range g.status {
		if s == status {
			return true
		}
	}
	return false
}

// observeCommit updates the status of nodes from a committed transaction.
func (g *operator) observeCommit(w *world, id ledger.TxID, ws ledger.WriteSet) (err error) {
	forEachNodeRow(ws, func(node uint64, status string) {
		if g.status == nil {
			g.status = map[uint64]string{}
		}
		if before := g.status[node]; status == retiredCommitted && before != retired {
			err = fmt.Errorf("I16: %v takes off %s, which was %q", id, w.byID[node], before)
		}
		g.status[node] = status
		if n := w.byID[node]; status == retiredCommitted && !n.dead {
			w.scheduleAfter(w.drawLatency(), func() {
				w.tracef("%s is switched off", n)
				w.stats.Powered++
				n.dead = true
			})
		}
	})
	g.prunePending(w)
	return err
}

// prunePending removes changes that came into force everywhere or were lost.
func (g *operator) prunePending(w *world) {
	for len(g.pending) > 0 {
		c := g.pending[0]
		last := w.reference.lastID().Seqno
		switch {
		case c.id.Seqno > last:
			return
		case w.reference.isCommitted(c.id) && len(g.pending) == 1 &&
			!w.isAppliedEverywhere(c.voters):
			return
		}
		g.pending = g.pending[1:]
	}
}

// isAppliedEverywhere reports whether all running voters have applied a group.
func (w *world) isAppliedEverywhere(voters []uint64) bool {
	for _, id := range voters {
		if n := w.byID[id]; n.isRunning() && (n.group.Joint() ||
			!slices.Equal(n.group.Voters, voters)) {
			return false
		}
	}
	return true
}

// mayLose reports whether the service can lose a node for ever: every group that is in force
// somewhere, or may come into force, keeps a live majority.
func (w *world) mayLose(lost *node) bool {
	w.operator.prunePending(w)
	before := lost.dead
	lost.dead = true
	defer func() { lost.dead = before }()
	for _, c := range w.operator.pending {
		if !w.hasLiveMajority(c.voters) {
			return false
		}
	}
	for _, n := range w.nodes {
		if n.core == nil || n.dead && n != lost || w.operator.status[n.id] == retiredCommitted {
			continue
		}
		if !w.hasLiveMajority(n.group.Voters) ||
			n.group.Joint() && !w.hasLiveMajority(n.group.Outgoing) {
			return false
		}
	}
	return true
}

// hasLiveMajority reports whether a majority is alive or joining.
func (w *world) hasLiveMajority(voters []uint64) bool {
	live := 0
	for _, id := range voters {
		if n := w.byID[id]; n != nil && !n.dead && !n.faulty {
			live++
		}
	}
	return live > len(voters)/2
}

// countRefusal counts the reasons why transactions were not sequenced. The operator's may have more
// reasons.
func (w *world) countRefusal(n *node, err error, reads bool) {
	w.tracef("refused: %v", err)
	switch {
	case errors.Is(err, refusal.ErrConflict):
		w.stats.Conflicts++
		if !reads {
			w.failf("%s: a transaction that read nothing conflicts", n)
		}
	case errors.Is(err, refusal.ErrReconfiguring):
		w.stats.Reconfiguring++
	case errors.Is(err, refusal.ErrWouldStall):
		w.stats.Stalled++
		w.operator.nextChangeAt = w.now + w.jitter(w.runPlan.storm)
	case errors.Is(err, refusal.ErrTooManyPending), errors.Is(err, refusal.ErrNotPrimary):
		w.stats.Refused++
	default:
		w.failf("%s refused: %v", n, err)
	}
}
