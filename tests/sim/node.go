package sim

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"concordat/consensus/core"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/cosign"
	"concordat/ledger/kv"
	"concordat/node/cluster/membership"
	"concordat/tests/sim/simfs"
)

// node is one process, and its identity ends with it. After a crash another node starts.
type node struct {
	w    *world
	num  int
	name string
	id   uint64 // in raft
	nodeIdentity
	machine string     // on which it runs
	core    *core.Core // nil until the node has all that it needs
	store   *kv.Store
	keys    *keyring
	fs      *simfs.FS
	disk    core.Disk
	join    *joinState
	dead    bool

	pausedTo     time.Duration
	clockOffset  time.Duration // of its clock
	clockRate    float64       // of its clock
	slowDiskTo   time.Duration
	slowSignerTo time.Duration
	image        *simfs.FS // its disk at an earlier time
	sickness     sickness
	faulty       bool // its disk is about to fail

	inbox   []arrivedMessage // from links, oldest first
	work    []core.DiskWork
	writing bool

	// State of the checkers.
	base        ledger.Seqno  // before its first entry: it started from a snapshot there
	compared    ledger.Seqno  // compared with the reference up to here
	written     []ledger.View // by seqno: entries given to its disk
	durable     ledger.Seqno  // certain to be on its disk
	commit      ledger.TxID
	role        core.Role
	leads       bool
	group       core.Group
	groupBefore core.Group
	discarded   bool          // in this step
	rolledBack  bool          // in this step
	unverified  []ledger.TxID // signature transactions in the log that are being checked
	installed   ledger.Seqno  // installed from a peer's verified point up to here
	watches     map[<-chan struct{}][]*txRecord
	awaited     awaitedSegment
	roots       *cosign.Register // those that it would co-sign
	removal     ledger.TxID      // its own, sequenced by the node itself
	retired     bool             // the same, now in the log
}

func (n *node) String() string {
	if n == nil {
		return "nobody"
	}
	return n.name
}

// isRunning reports whether the node takes part.
func (n *node) isRunning() bool { return !n.dead && n.core != nil }

func (w *world) newNode() *node {
	n := &node{w: w, num: len(w.nodes) + 1, fs: simfs.New(), clockRate: 0.7 + 0.6*w.rng.Float64()}
	n.name = fmt.Sprint("n", n.num)
	n.nodeIdentity = newIdentity(w.rng.Uint64())
	n.id, _ = membership.RaftID(n.key)
	n.host, n.machine = n.name, n.name
	n.watches = map[<-chan struct{}][]*txRecord{}
	n.newStore()
	w.nodes, w.byID[n.id] = append(w.nodes, n), n
	return n
}

func (n *node) newStore() {
	n.keys = newKeyring(&n.w.sealed)
	n.store = kv.New(kv.NewMemBase(), kv.Options{CacheBytes: kv.MinCacheBytes})
	n.store.OnApply(secretsMap, func(id ledger.TxID, m ledger.MapWrites) {
		n.keys.addAnnounced(id, ledger.WriteSet{m})
	})
	n.trackRoots()
	n.store.OnRollback(func(to ledger.Seqno) {
		n.unverified = slices.DeleteFunc(n.unverified, func(s ledger.TxID) bool {
			return s.Seqno > to
		})
		n.w.tracef("rolled back to %d", to)
		n.w.stats.RolledBack++
		n.keys.rollback(to)
	})
}

// startAsFounder makes the node a founder of the service.
func (n *node) startAsFounder(voters []uint64) {
	writer, err := chunk.Open(ledgerDir, n.chunkOptions())
	if err != nil {
		panic(err)
	}
	n.startCore(core.Config{Voters: voters}, writer)
}

func (n *node) chunkOptions() chunk.Options {
	return chunk.Options{FS: n.fs, NoSync: n.w.mode == core.SyncNone}
}

