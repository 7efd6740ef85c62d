// writelock.go runs conflicting requests of governance one after another. Each is a transaction
// that starts again when another one changed a row it had read. So a member with many quick
// requests could keep the long ones of others from ever ending. A request that met conflicts
// acquires a lock: until it is done, no other request is submitted.
//
// Waiting requests get the lock in the order in which their members last held it, each for a
// limited time. So neither many requests nor long ones keep other members waiting.

package gov

import (
	"sync"
	"time"
)

// MaxLockHold bounds the time for which one request can hold the lock. A node that forwarded a
// request to the primary waits longer.
const MaxLockHold = 2 * time.Second

// FairLock is the write lock of governance on one node; the zero value is free. It is safe for
// concurrent use: mu guards all fields. Each request for the lock is a LockTicket:
//
//	waiting → holding   grantNext, when the lock is free; closes granted
//	holding → released  Done, or the timer after MaxLockHold; closes released
//
// Invariant: there is at most one holder, and no ticket waits while the lock is free.
type FairLock struct {
	mu      sync.Mutex
	holder  *LockTicket
	waiting []*LockTicket
	// lastGrant says when each member last got the lock, as a value of grants. It is kept as long
	// as any request waits.
	lastGrant map[string]int
	grants    int
}

// LockTicket is a request that waits for the lock, holds it, or has released it.
type LockTicket struct {
	lock     *FairLock
	member   string
	granted  chan struct{} // closed when it gets the lock
	released chan struct{} // closed when it loses the lock
	expiry   *time.Timer
}

// Acquire returns when the member's request holds the lock. waited reports that other requests may
// have changed the tables meanwhile.
func (f *FairLock) Acquire(member string) (s *LockTicket, waited bool) {
	s = &LockTicket{
		lock: f, member: member, granted: make(chan struct{}), released: make(chan struct{}),
	}
	f.mu.Lock()
	waited = f.holder != nil
	f.waiting = append(f.waiting, s)
	f.grantNext()
	f.mu.Unlock()
	<-s.granted
	return s, waited
}

// WaitForHolder waits until the present holder, if any, releases the lock. It reports whether it
// had to wait.
func (f *FairLock) WaitForHolder() (waited bool) {
	f.mu.Lock()
	holder := f.holder
	f.mu.Unlock()
	if holder == nil {
		return false
	}
	<-holder.released
	return true
}

// grantNext gives the lock, if it is free, to the member who held it longest ago. The caller holds
// mu.
func (f *FairLock) grantNext() {
	if f.holder != nil {
		return
	}
	if len(f.waiting) == 0 {
		f.lastGrant, f.grants = nil, 0
		return
	}
	first := 0
	for i, s := range f.waiting {
		if f.lastGrant[s.member] < f.lastGrant[f.waiting[first].member] {
			first = i
		}
	}
	s := f.waiting[first]
	f.waiting = append(f.waiting[:first], f.waiting[first+1:]...)
	if f.lastGrant == nil {
		f.lastGrant = map[string]int{}
	}
	f.grants++
	f.lastGrant[s.member], f.holder = f.grants, s
	s.expiry = time.AfterFunc(MaxLockHold, s.Done)
	close(s.granted)
}

// HoldsLock reports whether s still holds the lock. It is false for nil.
func (s *LockTicket) HoldsLock() bool {
	if s == nil {
		return false
	}
	s.lock.mu.Lock()
	defer s.lock.mu.Unlock()
	return s.lock.holder == s
}

// Done releases the lock. It has no effect after the first call, or after MaxLockHold.
func (s *LockTicket) Done() {
	f := s.lock
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.holder != s {
		return
	}
	s.expiry.Stop()
	f.holder = nil
	close(s.released)
	f.grantNext()
}
