package frontend

import (
	"cmp"
	"slices"

	"concordat/ledger/kv"
	"concordat/node/host/budget"
)

// turnQueues decides which of the requests that conflicted may run. It has no lock and no clock:
// see conflictQueue.
//
// A request takes its turn on all its claims at once, when no request with a clashing claim runs or
// has an older ticket. It holds no turn while it waits. So the oldest waiter depends only on
// requests that run, and there is no deadlock. A ticket's age counts from when it leaves its
// caller's backlog (backlog.go).
type turnQueues struct {
	byResource map[kv.Resource][]queueEntry // by ticket; no list is empty
	tickets    map[*ticket]struct{}         // all that wait or run
	backlogs   map[backlogKey][]*ticket     // by arrival; no list is empty
	lastNumber uint64                       // of arrivals and numbers
}

// queueEntry is a ticket's claim on one resource.
type queueEntry struct {
	ticket *ticket
	access kv.Access
}

// ticket is the place of one request, from its first wait to its response.
//
//	out -> waiting      enter
//	out -> held         enter, behind an earlier ticket of its caller
//	held -> waiting     that one is out
//	held -> out         as from waiting
//	waiting -> running  nothing blocks it any more; it is woken
//	waiting -> out      leave; or dismiss, which wakes it to run without a turn
//	running -> out      leave, also to enter again; or tick, when its turn is over
type ticket struct {
	caller  budget.Caller
	arrival uint64      // lower is earlier; 0 before it first enters
	number  uint64      // lower is older; 0 before it first waits
	heldFor kv.Resource // names its backlog while it is held
	claims  []kv.Claim
	state   ticketState
	ticks   int         // of this wait or turn
	lapses  int         // turns that ended before its run
	guessed bool        // its claim is a guess, which no run has tested yet
	guess   kv.Resource // of that claim
	wake    chan struct{}
}

type ticketState uint8

const (
	ticketOut ticketState = iota
	ticketHeld
	ticketWaiting
	ticketRunning
)

const (
	// maxClaims bounds the claims of a request. The oldest ones are dropped.
	maxClaims = 32
	// turnTicks bounds a turn, and the wait for a guessed one. A request whose run took longer gets
	// twice as much next time, up to maxDoublings times.
	turnTicks    = 20
	maxDoublings = 3
)

func newTicket() *ticket { return &ticket{wake: make(chan struct{}, 1)} }

// addClaims adds to the claims of a ticket that is out.
func (t *ticket) addClaims(claims []kv.Claim) {
	for _, c := range claims {
		at := slices.IndexFunc(t.claims, func(o kv.Claim) bool { return o.Resource == c.Resource })
		if at < 0 {
			t.claims = append(t.claims, c)
		} else {
			t.claims[at].Access |= c.Access
		}
	}
	t.claims = t.claims[max(len(t.claims)-maxClaims, 0):]
}

// enter queues a ticket with further claims. One that was there before keeps its age, and the turn
// that it had goes to no younger one. It is woken when it may run, which may be at once.
func (q *turnQueues) enter(t *ticket, claims []kv.Claim) {
	if q.tickets == nil {
		q.tickets, q.byResource = map[*ticket]struct{}{}, map[kv.Resource][]queueEntry{}
		q.backlogs = map[backlogKey][]*ticket{}
	}
	if t.arrival == 0 {
		q.lastNumber++
		t.arrival = q.lastNumber
	}
	before := slices.Clone(q.remove(t))
	t.addClaims(claims)
	t.ticks, q.tickets[t] = 0, struct{}{}
	q.place(t)
	q.release(t.caller, before)
}

// place puts a ticket into the queues of its claims, or into its caller's backlog.
func (q *turnQueues) place(t *ticket) {
	if t.number == 0 {
		for _, c := range t.claims {
			if q.followsOwnCaller(t, c) {
				q.hold(t, c.Resource)
				return
			}
		}
		q.lastNumber++
		t.number = q.lastNumber
	}
	t.state = ticketWaiting
	for _, c := range t.claims {
		list := q.byResource[c.Resource]
		q.byResource[c.Resource] = slices.Insert(list, findEntry(list, t), queueEntry{t, c.Access})
	}
	q.grant(t)
}

