package core

import (
	"encoding/binary"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"concordat/ledger"
)

type raftProgress = tracker.Progress

func isFetching(p raftProgress) bool { return p.State == tracker.StateSnapshot }

// leaderTransfer is a transfer of the leadership that is under way. Its states:
//
//	none       Core.transfer is nil
//	draining   entered by Transfer, or when the newest group lacks this leader; the open
//	           segment is closed
//	requested  entered once everything is committed and a successor is known; raft transfers
//
// Both states return to none when this node steps down, or when ticksLeft has run out and raft has
// no transfer under way. Invariant: nothing is sequenced in either, so a transfer loses no
// transaction.
type leaderTransfer struct {
	to        uint64 // 0: the voter with the longest log
	ticksLeft int    // until sequencing resumes
	requested bool   // raft was asked to transfer
}

// Transfer hands the leadership to another node, 0 for the one with the longest log. Nothing more
// is sequenced. Once everything under way is committed, the other node stands for election. If it
// does not lead within an election timeout, sequencing resumes. On a node that does not lead,
// Transfer does nothing.
func (c *Core) Transfer(to uint64) {
	if c.leadTerm == 0 || c.transfer != nil {
		return
	}
	c.transfer = &leaderTransfer{to: to, ticksLeft: c.cfg.ElectionTick}
	c.closeIfNonEmpty()
	c.effects.RoleChanged = true
	c.processReady()
}

// CanTransfer reports whether another voter could lead, and is willing to.
func (c *Core) CanTransfer() bool { return c.leadTerm != 0 && c.bestSuccessor() != 0 }

// AnnounceStop says that this node will stop, whether or not another one takes its lead.
func (c *Core) AnnounceStop() { c.lead.willStop = c.leadTerm != 0 }

// isDraining reports whether sequencing has stopped: the node stops, transfers the leadership, or
// is no longer a member.
func (c *Core) isDraining() bool { return c.stopping || c.transfer != nil || c.isRetiring() }

// isRetiring reports whether the newest group lacks this node.
func (c *Core) isRetiring() bool { return c.leadTerm != 0 && !c.isMember }

// closeIfNonEmpty closes the open segment, so that it can be committed.
func (c *Core) closeIfNonEmpty() {
	if c.leadTerm != 0 && c.currentSegment().count > 0 {
		c.closeSegment()
	}
}

// advanceTransfer continues a leadership transfer, or starts one for a retiring leader, once a tick
// and after each change.
func (c *Core) advanceTransfer() {
	if c.leadTerm == 0 {
		return
	}
	if c.isRetiring() && c.transfer == nil && !c.stopping {
		c.transfer = &leaderTransfer{ticksLeft: c.cfg.ElectionTick}
		c.closeIfNonEmpty()
		c.effects.RoleChanged = true
	}
	h := c.transfer
	if h == nil || h.requested || !c.isFullyCommitted() {
		return
	}
	if h.to == 0 {
		h.to = c.bestSuccessor()
	}
	if h.to != 0 {
		h.requested = true
		c.rawNode.TransferLeader(h.to)
	}
}

// isFullyCommitted reports whether everything that this leader sequenced is committed.
func (c *Core) isFullyCommitted() bool {
	return c.AllCommitted() && c.commitIndex == c.log.lastIndex()
}

func containsID(list []uint64, id uint64) bool {
	for _, x := range list {
		if x == id {
			return true
		}
	}
	return false
}

// tickTimeouts counts the ticks of everything with a timeout: a leadership transfer, pointer
// snapshots, reads.
func (c *Core) tickTimeouts() {
	c.ticks++
	if h := c.transfer; h != nil {
		// Raft may have begun later than this count, and may still complete the transfer.
		if h.ticksLeft--; h.ticksLeft <= 0 && c.rawNode.BasicStatus().LeadTransferee == raft.None {
			c.transfer = nil // sequencing resumes, or a retiring node tries again
			c.effects.RoleChanged = true
			c.proposeLeaveJoint()
		}
	}
	c.retrySnapshots()
	c.expireReads()
	c.advanceTransfer()
}

// retrySnapshots offers another pointer snapshot to nodes that did not reach the last one. Raft
// itself would wait for ever (S9).
func (c *Core) retrySnapshots() {
	if c.leadTerm == 0 {
		return
	}
	var stalled []uint64
	c.rawNode.WithProgress(func(id uint64, _ raft.ProgressType, pr raftProgress) {
		if at, ok := c.lastOffered[id]; ok && isFetching(pr) &&
			c.ticks-at > deadAfterElectionTimeouts*uint64(c.cfg.ElectionTick) {
			stalled = append(stalled, id)
		}
	})
	for _, id := range stalled {
		c.ReportSnapshot(id, false)
	}
}

