package sim

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"concordat/consensus/core"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/sim/simfs"
)

// drawDisaster returns when all machines of a run fail; 0 for never. Its random numbers are its
// own, so that runs are the same up to there.
func drawDisaster(seed uint64, length time.Duration) time.Duration {
	rng := rand.New(rand.NewPCG(seed, 13))
	if rng.IntN(3) > 0 {
		return 0
	}
	return time.Duration((0.1 + 0.6*rng.Float64()) * float64(length))
}

// crashedDisk has what a recovery finds on a disk.
type crashedDisk struct {
	node        *node
	disk        *simfs.FS
	last        ledger.TxID // its last signature transaction
	uncommitted [][]byte    // entries after the last committed one
	diverged    bool        // it has other entries than were committed
}

// maybeStartDisaster ends all processes at once when the time has come, in half of the cases after
// all disks began to fail.
func (w *world) maybeStartDisaster() {
	if w.disasterAt == 0 || w.now < w.disasterAt || w.healing || w.stableMembers() == nil {
		return
	}
	w.disasterAt = 0
	w.stats.Disasters++
	var alive []*node
	for _, n := range w.nodes {
		if !n.dead {
			alive = append(alive, n)
		}
	}
	if w.oneIn(2) {
		w.failAllMachines(alive)
		return
	}
	w.tracef("all disks begin to fail")
	for _, n := range alive {
		if n.core != nil {
			n.faulty, n.fs.FailIn = true, 1+w.rng.IntN(40)
		}
	}
	w.scheduleAfter(w.jitter(electionTimeout/2), func() { w.failAllMachines(alive) })
}

// failAllMachines ends all processes. The service continues from the best of these disks and those
// of nodes that came later.
func (w *world) failAllMachines(alive []*node) {
	w.tracef("all machines fail")
	var disks []crashedDisk
	for _, n := range w.nodes {
		if (!n.dead || slices.Contains(alive, n)) && n.core != nil {
			disk := n.fs.AfterKill()
			if w.mode == core.SyncCommit && !w.oneIn(4) {
				disk = n.fs.AfterPowerLoss(w.rng)
			}
			disks = append(disks, w.examineDisk(n, disk))
		}
		n.dead = true
	}
	slices.SortStableFunc(disks, func(a, b crashedDisk) int {
		return cmp.Or(cmp.Compare(b.last.View, a.last.View),
			cmp.Compare(b.last.Seqno, a.last.Seqno))
	})
	for _, r := range disks[1:] {
		w.operator.oldDisks = append(w.operator.oldDisks, r.disk)
	}
	best, last := disks[0], w.reference.lastID()
	if best.diverged || best.last.Seqno < last.Seqno {
		w.failf("durability: %v was called committed, the disk of %s holds %v", last, best.node,
			best.last)
		return
	}
	w.recoverService(best)
}

// examineDisk reads a disk up to its first error.
func (w *world) examineDisk(n *node, disk *simfs.FS) crashedDisk {
	r := crashedDisk{node: n, disk: disk}
	d, err := chunk.DirOptions{FS: disk, Recovery: true}.Open(ledgerDir)
	if err == nil && len(d.Damaged()) > 0 {
		err = d.Damaged()[0]
	}
	if err == nil {
		err = d.Walk(n.base+1, func(x chunk.Item) error { return r.observeEntry(w, x) })
	}
	if err != nil && !errors.Is(err, chunk.ErrGap) && !errors.Is(err, chunk.ErrTorn) {
		w.failf("the disk of %s after a crash: %v", n, err)
	}
	return r
}

func (r *crashedDisk) observeEntry(w *world, x chunk.Item) error {
	if s := x.Seqno; s > w.reference.lastID().Seqno {
		r.uncommitted = append(r.uncommitted, x.Raw)
	} else if string(x.Raw) != string(w.reference.raw[s-1]) {
		r.diverged = true // a node that had been cut off
	}
	e, err := ledger.ParseEntry(x.Raw)
	if err == nil && singleValue(e, core.SignaturesTable) != nil {
		r.last = e.ID()
	}
	return err
}

// recoverService starts the service again with one node, in a later view and with a new ledger
// secret, as package node/cluster/recovery does.
func (w *world) recoverService(r crashedDisk) {
	last := r.last
	for _, raw := range r.uncommitted[:last.Seqno-w.reference.lastID().Seqno] {
		if _, err := w.appendToReference(raw); err != nil {
			w.failf("the disk of %s: %w", r.node, err)
			return
		}
	}
	w.origin, w.reference.recoveryStart = last, last.Seqno+1
	w.net.blocks, w.stranding, w.operator.pending = nil, nil, nil
	w.reference.keys.addRecoverySecret(last)
	n := w.newNode()
	n.fs, n.base = r.disk, r.node.base
	w.tracef("%s recovers the ledger up to %v", n, last)
	n.loadState(last.Seqno)
	writer, err := chunk.Recover(ledgerDir, last.Seqno, n.chunkOptions())
	if err == nil {
		err = writer.EndRecovery()
	}
	if err != nil {
		w.failf("recovery: %v", err)
		return
	}
	n.durable = last.Seqno
	o := w.reference.originAt(w, last.Seqno)
	o.View = last.View + 2
	w.history.dropLost(last, o.View)
	clear(w.reference.forced) // the id of a lost transaction may become that of a signature
	n.startCore(core.Config{Origin: o}, writer)
	w.runOnNode(n, n.core.Campaign)
}

// dropLost removes what was lost in a recovery that ends at last: its ids may be given again, as in
// CCF.
func (h *clientHistory) dropLost(last ledger.TxID, view ledger.View) {
	h.order = slices.DeleteFunc(h.order, func(r *txRecord) bool {
		lost := r.id.Seqno > last.Seqno || r.id.View >= view
		if lost {
			delete(h.txs, r.id)
		}
		return lost
	})
	for v := range h.leaders {
		if v >= view {
			delete(h.leaders, v)
		}
	}
	clear(h.uncommittedReads)
	clear(h.roots)
	clear(h.trusts)
}
