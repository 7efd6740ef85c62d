package sim

import (
	"errors"

	"concordat/consensus/core"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/prefix"
	"concordat/tests/sim/simfs"
)

// joinState is the state of a joining node. It gets the ledger up to a point that a member names,
// from its old disk and from members, and starts there.
type joinState struct {
	oldDisk            *simfs.FS // disk of the process before it; nil for none
	waitsForMembership bool      // it starts only where the group has it
	// It asks to join, and starts only when it is admitted. Others are trusted before they ask.
	requestsJoin, admitted bool

	ahead  int // how often a member had less of the ledger than this node
	point  core.Descriptor
	run    *prefix.Prefix
	writer *chunk.Writer
	// The tag of an entry does not cover its flags. Only the root in the next signature transaction
	// does, also for the flags of a signature transaction. So everything up to the last signature
	// transaction but one is proven, and later entries stay in unproven until then.
	proven, next prefix.Origin
	unproven     []prefix.VerifiedEntry
}

// newJoiner starts a process that will become a member.
func (w *world) newJoiner(oldDisk *simfs.FS) *node {
	n := w.newNode()
	n.join = &joinState{oldDisk: oldDisk, waitsForMembership: w.oneIn(2)}
	w.tracef("%s comes, with a cache: %v", n, oldDisk != nil)
	writer, err := chunk.Open(ledgerDir, n.chunkOptions())
	if err != nil {
		panic(err)
	}
	n.join.writer = writer
	n.restartVerifier(prefix.Origin{})
	if at := w.snapshotPoint(); at > 0 && w.oneIn(3) {
		n.startFromSnapshot(at)
	}
	n.scheduleAfter(w.drawLatency(), n.requestDescriptor)
	return n
}

// probesBeforeStartingAhead has the same value as in the catch-up of real nodes.
const probesBeforeStartingAhead = 20

// retryLater runs an action after a short random delay.
func (n *node) retryLater(do func()) { n.scheduleAfter(n.w.jitter(2*tick), do) }

// requestDescriptor requests a starting point from a member.
func (n *node) requestDescriptor() {
	w, peer := n.w, n.w.anyRunning()
	if peer == nil || w.arePartitioned(n, peer) {
		n.retryLater(n.requestDescriptor)
		return
	}
	n.scheduleAfter(2*w.drawLatency(), func() {
		d, ok := core.Descriptor{}, false
		if peer.isRunning() {
			d, ok = peer.core.Descriptor()
		}
		j := n.join
		if ok && d.Last.Seqno < j.run.Last().Seqno && j.run.Last() == j.point.Last {
			// the node that named this point may be dead, and the others need this vote
			if j.ahead++; j.ahead%probesBeforeStartingAhead == 0 {
				n.startJoined()
				return
			}
		}
		if !ok || d.Last.Seqno < j.run.Last().Seqno || j.waitsForMembership && !d.Group.Has(n.id) {
			n.retryLater(n.requestDescriptor)
			return
		}
		parsed, err := prefix.ParseDescriptor(d.Marshal())
		if err != nil {
			w.failf("the descriptor of %s: %v", peer, err)
			return
		}
		w.tracef("starting point %v of %s", parsed.Last, peer)
		n.join.point = parsed
		n.reuseOldDisk()
		n.fetchLedger(peer)
	})
}

// reuseOldDisk reads the entries on the old disk.
func (n *node) reuseOldDisk() {
	j := n.join
	if j.oldDisk == nil {
		return
	}
	d, err := chunk.DirOptions{FS: j.oldDisk}.Open(ledgerDir)
	if err != nil {
		n.w.failf("the old disk of %s: %v", n, err)
		return
	}
	enough := errors.New("enough")
	_ = d.Walk(j.run.Last().Seqno+1, func(x chunk.Item) error {
		if x.Seqno > j.point.Last.Seqno {
			return enough
		}
		if x.Seqno <= j.run.Last().Seqno {
			return nil
		}
		if n.verifyEntry(x.Raw) != nil {
			return enough // it belongs to another history than the service's
		}
		n.w.stats.ReusedEntries++
		return nil
	})
	j.oldDisk = nil
}