// leave ends a ticket's wait or turn.
func (q *turnQueues) leave(t *ticket) { q.release(t.caller, q.remove(t)) }

// release lets the tickets go on that a caller's claims have blocked or held.
func (q *turnQueues) release(caller budget.Caller, claims []kv.Claim) {
	q.promote(claims)
	for _, c := range claims {
		q.advanceBacklog(backlogKey{caller, c.Resource})
	}
}

// remove takes a ticket out, and returns the claims that it gave up.
func (q *turnQueues) remove(t *ticket) []kv.Claim {
	was := t.state
	t.state = ticketOut
	delete(q.tickets, t)
	switch was {
	case ticketOut:
		return nil
	case ticketHeld:
		q.unhold(t)
		return nil
	}
	for _, c := range t.claims {
		list := q.byResource[c.Resource]
		if at := findEntry(list, t); len(list) > 1 {
			q.byResource[c.Resource] = slices.Delete(list, at, at+1)
		} else {
			delete(q.byResource, c.Resource)
		}
	}
	return t.claims
}

// findEntry returns the index that a ticket has in a list, or would have.
func findEntry(list []queueEntry, t *ticket) int {
	at, _ := slices.BinarySearchFunc(list, t.number, func(e queueEntry, number uint64) int {
		return cmp.Compare(e.ticket.number, number)
	})
	return at
}

// promote grants the turns that some claims have blocked.
func (q *turnQueues) promote(released []kv.Claim) {
	for _, c := range released {
		var ahead kv.Access
		for _, e := range q.byResource[c.Resource] {
			if e.ticket.state == ticketWaiting && e.access.Clashes(c.Access) {
				q.grant(e.ticket)
			}
			if ahead |= e.access; ahead == kv.Reads|kv.Writes {
				break // all further ones clash with an older one
			}
		}
	}
}

// grant gives a waiting ticket its turn, unless another one blocks it.
func (q *turnQueues) grant(t *ticket) {
	for _, c := range t.claims {
		for _, e := range q.byResource[c.Resource] {
			if (e.ticket.state == ticketRunning || e.ticket.number < t.number) &&
				e.access.Clashes(c.Access) {
				return
			}
		}
	}
	t.state, t.ticks = ticketRunning, 0
	t.wake <- struct{}{}
}

// isProtected reports whether a request that is older than t has its turn and reads a resource. t
// is nil for a request that never waited.
func (q *turnQueues) isProtected(r kv.Resource, t *ticket) bool {
	for _, e := range q.byResource[r] {
		if t != nil && t.number != 0 && e.ticket.number >= t.number {
			break
		}
		if e.ticket.state == ticketRunning && e.access&kv.Reads != 0 {
			return true
		}
	}
	return false
}

// tick ends the turns, and the waits for guessed ones, that have lasted too long.
func (q *turnQueues) tick() {
	var ended []*ticket
	for t := range q.tickets {
		switch t.ticks++; {
		case t.state == ticketRunning && t.ticks > turnTicks<<min(t.lapses, maxDoublings):
			t.lapses++
			q.remove(t)
			ended = append(ended, t)
		case t.state != ticketRunning && t.guessed && t.ticks > turnTicks:
			q.dismiss(t)
			ended = append(ended, t)
		}
	}
	for _, t := range ended {
		q.release(t.caller, t.claims)
	}
}

// dismissAll ends all waits and turns.
func (q *turnQueues) dismissAll() {
	for t := range q.tickets {
		q.dismiss(t)
	}
}

// dismiss is remove for a ticket whose request may still wait.
func (q *turnQueues) dismiss(t *ticket) {
	if t.state == ticketWaiting || t.state == ticketHeld {
		t.wake <- struct{}{}
	}
	q.remove(t)
}
