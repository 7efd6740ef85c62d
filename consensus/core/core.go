// Package core is the deterministic part of consensus: it takes inputs and returns effects.
//
// It owns sequencing, segments, the Merkle tree, the policy of signing, the raft log and its roles,
// the group, views, and the commit index. It has no clock, randomness, file, socket, lock or
// goroutine. Package consensus and the simulator (tests/sim) call its methods one at a time and
// carry out the Effects of each call. Only Slot.Seal, SignJob.Seal and ReadJob.Run run outside.
// Their inputs do not change meanwhile.
//
// DESIGN.md in the parent folder defines the words: a segment is a sequence of ledger entries that
// ends with a signature transaction and is one raft entry.
//
// Only this package uses the raft library. Of its types only Message, which peers exchange, is in
// this package's interface.
package core

import (
	"fmt"
	"math"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"concordat/consensus/wellness"
	"concordat/ledger"
	"concordat/ledger/merkle"
)

// Core is the deterministic part of a replica. Its methods must not run at the same time; each may
// leave Effects to TakeEffects. After a panic with *InvariantError the core cannot be used any
// more.
type Core struct {
	cfg     Config
	rawNode *raft.RawNode
	log     segmentLog
	effects Effects

	// tip is the ledger after the last segment in the log.
	tip ledgerMark
	// appendSeq counts the requested Appends.
	appendSeq uint64
	// nextSeqno is the seqno of the next transaction.
	nextSeqno ledger.Seqno
	// commitIndex is raft's commit index, and groupCommit the ledger up to there: always a
	// signature transaction. clientCommit is the commit point that clients see; see publishCommit.
	commitIndex               uint64
	groupCommit, clientCommit ledger.TxID
	// commitWaiters are the channels of clients that wait until clientCommit reaches groupCommit
	commitWaiters []chan struct{}
	// unconfirmedOrigin is the index at which this node joined, until confirmOrigin sets it to 0.
	unconfirmedOrigin uint64
	// Signature transactions after clientCommit and up to groupCommit at which a snapshot is due.
	dueSnapshots []ledger.TxID
	views        viewHistory

	// The voters. group is the applied group. voters are those after the newest transaction, even
	// if that is not in the log yet. isMember says that they include this node.
	group               Group
	voters              []uint64
	isMember, wasMember bool
	// removedBy is the entry with which this node left the group permanently; 0 before that.
	removedBy leaveJointEntry

	// applied is the index that raft has given out to apply, and appliedMark the ledger up to
	// there. Applied and committed entries up to undoPrunedTo have no undo data any more.
	applied      uint64
	appliedMark  ledgerMark
	undoPrunedTo uint64

	// Fields of a follower: the entries that Step has checked, and the fetch outside of raft.
	prepared   []preparedEntry
	fetching   *Fetch
	unwritten  []unwrittenRun
	installing *Descriptor

	// Times in ticks: when each peer was last heard from, and was last offered a pointer snapshot.
	ticks                  uint64
	lastHeard, lastOffered map[uint64]uint64

	health healthState
	lead   leadState
	pace   leaderPace

	// The round trip to each peer, and as a leader that to the nearest quorum.
	roundTrips      map[uint64]time.Duration
	quorumRoundTrip time.Duration

	// ReadIndex requests by number, and the readers that wait for the next request.
	reads               map[uint64]*readRequest
	queuedReaders       []func(at ledger.Seqno, ok bool)
	firstRead, lastRead uint64
	leader              uint64 // the leader that raft last followed

	// Fields of a leader. leadTerm is the view in which it leads, 0 for a follower.
	leadTerm      uint64
	lastAccepted  ledger.Seqno // the newest transaction that Sequence accepted in this view
	electionIndex uint64       // index of the entry of its election
	stopping      bool         // sequence nothing more, permanently
	transfer      *leaderTransfer
	bucket        tokenBucket
	waiters       waiterEstimate
	holdUntil     time.Duration // adaptive closing waits for a Wake then; 0: it does not wait
	lastClosedAt  time.Duration // when adaptive closing last closed a segment
	flows         map[uint64]*appendFlow
	// The segments that are not in the log yet, in order. The last is Open, those before it are
	// Closed. The first Closed one may be Signing. Those before it are Ready or Held.
	pipeline      []*segment
	proposed      *segment // between Step and the Ready with it
	heldAtApplied uint64   // the applied index when raft refused the first segment of the pipeline
	freeSegments  []*segment

	// Bytes that wait for commit, in the log or before it.
	pendingBytes int64
	rootWaiters  []rootWaiter
}

// rootWaiter is a caller that wants the root over everything up to seqno.
type rootWaiter struct {
	seqno    ledger.Seqno
	callback func(root ledger.Digest, ok bool)
}

// noIndex is not an index: a refused segment is tried again.
const noIndex = math.MaxUint64

