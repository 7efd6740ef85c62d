package frontend

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
)

// This file lets the application's requests take turns on what they conflict over (DESIGN.md,
// Conflicts). Turns only save runs: Submit checks every transaction as if there were none.

const (
	// tickInterval is the unit of turnTicks, and the time within which waiters learn of an
	// election.
	tickInterval = 50 * time.Millisecond
	// maxKeyAttempts is the number of runs after which a request claims whole maps: its keys differ
	// from run to run, or are too many.
	maxKeyAttempts = 3
	// maxYieldingAttempts is the number of runs that a request may lose for the turns of others.
	maxYieldingAttempts = 8
)

// conflictQueue is turnQueues for the goroutines of all requests. While it is unused, a request
// only reads length and hasGuesses.
type conflictQueue struct {
	length     atomic.Int64 // the tickets that wait or run
	hasGuesses atomic.Bool

	mu      sync.Mutex // guards what follows, and all tickets
	turns   turnQueues
	guesses guesses // dropped after a tick without tickets, as is misses
	misses  misses
	ticking bool
	used    bool // a ticket has entered since the last tick
}

func (q *conflictQueue) unlock() {
	q.length.Store(int64(len(q.turns.tickets)))
	q.hasGuesses.Store(len(q.guesses) > 0)
	q.mu.Unlock()
}

func (q *conflictQueue) isEmpty() bool { return q.length.Load() == 0 }

// enter queues a request. The caller holds the lock.
func (q *conflictQueue) enter(c *Context, claims []kv.Claim) {
	if c.ticket == nil {
		c.ticket = newTicket()
		c.ticket.caller = c.budgetCaller()
	}
	q.turns.enter(c.ticket, claims)
	if q.used = true; !q.ticking {
		q.ticking = true
		q.scheduleTick(c.Ledger(), c.Ledger().View())
	}
}

// scheduleTick ticks until the queue is unused. If the view has ended or the node has stopped,
// waiters run at once, and are forwarded or refused like new requests.
func (q *conflictQueue) scheduleTick(l Ledger, view ledger.View) {
	time.AfterFunc(tickInterval, func() {
		now, primary := l.View(), l.CanReplicate()
		q.mu.Lock()
		defer q.unlock()
		if now != view || !primary {
			q.turns.dismissAll()
		}
		q.turns.tick()
		if q.ticking = q.used || len(q.turns.tickets) > 0; q.ticking {
			q.scheduleTick(l, now)
		} else {
			q.turns, q.guesses, q.misses = turnQueues{lastNumber: q.turns.lastNumber}, nil, nil
		}
		q.used = false
	})
}

// takesTurns reports whether the request is one of the application. Governance has a lock of its
// own, and no script may delay it.
func (c *Context) takesTurns() bool { return c.Actor == appActor }

// enterOnGuess queues a request before its first run, for what requests like it nearly always read
// and write. It does so even if the queue is empty: clients that one commit has answered come back
// together, and would all run on the same state. Slow endpoints keep their results for a further
// run, which is so much shorter that only it should take a turn.
func (c *Context) enterOnGuess() bool {
	q := &c.Frontend.queue
	if !q.hasGuesses.Load() || c.ticket != nil || c.Endpoint.Mode != ReadWrite ||
		c.Endpoint.Slow > 0 || !c.takesTurns() {
		return false
	}
	resource, key, ok := q.findGuess(c.guessKeys())
	if !ok || !c.identifyCaller() { // the wait would tell a stranger how long others' runs take
		return false
	}
	q.mu.Lock()
	defer q.unlock()
	if q.misses.excludes(key, c.budgetCaller()) {
		return false
	}
	q.enter(c, []kv.Claim{{Resource: resource, Access: kv.Reads | kv.Writes}})
	c.ticket.guessed, c.ticket.guess, c.queued = true, resource, true
	return true
}

func (q *conflictQueue) findGuess(keys []guessKey) (kv.Resource, guessKey, bool) {
	q.mu.Lock()
	defer q.unlock()
	return q.guesses.find(keys)
}

