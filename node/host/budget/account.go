package budget

import (
	"context"
	"slices"
	"sync"
	"time"

	"concordat/ledger/base/retry"
)

// Caller tells the clients of a node apart. It is a hash of who they are.
type Caller uint64

// Account is one share of the memory, which requests lease. It is safe for concurrent use.
//
// A lease grows only while three rules hold, so that no caller can use up the others' share:
//
//  1. The caller's other leases have at most twice of what stays free. So one caller with many
//     requests gets two thirds, each of two gets two fifths, and a newcomer always finds some.
//  2. The caller has at most three fourths. A larger lease counts as three fourths: it is granted
//     alone, so that what works on an idle node is never refused for ever.
//  3. The caller stays within an eighth while another one waits who has less. Equals take turns.
type Account struct {
	capacity int64
	backlog  *writeBacklog // nil unless leases outlive their requests

	mu struct {
		sync.Mutex
		used     int64
		byCaller map[Caller]int64
		waiters  map[Caller]int
		queue    []Caller // the keys of waiters, in the order of their turns
		timeouts uint64
	}
}

// NewAccount returns an account of so many bytes.
func NewAccount(capacity int64) *Account {
	a := &Account{capacity: capacity}
	a.mu.byCaller, a.mu.waiters = map[Caller]int64{}, map[Caller]int{}
	return a
}

// Lease is what one request has of an account. It is used by one goroutine at a time.
type Lease struct {
	account *Account
	caller  Caller
	charged int64
}

// Lease returns an empty lease.
func (a *Account) Lease(c Caller) Lease { return Lease{account: a, caller: c} }

// Grow raises the lease to size bytes, if the rules allow it now. It never waits.
func (l *Lease) Grow(size int64) bool {
	a := l.account
	if size = a.clampToCallerMax(size); size <= l.charged || !a.Metered() {
		return true
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.releaseDrained()
	if !a.canGrow(l, size) {
		return false
	}
	a.setLeaseSize(l, size)
	return true
}

// ForceSize sets the lease to the size of memory that exists already and cannot be given up.
func (l *Lease) ForceSize(size int64) {
	a := l.account
	if size = a.clampToCallerMax(size); size != l.charged {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.setLeaseSize(l, size)
	}
}

// Release returns all of the lease, which may grow again afterwards.
func (l *Lease) Release() {
	if l.charged > 0 {
		l.ForceSize(0)
	}
}

// Backoff of a waiting request. The first is not below the step of an enclave's clock.
const (
	minBackoff = 4 * time.Millisecond
	maxBackoff = 64 * time.Millisecond
)

// Await queues until Grow succeeds, and returns false if ctx ends first. The request must hold no
// other lease meanwhile: two that wait for each other's memory would both time out.
func (l *Lease) Await(ctx context.Context, size int64) (granted bool) {
	l.account.enqueue(l.caller)
	defer func() { l.account.dequeue(l.caller, granted) }()
	backoff := retry.Backoff{Min: minBackoff, Max: maxBackoff}
	for !l.Grow(size) {
		if backoff.Sleep(ctx) != nil {
			return false
		}
	}
	return true
}

func (a *Account) maxPerCaller() int64 { return a.capacity / 4 * 3 }

func (a *Account) clampToCallerMax(size int64) int64 { return min(size, a.maxPerCaller()) }

// canGrow applies the three rules. The caller holds mu.
func (a *Account) canGrow(l *Lease, size int64) bool {
	others := a.mu.byCaller[l.caller] - l.charged
	free := a.capacity - a.mu.used + l.charged - size
	return others <= 2*free && others+size <= a.maxPerCaller() &&
		(others+size <= a.capacity/8 || a.isNextInQueue(l.caller, others))
}

// isNextInQueue reports whether no waiter comes before a caller who holds so much. The caller holds
// mu.
func (a *Account) isNextInQueue(c Caller, held int64) bool {
	ahead := true
	for _, waiter := range a.mu.queue {
		if waiter == c {
			ahead = false
		} else if theirs := a.mu.byCaller[waiter]; theirs < held || theirs == held && ahead {
			return false
		}
	}
	return true
}

// setLeaseSize sets the size of a lease. The caller holds mu.
func (a *Account) setLeaseSize(l *Lease, size int64) {
	delta := size - l.charged
	l.charged = size
	a.mu.used += delta
	if held := a.mu.byCaller[l.caller] + delta; held > 0 {
		a.mu.byCaller[l.caller] = held
	} else {
		delete(a.mu.byCaller, l.caller)
	}
}

func (a *Account) enqueue(c Caller) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.waiters[c]++; a.mu.waiters[c] == 1 {
		a.mu.queue = append(a.mu.queue, c)
	}
}

// dequeue ends a wait, and with it the caller's turn.
func (a *Account) dequeue(c Caller, granted bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !granted {
		a.mu.timeouts++
	}
	a.mu.queue = slices.DeleteFunc(a.mu.queue, func(other Caller) bool { return other == c })
	if a.mu.waiters[c]--; a.mu.waiters[c] > 0 {
		a.mu.queue = append(a.mu.queue, c)
	} else {
		delete(a.mu.waiters, c)
	}
}

// Usage is the state of an account, for monitors.
type Usage struct {
	Used, Capacity int64
	// Timeouts counts the requests that waited in vain.
	Timeouts uint64
}

// Usage returns the present figures.
func (a *Account) Usage() Usage {
	a.mu.Lock()
	defer a.mu.Unlock()
	if b := a.backlog; b != nil {
		return Usage{Used: b.level(), Capacity: 2 * a.capacity, Timeouts: a.mu.timeouts}
	}
	return Usage{Used: a.mu.used, Capacity: a.capacity, Timeouts: a.mu.timeouts}
}