// New makes a core that has not campaigned yet.
func New(cfg Config) (*Core, error) {
	cfg = cfg.withDefaults()
	o := cfg.Origin
	if cfg.ID == 0 || raft.IsLocalMsgTarget(cfg.ID) {
		return nil, fmt.Errorf("%d is no raft id", cfg.ID)
	}
	if o.View > ledger.MaxView || o.Index == 0 && o.View <= o.Last.View ||
		o.Peaks.Size() != o.Last.Seqno || uint64(len(o.Views)) != o.Last.View {
		return nil, fmt.Errorf("the ledger cannot go on in view %d after %v with a tree over %d leaves and a history of %d views",
			o.View, o.Last, o.Peaks.Size(), len(o.Views))
	}
	c := &Core{
		cfg: cfg, nextSeqno: o.Last.Seqno + 1, groupCommit: o.Last,
		bucket: newTokenBucket(cfg.SigRate, cfg.SigBurst),
		group:  Group{Voters: cfg.Voters}, commitIndex: o.Index, applied: o.Index,
		undoPrunedTo: o.Index,
		lastHeard:    map[uint64]uint64{}, lastOffered: map[uint64]uint64{},
		reads: map[uint64]*readRequest{}, firstRead: 1,
		flows: map[uint64]*appendFlow{}, roundTrips: map[uint64]time.Duration{},
	}
	c.health.peers = map[uint64]*peerHealth{}
	c.tip = o.Mark()
	c.tip.Rotation.ChunkSize = cfg.ChunkSize
	c.appliedMark = c.tip
	c.views.restore(o)
	if o.Index > 0 {
		c.group, c.unconfirmedOrigin = o.Group, o.Index
	} else {
		c.clientCommit = o.Last // the choice of a recovery, or nothing
	}
	c.setVoters(c.group.Voters)
	c.resetLastHeard()
	c.log.cfg, c.log.snapshot = cfg, c.pointerSnapshot
	c.log.resetTo(o.Index, o.Term, o.Last.Seqno)
	rn, err := raft.NewRawNode(&raft.Config{
		ID: cfg.ID, ElectionTick: cfg.ElectionTick, HeartbeatTick: cfg.HeartbeatTick,
		Storage: &c.log, Logger: raftLogger{},
		MaxSizePerMsg: maxSizePerMsg, MaxCommittedSizePerReady: maxCommittedReady,
		MaxInflightMsgs: maxInflightMsgs, MaxInflightBytes: maxInflightBytes,
		MaxUncommittedEntriesSize: cfg.RaftBytes,
		CheckQuorum:               true, PreVote: true, AsyncStorageWrites: true,
		StepDownOnRemoval: true, DisableProposalForwarding: true,
	})
	if err != nil {
		return nil, fmt.Errorf("make raft node: %w", err)
	}
	c.rawNode = rn
	return c, nil
}

// Campaign starts an election now. A single node calls it once at start.
func (c *Core) Campaign() {
	_ = c.rawNode.Campaign() // refused only while a configuration change waits to be applied
	c.processReady()
}

// Tick advances raft's clock by one, and checks whether adaptive closing is due.
func (c *Core) Tick(now time.Duration) {
	c.rawNode.Tick()
	c.heldAtApplied = noIndex
	c.tickTimeouts()
	c.tickFlows()
	c.tickRoundTrips()
	c.processReady()
	step := c.tickHealth(now)
	c.tickPace(step)
	c.tickCommitStall(step)
	c.tickObjections(step)
	c.tickLead()
	c.Wake(now)
}

// Appended reports that an append is done, as durably as the sync mode requires. Appends are
// reported in the order in which they were requested.
func (c *Core) Appended(a *Append) {
	c.log.markStable(a.seq, c.setEntryPhase)
	c.pruneUnwritten(a.seq)
	c.health.appendsDone = a.seq
	for _, m := range a.responses {
		if m.GetTo() == c.cfg.ID {
			_ = c.rawNode.Step(m) // raft ignores responses of a past term
		} else {
			c.effects.Messages = append(c.effects.Messages, m)
		}
	}
	c.processReady()
}

// processReady handles all output of raft, and then its consequences: leadership, commit, a
// transfer, held proposals.
func (c *Core) processReady() {
	for again := true; again; again = c.proposeNextSegment() || c.rawNode.HasReady() {
		for c.rawNode.HasReady() {
			rd := c.rawNode.Ready()
			c.stepDownIfDeposed()
			c.handleReady(rd)
		}
		c.becomeLeader()
		c.advanceCommit()
		c.publishCommit()
		c.resolveReads()
		c.advanceTransfer()
	}
}

