package core

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"concordat/ledger"
)

// Status is the status of a transaction, with CCF's names.
type Status string

// The four statuses. Committed and Invalid are final.
const (
	StatusUnknown   Status = "Unknown"
	StatusPending   Status = "Pending"
	StatusCommitted Status = "Committed"
	StatusInvalid   Status = "Invalid"
)

// TxStatus returns the status by CCF's rules. A transaction is not Invalid because it is unknown
// here, or because of an election alone: only a commit of a later view decides.
func (c *Core) TxStatus(id ledger.TxID) Status {
	local := c.ViewAt(id.Seqno)
	switch {
	case id.Seqno <= c.clientCommit.Seqno && local == id.View:
		return StatusCommitted
	case id.Seqno <= c.clientCommit.Seqno:
		return StatusInvalid
	case local == id.View:
		return StatusPending
	case c.clientCommit.View > id.View:
		return StatusInvalid
	}
	return StatusUnknown
}

// Watch returns a channel that is closed when the final status of a pending transaction is known;
// nil for any other transaction.
func (c *Core) Watch(id ledger.TxID) <-chan struct{} {
	if c.TxStatus(id) != StatusPending {
		return nil
	}
	if id.Seqno <= c.groupCommit.Seqno {
		if len(c.commitWaiters) == 0 {
			c.commitWaiters = append(c.commitWaiters, make(chan struct{}))
		}
		return c.commitWaiters[0]
	}
	for _, seg := range c.pipeline {
		if seg.first <= id.Seqno && (seg.phase == Open || id.Seqno <= seg.sig.Seqno) {
			return ensureChannel(&seg.done)
		}
	}
	ref := c.log.findBySeqno(id.Seqno)
	invariant(ref != nil && ref.phase < Committed, "what is pending is in a segment")
	return ensureChannel(&ref.done)
}

func ensureChannel(ch *chan struct{}) chan struct{} {
	if *ch == nil {
		*ch = make(chan struct{})
	}
	return *ch
}

// advanceCommit follows raft's commit index, up to the first unverified segment. A slow own disk
// does not delay that, as it would delay the application of entries (S17).
func (c *Core) advanceCommit() {
	index := c.rawNode.BasicStatus().GetCommit()
	if index <= c.commitIndex {
		return
	}
	invariant(index <= c.log.lastIndex(), "I6: nothing is committed that is not executed")
	id, resolved := c.groupCommit, 0
	for c.commitIndex < index {
		ref := c.log.entryAt(c.commitIndex + 1)
		if ref.unverified {
			break // the signatures over it are being checked
		}
		c.commitIndex++
		c.setEntryPhase(ref, Committed)
		if ref.count == 0 {
			continue
		}
		invariant(ref.first == id.Seqno+1, "I4: segments follow each other")
		id = ledger.TxID{View: ref.term, Seqno: ref.first + uint64(ref.count) - 1}
		if ref.snapshotDue {
			c.dueSnapshots = append(c.dueSnapshots, id)
			if c.cfg.OnSnapshotDue != nil {
				c.cfg.OnSnapshotDue(id, ref.snapshotForced)
			}
		}
		c.pendingBytes -= int64(ref.size)
		resolved += ref.awaited
		c.deferWaiters(ref)
	}
	if id != c.groupCommit {
		invariant(id.Seqno > c.groupCommit.Seqno && id.View >= c.groupCommit.View,
			"I5: the commit point only moves forward")
		c.groupCommit = id
		c.cfg.State.Commit(id.Seqno)
		if c.leadTerm != 0 {
			c.waiters.observeCommit(resolved, c.awaitedTxCount(),
				c.currentSegment().first == id.Seqno+1)
			c.holdUntil = 0 // it may depend on the waiting clients
		}
	}
	c.pruneUndoData()
	c.log.compact(min(c.commitIndex, c.applied), c.setEntryPhase)
}

// deferWaiters moves the waiters of a segment to commitWaiters, which publishCommit wakes.
func (c *Core) deferWaiters(ref *segRef) {
	if ref.done != nil {
		c.commitWaiters, ref.done = append(c.commitWaiters, ref.done), nil
	}
}

