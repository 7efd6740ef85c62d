package core

import (
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
)

// Request is a transaction to be sequenced.
type Request struct {
	Tx     *kv.Tx // nil for one without reads
	Writes ledger.WriteSet
	Claims ledger.Digest
	Stamp  bool // the entry carries the ledger.Stamp of Claims
	Answer bool // or their answer.Stamp
	// Size is ledger.EntrySize(Writes).
	Size          int
	ForceChunk    bool
	ForceSnapshot bool
	StartsChunk   bool
	// Awaited says that a client waits for the commit.
	Awaited bool
	// Queued is the number of further writes that wait for their turn in this node.
	Queued int
	// CaughtUp reports whether a future voter is alive and has most of the ledger; nil if all have.
	CaughtUp func(id uint64) bool
	// View is the only one in which the transaction may be sequenced; 0 for any.
	View ledger.View
}

// Sequence assigns a transaction its id. It checks the transaction's reads for conflicts, applies
// its writes, and returns the slot, which the caller must Seal at once. After Sequence, and after
// each Seal, the caller must call Fold.
func (c *Core) Sequence(r *Request) (*Slot, error) {
	if c.leadTerm == 0 || c.isDraining() {
		return nil, refusal.ErrNotPrimary
	}
	if r.View != 0 && r.View != c.leadTerm {
		return nil, refusal.ErrNotPrimary
	}
	if n := c.cfg.MaxUncommittedTx; n > 0 && c.nextSeqno-1-c.groupCommit.Seqno >= uint64(n) ||
		c.pendingBytes >= c.cfg.MaxUncommittedBytes {
		return nil, refusal.ErrTooManyPending
	}
	if r.Tx != nil && c.cfg.State.Conflicts(r.Tx) {
		return nil, refusal.ErrConflict
	}
	changes := c.voterChanges(r.Writes)
	if len(changes) > 0 {
		if err := c.admitChange(changes, r.CaughtUp); err != nil {
			return nil, err
		}
	}
	seg := c.currentSegment()
	if seg.count > 0 && seg.bytes+r.Size > c.cfg.SegmentBytes {
		c.closeSegment() // the new one starts its own segment, or is one alone
		seg = c.currentSegment()
	}
	id := ledger.TxID{View: c.leadTerm, Seqno: c.nextSeqno}
	secret, ok := c.cfg.Secrets.At(id.Seqno)
	if !ok {
		panicBroken("no ledger secret is valid at %v", id)
	}
	if _, ok := c.cfg.Secrets.Announced(id, r.Writes); ok && seg.rekey == 0 {
		seg.rekey = id.Seqno + 1
	}
	c.nextSeqno++
	c.lastAccepted = id.Seqno
	c.views.observe(id)
	c.cfg.State.Apply(id, r.Writes)
	slot := seg.addSlot()
	slot.id, slot.ws, slot.secret, slot.flags, slot.awaited = id, r.Writes, secret, 0, r.Awaited
	slot.claims, slot.stamp, slot.answer = r.Claims, r.Stamp, r.Answer
	if r.StartsChunk {
		slot.flags = ledger.FlagChunkBefore
	}
	seg.bytes += r.Size
	if r.Awaited {
		c.countAwaited(seg)
	}
	c.observeQueued(seg, r.Queued)
	seg.forceChunk = seg.forceChunk || r.ForceChunk || r.ForceSnapshot
	seg.forceSnapshot = seg.forceSnapshot || r.ForceSnapshot
	c.pendingBytes += int64(r.Size)
	if len(changes) > 0 {
		c.recordVoterChanges(seg, changes)
	}
	return slot, nil
}

// Await records that a client waits for a transaction without having said so when it was sequenced:
// clients of CCF poll its status until it is committed.
func (c *Core) Await(id ledger.TxID) {
	if c.leadTerm == 0 {
		return
	}
	seg := c.currentSegment()
	if id.View != seg.view || id.Seqno < seg.first || id.Seqno >= c.nextSeqno {
		return // it is being signed already
	}
	if slot := seg.slotAt(int(id.Seqno - seg.first)); !slot.awaited {
		slot.awaited = true
		c.countAwaited(seg)
	}
}

