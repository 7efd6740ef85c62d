package sim

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/consensus/core"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
)

// clientHistory has the actions and results of clients, and the leaders.
type clientHistory struct {
	leaders          map[ledger.View]*node
	txs              map[ledger.TxID]*txRecord // every id ever given
	order            []*txRecord
	uncommittedReads map[ledger.Seqno][]observedRead // seen in states that are not committed yet
	roots            map[ledger.Seqno][]reportedRoot
	trusts           map[ledger.Seqno]ledger.TxID // those for which a node got the keys
}

// txRecord is one transaction.
type txRecord struct {
	id              ledger.TxID
	node            *node
	reads           []observedRead
	writes          ledger.WriteSet
	committedBefore ledger.Seqno // committed before it began
	final           core.Status  // the first final status that a node reported
	reportedBy      []*node      // the nodes that reported it
}

// observedRead is a value that was read in the state after a transaction.
type observedRead struct {
	node            *node
	at              ledger.TxID
	stateKey, value string
	found           bool
}

type reportedRoot struct {
	node *node
	id   ledger.TxID
	root ledger.Digest
}

func (h *clientHistory) init() {
	h.leaders = map[ledger.View]*node{}
	h.txs = map[ledger.TxID]*txRecord{}
	h.uncommittedReads = map[ledger.Seqno][]observedRead{}
	h.roots = map[ledger.Seqno][]reportedRoot{}
	h.trusts = map[ledger.Seqno]ledger.TxID{}
}

// observeRead checks a value, now or when the state in which it was read is committed.
func (h *clientHistory) observeRead(w *world, s observedRead) {
	if s.at.Seqno > w.reference.lastID().Seqno {
		h.uncommittedReads[s.at.Seqno] = append(h.uncommittedReads[s.at.Seqno], s)
	} else if w.reference.isCommitted(s.at) || s.at.IsZero() {
		h.checkRead(w, s)
	}
}

func (h *clientHistory) checkRead(w *world, s observedRead) {
	if value, ok := w.reference.valueAt(s.stateKey, s.at.Seqno); ok != s.found || value != s.value {
		w.failf("I12: %s shows %q in the state at %v: %.30q (%v), the ledger says %.30q (%v)",
			s.node, s.stateKey, s.at, s.value, s.found, value, ok)
	}
}

// observeRoot compares a root from a node with the ledger, now or when it is committed.
func (h *clientHistory) observeRoot(w *world, n *node, id ledger.TxID, root ledger.Digest) {
	w.stats.Roots++
	switch {
	case id.Seqno > w.reference.lastID().Seqno:
		h.roots[id.Seqno] = append(h.roots[id.Seqno], reportedRoot{n, id, root})
	case w.reference.isCommitted(id) && w.reference.roots[id.Seqno] != root:
		w.failf("the root that %s tells for %v is not the ledger's", n, id)
	}
}

// runDeferredChecks runs the checks that waited for a seqno to be committed.
func (h *clientHistory) runDeferredChecks(w *world, id ledger.TxID) {
	for _, s := range h.uncommittedReads[id.Seqno] {
		if s.at == id {
			h.checkRead(w, s)
		}
	}
	for _, t := range h.roots[id.Seqno] {
		if t.id == id && t.root != w.reference.roots[id.Seqno] {
			w.failf("the root that %s told for %v is not the ledger's", t.node, id)
		}
	}
	if trust, ok := h.trusts[id.Seqno]; ok && trust != id {
		w.failf("rule: a node got the keys because of %v, and %v is committed", trust, id)
	}
	delete(h.uncommittedReads, id.Seqno)
	delete(h.roots, id.Seqno)
}

// checkCommittedTx compares a transaction of the ledger with what its client did.
func (h *clientHistory) checkCommittedTx(w *world, id ledger.TxID, ws ledger.WriteSet) error {
	r := h.txs[id]
	if r == nil {
		return fmt.Errorf("OnlyObserveSentRequests: nobody asked for %v", id)
	}
	if r.final == core.StatusInvalid {
		return fmt.Errorf("CommittedOrInvalid: %v is committed, and %s called it Invalid",
			id, r.reportedBy[0])
	}
	if !sameWrites(r.writes, ws) {
		return fmt.Errorf("I3: %v was committed with other writes than were submitted", id)
	}
	if id.Seqno <= r.committedBefore {
		return fmt.Errorf("strict serializability: %v began after %d was committed", id,
			r.committedBefore)
	}
	for _, s := range r.reads {
		if value, ok := w.reference.valueAt(s.stateKey, id.Seqno-1); ok != s.found ||
			value != s.value {
			return fmt.Errorf("CommittedRwSerializable: %v read %q as %.30q at %v, which was %.30q before it", id, s.stateKey, s.value, s.at, value)
		}
	}
	return nil
}

