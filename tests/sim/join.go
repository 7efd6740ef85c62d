package sim

import (
	"errors"

	"concordat/consensus/core"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/prefix"
	"concordat/tests/sim/simfs"
)

// joining is the state of a joining node. It gets the ledger up to a point that a member names,
// from its old disk and from members, and starts there.
type joining struct {
	cache   *simfs.FS // disk of the process before it; nil for none
	patient bool      // it starts only where the group has it
	// It asks to join, and starts only when it is admitted. Others are trusted before they ask.
	asks, admitted bool

	ahead  int // how often a member had less of the ledger than this node
	point  core.Descriptor
	run    *prefix.Prefix
	writer *chunk.Writer
	// The tag of an entry does not cover its flags. Only the root in the next signature transaction
	// does, also for the flags of a signature transaction. So everything up to the last signature
	// transaction but one is proven, and later entries are held until then.
	proven, next prefix.Origin
	held         []prefix.Checked
}

// newJoiner starts a process that will become a member.
func (w *world) newJoiner(cache *simfs.FS) *node {
	n := w.newNode()
	n.join = &joining{cache: cache, patient: w.chance(2)}
	w.note("%s comes, with a cache: %v", n, cache != nil)
	writer, err := chunk.Open(dir, n.options())
	if err != nil {
		panic(err)
	}
	n.join.writer = writer
	n.goOn(prefix.Origin{})
	if at := w.snapshotPoint(); at > 0 && w.chance(3) {
		n.fromSnapshot(at)
	}
	n.after(w.latency(), n.ask)
	return n
}

// nobodyAhead has the same value as in the catch-up of real nodes.
const nobodyAhead = 20

// again repeats an action a little later.
func (n *node) again(do func()) { n.after(n.w.jitter(2*tick), do) }

// ask asks a member for a starting point.
func (n *node) ask() {
	w, peer := n.w, n.w.anyRunning()
	if peer == nil || w.apart(n, peer) {
		n.again(n.ask)
		return
	}
	n.after(2*w.latency(), func() {
		d, ok := core.Descriptor{}, false
		if peer.running() {
			d, ok = peer.core.Descriptor()
		}
		j := n.join
		if ok && d.Last.Seqno < j.run.Last().Seqno && j.run.Last() == j.point.Last {
			// the node that named this point may be dead, and the others need this vote
			if j.ahead++; j.ahead%nobodyAhead == 0 {
				n.begin()
				return
			}
		}
		if !ok || d.Last.Seqno < j.run.Last().Seqno || j.patient && !d.Group.Has(n.id) {
			n.again(n.ask)
			return
		}
		parsed, err := prefix.ParseDescriptor(d.Marshal())
		if err != nil {
			w.finding("the descriptor of %s: %v", peer, err)
			return
		}
		w.note("starting point %v of %s", parsed.Last, peer)
		n.join.point = parsed
		n.reuse()
		n.get(peer)
	})
}

// reuse reads the entries on the old disk.
func (n *node) reuse() {
	j := n.join
	if j.cache == nil {
		return
	}
	d, err := chunk.DirOptions{FS: j.cache}.Open(dir)
	if err != nil {
		n.w.finding("the old disk of %s: %v", n, err)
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
		if n.takeIn(x.Raw) != nil {
			return enough // it belongs to another history than the service's
		}
		n.w.stats.ReusedEntries++
		return nil
	})
	j.cache = nil
}

// goOn checks entries after a signature transaction.
func (n *node) goOn(o prefix.Origin) {
	j := n.join
	j.run = prefix.New(o, n.keys, n.w.snapshotTx, func(s ledger.Seqno) ledger.View {
		return j.point.ViewAt(s)
	})
	j.proven, j.next, j.held = o, o, nil
}

// takeIn checks an entry, and gives all proven ones to state and disk. After an error the unproven
// ones must be fetched again.
func (n *node) takeIn(raw []byte) error {
	j := n.join
	x, err := j.run.Entry(raw)
	if err != nil {
		n.rewind()
		return err
	}
	j.held = append(j.held, x)
	if x.Signature {
		j.proven, j.next = j.next, j.run.Origin()
		n.keep(j.proven.Last.Seqno)
	}
	return nil
}

// rewind drops the unproven entries.
func (n *node) rewind() {
	if len(n.join.held) > 0 {
		n.w.stats.Rewound++
	}
	n.goOn(n.join.proven)
}

// keep gives held entries to state and disk, up to a seqno.
func (n *node) keep(to ledger.Seqno) {
	j := n.join
	for len(j.held) > 0 && j.held[0].Entry.Seqno <= to {
		x := &j.held[0]
		n.store.Apply(x.Entry.ID(), x.Writes)
		if err := j.writer.Append(x.Entry.Raw); err != nil {
			n.w.finding("%s: %v", n, err)
		}
		n.noteWritten(x.Entry.Raw)
		j.held = j.held[1:]
	}
}

// get fetches missing entries in pieces, until none is missing.
func (n *node) get(peer *node) {
	w, j := n.w, n.join
	first := j.run.Last().Seqno + 1
	if first > j.point.Last.Seqno {
		n.begin()
		return
	}
	n.after(w.jitter(w.wire), func() {
		last := min(j.point.Last.Seqno, first+uint64(w.rng.IntN(300)))
		entries, ok := peer.serve(n, first, last)
		if !ok {
			w.stats.LostFetches++
			if peer.base >= first && w.chance(3) { // no node may have the missing entries any more
				n.fromSnapshot(peer.base)
			}
			n.again(n.ask)
			return
		}
		before := j.held // from other nodes, which may have lied
		for len(entries) > 0 {
			h, err := ledger.ParseHeader(entries)
			if err == nil && h.Total() > uint64(len(entries)) {
				err = ledger.ErrMalformed
			}
			if err == nil {
				err = n.takeIn(entries[:h.Total()])
			}
			if err != nil {
				w.note("a piece is refused: %v", err)
				if w.healing && len(before) == 0 {
					w.finding("%s refuses an honest piece: %v", n, err)
				}
				n.again(n.ask)
				return
			}
			entries = entries[h.Total():]
		}
		n.get(peer)
	})
}