// publishCommit publishes a commit point once it is also safe against a loss of power everywhere.
// The entry of an election commits entries of earlier views, but is on no disk. A leader that was
// cut off may have made a signature transaction in a view between them, and a recovery takes the
// copy with the newest view. Once the first signature transaction of the present view is committed,
// the disks of every majority lead to it.
func (c *Core) publishCommit() {
	if c.clientCommit == c.groupCommit || c.commitIndex == c.unconfirmedOrigin {
		return
	}
	if s := c.rawNode.BasicStatus(); s.Lead == raft.None || s.GetTerm() != c.groupCommit.View {
		return
	}
	c.clientCommit = c.groupCommit
	c.effects.Committed = c.clientCommit
	c.effects.Done, c.effects.Snapshots = append(c.effects.Done, c.commitWaiters...),
		append(c.effects.Snapshots, c.dueSnapshots...)
	c.commitWaiters, c.dueSnapshots = nil, nil
}

// confirmOrigin notes whether the leader of its own view has committed the point at which this node
// joined. An election in a later view may have committed it instead. The leader of the old view can
// still talk to this node then, which has never heard of the later one.
func (c *Core) confirmOrigin(m *Message) {
	fromLeader := m.GetType() == raftpb.MsgApp || m.GetType() == raftpb.MsgHeartbeat
	if fromLeader && m.GetTerm() == c.groupCommit.View && m.GetCommit() >= c.unconfirmedOrigin {
		c.unconfirmedOrigin = 0
	}
}

// pruneUndoData drops the data for undoing entries that are committed and applied.
func (c *Core) pruneUndoData() {
	for to := min(c.commitIndex, c.applied); c.undoPrunedTo < to; {
		c.undoPrunedTo++
		if c.undoPrunedTo > c.log.baseIndex {
			ref := c.log.entryAt(c.undoPrunedTo)
			ref.start, ref.votersBefore = nil, nil
		}
	}
}

// IsLeader reports whether this node leads, even while it drains.
func (c *Core) IsLeader() bool { return c.leadTerm != 0 }

// Committed returns the commit point that clients see; zero when there is none.
func (c *Core) Committed() ledger.TxID { return c.clientCommit }

// GroupCommit is the commit point for the group itself, which may be later than Committed. It
// decides which entries peers get from each other, who votes, and who gets keys. A loss of power
// can take it back, so it has no id and no seqno that could be reported to a client.
type GroupCommit struct{ last ledger.Seqno }

// Covers reports whether the group has committed a seqno.
func (r GroupCommit) Covers(s ledger.Seqno) bool { return s <= r.last }

// GroupCommit returns the commit point for the group itself.
func (c *Core) GroupCommit() GroupCommit { return GroupCommit{c.groupCommit.Seqno} }

// LastForPeer returns the last entry up to a seqno that a peer may get.
func (c *Core) LastForPeer(upTo ledger.Seqno) ledger.Seqno { return min(upTo, c.groupCommit.Seqno) }

// Last returns the last sequenced transaction.
func (c *Core) Last() ledger.TxID {
	return ledger.TxID{View: c.ViewAt(c.nextSeqno - 1), Seqno: c.nextSeqno - 1}
}

// ViewAt returns the view of a sequenced seqno, else 0.
func (c *Core) ViewAt(s ledger.Seqno) ledger.View {
	if s == 0 || s >= c.nextSeqno {
		return 0
	}
	return c.views.viewAt(s)
}

// Views returns the first seqno of each view up to that of the commit point, from view 1.
func (c *Core) Views() []ledger.Seqno { return c.views.startsUpTo(c.clientCommit.Seqno) }

// Role is the node's present part in the group.
type Role struct {
	Name   string // Leader, Follower, Candidate, PreCandidate
	View   ledger.View
	Leader uint64 // raft id, 0 if unknown
	// Serving means that Sequence accepts transactions.
	Serving bool
	// Retiring means that the newest group leaves this node out, which was in it before.
	Retiring bool
}

// Role returns the node's present role.
func (c *Core) Role() Role {
	s := c.rawNode.BasicStatus()
	r := Role{
		View: s.GetTerm(), Leader: s.Lead, Serving: c.leadTerm != 0 && !c.isDraining(),
		Retiring: c.wasMember && !c.isMember,
	}
	switch s.RaftState {
	case raft.StateLeader:
		r.Name = "Leader"
	case raft.StateFollower:
		r.Name = "Follower"
	case raft.StateCandidate:
		r.Name = "Candidate"
	default:
		r.Name = "PreCandidate"
	}
	return r
}