func sameWrites(a, b ledger.WriteSet) bool {
	return slices.EqualFunc(a, b, func(x, y ledger.MapWrites) bool {
		return x.Name == y.Name && slices.EqualFunc(x.Removes, y.Removes, bytes.Equal) &&
			slices.EqualFunc(x.Writes, y.Writes, func(p, q ledger.Write) bool {
				return bytes.Equal(p.Key, q.Key) && bytes.Equal(p.Value, q.Value)
			})
	})
}

// probeStatus probes a node for the status of a transaction. It checks that final statuses never
// change on any node, that Committed is true and that Invalid is not given too early.
func (w *world) probeStatus(n *node, r *txRecord) {
	status := n.core.TxStatus(r.id)
	w.tracef("%v is %s", r.id, status)
	reported := slices.Contains(r.reportedBy, n)
	final := status == core.StatusCommitted || status == core.StatusInvalid
	switch {
	case reported && status != r.final:
		w.failf("%s called %v %s, and now %s", n, r.id, r.final, status)
	case final && r.final != "" && status != r.final:
		w.failf("CommittedOrInvalid: %v was %s at %s and is %s at %s", r.id, r.final,
			r.reportedBy[0], status, n)
	case final && !reported:
		r.final, r.reportedBy = status, append(r.reportedBy, n)
	}
	last := w.reference.lastID()
	switch status {
	case core.StatusCommitted:
		w.stats.SaidCommitted++
		if !w.reference.isCommitted(r.id) {
			w.failf("%s calls %v Committed, which is not", n, r.id)
		}
	case core.StatusInvalid:
		w.stats.SaidInvalid++
		if r.id.Seqno > last.Seqno && r.id.View >= last.View || w.reference.isCommitted(r.id) {
			w.failf("%s calls %v Invalid, and %v is all that is committed", n, r.id, last)
		}
	case core.StatusPending:
		w.stats.SaidPending++
		n.watchTx(r)
		if w.n%2 == 0 { // some clients wait for it
			n.core.Await(r.id)
			n.recordAwaited(r.id)
		}
	default:
		w.stats.SaidUnknown++
	}
}

// awaitedSegment is the open segment of a leader, from the point of view of waiting clients.
type awaitedSegment struct {
	first  ledger.Seqno
	txs    []ledger.Seqno // those for which clients wait
	held   bool           // delayed, although the signer is free
	since  time.Duration  // by the node's clock
	offset time.Duration  // of the clock when the segment began
}

// recordAwaited records that a client waits for a transaction.
func (n *node) recordAwaited(id ledger.TxID) {
	a := &n.awaited
	if n.core.IsLeader() && id.View == n.core.Role().View && id.Seqno >= a.first &&
		!slices.Contains(a.txs, id.Seqno) {
		a.txs = append(a.txs, id.Seqno)
	}
}

// maxBatchDelay is the longest time that a segment waits for more clients.
const maxBatchDelay = 10 * time.Millisecond

// checkAwaited checks that no client waits because of the token bucket. A transaction for which a
// client waits is signed as soon as the signer is free and the segment has gathered its clients,
// unless a rate was set or there are many other writes.
func (n *node) checkAwaited() {
	w, a := n.w, &n.awaited
	if !n.core.IsLeader() || !n.core.IsCloseDelayed() || w.rate != 0 || len(a.txs) == 0 ||
		n.clockOffset != a.offset ||
		n.core.Last().Seqno+1-a.first-uint64(len(a.txs)) > core.SigMaxUnawaited {
		a.held = false
		return
	}
	if now := n.localTime(); !a.held {
		a.held, a.since = true, now
	} else if now > max(a.since, n.pausedTo+n.clockOffset)+maxBatchDelay {
		w.failf("%s has held %d transactions from %d on back for %v, and %d of them are waited for", n, n.core.Last().Seqno+1-a.first, a.first, now-a.since, len(a.txs))
	}
	w.stats.Gathered++
}