// restartVerifier makes the node verify entries from a signature transaction on.
func (n *node) restartVerifier(o prefix.Origin) {
	j := n.join
	j.run = prefix.New(o, n.keys, n.w.snapshotTx, func(s ledger.Seqno) ledger.View {
		return j.point.ViewAt(s)
	})
	j.proven, j.next, j.unproven = o, o, nil
}

// verifyEntry checks an entry, and gives all proven ones to state and disk. After an error the
// unproven ones must be fetched again.
func (n *node) verifyEntry(raw []byte) error {
	j := n.join
	x, err := j.run.VerifyNext(raw)
	if err != nil {
		n.dropUnproven()
		return err
	}
	j.unproven = append(j.unproven, x)
	if x.Signature {
		j.proven, j.next = j.next, j.run.Origin()
		n.persistProven(j.proven.Last.Seqno)
	}
	return nil
}

// dropUnproven drops the unproven entries.
func (n *node) dropUnproven() {
	if len(n.join.unproven) > 0 {
		n.w.stats.Rewound++
	}
	n.restartVerifier(n.join.proven)
}

// persistProven gives verified entries to state and disk, up to a seqno.
func (n *node) persistProven(to ledger.Seqno) {
	j := n.join
	for len(j.unproven) > 0 && j.unproven[0].Entry.Seqno <= to {
		x := &j.unproven[0]
		n.store.Apply(x.Entry.ID(), x.Writes)
		if err := j.writer.Append(x.Entry.Raw); err != nil {
			n.w.failf("%s: %v", n, err)
		}
		n.noteWritten(x.Entry.Raw)
		j.unproven = j.unproven[1:]
	}
}

// fetchLedger fetches missing entries in pieces, until none is missing.
func (n *node) fetchLedger(peer *node) {
	w, j := n.w, n.join
	first := j.run.Last().Seqno + 1
	if first > j.point.Last.Seqno {
		n.startJoined()
		return
	}
	n.scheduleAfter(w.jitter(w.wire), func() {
		last := min(j.point.Last.Seqno, first+uint64(w.rng.IntN(300)))
		entries, ok := peer.serveEntries(n, first, last)
		if !ok {
			w.stats.LostFetches++
			if peer.base >= first && w.oneIn(3) { // no node may have the missing entries any more
				n.startFromSnapshot(peer.base)
			}
			n.retryLater(n.requestDescriptor)
			return
		}
		before := j.unproven // from other nodes, which may have been faulty
		for len(entries) > 0 {
			h, err := ledger.ParseHeader(entries)
			if err == nil && h.Total() > uint64(len(entries)) {
				err = ledger.ErrMalformed
			}
			if err == nil {
				err = n.verifyEntry(entries[:h.Total()])
			}
			if err != nil {
				w.tracef("a piece is refused: %v", err)
				if w.healing && len(before) == 0 {
					w.failf("%s refuses an honest piece: %v", n, err)
				}
				n.retryLater(n.requestDescriptor)
				return
			}
			entries = entries[h.Total():]
		}
		n.fetchLedger(peer)
	})
}

// serveEntries returns a member's response to a request for entries. It never has uncommitted ones,
// and sometimes has other ones than requested.
func (n *node) serveEntries(to *node, first, last ledger.Seqno) (entries []byte, ok bool) {
	w := n.w
	if !n.isRunning() || first <= n.base || n.pausedTo > w.now || w.arePartitioned(n, to) ||
		!n.core.GroupCommit().Covers(last) || w.faultPerMille(w.loss) {
		return nil, false
	}
	for s := first; s <= last; s++ {
		raw, err := n.readEntry(s)
		if err != nil {
			w.failf("%s cannot read %d, which is committed: %v", n, s, err)
			return nil, false
		}
		entries = append(entries, raw...)
	}
	if w.faultPerMille(50) { // a disk that returns wrong data
		w.stats.Corrupted++
		entries[ledger.HeaderSize+w.rng.IntN(len(entries)-ledger.HeaderSize)] ^= 1
	}
	return entries, true
}