// countAwaited counts one more transaction of the open segment for which a client waits.
func (c *Core) countAwaited(seg *segment) {
	wasExempt := c.isTokenExempt(seg)
	seg.awaited++
	earned, exempt := c.bucket.addFraction(1./SigAwaited), c.isTokenExempt(seg)
	if exempt && !wasExempt || (earned || exempt) && c.waiters.hasMostWaiters(seg.awaited) {
		// the segment may close now, or waits for more clients and no longer for a token
		c.holdUntil = 0
	}
}

// isTokenExempt reports whether a segment needs no token: a client waits for it, and it has so few
// other transactions that the node has time to sign.
func (c *Core) isTokenExempt(seg *segment) bool {
	return !c.bucket.strict && seg.awaited > 0 && seg.count-seg.awaited <= SigMaxUnawaited
}

// recordVoterChanges records a change of the group in a segment. After a change that leaves this
// node out, nothing more is sequenced.
func (c *Core) recordVoterChanges(seg *segment, changes []NodeChange) {
	invariant(seg.changes == nil, "I10: a segment changes the group once")
	seg.changes, seg.votersBefore = changes, c.voters
	c.setVoters(votersAfter(c.voters, changes))
	c.effects.RoleChanged = c.effects.RoleChanged || !c.isMember
}

// currentSegment returns the open segment of a leader.
func (c *Core) currentSegment() *segment { return c.pipeline[len(c.pipeline)-1] }

// openSegment starts the next segment.
func (c *Core) openSegment() {
	var seg *segment
	if n := len(c.freeSegments); n > 0 {
		seg, c.freeSegments = c.freeSegments[n-1], c.freeSegments[:n-1]
	} else {
		seg = &segment{}
	}
	seg.view, seg.first = c.leadTerm, c.nextSeqno
	c.pipeline = append(c.pipeline, seg)
}

// isSegmentFull reports whether a segment closes even without a token.
func (c *Core) isSegmentFull(seg *segment) bool {
	return seg.count >= c.cfg.SegmentTx || seg.bytes >= c.cfg.SegmentBytes
}

// inFlight returns the number of uncommitted segments that are signed or in the log.
func (c *Core) inFlight() int {
	n := c.log.countUncommitted(c.commitIndex)
	for _, seg := range c.pipeline {
		if seg.phase == Ready || seg.phase == Held {
			n++
		}
	}
	return n
}

// awaitedTxCount returns the number of transactions for which clients wait.
func (c *Core) awaitedTxCount() (n int) {
	for i := c.log.lastIndex(); i > c.commitIndex; i-- {
		n += c.log.entryAt(i).awaited
	}
	for _, seg := range c.pipeline {
		n += seg.awaited
	}
	return n
}

// MayCloseSegment reports cheaply whether CloseSegmentIfDue has anything to decide, so that callers
// read a clock only then.
func (c *Core) MayCloseSegment() bool {
	if c.leadTerm == 0 {
		return false
	}
	seg := c.currentSegment()
	if c.isSegmentFull(seg) {
		return true
	}
	return seg.count > 0 && c.holdUntil == 0 && c.isSignerIdle() && c.inFlight() < c.inFlightLimit()
}

// IsCloseDelayed reports whether adaptive closing waits for a Wake.
func (c *Core) IsCloseDelayed() bool { return c.holdUntil != 0 }

// isSignerIdle reports whether the open segment is the only unsigned one.
func (c *Core) isSignerIdle() bool {
	n := len(c.pipeline)
	return n == 1 || c.pipeline[n-2].phase == Ready || c.pipeline[n-2].phase == Held
}

// CloseSegmentIfDue closes the open segment if the policy allows it. It closes at once when the
// signer is free and a client waits or the bucket has a token. Otherwise it closes when the token
// comes or the delay is over, and always when it is full.
func (c *Core) CloseSegmentIfDue(now time.Duration) {
	if !c.MayCloseSegment() {
		return
	}
	seg := c.currentSegment()
	if !seg.sinceSet {
		seg.since, seg.sinceSet = now, true
	}
	due := seg.since + c.cfg.SigDelay
	batchDeadline := c.batchDeadline(seg, now)
	switch {
	case c.isSegmentFull(seg) || now >= due:
		c.bucket.tryTake(now)
	case now < batchDeadline:
		c.holdSegment(min(batchDeadline, due))
		return
	case c.isTokenExempt(seg):
		c.bucket.forceTake(now)
	case !c.bucket.tryTake(now):
		c.holdSegment(min(c.bucket.nextTokenAt(), due))
		return
	}
	c.lastClosedAt = now
	c.closeSegment()
}