// hasConverged reports whether the service works again and every member has everything.
func (w *world) hasConverged() bool {
	if _, ok := w.reference.valueAt(stateKey(mapNames[1], "marker"),
		w.reference.lastID().Seqno); !ok {
		return false
	}
	l := w.currentLeader()
	if l == nil || !l.core.AllCommitted() || l.group.Joint() ||
		l.core.Committed() != w.reference.lastID() || !l.core.Role().Serving {
		return false
	}
	for _, id := range l.group.Voters {
		n := w.byID[id]
		switch {
		case n.dead && w.autoReplace:
			return false // another node takes its seat
		case n.dead:
		case n.core == nil, n.core.Committed() != l.core.Committed(),
			!slices.Equal(n.group.Voters, l.group.Voters), n.group.Joint(),
			len(n.work) > 0 || n.writing:
			return false
		}
	}
	return true
}

// describeNodes returns the state of all nodes.
func (w *world) describeNodes() string {
	var b strings.Builder
	fmt.Fprintf(&b, "committed is %v", w.reference.lastID())
	for _, n := range w.nodes {
		switch {
		case n.dead:
			fmt.Fprintf(&b, "; %s is dead", n)
		case n.core == nil:
			fmt.Fprintf(&b, "; %s is at %v of %v", n, n.join.run.Last(), n.join.point.Last)
		default:
			g := n.core.Group()
			fmt.Fprintf(&b, "; %s is %+v at %v of %v in %v out of %v", n, n.core.Role(),
				n.core.Committed(), n.core.Last(), w.nodeNames(g.Voters), w.nodeNames(g.Outgoing))
		}
	}
	return b.String()
}

// checkEnd checks everything once more after all nodes have converged.
func (w *world) checkEnd() {
	l := w.currentLeader()
	var want []uint64
	for id, status := range w.operator.status {
		if status == trusted {
			want = append(want, id)
		}
	}
	slices.Sort(want)
	if !slices.Equal(want, l.group.Voters) {
		w.failf("the group is %v, the table of nodes says %v",
			w.nodeNames(l.group.Voters), w.nodeNames(want))
	}
	for _, id := range l.group.Voters {
		if n := w.byID[id]; n.isRunning() {
			w.checkMember(n)
		}
	}
	files := map[string]nodeFile{}
	for _, n := range w.nodes {
		w.checkFiles(n, files)
	}
	w.tracef("end: %+v", w.stats)
}

func (w *world) checkMember(n *node) {
	for _, r := range w.history.order {
		w.probeStatus(n, r)
		if r.final == "" {
			w.failf("liveness: %v is %s at %s at the end", r.id, n.core.TxStatus(r.id), n)
		}
	}
	if got, want := n.core.Views(), w.reference.views; !slices.Equal(got, want) {
		w.failf("%s has the view history %v, the ledger %v", n, got, want)
	}
	tx := n.store.Begin()
	defer tx.Release()
	for _, name := range append(slices.Clone(mapNames), secretsMap, tables.NodesInfo,
		core.SignaturesTable, core.CoseSignaturesTable, core.TreeTable) {
		rows := 0
		tx.Map(name).ForEach(func(k, v []byte) bool {
			rows++
			w.history.checkRead(w, observedRead{
				node: n, at: w.reference.lastID(), stateKey: stateKey(name, string(k)),
				value: string(v), found: true,
			})
			return true
		})
		w.reference.forEachRow(func(m, _, _ string) {
			if m == name {
				rows--
			}
		})
		if rows != 0 {
			w.failf("I12: %s has %d rows more of %s than the ledger", n, rows, name)
		}
	}
}

// nodeFile is a committed ledger file, and its node.
type nodeFile struct {
	node *node
	data []byte
}

// checkFiles compares the files of a node, dead or alive, with those of the others and with the
// ledger.
func (w *world) checkFiles(n *node, files map[string]nodeFile) {
	n.fs.Files(func(name string, data []byte) {
		if !strings.HasSuffix(name, ".committed") {
			return
		}
		w.stats.Chunks++
		if other, ok := files[name]; ok && !bytes.Equal(other.data, data) {
			w.failf("%s of %s and of %s differ", name, n, other.node)
		}
		files[name] = nodeFile{n, data}
	})
	d, err := chunk.DirOptions{FS: n.fs, CommittedOnly: true}.Open(ledgerDir)
	if err != nil {
		w.failf("the files of %s: %v", n, err)
		return
	}
	for _, damaged := range d.Damaged() {
		w.failf("the files of %s: %v", n, damaged)
	}
	err = d.Entries(func(s ledger.Seqno, raw []byte) error {
		if s > w.reference.lastID().Seqno || !bytes.Equal(raw, w.reference.raw[s-1]) {
			return fmt.Errorf("I8: entry %d in a committed file is not the committed one, %v",
				s, w.reference.idAt(s))
		}
		return nil
	})
	if err != nil {
		w.failf("the files of %s: %v", n, err)
	}
}