// Entry returns the bytes of an entry that is signed and still in memory. They are not copied and
// must not be changed.
func (c *Core) Entry(s ledger.Seqno) ([]byte, bool) {
	rest, at, _ := c.Segment(s)
	for ; rest != nil; at++ {
		var entry []byte
		var err error
		if entry, rest, err = ledger.Cut(rest); err != nil {
			panicBroken("the entry of %d is damaged in memory: %v", at, err)
		}
		if at == s {
			return entry, true
		}
	}
	return nil, false
}

// Segment returns the whole segment with a seqno, if it is signed and still in memory: its entries
// back to back, the first one's seqno and their number. For installed entries it returns all that
// were fetched together. The bytes are not copied and must not be changed. Otherwise the result is
// nil.
func (c *Core) Segment(s ledger.Seqno) (entries []byte, first ledger.Seqno, count int) {
	for i := range c.unwritten {
		if u := &c.unwritten[i]; u.first <= s && s-u.first < uint64(u.count) {
			return u.entries, u.first, u.count
		}
	}
	ref := c.log.findBySeqno(s)
	if ref == nil || ref.entry == nil {
		return nil, 0, 0
	}
	return ref.data[segmentHeaderSize:], ref.first, ref.count
}

// setSegmentPhase moves a segment to its next phase.
func (c *Core) setSegmentPhase(seg *segment, next Phase) {
	c.assertTransition(seg.phase, next)
	if c.cfg.Trace != nil {
		c.cfg.Trace(SegmentEvent{
			First: seg.first, Last: seg.sig.Seqno, View: seg.view, From: seg.phase, To: next,
		})
	}
	seg.phase = next
}

// setEntryPhase moves a segment in the log to its next phase.
func (c *Core) setEntryPhase(r *segRef, next Phase) {
	if r.count > 0 {
		c.assertTransition(r.phase, next)
		if c.cfg.Trace != nil {
			c.cfg.Trace(SegmentEvent{
				First: r.first, Last: r.lastSeqno(), View: r.term, From: r.phase, To: next,
			})
		}
	}
	r.phase = next
}

func (c *Core) assertTransition(from, to Phase) {
	for _, p := range nextPhases[from] {
		if p == to {
			return
		}
	}
	panicBroken("a segment went from %v to %v", from, to)
}

// viewHistory finds the view of each seqno.
type viewHistory struct{ starts []viewStart }

type viewStart struct {
	view  ledger.View
	first ledger.Seqno
}

func (v *viewHistory) restore(o Origin) {
	for i, first := range o.Views {
		if i+1 == len(o.Views) || o.Views[i+1] != first {
			v.starts = append(v.starts, viewStart{view: uint64(i) + 1, first: first})
		}
	}
}

// observe adds the next transaction.
func (v *viewHistory) observe(id ledger.TxID) {
	n := len(v.starts)
	if n > 0 && v.starts[n-1].view == id.View {
		return
	}
	invariant(n == 0 || v.starts[n-1].view < id.View, "I7: views never go back")
	v.starts = append(v.starts, viewStart{view: id.View, first: id.Seqno})
}

func (v *viewHistory) truncate(to ledger.Seqno) {
	for n := len(v.starts); n > 0 && v.starts[n-1].first > to; n-- {
		v.starts = v.starts[:n-1]
	}
}

func (v *viewHistory) viewAt(s ledger.Seqno) ledger.View {
	for i := len(v.starts) - 1; i >= 0; i-- {
		if v.starts[i].first <= s {
			return v.starts[i].view
		}
	}
	return 0
}

// startsUpTo lists the starts of all views up to a seqno. A view without entries has the start of
// the next one with entries.
func (v *viewHistory) startsUpTo(to ledger.Seqno) (h []ledger.Seqno) {
	for _, s := range v.starts {
		if s.first > to {
			break
		}
		for uint64(len(h)) < s.view {
			h = append(h, s.first)
		}
	}
	return h
}