// scoreRun counts a first run for or against the guesses about its request. The caller holds the
// lock.
func (q *conflictQueue) scoreRun(c *Context, confirms func(kv.Resource) bool) {
	keys := c.guessKeys()
	shared := keys[len(keys)-1]
	if g := q.guesses[shared]; g != nil && confirms(g.resource) {
		delete(q.misses, missKey{shared, c.budgetCaller()})
	} else if t := c.ticket; t != nil && t.guessed && !confirms(t.guess) {
		q.misses.add(missKey{shared, t.caller})
	}
	q.guesses.score(keys, confirms)
}

// yieldToTurns queues a request whose writes would make an older one conflict during its turn. The
// run must then be dropped.
func (c *Context) yieldToTurns() bool {
	q := &c.Frontend.queue
	if q.isEmpty() && c.ticket == nil || !c.takesTurns() || c.Attempt > maxYieldingAttempts {
		return false
	}
	written := c.tx.AppendWritten(make([]kv.Resource, 0, 8))
	q.mu.Lock()
	defer q.unlock()
	if c.Attempt == 1 {
		q.scoreRun(c, func(r kv.Resource) bool {
			return slices.Contains(written, r) && c.tx.HasRead(r)
		})
	}
	if t := c.ticket; t != nil {
		t.guessed = false
	}
	var claims []kv.Claim
	for _, r := range written {
		if len(claims) < maxClaims && q.turns.isProtected(r, c.ticket) {
			claims = append(claims, kv.Claim{Resource: r, Access: kv.Writes})
			if c.tx.HasRead(r) {
				claims[len(claims)-1].Access |= kv.Reads
			}
		}
	}
	if claims != nil {
		q.guesses.propose(c.guessKeys(), claims)
		q.enter(c, claims)
		c.queued = true
	}
	return c.queued
}

// enterAfterConflict queues a request for what others wrote during its run.
func (c *Context) enterAfterConflict(contest *kv.Contest) {
	if contest == nil || !c.takesTurns() {
		return
	}
	claims := contest.Changed
	if claims == nil || c.Attempt >= maxKeyAttempts {
		claims = slices.Concat(claims, contest.Maps)
	}
	q := &c.Frontend.queue
	q.mu.Lock()
	defer q.unlock()
	q.guesses.propose(c.guessKeys(), contest.Changed)
	q.enter(c, claims)
	c.queued = true
}

// awaitTurn drops all that the run of a queued request had, and waits until it may run again.
func (c *Context) awaitTurn() error {
	c.queued = false
	c.releaseTx()
	if c.memory != nil {
		c.releaseAttemptLeases()
		c.memory.response.Release()
	}
	c.resetForRetry()
	select {
	case <-c.ticket.wake:
		return nil
	default:
	}
	c.Session.Away()
	select {
	case <-c.ticket.wake:
	case <-c.Ctx.Done():
	}
	if !c.Session.Back() || c.Ctx.Err() != nil {
		return refusal.ErrStopped
	}
	return nil
}

// HasQueued reports whether the request has queued for its turn on what it conflicts over.
func (c *Context) HasQueued() bool { return c.ticket != nil }

// queuedBehind returns how many other requests queue. For a request that took no turn it returns 0,
// so that no queue delays the commit of those who are not in it.
func (c *Context) queuedBehind() int {
	if !c.HasQueued() {
		return 0
	}
	return max(int(c.Frontend.queue.length.Load())-1, 0)
}

// endTurn lets the next requests run.
func (c *Context) endTurn() {
	if c.ticket == nil {
		return
	}
	q := &c.Frontend.queue
	q.mu.Lock()
	defer q.unlock()
	if c.ticket.guessed && c.Endpoint != nil { // it wrote nothing
		q.scoreRun(c, func(kv.Resource) bool { return false })
	}
	q.turns.leave(c.ticket)
}
