package consensus

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"concordat/consensus/core"
	"concordat/ledger"
)

// dispatchPeerEffects carries out the effects that only a node with peers has. It runs under the
// lock, so their order is the core's.
func (r *Replica) dispatchPeerEffects(e *core.Effects) {
	if e.GroupChanged {
		r.mu.groupChanged = true
		notify(r.wakeNotify)
	}
	if r.cfg.Transport == nil {
		return // there are no peers and no readers
	}
	if len(e.Messages) > 0 {
		r.mu.outbox = append(r.mu.outbox, e.Messages...)
		notify(r.wakeSend)
	}
	if e.Fetch != nil {
		r.mu.fetch = e.Fetch
		notify(r.wakeFetch)
	}
	if len(e.Reads) > 0 {
		r.mu.reads = append(r.mu.reads, e.Reads...)
		notify(r.wakeRead)
	}
	r.mu.verify = append(r.mu.verify, e.Verify...)
	if !r.mu.writing && len(r.mu.diskQueue) == 0 {
		r.wakeVerifiers()
	}
}

// wakeVerifiers starts checks of signatures. During a write to the disk they wait. The primary
// waits for the acknowledgement, so that comes first, and checking two P-384 signatures takes a
// processor longer than the write.
func (r *Replica) wakeVerifiers() {
	for range min(len(r.mu.verify), r.cfg.Verifiers) {
		notify(r.wakeVerify)
	}
}

// runSend gives messages to the transport, which marshals them on this goroutine and not under the
// lock.
func (r *Replica) runSend() {
	for {
		select {
		case <-r.quit:
			return
		case <-r.wakeSend:
		}
		var out []*Message
		r.withCore(func(*core.Core) { out, r.mu.outbox = r.mu.outbox, nil })
		if len(out) > 0 {
			r.cfg.Transport.Send(out)
		}
	}
}

// runRead reads entries from the ledger files for peers that lag.
func (r *Replica) runRead() {
	for {
		select {
		case <-r.quit:
			return
		case <-r.wakeRead:
		}
		var jobs []*core.ReadJob
		r.withCore(func(*core.Core) { jobs, r.mu.reads = r.mu.reads, nil })
		for _, j := range jobs {
			err := j.Run(func(first ledger.Seqno, count int) (b []byte, err error) {
				r.reading.Time(func() { b, err = r.readSegment(first, count) })
				return b, err
			})
			r.withCore(func(c *core.Core) { c.Read(j) })
			if err != nil {
				r.log.Warn("this node cannot read entries that another one lacks; that node will fetch them", "err", err)
			}
		}
	}
}

// readSegment implements core.SegmentReader.
func (r *Replica) readSegment(first ledger.Seqno, count int) ([]byte, error) {
	last := first + uint64(count) - 1
	b, to, err := r.disk.Ledger.ReadRun(first, last, MaxTxBytes+core.SegmentBytes)
	for err == nil && to < last { // the rest is in the next file
		var more []byte
		more, to, err = r.disk.Ledger.ReadRun(to+1, last, MaxTxBytes+core.SegmentBytes)
		b = append(b, more...)
	}
	return b, err
}

// runVerify checks signatures that the primary made. Acknowledgements do not wait for it, but this
// node's commit point does.
func (r *Replica) runVerify() {
	for {
		select {
		case <-r.quit:
			return
		case <-r.wakeVerify:
		}
		for j := r.nextVerifyJob(); j != nil; j = r.nextVerifyJob() {
			if err := r.cfg.Verifier.Verify(j.ID, j.Root, j.Writes); err != nil {
				r.stopWithError(fmt.Errorf("the signature at %v does not verify, so this node must not call it committed; "+
					"find out what happened to the node that signed it before you start this one again: %w", j.ID, err))
				return
			}
			r.withCore(func(c *core.Core) { c.Verified(j) })
		}
	}
}

func (r *Replica) nextVerifyJob() (j *core.VerifyJob) {
	r.withCore(func(*core.Core) {
		if len(r.mu.verify) > 0 {
			j, r.mu.verify = r.mu.verify[0], r.mu.verify[1:]
		}
	})
	return j
}

