package frontend

import (
	"cmp"
	"slices"

	"concordat/ledger/kv"
	"concordat/node/host/budget"
)

// This file makes turns go round by caller. A new ticket that clashes with an earlier one of its
// caller is held in a backlog, where it blocks no other caller. When the earlier one is out, it
// joins the end of the queue.
//
// Invariant: while a backlog exists, its caller has a ticket in the queue of its resource.

type backlogKey struct {
	caller   budget.Caller
	resource kv.Resource
}

// followsOwnCaller reports whether a claim of t clashes with an earlier ticket of the same caller.
// Later ones do not count, or they could hold t for ever.
func (q *turnQueues) followsOwnCaller(t *ticket, c kv.Claim) bool {
	return slices.ContainsFunc(q.byResource[c.Resource], func(e queueEntry) bool {
		return e.ticket.caller == t.caller && e.ticket.arrival < t.arrival &&
			e.access.Clashes(c.Access)
	})
}

func (q *turnQueues) hold(t *ticket, r kv.Resource) {
	t.state, t.heldFor = ticketHeld, r
	key := backlogKey{t.caller, r}
	list := q.backlogs[key]
	q.backlogs[key] = slices.Insert(list, findArrival(list, t), t)
}

func (q *turnQueues) unhold(t *ticket) {
	key := backlogKey{t.caller, t.heldFor}
	list := q.backlogs[key]
	if len(list) == 1 {
		delete(q.backlogs, key)
		return
	}
	at := findArrival(list, t)
	q.backlogs[key] = slices.Delete(list, at, at+1)
}

// findArrival returns the index that a ticket has in a backlog, or would have.
func findArrival(list []*ticket, t *ticket) int {
	at, _ := slices.BinarySearchFunc(list, t, func(a, b *ticket) int {
		return cmp.Compare(a.arrival, b.arrival)
	})
	return at
}

// advanceBacklog places the first tickets of a backlog anew, up to one that must stay.
func (q *turnQueues) advanceBacklog(key backlogKey) {
	for len(q.backlogs[key]) > 0 {
		t := q.backlogs[key][0]
		at := slices.IndexFunc(t.claims, func(c kv.Claim) bool { return c.Resource == t.heldFor })
		if q.followsOwnCaller(t, t.claims[at]) {
			return
		}
		q.unhold(t)
		q.place(t)
	}
}
