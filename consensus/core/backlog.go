package core

import "time"

// This file keeps a segment open for writes that are queued in the node (DESIGN.md, When a segment
// closes).

// maxBacklogDelay is the longest time that a segment waits for queued writes. It is the interval of
// the tokens, for which writes wait that no client waits for.
const maxBacklogDelay = 20 * time.Millisecond

// backlog has what an open segment knows of the writes that are queued behind its own.
type backlog struct {
	// expected is the size of the segment once they have run.
	expected int
	// The segment had count transactions when stallDeadline was set.
	count         int
	stallDeadline time.Duration
}

// observeQueued records how many writes were queued behind the newest transaction of the open
// segment.
func (c *Core) observeQueued(seg *segment, queued int) {
	wasLacking := seg.backlog.lacksWrites(seg.count - 1)
	seg.backlog.expected = max(seg.backlog.expected, seg.count+queued)
	if wasLacking && !seg.backlog.lacksWrites(seg.count) {
		c.holdUntil = 0
	}
}

// lacksWrites reports whether a segment of this size should wait. The last fourth of the queue runs
// while the others are committed, so the queue does not stand idle.
func (b *backlog) lacksWrites(count int) bool { return count < b.expected-b.expected/4 }

// deadline returns the time until which a segment of this size waits for queued writes, if it began
// to wait at since. It does not wait for a queue that has stalled.
func (b *backlog) deadline(count int, since, now time.Duration) time.Duration {
	if !b.lacksWrites(count) {
		return now
	}
	if count > b.count {
		b.count, b.stallDeadline = count, now+maxResubmitDelay
	}
	return min(b.stallDeadline, since+maxBacklogDelay)
}