// batchDeadline returns the time until which the open segment waits for more transactions.
func (c *Core) batchDeadline(seg *segment, now time.Duration) time.Duration {
	if c.isQuorumFar() {
		return min(c.lastClosedAt, seg.since) + segmentInterval
	}
	deadline := seg.backlog.deadline(seg.count, seg.since, now)
	if deadline > now || c.waiters.hasMostWaiters(seg.awaited) {
		return deadline
	}
	return c.waiters.batchDeadline(seg.awaited, seg.since, now)
}

// holdSegment keeps the segment open until a Wake.
func (c *Core) holdSegment(until time.Duration) { c.holdUntil, c.effects.WakeAt = until, until }

// Wake checks again whether the open segment should close.
func (c *Core) Wake(now time.Duration) {
	if c.holdUntil != 0 && now >= c.holdUntil {
		c.holdUntil = 0
	}
	c.CloseSegmentIfDue(now)
}

// closeSegment ends the open segment. Its signature transaction gets the next seqno, and a new
// segment opens after it, so that execution goes on while the root is signed.
func (c *Core) closeSegment() {
	seg := c.currentSegment()
	c.setSegmentPhase(seg, Closed)
	c.waiters.observeClose(seg.awaited)
	c.holdUntil = 0
	seg.sig = ledger.TxID{View: seg.view, Seqno: c.nextSeqno}
	c.nextSeqno++
	c.views.observe(seg.sig)
	c.cfg.State.Apply(seg.sig, nil) // filled once it is signed
	c.openSegment()
	c.signNextSegment()
}

// Fold adds the sealed transactions to the tree, in order.
func (c *Core) Fold() {
	for _, seg := range c.pipeline {
		if seg.phase == Open || seg.phase == Closed {
			if seg.foldBegun {
				c.foldSegment(seg)
			}
			break
		}
	}
	c.signNextSegment()
}

// beginFold prepares a segment whose start is known.
func (c *Core) beginFold(seg *segment) {
	seg.foldBegun, seg.tree = true, seg.start.Tree()
	seg.rotation = seg.start.Rotation
	seg.leaves = append(seg.leaves[:0], seg.start.Leaf)
	seg.data = appendSegmentHeader(slices.Grow(seg.data[:0], segmentHeaderSize+seg.bytes),
		seg.first, 0)
	c.resolveRootWaiters(&seg.tree)
	c.foldSegment(seg)
}

// foldSegment appends the segment's sealed slots to its tree and data, up to the first slot that is
// not sealed yet.
func (c *Core) foldSegment(seg *segment) {
	for seg.folded < seg.count {
		slot := seg.slotAt(seg.folded)
		if !slot.sealed.Load() {
			return
		}
		invariant(slot.id.Seqno == seg.first+uint64(seg.folded) && slot.id.View == seg.view,
			"I4: leaves are folded in order")
		seg.data = append(seg.data, slot.entry...)
		seg.leaves = append(seg.leaves, slot.leaf)
		seg.rotation.Add(slot.flags, uint64(len(slot.entry)))
		seg.tree.Append(slot.leaf)
		seg.folded++
		c.resolveRootWaiters(&seg.tree)
	}
}

// waiterEstimate estimates how many clients wait for commit at the same time. Clients that got
// their responses together write again together. So a segment that waits for most of them needs one
// signature for all. If it closed for the first few, they would stay split into groups that take
// turns at the signer.
type waiterEstimate struct {
	size int
	// the number of clients that waited at the last commit
	counted int
	// the last two commits found a crowd of exactly size clients. So they probably write only after
	// their responses: the number of writes that come regardless of responses varies.
	steady bool
	// the last segment is not committed, so its clients cannot write again yet
	awaitingCommit bool
	// when they should have written again; 0 until computed
	resubmitDeadline time.Duration
	// how many had written when resubmitDeadline was computed
	resubmitted int
}

