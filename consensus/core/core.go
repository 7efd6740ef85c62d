// Package core is the deterministic part of consensus: it takes inputs and returns effects.
//
// It owns sequencing, segments, the Merkle tree, the policy of signing, the raft log and its roles,
// the group, views, and the commit index. It has no clock, randomness, file, socket, lock or
// goroutine. Package consensus and the simulator (tests/sim) call its methods one at a time and
// carry out the Effects of each call. Only Slot.Seal and SignJob.Seal run outside. They are pure
// functions, and their inputs do not change meanwhile.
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

	"concordat/ledger"
	"concordat/ledger/merkle"
)

// Core is the deterministic part of a replica. Its methods must not run at the same time; each may
// leave Effects to Take. After a panic with *Broken the core cannot be used any more.
type Core struct {
	cfg Config
	rn  *raft.RawNode
	log segmentLog
	out Effects

	// The ledger after the last segment in the log.
	tip mark
	// appends counts the requested Appends.
	appends uint64
	// next is the seqno of the next transaction.
	next ledger.Seqno
	// commitIndex is raft's commit index, and reached the ledger up to there: always a signature
	// transaction. commit is the commit point that clients are told; see settle.
	commitIndex     uint64
	reached, commit ledger.TxID
	settling        []chan struct{} // of clients that wait until commit reaches reached
	// unconfirmed is the index at which this node joined, until confirmOrigin sets it to 0.
	unconfirmed uint64
	// signature transactions where snapshots are due, between the two
	due   []ledger.TxID
	views views

	// The voters. group is the applied group. voters are those after the newest transaction, even
	// if that is not in the log yet. member says that they include this node.
	group             Group
	voters            []uint64
	member, wasMember bool
	// left is the entry with which this node left the group for good; 0 before that.
	left leaving

	// applied is the index that raft has given out to apply, and point the ledger up to there.
	// Applied and committed entries up to forgotten have no data for undoing them any more.
	applied   uint64
	point     mark
	forgotten uint64

	// Fields of a follower: the entries that Step has checked, and the fetch outside of raft.
	prepared   []prepared
	fetching   *Fetch
	unwritten  []unwritten
	installing *Descriptor

	// Times in ticks: when each peer was last heard from, and last got an offer to start elsewhere.
	ticks          uint64
	heard, offered map[uint64]uint64

	// Questions to a majority, by number, and the readers that wait for the next one.
	reads               map[uint64]*read
	readers             []func(at ledger.Seqno, ok bool)
	firstRead, lastRead uint64
	leader              uint64 // the leader that raft last followed

	// Fields of a leader. leadTerm is the view in which it leads, 0 for a follower.
	leadTerm  uint64
	owed      ledger.Seqno // the newest transaction that Sequence accepted in this view
	elected   uint64       // index of the entry of its election
	stopping  bool         // sequence nothing more, for good
	handover  *handover
	bucket    bucket
	crowd     crowd
	holdUntil time.Duration // adaptive closing waits for a Wake then; 0: it does not wait
	// The segments that are not in the log yet, in order. The last is Open, those before it are
	// Closed. The first Closed one may be Signing. Those before it are Ready or Held.
	pipeline []*segment
	proposed *segment // between Step and the Ready with it
	heldAt   uint64   // the applied index when the first of them was refused
	spare    []*segment

	// Bytes that wait for commit, in the log or before it.
	pendingBytes int64
	roots        []rootWait
}

// rootWait is a caller that wants the root over everything up to seqno.
type rootWait struct {
	seqno ledger.Seqno
	tell  func(root ledger.Digest, ok bool)
}

// never is not an index: a refused segment is tried again.
const never = math.MaxUint64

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
		cfg: cfg, next: o.Last.Seqno + 1, reached: o.Last,
		bucket: newBucket(cfg.SigRate, cfg.SigBurst),
		group:  Group{Voters: cfg.Voters}, commitIndex: o.Index, applied: o.Index,
		forgotten: o.Index,
		heard:     map[uint64]uint64{}, offered: map[uint64]uint64{},
		reads: map[uint64]*read{}, firstRead: 1,
	}
	c.tip = o.Mark()
	c.tip.Rotation.ChunkSize = cfg.ChunkSize
	c.point = c.tip
	c.views.restore(o)
	if o.Index > 0 {
		c.group, c.unconfirmed = o.Group, o.Index
	} else {
		c.commit = o.Last // the choice of a recovery, or nothing
	}
	c.setVoters(c.group.Voters)
	c.hearAll()
	c.log.cfg, c.log.snapshot = cfg, c.snapshot
	c.log.restart(o.Index, o.Term, o.Last.Seqno)
	rn, err := raft.NewRawNode(&raft.Config{
		ID: cfg.ID, ElectionTick: cfg.ElectionTick, HeartbeatTick: cfg.HeartbeatTick,
		Storage: &c.log, Logger: raftLog{},
		MaxSizePerMsg: maxSizePerMsg, MaxCommittedSizePerReady: maxCommittedReady,
		MaxInflightMsgs: maxInflightMsgs, MaxInflightBytes: maxInflightBytes,
		MaxUncommittedEntriesSize: cfg.RaftBytes,
		CheckQuorum:               true, PreVote: true, AsyncStorageWrites: true,
		StepDownOnRemoval: true, DisableProposalForwarding: true,
	})
	if err != nil {
		return nil, fmt.Errorf("make raft node: %w", err)
	}
	c.rn = rn
	return c, nil
}

