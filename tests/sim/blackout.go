package sim

import (
	"slices"

	"concordat/consensus/core"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/prefix"
	"concordat/tests/sim/simfs"
)

// Blackout has what is left when power is lost everywhere at some moment of a run.
type Blackout struct {
	Committed ledger.TxID // the last transaction that was reported to a client as committed
	Copies    []DiskCopy  // one for each member of the group, and of the one before during a change
	Ledger    [][]byte    // the entries up to Committed, from the first one on
	// Snapshot is the end of a ledger file before Committed, from which a node may start; zero for
	// none.
	Snapshot prefix.Origin
}

// DiskCopy is the disk of one member.
type DiskCopy struct {
	Lost bool        // with its machine, earlier
	Late bool        // its end is from before this node was a member
	End  ledger.TxID // its last signature transaction: a recovery continues there
	Has  bool        // it has all up to Committed
}

// LosePower runs a seed into the middle of its faults, in the mode that promises to survive this.
// ok is false when the group kept changing until the end.
func LosePower(seed uint64) (b Blackout, ok bool, err error) {
	w := newWorld(seed, nil)
	w.mode = core.SyncCommit
	at := w.length/4 + w.jitter(w.length/3)
	w.catchBroken(seed, func() {
		w.startService()
		w.startFaults()
		for w.runNextEvent() && w.now < w.length {
			if voters := w.stableMembers(); w.now >= at && voters != nil {
				b, ok = w.captureBlackout(voters), true
				return
			}
		}
	})
	return b, ok, w.failed
}

// stableMembers returns the members, nil while two of them know different groups. A node that does
// not know yet that it is a member does not count.
func (w *world) stableMembers() []uint64 {
	l := w.currentLeader()
	if l == nil || w.reference.lastID().IsZero() {
		return nil
	}
	group := l.core.Group()
	members := slices.Compact(slices.Sorted(slices.Values(slices.Concat(group.Voters,
		group.Outgoing))))
	for _, id := range members {
		if n := w.byID[id]; n.isRunning() && n.core.Group().Has(id) &&
			!slices.Equal(n.core.Group().Voters, group.Voters) {
			return nil
		}
	}
	return members
}

func (w *world) captureBlackout(members []uint64) Blackout {
	b := Blackout{
		Committed: w.reference.signature, Ledger: w.reference.raw[:w.reference.signature.Seqno],
	}
	for s := b.Committed.Seqno - w.rng.Uint64N(b.Committed.Seqno); s > 0 &&
		b.Snapshot.Last.IsZero(); s-- {
		if h, _ := ledger.ParseHeader(b.Ledger[s-1]); h.Flags&ledger.FlagChunkAfter != 0 {
			b.Snapshot = w.reference.originAt(w, s)
		}
	}
	for _, id := range members {
		n, c := w.byID[id], DiskCopy{Lost: true}
		if n.isRunning() {
			c = w.readCopy(n.fs.AfterPowerLoss(w.rng), n, b.Committed)
		}
		b.Copies = append(b.Copies, c)
	}
	return b
}

// readCopy reads a disk up to its first error.
func (w *world) readCopy(disk *simfs.FS, n *node, told ledger.TxID) (c DiskCopy) {
	status, _ := w.reference.valueAt(stateKey(tables.NodesInfo, n.key), n.base)
	c.Has = n.base >= told.Seqno
	d, err := chunk.DirOptions{FS: disk, Recovery: true}.Open(ledgerDir)
	if err != nil {
		w.failf("the disks after a loss of power: %v", err)
		return c
	}
	_ = d.Walk(n.base+1, func(x chunk.Item) error { // all after an error is lost
		e, err := ledger.ParseEntry(x.Raw)
		if err != nil {
			return err
		}
		c.Has = c.Has || e.ID() == told
		forEachNodeRow(e.Public.Writes, func(id uint64, s string) {
			if id == n.id {
				status = s
			}
		})
		if singleValue(e, core.SignaturesTable) != nil {
			c.End, c.Late = e.ID(), status == "" || status == pending
		}
		return nil
	})
	return c
}