// serve returns a member's answer to a request for entries. It never has uncommitted ones, and
// sometimes has other ones than requested.
func (n *node) serve(to *node, first, last ledger.Seqno) (entries []byte, ok bool) {
	w := n.w
	if !n.running() || first <= n.base || n.pausedTo > w.now || w.apart(n, to) ||
		!n.core.Reached().Covers(last) || w.permille(w.loss) {
		return nil, false
	}
	for s := first; s <= last; s++ {
		raw, err := n.entry(s)
		if err != nil {
			w.finding("%s cannot read %d, which is committed: %v", n, s, err)
			return nil, false
		}
		entries = append(entries, raw...)
	}
	if w.permille(50) { // a disk that returns wrong data
		w.stats.Corrupted++
		entries[ledger.HeaderSize+w.rng.IntN(len(entries)-ledger.HeaderSize)] ^= 1
	}
	return entries, true
}

// begin starts the core where the fetched ledger ends.
func (n *node) begin() {
	w, j := n.w, n.join
	mark := j.run.Mark()
	if j.run.Last() != j.point.Last || mark.Root() != j.point.Root {
		w.note("%v has another root than the point %v", j.run.Last(), j.point.Last)
		if len(j.held) == 0 {
			w.finding("%s got the ledger up to %v, with another root than the point %v has", n,
				j.run.Last(), j.point.Last)
			return
		}
		n.rewind()
		n.again(n.ask)
		return
	}
	j.proven = j.run.Origin()
	n.keep(j.point.Last.Seqno)
	// it waits a little longer, and catches up again
	if j.asks && !j.admitted || !j.patient && !w.healing && w.chance(3) {
		n.again(n.ask)
		return
	}
	err := j.writer.Commit(j.point.Last.Seqno)
	if err == nil {
		err = j.writer.Sync()
	}
	if err != nil {
		w.finding("%s: %v", n, err)
	}
	n.durable = uint64(len(n.written))
	n.store.Commit(j.point.Last.Seqno)
	o := j.run.Origin()
	o.Index, o.Term, o.Group = j.point.Index, j.point.Term, j.point.Group
	w.note("enters at %v, %d of %d", o.Last, o.Index, o.Term)
	w.stats.Joined++
	if w.leader() == nil {
		w.stats.JoinsInElection++
	}
	// Each entry was checked, so comparing views is enough. Entries that no client was told of yet
	// are compared when that happens.
	for s := ledger.Seqno(1); s <= min(o.Last.Seqno, w.truth.last().Seqno); s++ {
		if w.truth.id(s).View != n.written[s-1] {
			w.finding("I8: %s joined with %d.%d, committed was %v", n,
				n.written[s-1], s, w.truth.id(s))
			return
		}
	}
	n.start(core.Config{Origin: o}, j.writer)
}

// caughtUp reports whether a future voter has all that it needs.
func (w *world) caughtUp(id uint64) bool {
	n, l := w.byID[id], w.leader()
	if n == nil || n.dead || l == nil {
		return false
	}
	has := uint64(len(n.written))
	return !l.core.Reached().Covers(has + uint64(51+w.rng.IntN(200)))
}

// fetch gets the entries that raft does not send any more.
func (n *node) fetch(f *core.Fetch) {
	w := n.w
	w.stats.Fetches++
	w.note("fetches from %d to %v", f.From, f.To.Last)
	var entries []byte
	first, honest := f.From, w.healing // disks return correct data now
	var piece func()
	piece = func() {
		if first > f.To.Last.Seqno {
			if w.permille(50) { // a connection that ends early, at the end of an entry
				w.stats.Shortened++
				h, _ := ledger.ParseHeader(entries)
				entries = entries[:min(h.Total(), uint64(len(entries)))]
			}
			n.install(f, entries, honest)
			return
		}
		peer := w.byID[f.Peer]
		last := min(f.To.Last.Seqno, first+uint64(w.rng.IntN(300)))
		if o := w.anyRunning(); (w.chance(4) || first <= peer.base) && o.base < first &&
			o.core.Reached().Covers(last) {
			peer = o
		}
		got, ok := peer.serve(n, first, last)
		if !ok {
			w.stats.LostFetches++
			n.core.FetchFailed(f)
			return
		}
		entries, first = append(entries, got...), last+1
		n.after(w.jitter(w.wire), piece)
	}
	n.after(w.jitter(w.wire), piece)
}

func (n *node) install(f *core.Fetch, entries []byte, honest bool) {
	w := n.w
	// the point comes from the memory of a member, which has verified it
	n.installed = f.To.Last.Seqno
	err := n.core.Install(f, entries)
	w.note("install: %v", err)
	var forged *core.Forged
	switch {
	case err == nil:
		w.stats.Installs++
	case errors.As(err, &forged):
		if honest {
			w.finding("%s refuses to install: %v", n, err)
		}
		n.core.FetchFailed(f)
	case !errors.Is(err, core.ErrStale):
		w.finding("%s: install: %v", n, err)
	}
}