// handleReady handles one Ready. Entries go into the log first, then messages are sent: this node
// has executed all that it sends (I6).
func (c *Core) handleReady(rd raft.Ready) {
	if !raft.IsEmptySnap(rd.Snapshot) {
		c.finishInstall(rd.Snapshot)
	}
	if rd.SoftState != nil {
		c.effects.RoleChanged = true
		if c.leader != rd.SoftState.Lead {
			c.leader, c.health.finding = rd.SoftState.Lead, wellness.Stall{}
			c.failUnconfirmedReads()
		}
	}
	c.handleReadStates(rd.ReadStates)
	c.appendSeq++
	job := &Append{seq: c.appendSeq}
	for _, e := range rd.Entries {
		c.appendRaftEntry(e, job)
	}
	for _, m := range rd.Messages {
		c.routeMessage(m, job)
	}
}

// routeMessage delivers a message of raft.
func (c *Core) routeMessage(m *Message, job *Append) {
	switch m.GetTo() {
	case raft.LocalAppendThread:
		if len(m.GetResponses()) > 0 || len(m.GetEntries()) > 0 {
			job.responses = m.GetResponses()
			c.requestAppend(job)
		}
	case raft.LocalApplyThread:
		c.applyConfChanges(m)
	default:
		switch m.GetType() {
		case raftpb.MsgApp:
			c.sendAppend(m)
			return
		case raftpb.MsgPreVote:
			if c.lead.isHeldBack = !c.mayStand(); c.lead.isHeldBack {
				return
			}
		case raftpb.MsgSnap:
			c.lastOffered[m.GetTo()] = c.ticks
			delete(c.flows, m.GetTo())
		}
		c.attachLeaveJointEntry(m)
		if m.GetFrom() == c.cfg.ID { // a read of another node is not forwarded
			c.effects.Messages = append(c.effects.Messages, m)
		}
	}
}

// appendRaftEntry adds one raft entry to the log, after it was executed.
func (c *Core) appendRaftEntry(e *raftpb.Entry, job *Append) {
	if e.GetIndex() <= c.log.lastIndex() {
		c.truncateConflicting(e.GetIndex(), job)
	}
	invariant(e.GetIndex() == c.log.lastIndex()+1, "I9: raft indexes have no gap")
	own := c.leadTerm != 0 && e.GetTerm() == c.leadTerm
	switch {
	// of the own election, or the end of a joint configuration
	case len(e.GetData()) == 0 && len(c.prepared) == 0:
		invariant(c.proposed == nil || !own, "I9: raft does not replace what was proposed")
		c.log.appendEntry(&segRef{
			entry: e, index: e.GetIndex(), term: e.GetTerm(), appendSeq: job.seq, phase: InLog,
			isConfChange: e.GetType() != raftpb.EntryNormal,
		})
	case own:
		c.appendProposed(e, job)
	default:
		c.appendReplicated(e, job)
	}
}

// truncateConflicting rolls the log back for an entry of a newer leader.
func (c *Core) truncateConflicting(index uint64, job *Append) {
	invariant(c.leadTerm == 0, "I2: a leader's log is overwritten by nobody")
	invariant(index > c.commitIndex, "I5: what is committed is never overwritten")
	for c.log.lastIndex() >= index {
		c.popLogEntry(job)
	}
	c.rollbackToTip()
}

// popLogEntry removes the last entry from the log, and from the ledger files.
func (c *Core) popLogEntry(job *Append) {
	ref := c.log.pop()
	c.setEntryPhase(ref, RolledBack)
	if ref.votersBefore != nil {
		c.setVoters(ref.votersBefore)
	}
	if ref.count == 0 {
		return
	}
	c.pendingBytes -= int64(ref.size)
	c.wakeWaiters(ref.done)
	c.tip = *ref.start
	job.Truncate, job.TruncateTo = true, c.tip.Last.Seqno
}

func (c *Core) setVoters(voters []uint64) {
	c.voters, c.isMember = voters, containsID(voters, c.cfg.ID)
	c.wasMember = c.wasMember || c.isMember
}

// rollbackToTip cuts the ledger to the end of the log.
func (c *Core) rollbackToTip() {
	to := c.tip.Last.Seqno
	invariant(to >= c.groupCommit.Seqno, "I5: no rollback below the commit point")
	if to+1 == c.nextSeqno {
		return
	}
	c.cfg.State.Rollback(to)
	c.views.truncate(to)
	c.nextSeqno = to + 1
}

// stepDownIfDeposed detects that this node stopped leading, or leads in another term. It then
// discards all segments that are not in the log (I14).
func (c *Core) stepDownIfDeposed() {
	s := c.rawNode.BasicStatus()
	if c.leadTerm == 0 || s.RaftState == raft.StateLeader && s.GetTerm() == c.leadTerm {
		return
	}
	for _, seg := range c.pipeline {
		c.setSegmentPhase(seg, Discarded)
		c.pendingBytes -= int64(seg.bytes)
		c.wakeWaiters(seg.done)
	}
	c.setVoters(c.logVoters())
	c.leadTerm, c.pipeline, c.proposed, c.holdUntil, c.transfer = 0, nil, nil, 0, nil
	c.freeSegments = nil // a slot of a dropped segment may still be being sealed
	clear(c.flows)
	c.endLead()
	c.rollbackToTip()
	c.failRootWaiters()
	c.effects.RoleChanged = true
}