// startCore makes the core and starts its clock.
func (n *node) startCore(cfg core.Config, writer *chunk.Writer) {
	w := n.w
	n.disk = core.Disk{Ledger: writer, Mode: w.mode}
	cfg.ID, cfg.State, cfg.Secrets, cfg.Nodes, cfg.Trace = n.id, n.store, n.keys,
		voterChanges, n.segmentEvent
	cfg.ChunkSize, cfg.SnapshotTxCount = w.chunkSize, w.snapshotTx
	cfg.SegmentTx, cfg.SegmentBytes, cfg.InFlight = w.segmentTx, w.segmentSize, w.inFlight
	cfg.SigRate, cfg.SigBurst, cfg.SigDelay = w.rate, 2, 200*time.Millisecond
	cfg.MaxUncommittedTx, cfg.RaftBytes, cfg.TailBytes, cfg.MaxLogSegments = w.maxPending,
		w.raftBytes, w.tailBytes, w.kept
	cfg.ElectionTick, cfg.StallTimeout = electionTick, w.stallTimeout
	if w.links != nil {
		cfg.MinWindow = w.links.minWindow
	}
	c, err := core.New(cfg)
	if err != nil {
		w.failf("%s cannot start: %v", n, err)
		n.dead = true
		return
	}
	n.core, n.role, n.commit, n.group = c, c.Role(), c.Committed(), c.Group()
	n.compared = min(cfg.Origin.Last.Seqno, w.reference.lastID().Seqno)
	n.scheduleAfter(w.jitter(tick), n.runTick)
	n.scheduleAfter(w.jitter(5*tick), n.flushStore)
	if w.links != nil {
		n.measureRoundTrips()
	}
	if w.stallTimeout != neverStalls {
		n.scheduleAfter(w.jitter(noticeInterval), n.exchangeNotices)
	}
	if w.autoReplace {
		n.startReplacer()
	}
}

// scheduleAfter schedules an action of the node, if it is still alive then.
func (n *node) scheduleAfter(d time.Duration, do func()) { n.w.scheduleOn(d, n, do) }

// localTime returns the time on the node's host.
func (n *node) localTime() time.Duration { return n.w.now + n.clockOffset }

func (n *node) runTick() {
	n.observeAges()
	n.core.Tick(n.localTime())
	next := time.Duration((0.5 + n.w.rng.Float64()) * n.clockRate * float64(tick))
	n.scheduleAfter(next+n.tickDelay(), n.runTick)
}

func (n *node) flushStore() {
	n.scheduleAfter(n.w.jitter(5*tick), n.flushStore)
	if err := n.store.Flush(); err != nil {
		n.w.failf("%s: flush: %v", n, err)
	}
	if n.disk.UnsyncedBytes() > 4000 {
		if err := n.disk.Sync(); err != nil {
			n.stopOnDiskError(err)
		}
	}
}

// drainEffects carries out the requests of the core, as the shell does.
func (n *node) drainEffects() {
	for n.isRunning() && (n.core.MayCloseSegment() || !n.core.HasNoEffects()) {
		n.core.CloseSegmentIfDue(n.localTime())
		e := n.core.TakeEffects()
		n.dispatchEffects(&e)
	}
}

func (n *node) dispatchEffects(e *core.Effects) {
	w := n.w
	for _, a := range e.Appends {
		n.work = append(n.work, core.DiskWork{Append: a})
	}
	if !e.Committed.IsZero() {
		w.tracef("committed %v", e.Committed)
		w.checkCommit(n, e.Committed)
		for _, s := range n.unverified {
			if s.Seqno <= e.Committed.Seqno && s.Seqno > n.installed {
				w.failf("%s calls %v committed, and the signature at %v is not verified",
					n, e.Committed, s)
			}
		}
		n.work = append(n.work, core.DiskWork{Commit: e.Committed.Seqno})
	}
	if len(n.work) > 0 && !n.writing {
		n.writing = true
		n.scheduleAfter(n.drawDelay(w.runPlan.disk, n.slowDiskTo)+n.diskDelay(), n.writeBatch)
	}
	if j := e.Sign; j != nil {
		delay := n.drawDelay(w.signing, n.slowSignerTo) + n.sickDelay(stuckSigner)
		n.scheduleAfter(delay, func() { n.finishSigning(j) })
	}
	for _, j := range e.Verify {
		n.unverified = append(n.unverified, j.ID)
		n.scheduleAfter(w.jitter(w.verify), func() { n.finishVerification(j) })
	}
	if f := e.Fetch; f != nil {
		n.runFetch(f)
	}
	for _, m := range e.Messages {
		w.sendMessage(n, m)
	}
	if e.WakeAt != 0 {
		n.scheduleAfter(e.WakeAt-n.localTime(), func() { n.core.Wake(n.localTime()) })
	}
	for _, id := range e.Snapshots {
		n.snapshotDue(id)
	}
	for _, ch := range e.Done {
		close(ch)
		n.recheckWatched(ch)
	}
	if e.GroupChanged {
		n.groupChanged()
	}
	for _, j := range e.Reads {
		n.runRead(j)
	}
}

// watchTx subscribes to the final status of a transaction.
func (n *node) watchTx(r *txRecord) {
	if ch := n.core.Watch(r.id); ch != nil {
		n.watches[ch] = append(n.watches[ch], r)
	}
}