// startJoined starts the core where the fetched ledger ends.
func (n *node) startJoined() {
	w, j := n.w, n.join
	mark := j.run.Mark()
	if j.run.Last() != j.point.Last || mark.Root() != j.point.Root {
		w.tracef("%v has another root than the point %v", j.run.Last(), j.point.Last)
		if len(j.unproven) == 0 {
			w.failf("%s got the ledger up to %v, with another root than the point %v has", n,
				j.run.Last(), j.point.Last)
			return
		}
		n.dropUnproven()
		n.retryLater(n.requestDescriptor)
		return
	}
	j.proven = j.run.Origin()
	n.persistProven(j.point.Last.Seqno)
	// it waits a little longer, and catches up again
	if j.requestsJoin && !j.admitted || !j.waitsForMembership && !w.healing && w.oneIn(3) {
		n.retryLater(n.requestDescriptor)
		return
	}
	err := j.writer.Commit(j.point.Last.Seqno)
	if err == nil {
		err = j.writer.Sync()
	}
	if err != nil {
		w.failf("%s: %v", n, err)
	}
	n.durable = uint64(len(n.written))
	n.store.Commit(j.point.Last.Seqno)
	o := j.run.Origin()
	o.Index, o.Term, o.Group = j.point.Index, j.point.Term, j.point.Group
	w.tracef("enters at %v, %d of %d", o.Last, o.Index, o.Term)
	w.stats.Joined++
	if w.currentLeader() == nil {
		w.stats.JoinsInElection++
	}
	// Each entry was checked, so comparing views is enough. Entries that were not reported to a
	// client yet are compared when that happens.
	for s := ledger.Seqno(1); s <= min(o.Last.Seqno, w.reference.lastID().Seqno); s++ {
		if w.reference.idAt(s).View != n.written[s-1] {
			w.failf("I8: %s joined with %d.%d, committed was %v", n,
				n.written[s-1], s, w.reference.idAt(s))
			return
		}
	}
	n.startCore(core.Config{Origin: o}, j.writer)
}

// caughtUp reports whether a future voter has all that it needs.
func (w *world) caughtUp(id uint64) bool {
	n, l := w.byID[id], w.currentLeader()
	if n == nil || n.dead || l == nil {
		return false
	}
	has := uint64(len(n.written))
	return !l.core.GroupCommit().Covers(has + uint64(51+w.rng.IntN(200)))
}

// runFetch gets the entries that raft does not send any more.
func (n *node) runFetch(f *core.Fetch) {
	w := n.w
	w.stats.Fetches++
	w.tracef("fetches from %d to %v", f.From, f.To.Last)
	var entries []byte
	first, honest := f.From, w.healing // disks return correct data now
	var piece func()
	piece = func() {
		if first > f.To.Last.Seqno {
			if w.faultPerMille(50) { // a connection that ends early, at the end of an entry
				w.stats.Shortened++
				h, _ := ledger.ParseHeader(entries)
				entries = entries[:min(h.Total(), uint64(len(entries)))]
			}
			n.installFetched(f, entries, honest)
			return
		}
		peer := w.byID[f.Peer]
		last := min(f.To.Last.Seqno, first+uint64(w.rng.IntN(300)))
		if o := w.anyRunning(); (w.oneIn(4) || first <= peer.base) && o.base < first &&
			o.core.GroupCommit().Covers(last) {
			peer = o
		}
		got, ok := peer.serveEntries(n, first, last)
		if !ok {
			w.stats.LostFetches++
			n.core.FetchFailed(f)
			return
		}
		entries, first = append(entries, got...), last+1
		n.scheduleAfter(w.jitter(w.wire), piece)
	}
	n.scheduleAfter(w.jitter(w.wire), piece)
}

func (n *node) installFetched(f *core.Fetch, entries []byte, honest bool) {
	w := n.w
	// the point comes from the memory of a member, which has verified it
	n.installed = f.To.Last.Seqno
	err := n.core.Install(f, entries)
	w.tracef("install: %v", err)
	var forged *core.Forged
	switch {
	case err == nil:
		w.stats.Installs++
	case errors.As(err, &forged):
		if honest {
			w.failf("%s refuses to install: %v", n, err)
		}
		n.core.FetchFailed(f)
	case !errors.Is(err, core.ErrStale):
		w.failf("%s: install: %v", n, err)
	}
}