// Campaign starts an election now. A single node calls it once at start.
func (c *Core) Campaign() {
	_ = c.rn.Campaign() // refused only while a configuration change waits to be applied
	c.drain()
}

// Tick advances raft's clock by one, and checks whether adaptive closing is due.
func (c *Core) Tick(now time.Duration) {
	c.rn.Tick()
	c.heldAt = never
	c.passTime()
	c.drain()
	c.Wake(now)
}

// Appended reports that an append is done, as durably as the sync mode requires. Appends are
// reported in the order in which they were requested.
func (c *Core) Appended(a *Append) {
	c.log.stable(a.seq, c.phase)
	c.forgetUnwritten(a.seq)
	for _, m := range a.responses {
		if m.GetTo() == c.cfg.ID {
			_ = c.rn.Step(m) // raft ignores answers of a past term
		} else {
			c.out.Messages = append(c.out.Messages, m)
		}
	}
	c.drain()
}

// drain handles all output of raft, and then its consequences: authority, commit, a handover, held
// proposals.
func (c *Core) drain() {
	for again := true; again; again = c.propose() || c.rn.HasReady() {
		for c.rn.HasReady() {
			rd := c.rn.Ready()
			c.checkAuthority()
			c.accept(rd)
		}
		c.takeOffice()
		c.advanceCommit()
		c.settle()
		c.answerReads()
		c.handOver()
	}
}

// accept handles one Ready. Entries go into the log first, then messages are sent: this node has
// executed all that it sends (I6).
func (c *Core) accept(rd raft.Ready) {
	if !raft.IsEmptySnap(rd.Snapshot) {
		c.installed(rd.Snapshot)
	}
	if rd.SoftState != nil {
		c.out.Role = true
		if c.leader != rd.SoftState.Lead {
			c.leader = rd.SoftState.Lead
			c.refuseReads()
		}
	}
	c.confirmed(rd.ReadStates)
	c.appends++
	job := &Append{seq: c.appends}
	for _, e := range rd.Entries {
		c.onAppend(e, job)
	}
	for _, m := range rd.Messages {
		c.route(m, job)
	}
}

// route delivers a message of raft.
func (c *Core) route(m *Message, job *Append) {
	switch m.GetTo() {
	case raft.LocalAppendThread:
		if len(m.GetResponses()) > 0 || len(m.GetEntries()) > 0 {
			job.responses = m.GetResponses()
			c.out.Appends = append(c.out.Appends, job)
		}
	case raft.LocalApplyThread:
		c.apply(m)
	default:
		if m.GetType() == raftpb.MsgSnap {
			c.offered[m.GetTo()] = c.ticks
		}
		c.nameLeave(m)
		if m.GetFrom() == c.cfg.ID { // a read of another node is not forwarded
			c.out.Messages = append(c.out.Messages, m)
		}
	}
}

// onAppend adds one raft entry to the log, after it was executed.
func (c *Core) onAppend(e *raftpb.Entry, job *Append) {
	if e.GetIndex() <= c.log.last() {
		c.overwrite(e.GetIndex(), job)
	}
	invariant(e.GetIndex() == c.log.last()+1, "I9: raft indexes have no gap")
	own := c.leadTerm != 0 && e.GetTerm() == c.leadTerm
	switch {
	// of the own election, or the end of a joint configuration
	case len(e.GetData()) == 0 && len(c.prepared) == 0:
		invariant(c.proposed == nil || !own, "I9: raft does not replace what was proposed")
		c.log.add(&segRef{
			entry: e, index: e.GetIndex(), term: e.GetTerm(), append: job.seq, phase: InLog,
			conf: e.GetType() != raftpb.EntryNormal,
		})
	case own:
		c.appendOwn(e, job)
	default:
		c.appendForeign(e, job)
	}
}

// overwrite rolls the log back for an entry of a newer leader.
func (c *Core) overwrite(index uint64, job *Append) {
	invariant(c.leadTerm == 0, "I2: a leader's log is overwritten by nobody")
	invariant(index > c.commitIndex, "I5: what is committed is never overwritten")
	for c.log.last() >= index {
		c.pop(job)
	}
	c.rollback()
}

// pop removes the last entry from the log, and from the ledger files.
func (c *Core) pop(job *Append) {
	ref := c.log.pop()
	c.phase(ref, RolledBack)
	if ref.before != nil {
		c.setVoters(ref.before)
	}
	if ref.count == 0 {
		return
	}
	c.pendingBytes -= int64(ref.size)
	c.tell(ref.done)
	c.tip = *ref.start
	job.Cut, job.To = true, c.tip.Last.Seqno
}