// recheckWatched lets clients that watch transactions poll their status again.
func (n *node) recheckWatched(ch <-chan struct{}) {
	for _, r := range n.watches[ch] {
		n.w.stats.Watched++
		if n.core.TxStatus(r.id) == core.StatusPending {
			n.w.failf("%s says that the status of %v changed, and it is Pending", n, r.id)
		}
		n.w.probeStatus(n, r)
	}
	delete(n.watches, ch)
}

// drawDelay returns a time around d, or much longer during a slow phase.
func (n *node) drawDelay(d, until time.Duration) time.Duration {
	if n.w.now < until {
		d *= 30
	}
	return n.w.jitter(d)
}

func (n *node) finishSigning(j *core.SignJob) {
	n.w.tracef("signed %v", j.ID)
	if err := n.fakeSign(j); err != nil {
		n.w.failf("%s: %v", n, err)
	}
	n.core.Signed(j)
}

func (n *node) finishVerification(j *core.VerifyJob) {
	n.w.stats.Verified++
	if err := verifySignature(j); err != nil {
		n.w.failf("%s: %v", n, err)
	}
	if i := slices.Index(n.unverified, j.ID); i >= 0 {
		n.unverified = slices.Delete(n.unverified, i, i+1)
	}
	n.core.Verified(j)
}

// snapshotDue checks that scheduled snapshots are at the right place: the entry ends a chunk.
func (n *node) snapshotDue(id ledger.TxID) {
	n.w.stats.Snapshots++
	if !n.w.reference.isCommitted(id) {
		n.w.failf("%s: a snapshot is due at %v, which is not committed", n, id)
		return
	}
	h, _ := ledger.ParseHeader(n.w.reference.raw[id.Seqno-1])
	if h.Flags&ledger.FlagChunkAfter == 0 {
		n.w.failf("%s: a snapshot is due at %v, which does not end a chunk", n, id)
	}
}

func (n *node) groupChanged() {
	n.groupBefore, n.group = n.group, n.core.Group()
	n.w.tracef("group %v out of %v", n.w.nodeNames(n.group.Voters), n.w.nodeNames(n.group.Outgoing))
	if n.group.Joint() {
		n.w.stats.Joint++
	}
}

func (n *node) segmentEvent(e core.SegmentEvent) {
	n.w.tracef("segment %d-%d of view %d: %v -> %v", e.First, e.Last, e.View, e.From, e.To)
	switch e.To {
	case core.Closed: // its signature transaction is the next entry
		n.awaited = awaitedSegment{first: n.core.Last().Seqno + 2, offset: n.clockOffset}
	case core.Held:
		n.w.stats.Held++
	case core.Discarded:
		n.w.stats.Discarded++
		n.discarded = true
	case core.RolledBack:
		n.rolledBack = true
	case core.InLog:
		if r := n.removal; r.View == e.View && e.First <= r.Seqno && r.Seqno <= e.Last {
			n.retired = true
		}
		n.w.isolateOnChange(n, e)
	}
}

// writeBatch does one batch of the append thread.
func (n *node) writeBatch() {
	// the disk is full: these bytes wait, and all after them
	if wait := n.w.disksFullUntil - n.w.now; wait > 0 {
		n.scheduleAfter(wait+n.w.jitter(tick), n.writeBatch)
		return
	}
	batch := n.work
	n.work, n.writing = nil, false
	err := n.disk.WriteBatch(batch)
	if err == nil {
		n.recordWritten(batch)
		for _, x := range batch {
			if x.Append != nil {
				n.core.Appended(x.Append)
			}
		}
		n.drainEffects() // publishes commits before the files are completed, as the shell may
		err = n.disk.CompleteChunks(batch)
	}
	if err != nil {
		n.stopOnDiskError(err)
	}
}

// recordWritten records what was given to the disk, and what is certain to be on it.
func (n *node) recordWritten(batch []core.DiskWork) {
	for _, x := range batch {
		if x.Append == nil {
			continue
		}
		if a := x.Append; a.Truncate && a.TruncateTo < uint64(len(n.written)) {
			n.written, n.durable = n.written[:a.TruncateTo], min(n.durable, a.TruncateTo)
		}
		for _, s := range x.Append.Segments {
			n.noteWritten(s)
		}
	}
	if next := n.disk.Ledger.Next(); next != uint64(len(n.written))+1 {
		n.w.failf("I11: %s acknowledges %d, and its file ends before %d", n, len(n.written), next)
	}
	if n.fs.IsDurable() {
		n.durable = uint64(len(n.written))
	}
}

