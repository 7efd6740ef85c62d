package sim

import (
	"fmt"
	"slices"
	"strings"

	"concordat/consensus/core"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
)

var mapNames = []string{"private", "public:open"}

// runClient does one thing, and schedules itself again.
func (w *world) runClient() {
	if w.healing {
		return
	}
	w.scheduleAfter(w.jitter(w.pause), w.runClient)
	n := w.anyRunning()
	if l := w.currentLeader(); l != nil && !w.oneIn(8) {
		n = l
	}
	if n == nil || n.pausedTo > w.now || n.core.Last() == w.origin {
		return
	}
	w.runOnNode(n, func() {
		switch {
		case w.oneIn(12):
			w.linearRead(n)
		case !n.core.IsLeader() && w.oneIn(2):
			w.stats.FollowerReads++
			w.readKeys(n, 3)
		default:
			w.runTransaction(n)
		}
	})
}

func (w *world) randomKey() (mapName, key string) {
	return mapNames[w.rng.IntN(len(mapNames))], fmt.Sprint("key", w.rng.IntN(w.keys))
}

// readKeys reads some keys in one transaction.
func (w *world) readKeys(n *node, count int) (tx *kv.Tx, seen []observedRead) {
	tx = n.store.Begin()
	for range count {
		name, key := w.randomKey()
		seen = append(seen, w.readKey(n, tx, name, key))
	}
	w.tracef("read %d keys at %v", len(seen), tx.SnapshotID())
	return tx, seen
}

// readKey reads one key and records the result.
func (w *world) readKey(n *node, tx *kv.Tx, name, key string) observedRead {
	value, ok := tx.Map(name).Get([]byte(key))
	s := observedRead{
		node: n, at: tx.SnapshotID(), stateKey: stateKey(name, key), value: string(value),
		found: ok,
	}
	w.stats.Reads++
	w.history.observeRead(w, s)
	return s
}

// linearRead reads state that is at least as new as all that was committed when it began.
func (w *world) linearRead(n *node) {
	before := w.reference.lastID().Seqno
	n.core.ReadIndex(func(at ledger.Seqno, ok bool) {
		if !ok {
			w.stats.RefusedReads++
			return
		}
		w.stats.LinearReads++
		w.tracef("reads are linear from %d on", at)
		if at < before || n.core.Committed().Seqno < at {
			w.failf("a linearizable read at %s is served at %d (committed there: %v), and %d was committed before", n, at, n.core.Committed(), before)
		}
		n.scheduleAfter(0, func() {
			tx, _ := w.readKeys(n, 2)
			if tx.Snapshot() < at {
				w.failf("%s reads at %d after it was told to read at %d", n, tx.Snapshot(), at)
			}
			tx.Release()
		})
	})
}

// runTransaction reads, and then writes at once or a little later.
func (w *world) runTransaction(n *node) {
	r := &txRecord{node: n, committedBefore: w.reference.lastID().Seqno}
	tx, seen := w.readKeys(n, w.rng.IntN(3))
	r.reads = seen
	if w.oneIn(3) {
		// other transactions come in between
		n.scheduleAfter(w.jitter(w.pause), func() { w.submitWrites(tx, r) })
	} else {
		w.submitWrites(tx, r)
	}
}

func (w *world) submitWrites(tx *kv.Tx, r *txRecord) {
	defer tx.Release()
	n := r.node
	for range 1 + w.rng.IntN(3) {
		name, key := w.randomKey()
		if w.oneIn(6) {
			tx.Map(name).Delete([]byte(key))
			continue
		}
		value := fmt.Sprint("value", w.n, " ", w.now)
		if w.oneIn(20) {
			value += strings.Repeat("x", w.rng.IntN(4000))
		} else if w.oneIn(200) {
			value += strings.Repeat("y", 20_000+w.rng.IntN(40_000))
			w.stats.Oversized++
		}
		tx.Map(name).Put([]byte(key), []byte(value))
	}
	ws := tx.WriteSet()
	q := core.Request{
		Tx: tx, Writes: ws, Size: ledger.EntrySize(ws), ForceChunk: w.oneIn(60),
		ForceSnapshot: w.oneIn(90), Awaited: w.n%2 == 0,
	}
	if w.oneIn(10) {
		q.Claims = ledger.Digest{byte(w.n), 1}
	}
	slot, err := n.core.Sequence(&q)
	if err != nil {
		w.countRefusal(n, err, len(r.reads) > 0)
		return
	}
	r.id = slot.ID()
	w.recordSequenced(n, r, &q)
	if q.Awaited {
		n.recordAwaited(r.id)
	}
	n.watchTx(r)
	seal := func() {
		if err := slot.Seal(); err != nil {
			w.failf("%s: %v", n, err)
		}
		n.core.Fold()
	}
	if w.oneIn(2) {
		seal()
	} else {
		n.scheduleAfter(w.jitter(w.sealing), seal)
	}
}

