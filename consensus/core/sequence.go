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
	// Size is ledger.EntrySize(Writes).
	Size          int
	ForceChunk    bool
	ForceSnapshot bool
	StartsChunk   bool
	// Awaited says that a client waits for the commit.
	Awaited bool
	// Caught reports whether a future voter is alive and has most of the ledger; nil if all have.
	Caught func(id uint64) bool
}

// Sequence gives a transaction its place. It checks the transaction's reads for conflicts, applies
// its writes, and returns the slot, which the caller must Seal at once. After Sequence, and after
// each Seal, the caller must call Fold.
func (c *Core) Sequence(r *Request) (*Slot, error) {
	if c.leadTerm == 0 || c.draining() {
		return nil, refusal.ErrNotPrimary
	}
	if n := c.cfg.MaxUncommittedTx; n > 0 && c.next-1-c.reached.Seqno >= uint64(n) ||
		c.pendingBytes >= c.cfg.MaxUncommittedBytes {
		return nil, refusal.ErrTooManyPending
	}
	if r.Tx != nil && c.cfg.State.Conflicts(r.Tx) {
		return nil, refusal.ErrConflict
	}
	changes := c.changesOf(r.Writes)
	if len(changes) > 0 {
		if err := c.admitChange(changes, r.Caught); err != nil {
			return nil, err
		}
	}
	seg := c.current()
	if seg.count > 0 && seg.bytes+r.Size > c.cfg.SegmentBytes {
		c.close() // the new one starts its own segment, or is one alone
		seg = c.current()
	}
	id := ledger.TxID{View: c.leadTerm, Seqno: c.next}
	secret, ok := c.cfg.Secrets.At(id.Seqno)
	if !ok {
		broken("no ledger secret is valid at %v", id)
	}
	if _, ok := c.cfg.Secrets.Announced(id, r.Writes); ok && seg.rekey == 0 {
		seg.rekey = id.Seqno + 1
	}
	c.next++
	c.owed = id.Seqno
	c.views.note(id)
	c.cfg.State.Apply(id, r.Writes)
	slot := seg.grow()
	slot.id, slot.ws, slot.secret, slot.flags, slot.awaited = id, r.Writes, secret, 0, r.Awaited
	slot.claims, slot.stamp = r.Claims, r.Stamp
	if r.StartsChunk {
		slot.flags = ledger.FlagChunkBefore
	}
	seg.bytes += r.Size
	if r.Awaited {
		c.awaited(seg)
	}
	seg.chunk = seg.chunk || r.ForceChunk || r.ForceSnapshot
	seg.snap = seg.snap || r.ForceSnapshot
	c.pendingBytes += int64(r.Size)
	if len(changes) > 0 {
		c.reconfigure(seg, changes)
	}
	return slot, nil
}

// Await records that a client waits for a transaction without having said so when it was sequenced:
// clients of CCF ask for its status until it is committed.
func (c *Core) Await(id ledger.TxID) {
	if c.leadTerm == 0 {
		return
	}
	seg := c.current()
	if id.View != seg.view || id.Seqno < seg.first || id.Seqno >= c.next {
		return // it is being signed already
	}
	if slot := seg.slot(int(id.Seqno - seg.first)); !slot.awaited {
		slot.awaited = true
		c.awaited(seg)
	}
}

// awaited counts one more transaction of the open segment for which a client waits.
func (c *Core) awaited(seg *segment) {
	before := c.spared(seg)
	seg.awaited++
	earned, spared := c.bucket.earn(1./SigAwaited), c.spared(seg)
	if spared && !before || (earned || spared) && c.crowd.gathered(seg.awaited) {
		// the segment may close now, or waits for more clients and no longer for a token
		c.holdUntil = 0
	}
}

// spared reports whether a segment needs no token: a client waits for it, and it has so few other
// transactions that the node has time to sign.
func (c *Core) spared(seg *segment) bool {
	return !c.bucket.strict && seg.awaited > 0 && seg.count-seg.awaited <= SigBeside
}

// reconfigure records a change of the group in a segment. After a change that leaves this node out,
// nothing more is sequenced.
func (c *Core) reconfigure(seg *segment, changes []NodeChange) {
	invariant(seg.changes == nil, "I10: a segment changes the group once")
	seg.changes, seg.before = changes, c.voters
	c.setVoters(with(c.voters, changes))
	c.out.Role = c.out.Role || !c.member
}