func (n *node) noteWritten(entries []byte) {
	for len(entries) > 0 {
		h, err := ledger.ParseHeader(entries)
		if err != nil {
			panic(err)
		}
		id := parseEntryID(entries)
		if id.Seqno != uint64(len(n.written))+1 {
			n.w.failf("%s: %v is written behind seqno %d", n, id, len(n.written))
			return
		}
		n.written = append(n.written, id.View)
		entries = entries[h.Total():]
	}
}

// stopOnDiskError ends the node by its own decision, because its disk failed.
func (n *node) stopOnDiskError(err error) {
	n.w.tracef("stops: %v", err)
	n.dead = true
	if !n.faulty || !errors.Is(err, simfs.ErrDisk) && !errors.Is(err, simfs.ErrFull) &&
		!errors.Is(err, chunk.ErrFailed) {
		n.w.failf("%s stopped: %v", n, err)
	}
}

// receiveMessage takes a message from the network.
func (n *node) receiveMessage(b []byte) {
	m := &core.Message{}
	if err := proto.Unmarshal(b, m); err != nil {
		panic(err)
	}
	var forged *core.Forged
	if err := n.core.Step(m); errors.As(err, &forged) {
		n.w.failf("%s calls an honest message of type %v forged: %v", n, m.GetType(), err)
	}
}

// readEntry returns the bytes of an entry that the node has.
func (n *node) readEntry(s ledger.Seqno) ([]byte, error) {
	if raw, ok := n.core.Entry(s); ok {
		return raw, nil
	}
	return n.disk.Ledger.ReadEntry(s)
}

// parseEntryID reads the id of an entry from its IV, which follows header and tag.
func parseEntryID(raw []byte) ledger.TxID {
	const iv = ledger.HeaderSize + 16
	return ledger.TxID{
		View:  uint64(binary.LittleEndian.Uint32(raw[iv+8:])),
		Seqno: binary.LittleEndian.Uint64(raw[iv:]),
	}
}

// findEntry returns one of several entries that are stored back to back.
func findEntry(entries []byte, s ledger.Seqno) []byte {
	for len(entries) > 0 {
		h, err := ledger.ParseHeader(entries)
		if err != nil {
			panic(err)
		}
		if parseEntryID(entries).Seqno == s {
			return entries[:h.Total()]
		}
		entries = entries[h.Total():]
	}
	return nil
}

func (n *node) readOld(first ledger.Seqno, count int) (b []byte, err error) {
	for s := first; s < first+uint64(count); s++ {
		raw, err := n.disk.Ledger.ReadEntry(s)
		if err != nil {
			return nil, err
		}
		b = append(b, raw...)
	}
	return b, nil
}

// checkInvariants checks the node after each of its steps.
func (n *node) checkInvariants() {
	w, role, leads, commit := n.w, n.core.Role(), n.core.IsLeader(), n.core.Committed()
	if role.View < n.role.View {
		w.failf("I2: %s went from view %d to %d", n, n.role.View, role.View)
	}
	if leads && (!n.leads || role.View != n.role.View) {
		w.tracef("leads view %d", role.View)
		w.stats.Elections++
		if other := w.history.leaders[role.View]; other != nil {
			w.failf("I2: %s and %s lead view %d", other, n, role.View)
		}
		w.history.leaders[role.View] = n
		w.isolateAfterElection(n)
	}
	sameOffice := leads && n.leads && role.View == n.role.View
	if n.discarded && sameOffice {
		w.failf("I14: %s dropped what it had sequenced and leads view %d as before", n, role.View)
	}
	if n.rolledBack && sameOffice {
		w.failf("I2: %s rolled its log back while it led view %d", n, role.View)
	}
	if commit != n.commit {
		if commit.Seqno <= n.commit.Seqno || commit.View < n.commit.View ||
			!w.reference.isSignature(commit) {
			w.failf("I5: commit of %s moved from %v to %v", n, n.commit, commit)
		}
		if n.core.TxStatus(commit) != core.StatusCommitted {
			w.failf("%s says that its commit point %v is %s", n, commit, n.core.TxStatus(commit))
		}
	}
	n.checkAwaited()
	if last := n.core.Last(); last.Seqno < commit.Seqno {
		w.failf("I5: %s was rolled back to %v, and %v was committed", n, last, commit)
	}
	n.role, n.leads, n.commit = role, leads, commit
	n.discarded, n.rolledBack = false, false
}