// logVoters returns the voters according to the log.
func (c *Core) logVoters() []uint64 {
	for _, seg := range c.pipeline {
		if seg.changes != nil {
			return seg.votersBefore
		}
	}
	return c.voters
}

// becomeLeader starts to lead once everything in the log is executed.
func (c *Core) becomeLeader() {
	s := c.rawNode.BasicStatus()
	if s.RaftState != raft.StateLeader || c.leadTerm != 0 {
		return
	}
	if s.GetTerm() > ledger.MaxView {
		panicBroken("view %d does not fit into an entry", s.GetTerm())
	}
	invariant(c.log.lastTerm() == s.GetTerm() && c.nextSeqno == c.tip.Last.Seqno+1,
		"I6: a leader has executed its whole log")
	c.leadTerm, c.electionIndex, c.lastAccepted = s.GetTerm(), c.log.lastIndex(), 0
	c.resetLastHeard() // followers do not hear from each other
	clear(c.lastOffered)
	c.pace, c.health.commitStall = leaderPace{term: c.leadTerm}, commitStall{}
	// The wait for an election says nothing about this leader.
	c.health.commits, c.health.commitWait, c.health.lastCommitWait = wellness.Backlog{}, 0, 0
	c.openSegment()
	c.pipeline[0].start = c.tip
	c.beginFold(c.pipeline[0])
	// The first segment of a view is a signature transaction alone. The exception is the ledger of
	// a new group, which starts with the transaction that creates the service. The segment closes
	// whatever the policy says: no transaction may come before it. If the newest group leaves this
	// node out, no transactions will follow, and it transfers the leadership at once.
	if o := &c.cfg.Origin; c.isMember && (o.SignFirst || o.Index > 0 || c.tip.Last != o.Last) {
		c.closeSegment()
	}
	c.effects.RoleChanged = true
}

// wakeWaiters asks the shell to close a segment's done channel, if a caller waits on one.
func (c *Core) wakeWaiters(done chan struct{}) {
	if done != nil {
		c.effects.Done = append(c.effects.Done, done)
	}
}

// Drain stops sequencing and closes the open segment. The core goes on until all of it is
// committed. This cannot be undone.
func (c *Core) Drain() {
	c.stopping = true
	c.closeIfNonEmpty()
}

// HasUncommittedWrites reports whether this node leads and has accepted a transaction that is not
// committed yet. Entries that it found in the log at its election, and the signature transaction
// over them, do not count.
func (c *Core) HasUncommittedWrites() bool {
	return c.leadTerm != 0 && c.lastAccepted > c.clientCommit.Seqno
}

// AllCommitted reports whether everything sequenced is committed.
func (c *Core) AllCommitted() bool { return c.nextSeqno == c.groupCommit.Seqno+1 }

// RootAt calls callback with the root over the present ledger, at once or when the signatures and
// seals under way are done. ok is false when that ledger was rolled back.
func (c *Core) RootAt(callback func(root ledger.Digest, ok bool)) {
	w := rootWaiter{seqno: c.nextSeqno - 1, callback: callback}
	if t, ok := c.foldedTree(); ok && t.Size() == c.nextSeqno {
		callback(t.Root(), true)
		return
	}
	c.rootWaiters = append(c.rootWaiters, w)
}

// foldedTree returns the tree over the entries that are folded so far.
func (c *Core) foldedTree() (t *merkle.Frontier, ok bool) {
	for _, seg := range c.pipeline {
		if seg.foldBegun && seg.phase <= Signing {
			return &seg.tree, true
		}
	}
	if len(c.pipeline) == 0 {
		t := c.tip.Tree()
		return &t, true
	}
	return nil, false
}

// resolveRootWaiters gives the root of t to the callers that wait for exactly that ledger.
func (c *Core) resolveRootWaiters(t *merkle.Frontier) {
	if len(c.rootWaiters) == 0 {
		return
	}
	remaining := c.rootWaiters[:0]
	for _, w := range c.rootWaiters {
		if w.seqno+1 == t.Size() {
			w.callback(t.Root(), true)
		} else {
			remaining = append(remaining, w)
		}
	}
	c.rootWaiters = remaining
}

func (c *Core) failRootWaiters() {
	for _, w := range c.rootWaiters {
		w.callback(ledger.Digest{}, false)
	}
	c.rootWaiters = nil
}