// recordSequenced records the id that a transaction got.
func (w *world) recordSequenced(n *node, r *txRecord, q *core.Request) {
	w.tracef("sequenced %v", r.id)
	w.stats.Sequenced++
	if w.history.txs[r.id] != nil {
		w.failf("UniqueTxs: %v was given twice, by %s and by %s", r.id,
			w.history.txs[r.id].node, n)
	}
	if n.retired && r.id.View == n.removal.View {
		w.failf("I16: %s sequenced %v although its retirement %v is in its log",
			n, r.id, n.removal)
	}
	if !n.core.IsLeader() || n.core.Role().View != r.id.View {
		w.failf("I6: %s sequenced %v and is %+v", n, r.id, n.core.Role())
	}
	r.writes = q.Writes
	w.history.txs[r.id] = r
	w.history.order = append(w.history.order, r)
	w.reference.forced[r.id] = q.ForceChunk || q.ForceSnapshot
}

// runObserver probes random nodes for statuses, roots and entries.
func (w *world) runObserver() {
	w.scheduleAfter(w.jitter(w.pause), w.runObserver)
	n := w.anyRunning()
	if n == nil || n.pausedTo > w.now {
		return
	}
	w.runOnNode(n, func() {
		if k := len(w.history.order); k > 0 {
			w.probeStatus(n, w.history.order[k-1-w.rng.IntN(min(k, 200))])
			w.probeStatus(n, w.history.order[w.rng.IntN(k)])
		}
		if !w.healing && w.oneIn(4) {
			w.probeRoot(n)
		}
		if last := n.core.Committed().Seqno; last > n.base {
			w.checkReadBack(n, n.base+1+w.rng.Uint64N(last-n.base))
		}
		if w.oneIn(30) {
			w.checkState(n)
		}
		n.checkPeers()
		if commit := n.core.Committed(); !slices.Equal(n.core.Views(),
			w.reference.views[:commit.View]) {
			w.failf("I13: %s has the view history %v up to %v, the ledger %v", n, n.core.Views(),
				commit, w.reference.views)
		}
	})
}

func (w *world) probeRoot(n *node) {
	id := n.core.Last()
	n.core.RootAt(func(root ledger.Digest, ok bool) {
		if ok && !id.IsZero() {
			w.history.observeRoot(w, n, id, root)
		}
	})
}

// checkReadBack compares an entry with the reference.
func (w *world) checkReadBack(n *node, s ledger.Seqno) {
	raw, err := n.readEntry(s)
	if err != nil || string(raw) != string(w.reference.raw[s-1]) {
		w.failf("%s reads entry %v back as something else: %v", n, w.reference.idAt(s), err)
	}
	all, first, count := n.core.Segment(s)
	for i := range uint64(count) {
		if raw := findEntry(all, first+i); string(raw) != string(w.reference.raw[first+i-1]) {
			w.failf("%s has another entry in the segment of %d than %v", n, s,
				w.reference.idAt(first+i))
		}
	}
}

// checkPeers checks I11 from the other side: all that a leader counts as acknowledged is on that
// node's disk.
func (n *node) checkPeers() {
	w := n.w
	for _, p := range n.core.Peers() {
		w.stats.PeerChecks++
		o := w.byID[p.ID]
		if o.role.View > n.core.Role().View {
			continue // it follows another leader, which may have rolled it back
		}
		if p.Match == w.origin.Seqno {
			continue // a recovered group counts its beginning as known to all
		}
		if has := uint64(len(o.written)); w.mode != core.SyncCommit && p.Match > has ||
			w.mode == core.SyncCommit && p.Match > o.durable {
			w.failf("I11: %s counts on %s up to %d, which wrote %d and synced %d", n, o,
				p.Match, has, o.durable)
		}
		if p.Match > n.core.Last().Seqno {
			w.failf("%s says that %s has %d, and %v is the last one here", n, o,
				p.Match, n.core.Last())
		}
	}
}

// checkState compares all that clients write with a replay of the ledger (I12), as soon as the
// ledger is committed up to there.
func (w *world) checkState(n *node) {
	w.stats.StateChecks++
	tx := n.store.Begin()
	defer tx.Release()
	for _, name := range mapNames {
		for i := range w.keys {
			w.readKey(n, tx, name, fmt.Sprint("key", i))
		}
	}
	w.readKey(n, tx, secretsMap, ledger.SingleKey)
	for _, o := range w.nodes {
		w.readKey(n, tx, tables.NodesInfo, o.key)
	}
}