// current returns the open segment of a leader.
func (c *Core) current() *segment { return c.pipeline[len(c.pipeline)-1] }

// open starts the next segment.
func (c *Core) open() {
	var seg *segment
	if n := len(c.spare); n > 0 {
		seg, c.spare = c.spare[n-1], c.spare[:n-1]
	} else {
		seg = &segment{}
	}
	seg.view, seg.first = c.leadTerm, c.next
	c.pipeline = append(c.pipeline, seg)
}

// full reports whether a segment closes even without a token.
func (c *Core) full(seg *segment) bool {
	return seg.count >= c.cfg.SegmentTx || seg.bytes >= c.cfg.SegmentBytes
}

// inFlight returns the number of uncommitted segments that are signed or in the log.
func (c *Core) inFlight() int {
	n := c.log.uncommitted(c.commitIndex)
	for _, seg := range c.pipeline {
		if seg.phase == Ready || seg.phase == Held {
			n++
		}
	}
	return n
}

// waiting returns the number of transactions for which clients wait.
func (c *Core) waiting() (n int) {
	for i := c.log.last(); i > c.commitIndex; i-- {
		n += c.log.at(i).awaited
	}
	for _, seg := range c.pipeline {
		n += seg.awaited
	}
	return n
}

// MayClose reports cheaply whether Close has anything to decide, so that callers read a clock only
// then.
func (c *Core) MayClose() bool {
	if c.leadTerm == 0 {
		return false
	}
	seg := c.current()
	if c.full(seg) {
		return true
	}
	return seg.count > 0 && c.holdUntil == 0 && c.signerIdle() && c.inFlight() < c.cfg.InFlight
}

// Holding reports whether adaptive closing waits for a Wake.
func (c *Core) Holding() bool { return c.holdUntil != 0 }

// signerIdle reports whether the open segment is the only unsigned one.
func (c *Core) signerIdle() bool {
	n := len(c.pipeline)
	return n == 1 || c.pipeline[n-2].phase == Ready || c.pipeline[n-2].phase == Held
}

// Close closes the open segment if the policy allows it. It closes at once when the signer is free
// and a client waits or the bucket has a token. Otherwise it closes when the token comes or the
// delay is over, and always when it is full.
func (c *Core) Close(now time.Duration) {
	if !c.MayClose() {
		return
	}
	seg := c.current()
	if !seg.timed {
		seg.since, seg.timed = now, true
	}
	due := seg.since + c.cfg.SigDelay
	gather := now
	if !c.crowd.gathered(seg.awaited) {
		gather = c.crowd.patience(seg.since, now)
	}
	switch {
	case c.full(seg) || now >= due:
		c.bucket.take(now)
		c.close()
		return
	case now < gather:
		c.holdUntil = min(gather, due)
	case c.spared(seg):
		c.bucket.spend(now)
		c.close()
		return
	case c.bucket.take(now):
		c.close()
		return
	default:
		c.holdUntil = min(c.bucket.next(), due)
	}
	c.out.Wake = c.holdUntil
}

// Wake checks again whether the open segment should close.
func (c *Core) Wake(now time.Duration) {
	if c.holdUntil != 0 && now >= c.holdUntil {
		c.holdUntil = 0
	}
	c.Close(now)
}

// close ends the open segment. Its signature transaction gets the next seqno, and a new segment
// opens after it, so that execution goes on while the root is signed.
func (c *Core) close() {
	seg := c.current()
	c.to(seg, Closed)
	c.crowd.closed(seg.awaited)
	c.holdUntil = 0
	seg.sig = ledger.TxID{View: seg.view, Seqno: c.next}
	c.next++
	c.views.note(seg.sig)
	c.cfg.State.Apply(seg.sig, nil) // filled once it is signed
	c.open()
	c.sign()
}

// Fold adds the sealed transactions to the tree, in order.
func (c *Core) Fold() {
	for _, seg := range c.pipeline {
		if seg.phase == Open || seg.phase == Closed {
			if seg.begun {
				c.fold(seg)
			}
			break
		}
	}
	c.sign()
}

