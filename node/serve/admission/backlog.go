package admission

import (
	"cmp"
	"math"
	"slices"
	"time"

	"concordat/node/host/budget"
)

const (
	// targetDelay is the time that the admitted bytes should need to pass. It is well above the
	// round trip between any two sites, so that the links do not run dry.
	targetDelay = time.Second
	// rateMemory is the time after which the measured rate has forgotten two thirds of its past.
	rateMemory = 500 * time.Millisecond
	// minBytes are admitted at any rate. They take a fifth of a second to two backups over a link
	// of 10 Mbit/s. From there the limit doubles with each round trip.
	minBytes = 128 << 10
	// A caller who does not wait in the queue may have expressBytes beyond the limit, and all such
	// callers together minBytes. So a small write does not wait for room behind a large one.
	expressBytes = 16 << 10
	// expressRequestsDivisor gives the part of maxRequests by which light callers may exceed it.
	expressRequestsDivisor = 16
	// maxNextTurns bounds the callers whose turns are remembered.
	maxNextTurns = 4096
)

// backlog decides which requests may add their bytes to those that wait for a link. It has no lock
// and no clock.
type backlog struct {
	maxRequests int

	bytes, requests int // admitted, and not yet passed
	// rate is in bytes a second, as of measuredAt. Time without a backlog counts as a rate of zero,
	// since a link that was fast before a pause may be slow after it.
	rate       float64
	measuredAt time.Duration

	express      map[budget.Caller]int
	expressTotal int

	// The callers that wait, by name and in the order of their turns. This is start-time fair
	// queueing: a turn counts the bytes that each busy caller has got. A new caller is next, and
	// its following request waits until the others have got as many bytes.
	callers map[budget.Caller]*callerQueue
	turns   []*callerQueue
	turn    uint64 // that of the request admitted last
	// nextTurns has the turns of callers who have left the queue while others still wait.
	nextTurns map[budget.Caller]uint64
}

// share is what one admitted request has of the backlog.
type share struct {
	size    int
	express int // what it takes of its caller's expressBytes
	caller  budget.Caller
}

// waiter is a request in the queue.
type waiter struct {
	caller   budget.Caller
	size     int
	admitted chan struct{}
}

type callerQueue struct {
	caller  budget.Caller
	waiters []*waiter // oldest first
	turn    uint64    // of the oldest
}

func (b *backlog) limit() int { return minBytes + int(b.rate*targetDelay.Seconds()) }

// hasRoom also admits a request of any size when little else waits. Light callers do not count for
// that, since they never pause for it.
func (b *backlog) hasRoom(size int) bool {
	return b.requests < b.maxRequests &&
		(b.bytes+size <= b.limit() || b.bytes-b.expressTotal <= minBytes/2)
}

func (b *backlog) add(size int) share {
	b.bytes, b.requests = b.bytes+size, b.requests+1
	return share{size: size}
}

// tryAdd admits a request if there is room and no other waits for it.
func (b *backlog) tryAdd(size int) (s share, ok bool) {
	if len(b.turns) > 0 || !b.hasRoom(size) {
		return s, false
	}
	return b.add(size), true
}

// tryAddFor also admits the small request of a light caller.
func (b *backlog) tryAddFor(caller budget.Caller, size int) (s share, ok bool) {
	if s, ok = b.tryAdd(size); ok || b.callers[caller] != nil ||
		b.express[caller]+size > expressBytes || b.expressTotal+size > minBytes ||
		b.requests-b.maxRequests >= b.maxRequests/expressRequestsDivisor {
		return s, ok
	}
	return b.addExpress(caller, size), true
}

// tryAddVote admits a vote before all that wait, whatever the backlog. A member has one of any size
// under way, or expressBytes in all.
func (b *backlog) tryAddVote(caller budget.Caller, size int) (s share, ok bool) {
	if held := b.express[caller]; held > 0 && held+size > expressBytes {
		return s, false
	}
	return b.addExpress(caller, size), true
}

func (b *backlog) addExpress(caller budget.Caller, size int) share {
	b.express[caller] += size
	b.expressTotal += size
	b.add(size)
	return share{size: size, express: size, caller: caller}
}

// remove takes a request's bytes out. The caller then calls admitWaiters.
func (b *backlog) remove(s share) {
	b.bytes, b.requests = b.bytes-s.size, b.requests-1
	if s.express == 0 {
		return
	}
	b.expressTotal -= s.express
	if b.express[s.caller] -= s.express; b.express[s.caller] == 0 {
		delete(b.express, s.caller)
	}
}

// measure records that bytes have passed since the last call. They count as spread over that time.
func (b *backlog) measure(bytes int, now time.Duration) {
	elapsed := max(now-b.measuredAt, time.Microsecond).Seconds()
	weight := -math.Expm1(-elapsed / rateMemory.Seconds())
	b.rate += weight * (float64(bytes)/elapsed - b.rate)
	b.measuredAt = now
}

// enqueue puts a request behind the others of its caller.
func (b *backlog) enqueue(w *waiter) {
	q := b.callers[w.caller]
	if q != nil {
		q.waiters = append(q.waiters, w)
		return
	}
	q = &callerQueue{
		caller: w.caller, waiters: []*waiter{w}, turn: max(b.turn, b.nextTurns[w.caller]),
	}
	b.callers[w.caller] = q
	b.scheduleTurn(q)
}

// scheduleTurn places a caller behind all others whose turn is not later.
func (b *backlog) scheduleTurn(q *callerQueue) {
	at, _ := slices.BinarySearchFunc(b.turns, q.turn+1, func(q *callerQueue, turn uint64) int {
		return cmp.Compare(q.turn, turn)
	})
	b.turns = slices.Insert(b.turns, at, q)
}

// admitWaiters admits the requests whose turn it is, while there is room.
func (b *backlog) admitWaiters() {
	for len(b.turns) > 0 && b.hasRoom(b.turns[0].waiters[0].size) {
		q := b.turns[0]
		w := q.waiters[0]
		b.turn, b.turns = q.turn, b.turns[1:]
		q.turn, q.waiters = q.turn+uint64(w.size), q.waiters[1:]
		if len(q.waiters) > 0 {
			b.scheduleTurn(q)
		} else {
			b.dropCaller(q)
		}
		b.add(w.size)
		close(w.admitted)
	}
}

// cancel takes a request out of the queue. Its caller keeps the turn, also for a retry.
func (b *backlog) cancel(w *waiter) {
	q := b.callers[w.caller]
	q.waiters = slices.DeleteFunc(q.waiters, func(other *waiter) bool { return other == w })
	if len(q.waiters) == 0 {
		b.turns = slices.DeleteFunc(b.turns, func(other *callerQueue) bool { return other == q })
		b.dropCaller(q)
	}
}

// dropCaller forgets a caller who is no longer in turns, except for its next turn.
func (b *backlog) dropCaller(q *callerQueue) {
	delete(b.callers, q.caller)
	b.nextTurns[q.caller] = q.turn
	if len(b.turns) == 0 || len(b.nextTurns) > maxNextTurns {
		clear(b.nextTurns)
	}
}