// ReportSnapshot reports whether a peer reached the point that it was offered.
func (c *Core) ReportSnapshot(peer uint64, ok bool) {
	status := raft.SnapshotFinish
	if !ok {
		status = raft.SnapshotFailure
	}
	delete(c.lastOffered, peer)
	c.rawNode.ReportSnapshot(peer, status)
	c.processReady()
}

// Unreachable reports that messages to a peer were lost.
func (c *Core) Unreachable(peer uint64) {
	c.rawNode.ReportUnreachable(peer)
	c.processReady()
}

// readRequest asks a majority what was committed when its readers called ReadIndex.
type readRequest struct {
	index     uint64 // 0 until a majority has confirmed the leader
	since     uint64 // tick
	callbacks []func(at ledger.Seqno, ok bool)
}

func (r *readRequest) resolve(at ledger.Seqno, ok bool) {
	for _, callback := range r.callbacks {
		callback(at, ok)
	}
}

// ReadIndex calls callback with a commit point that is at least as new as the call: everything that
// was committed anywhere before the call is committed here when callback runs. A majority confirms
// the leader, so no clock is trusted (raft's ReadOnlySafe). ok is false when that failed; the
// caller may retry.
func (c *Core) ReadIndex(callback func(at ledger.Seqno, ok bool)) {
	if c.rawNode.BasicStatus().Lead == raft.None {
		callback(0, false)
		return
	}
	c.queuedReaders = append(c.queuedReaders, callback)
	c.requestReadIndex()
	c.processReady()
}

// requestReadIndex sends one request for all readers that were queued since the last one. That
// request is older than they are, so its response is useless for them. Only one request at a time
// is under way, so many readers cost one round of messages. A request that has taken a tick may be
// lost, and no longer delays the next.
func (c *Core) requestReadIndex() {
	if len(c.queuedReaders) == 0 {
		return
	}
	if r := c.reads[c.lastRead]; r != nil && r.index == 0 && c.ticks-r.since <= 1 {
		return
	}
	c.lastRead++
	c.reads[c.lastRead] = &readRequest{since: c.ticks, callbacks: c.queuedReaders}
	c.queuedReaders = nil
	c.rawNode.ReadIndex(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, c.cfg.ID),
		c.lastRead))
}

// handleReadStates records the indexes that a majority has confirmed.
func (c *Core) handleReadStates(states []raft.ReadState) {
	for _, s := range states {
		if len(s.RequestCtx) != 16 || binary.BigEndian.Uint64(s.RequestCtx) != c.cfg.ID {
			continue
		}
		if r, ok := c.reads[binary.BigEndian.Uint64(s.RequestCtx[8:])]; ok {
			r.index = s.Index
		}
	}
	c.requestReadIndex()
}

// resolveReads calls back the readers whose index is committed here.
func (c *Core) resolveReads() {
	if c.clientCommit != c.groupCommit {
		return // a read must not show transactions that may still be lost
	}
	c.finishReads(c.clientCommit.Seqno, true, func(r *readRequest) bool {
		return r.index != 0 && r.index <= c.commitIndex
	})
}

// expireReads fails the requests that are older than an election timeout.
func (c *Core) expireReads() {
	c.finishReads(0, false, func(r *readRequest) bool {
		return c.ticks-r.since > uint64(c.cfg.ElectionTick)
	})
	c.requestReadIndex()
}

// failUnconfirmedReads fails the requests to a former leader, and the queued readers.
func (c *Core) failUnconfirmedReads() {
	c.finishReads(0, false, func(r *readRequest) bool { return r.index == 0 })
	(&readRequest{callbacks: c.queuedReaders}).resolve(0, false)
	c.queuedReaders = nil
}

// finishReads resolves and removes the requests that due selects.
func (c *Core) finishReads(at ledger.Seqno, ok bool, due func(*readRequest) bool) {
	for id := c.firstRead; len(c.reads) > 0 && id <= c.lastRead; id++ {
		if r := c.reads[id]; r != nil && due(r) {
			delete(c.reads, id)
			r.resolve(at, ok)
		}
	}
	for c.firstRead <= c.lastRead && c.reads[c.firstRead] == nil {
		c.firstRead++
	}
}