// beginFold prepares a segment whose start is known.
func (c *Core) beginFold(seg *segment) {
	seg.begun, seg.tree = true, seg.start.Tree()
	seg.roll = seg.start.Rotation
	seg.leaves = append(seg.leaves[:0], seg.start.Leaf)
	seg.data = appendSegmentHeader(slices.Grow(seg.data[:0], segmentHeader+seg.bytes), seg.first, 0)
	c.tellRoots(&seg.tree)
	c.fold(seg)
}

func (c *Core) fold(seg *segment) {
	for seg.folded < seg.count {
		slot := seg.slot(seg.folded)
		if !slot.sealed.Load() {
			return
		}
		invariant(slot.id.Seqno == seg.first+uint64(seg.folded) && slot.id.View == seg.view,
			"I4: leaves are folded in order")
		seg.data = append(seg.data, slot.entry...)
		seg.leaves = append(seg.leaves, slot.leaf)
		seg.roll.Add(slot.flags, uint64(len(slot.entry)))
		seg.tree.Append(slot.leaf)
		seg.folded++
		c.tellRoots(&seg.tree)
	}
}

// crowd estimates how many clients wait for commit at the same time. Clients that were answered
// together write again together. So a segment that waits for most of them needs one signature for
// all. If it closed for the first few, they would stay split into groups that take turns at the
// signer.
type crowd struct {
	size  int
	out   bool          // the last segment is not committed, so its clients cannot write again yet
	until time.Duration // when they should have written again, 0 before the time was first checked
}

const (
	// A segment waits for more clients at most crowdTime. After their answers, the clients have
	// returnEach for each of them and returnTime for all. With a clock of 4 ms steps that wait ends
	// at the next step, or as always when the clients are back.
	crowdTime  = 10 * time.Millisecond
	returnTime = 3 * time.Millisecond
	returnEach = 200 * time.Microsecond
)

// closed records a closed segment and its number of waiting clients. If too few of the expected
// clients came, that number becomes the estimate.
func (c *crowd) closed(awaited int) {
	if !c.gathered(awaited) {
		c.size = awaited
	}
	c.out = true
}

// committed counts all clients that waited at the same time: those answered now, and those still
// waiting.
func (c *crowd) committed(awaited int, last bool) {
	c.size = max(awaited, c.size-c.size/16)
	if last {
		c.out, c.until = false, 0
	}
}

// patience returns the time until which a segment waits, if it began to wait at since.
func (c *crowd) patience(since, now time.Duration) time.Duration {
	if c.out {
		return since + crowdTime
	}
	if c.until == 0 {
		c.until = now + min(returnTime, time.Duration(c.size)*returnEach)
	}
	return min(c.until, since+crowdTime)
}

// gathered reports whether so few clients are missing that waiting is not worth it.
func (c *crowd) gathered(awaited int) bool { return c.size < 2 || awaited >= c.size-c.size/8 }

// bucket limits signature transactions. It allows rate a second in the long run, more for awaited
// transactions, and burst at once. It uses the times that it is given. They must not go back; if
// they do, nothing is added.
type bucket struct {
	strict      bool // no segment is exempt
	rate, burst float64
	tokens      float64
	at          time.Duration
}

func newBucket(rate float64, burst int) bucket {
	return bucket{
		strict: rate != 0, rate: or(rate, SigRate), burst: float64(burst), tokens: float64(burst),
	}
}

// take takes a token if there is one.
func (b *bucket) take(now time.Duration) bool {
	if b.rate < 0 {
		return true
	}
	if now > b.at {
		b.tokens = min(b.burst, b.tokens+b.rate*(now-b.at).Seconds())
		b.at = now
	}
	if b.tokens < 1 {
		return false
	}
	b.tokens--
	return true
}

// spend takes a token, or the rest of one. A signature that needs no token serves all clients under
// it, and the next one for them is as far away as after any other.
func (b *bucket) spend(now time.Duration) {
	if !b.take(now) {
		b.tokens = 0
	}
}

// earn adds a part of a token, and reports whether there is a whole one.
func (b *bucket) earn(part float64) bool {
	b.tokens = min(b.burst, b.tokens+part)
	return b.tokens >= 1 || b.rate < 0
}

// next returns when the next token will be there, after a take that failed.
func (b *bucket) next() time.Duration {
	return b.at + time.Duration((1-b.tokens)/b.rate*float64(time.Second)) + 1
}