// Receive handles a message from the channel of the peer m.From, which the caller has checked. A
// *Forged means that no honest peer sends it: the caller counts it and closes the channel.
// ErrUnknownPeer means that the message was dropped. Entries wait here while Config.Congested
// holds.
func (r *Replica) Receive(m *Message) error {
	if m.GetType() == raftpb.MsgTimeoutNow && r.leaving.Load() {
		return nil // the peer remains the leader
	}
	if m.GetType() == raftpb.MsgApp && r.cfg.Congested != nil && r.cfg.Congested() {
		// Entries wait, since the leader would send dropped ones again. Empty appends are dropped,
		// since nothing is lost with them.
		hasMemory := false
		if len(m.GetEntries()) > 0 {
			r.congestion.Time(func() { hasMemory = r.awaitMemory() })
		}
		if !hasMemory {
			return nil
		}
	}
	err := ErrStopped // also after a broken invariant
	r.withCore(func(c *core.Core) { err = c.Step(m) })
	return err
}

// congestionPollInterval is the interval at which an append that waits for memory looks again.
const congestionPollInterval = 10 * time.Millisecond

// awaitMemory waits until this node is no longer congested. It gives up when the replica stops, or
// when another append begins to wait: that one came over a newer connection.
func (r *Replica) awaitMemory() (ok bool) {
	own := r.congestedAppends.Add(1)
	poll := time.NewTicker(congestionPollInterval)
	defer poll.Stop()
	for r.cfg.Congested() {
		select {
		case <-r.quit:
			return false
		case <-poll.C:
		}
		if r.congestedAppends.Load() != own {
			return false
		}
	}
	return true
}

// ObserveRoundTrip reports how long a message to a peer and its response take on an idle link.
func (r *Replica) ObserveRoundTrip(peer uint64, d time.Duration) {
	r.withCore(func(c *core.Core) { c.ObserveRoundTrip(peer, d) })
}

// Unreachable reports that messages to a peer do not arrive.
func (r *Replica) Unreachable(peer uint64) {
	r.withCore(func(c *core.Core) { c.Unreachable(peer) })
}

// Descriptor returns the newest committed point from which a node can enter the group; ok is false
// while there is none.
func (r *Replica) Descriptor() (d Descriptor, ok bool) {
	r.withCore(func(c *core.Core) { d, ok = c.Descriptor() })
	return d, ok
}

// Group returns the voters, as far as this node knows.
func (r *Replica) Group() (g Group) {
	r.withCore(func(c *core.Core) { g = c.Group() })
	return g
}

// Peers returns the progress of the other voters, if this node leads.
func (r *Replica) Peers() (peers []PeerStatus) {
	r.withCore(func(c *core.Core) { peers = c.Peers() })
	return peers
}

// Leader returns the raft id of the primary, 0 while none is known.
func (r *Replica) Leader() uint64 { return r.state.Load().role.Leader }

// ReadIndex returns a seqno that is committed here. Everything that was committed anywhere before
// the call is at or before it, so a read at it is linearizable. It retries until it has a response
// or ctx ends.
func (r *Replica) ReadIndex(ctx context.Context) (ledger.Seqno, error) {
	for {
		response := make(chan readIndexResult, 1)
		ok := r.withCore(func(c *core.Core) {
			c.ReadIndex(func(at ledger.Seqno, ok bool) { response <- readIndexResult{at, ok} })
		})
		if !ok {
			return 0, ErrStopped
		}
		var a readIndexResult
		select {
		case a = <-response:
		case <-ctx.Done():
			return 0, fmt.Errorf("no quorum confirmed the primary: %w", ctx.Err())
		case <-r.end.done:
			return 0, ErrStopped
		}
		if a.ok {
			return a.at, r.waitUntil(ctx, func(*core.Core) bool {
				return r.Committed().Seqno >= a.at
			})
		}
		if err := r.waitForChange(ctx); err != nil {
			return 0, fmt.Errorf("no quorum confirmed the primary: %w", err)
		}
	}
}

type readIndexResult struct {
	at ledger.Seqno
	ok bool
}

// waitForChange waits for a commit or a change of role, at most for a tick.
func (r *Replica) waitForChange(ctx context.Context) error {
	changed := r.end.done
	r.withCore(func(*core.Core) { changed = r.mu.changed })
	return r.waitSignalOrTick(ctx, changed)
}