const (
	// A segment waits for more clients at most maxBatchDelay. After their responses, the clients
	// have resubmitDelayPerClient for each of them and maxResubmitDelay for all. With a clock of 4
	// ms steps that wait ends at the next step, or as always when the clients are back.
	maxBatchDelay          = 10 * time.Millisecond
	maxResubmitDelay       = 3 * time.Millisecond
	resubmitDelayPerClient = 200 * time.Microsecond

	// minCrowd is the least number of clients that may keep the processors busy for longer than
	// maxResubmitDelay. Smaller numbers also repeat too often by chance.
	minCrowd = 32
)

func (c *waiterEstimate) isCrowd() bool { return c.size >= minCrowd }

// observeClose records a closed segment and its number of waiting clients. If too few of the
// expected clients came, that number becomes the estimate. But the rest of a crowd may only be
// late, and should then share the next segment.
func (c *waiterEstimate) observeClose(awaited int) {
	if !c.hasMostWaiters(awaited) && !c.isCrowd() {
		c.size = awaited
	}
	c.awaitingCommit = true
}

// observeCommit counts all clients that waited at the same time: those that get their response now,
// and those still waiting. If too few came and none has come since, the others have left.
func (c *waiterEstimate) observeCommit(answered, waiting int, last bool) {
	c.steady = c.isCrowd() && c.counted == c.size && answered+waiting == c.size
	c.counted = answered + waiting
	if c.isCrowd() && waiting == 0 && !c.hasMostWaiters(answered) {
		c.size = answered
	}
	c.size = max(c.counted, c.size-c.size/16)
	if last {
		c.awaitingCommit, c.resubmitDeadline = false, 0
	}
}

// batchDeadline returns the time until which a segment with awaited clients waits for more, if it
// began to wait at since. A steady crowd gets more time while its clients keep coming: busy
// processors delay them, and a further signature would delay them more.
func (c *waiterEstimate) batchDeadline(awaited int, since, now time.Duration) time.Duration {
	if c.awaitingCommit {
		return since + maxBatchDelay
	}
	expired := c.resubmitDeadline != 0 && now >= c.resubmitDeadline
	if expired && awaited == c.resubmitted {
		c.steady = false
	}
	if c.resubmitDeadline == 0 || expired && c.steady {
		c.resubmitted = awaited
		c.resubmitDeadline = now + min(maxResubmitDelay,
			time.Duration(c.size)*resubmitDelayPerClient)
	}
	return min(c.resubmitDeadline, since+maxBatchDelay)
}

// hasMostWaiters reports whether so few clients are missing that waiting is not worth it. All of a
// steady crowd will come, and those left behind would wait for a whole further commit.
func (c *waiterEstimate) hasMostWaiters(awaited int) bool {
	if c.steady {
		return awaited >= c.size
	}
	return c.size < 2 || awaited >= c.size-c.size/8
}

// tokenBucket limits signature transactions. It allows rate a second in the long run, more for
// awaited transactions, and burst at once. It uses the times that it is given. They must not go
// back; if they do, nothing is added.
type tokenBucket struct {
	strict      bool // no segment is exempt
	rate, burst float64
	tokens      float64
	refilledAt  time.Duration
}

func newTokenBucket(rate float64, burst int) tokenBucket {
	return tokenBucket{
		strict: rate != 0, rate: orDefault(rate, SigRate), burst: float64(burst),
		tokens: float64(burst),
	}
}

// tryTake takes a token if there is one.
func (b *tokenBucket) tryTake(now time.Duration) bool {
	if b.rate < 0 {
		return true
	}
	if now > b.refilledAt {
		b.tokens = min(b.burst, b.tokens+b.rate*(now-b.refilledAt).Seconds())
		b.refilledAt = now
	}
	if b.tokens < 1 {
		return false
	}
	b.tokens--
	return true
}

// forceTake takes a token, or the fraction that is left. A signature that needs no token serves all
// clients under it, and the next one for them is as far away as after any other.
func (b *tokenBucket) forceTake(now time.Duration) {
	if !b.tryTake(now) {
		b.tokens = 0
	}
}

// addFraction adds a part of a token, and reports whether there is a whole one.
func (b *tokenBucket) addFraction(part float64) bool {
	b.tokens = min(b.burst, b.tokens+part)
	return b.tokens >= 1 || b.rate < 0
}

// nextTokenAt returns when the next token will be there, after a failed tryTake.
func (b *tokenBucket) nextTokenAt() time.Duration {
	return b.refilledAt + time.Duration((1-b.tokens)/b.rate*float64(time.Second)) + 1
}