func (c *Core) setVoters(voters []uint64) {
	c.voters, c.member = voters, contains(voters, c.cfg.ID)
	c.wasMember = c.wasMember || c.member
}

// rollback cuts the ledger to the end of the log.
func (c *Core) rollback() {
	to := c.tip.Last.Seqno
	invariant(to >= c.reached.Seqno, "I5: no rollback below the commit point")
	if to+1 == c.next {
		return
	}
	c.cfg.State.Rollback(to)
	c.views.cut(to)
	c.next = to + 1
}

// checkAuthority detects that this node stopped leading, or leads in another term. It then drops
// all segments that are not in the log (I14).
func (c *Core) checkAuthority() {
	s := c.rn.BasicStatus()
	if c.leadTerm == 0 || s.RaftState == raft.StateLeader && s.GetTerm() == c.leadTerm {
		return
	}
	for _, seg := range c.pipeline {
		c.to(seg, Discarded)
		c.pendingBytes -= int64(seg.bytes)
		c.tell(seg.done)
	}
	c.setVoters(c.logVoters())
	c.leadTerm, c.pipeline, c.proposed, c.holdUntil, c.handover = 0, nil, nil, 0, nil
	c.spare = nil // a slot of a dropped segment may still be being sealed
	c.rollback()
	c.refuseRoots()
	c.out.Role = true
}

// logVoters returns the voters according to the log.
func (c *Core) logVoters() []uint64 {
	for _, seg := range c.pipeline {
		if seg.changes != nil {
			return seg.before
		}
	}
	return c.voters
}

// takeOffice starts to lead once everything in the log is executed.
func (c *Core) takeOffice() {
	s := c.rn.BasicStatus()
	if s.RaftState != raft.StateLeader || c.leadTerm != 0 {
		return
	}
	if s.GetTerm() > ledger.MaxView {
		broken("view %d does not fit into an entry", s.GetTerm())
	}
	invariant(c.log.lastTerm() == s.GetTerm() && c.next == c.tip.Last.Seqno+1,
		"I6: a leader has executed its whole log")
	c.leadTerm, c.elected, c.owed = s.GetTerm(), c.log.last(), 0
	c.hearAll() // followers do not hear from each other
	clear(c.offered)
	c.open()
	c.pipeline[0].start = c.tip
	c.beginFold(c.pipeline[0])
	// The first segment of a view is a signature transaction alone. The exception is the ledger of
	// a new group, which starts with the transaction that creates the service. The segment closes
	// whatever the policy says: no transaction may come before it. If the newest group leaves this
	// node out, no transactions will follow, and it hands over at once.
	if o := &c.cfg.Origin; c.member && (o.SignFirst || o.Index > 0 || c.tip.Last != o.Last) {
		c.close()
	}
	c.out.Role = true
}

func (c *Core) tell(done chan struct{}) {
	if done != nil {
		c.out.Done = append(c.out.Done, done)
	}
}

// Drain stops sequencing and closes the open segment. The core goes on until all of it is
// committed. This cannot be undone.
func (c *Core) Drain() {
	c.stopping = true
	c.closeRest()
}

// Owes reports whether this node leads and has accepted a transaction that is not committed yet.
// Entries that it found in the log at its election, and the signature transaction over them, do not
// count.
func (c *Core) Owes() bool { return c.leadTerm != 0 && c.owed > c.commit.Seqno }

// Idle reports whether everything sequenced is committed.
func (c *Core) Idle() bool { return c.next == c.reached.Seqno+1 }

// RootAt calls tell with the root over the present ledger, at once or when the signatures and seals
// under way are done. ok is false when that ledger was rolled back.
func (c *Core) RootAt(tell func(root ledger.Digest, ok bool)) {
	w := rootWait{seqno: c.next - 1, tell: tell}
	if t, ok := c.folded(); ok && t.Size() == c.next {
		tell(t.Root(), true)
		return
	}
	c.roots = append(c.roots, w)
}

// folded returns the tree over the entries that are folded so far.
func (c *Core) folded() (t *merkle.Frontier, ok bool) {
	for _, seg := range c.pipeline {
		if seg.begun && seg.phase <= Signing {
			return &seg.tree, true
		}
	}
	if len(c.pipeline) == 0 {
		t := c.tip.Tree()
		return &t, true
	}
	return nil, false
}

func (c *Core) tellRoots(t *merkle.Frontier) {
	if len(c.roots) == 0 {
		return
	}
	kept := c.roots[:0]
	for _, w := range c.roots {
		if w.seqno+1 == t.Size() {
			w.tell(t.Root(), true)
		} else {
			kept = append(kept, w)
		}
	}
	c.roots = kept
}

func (c *Core) refuseRoots() {
	for _, w := range c.roots {
		w.tell(ledger.Digest{}, false)
	}
	c.roots = nil
}