func (r *Replica) waitSignalOrTick(ctx context.Context, changed <-chan struct{}) error {
	tick := time.NewTimer(r.cfg.Tick)
	defer tick.Stop()
	select {
	case <-changed:
	case <-tick.C:
	case <-ctx.Done():
		return ctx.Err()
	case <-r.end.done:
		return ErrStopped
	}
	return nil
}

// waitUntil waits until cond, which is called under the lock, returns true.
func (r *Replica) waitUntil(ctx context.Context, cond func(*core.Core) bool) error {
	for {
		changed, holds := r.end.done, false
		if !r.withCore(func(c *core.Core) { changed, holds = r.mu.changed, cond(c) }) {
			return ErrStopped
		}
		if holds {
			return nil
		}
		if err := r.waitSignalOrTick(ctx, changed); err != nil {
			return err
		}
	}
}

// WaitDeposed waits until this node is not the primary, or accepts no transactions because it will
// transfer the leadership, and returns nil then. It fails when ctx ends.
func (r *Replica) WaitDeposed(ctx context.Context) error {
	return r.waitUntil(ctx, func(c *core.Core) bool { return !c.Role().Serving })
}

// electionTimeout returns the shortest time after which a follower campaigns.
func (r *Replica) electionTimeout() time.Duration {
	return time.Duration(r.cfg.ElectionTick) * r.cfg.Tick
}

// Transfer hands the leadership to another voter, or to the one with the longest log if to is 0,
// and waits until another node leads. Meanwhile nothing is sequenced. If it fails within an
// election timeout, this node remains the primary and Transfer returns an error.
func (r *Replica) Transfer(ctx context.Context, to uint64) error {
	leads, others := false, false
	ok := r.withCore(func(c *core.Core) {
		leads, others = c.IsLeader(), !isSoleVoter(c.Group(), r.cfg.ID)
		if leads && others {
			c.Transfer(to)
		}
	})
	switch {
	case !ok:
		return ErrStopped
	case !leads:
		return ErrNotPrimary
	case !others:
		return fmt.Errorf("%w: this node is the only one that votes", ErrTransfer)
	}
	failed := false
	err := r.waitUntil(ctx, func(c *core.Core) bool {
		role := c.Role()
		failed = role.Serving
		return failed || !c.IsLeader() && role.Leader != 0 && role.Leader != r.cfg.ID
	})
	if failed {
		return ErrTransfer
	}
	return err
}

// tryTransfer transfers the leadership before a stop, if this node leads others and any of them can
// be reached. It takes at most about two election timeouts, and leaves a fifth of the context's
// time for the rest of the stop.
func (r *Replica) tryTransfer(ctx context.Context) {
	r.withCore((*core.Core).AnnounceStop)
	if r.cfg.Transport == nil || r.lacksSuccessor() {
		return
	}
	limit := 2 * r.electionTimeout()
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)*4/5)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := r.Transfer(ctx, 0)
	if err != nil && !errors.Is(err, ErrNotPrimary) && !errors.Is(err, ErrStopped) &&
		!isSoleVoter(r.Group(), r.cfg.ID) {
		r.log.Warn("this node stops although no other took over the leadership; the others will elect one", "err", err)
	}
}

// lacksSuccessor reports whether this node leads and no other one can take over.
func (r *Replica) lacksSuccessor() (is bool) {
	r.withCore(func(c *core.Core) { is = c.IsLeader() && !c.CanTransfer() })
	return is
}

// transferOnDiskError runs when a node's disk has failed, before the node stops: if it leads
// others, it lets one of them lead. It runs on the append goroutine, the only one that reports
// appends to the core. Every acknowledgement and every vote waits for such a report. So no message
// that this node sends meanwhile acknowledges anything.
func (r *Replica) transferOnDiskError(cause error) {
	if r.cfg.Transport == nil || !r.state.Load().role.Serving || r.stopping.Load() {
		return
	}
	r.log.Error("the ledger cannot be written; this node lets another one lead and stops",
		"err", cause)
	r.tryTransfer(context.Background())
}
