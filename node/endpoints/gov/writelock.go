// floor.go runs conflicting requests of governance one after another. Each is a transaction that
// starts again when another one changed a row it had read. So a member with many quick requests
// could keep the long ones of others from ever ending. A request that met conflicts asks for the
// floor: until it is done, no other request is submitted.
//
// Waiting requests get the floor in the order in which their members last had it, each for a
// limited time. So neither many requests nor long ones keep other members waiting.

package gov

import (
	"sync"
	"time"
)

// Limit bounds the time for which one request can have the floor. A node that forwarded a request
// to the primary waits longer.
const Limit = 2 * time.Second

// Floor belongs to one node; the zero value is free. It is safe for concurrent use.
type Floor struct {
	mu      sync.Mutex
	holder  *Speaker
	waiting []*Speaker
	// lastGrant says which member had the floor when, as a count. It is kept as long as any request
	// waits.
	lastGrant map[string]int
	grants    int
}

// Speaker is a request that has, or had, the floor.
type Speaker struct {
	lock     *Floor
	member   string
	granted  chan struct{} // closed when it gets the floor
	released chan struct{} // closed when it loses the floor
	expiry   *time.Timer
}

// Ask returns when the member's request has the floor. waited reports that other requests may have
// changed the tables meanwhile.
func (f *Floor) Ask(member string) (s *Speaker, waited bool) {
	s = &Speaker{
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

// Listen waits until the floor is free. It reports whether it had to wait.
func (f *Floor) Listen() (waited bool) {
	f.mu.Lock()
	holder := f.holder
	f.mu.Unlock()
	if holder == nil {
		return false
	}
	<-holder.released
	return true
}

// grantNext gives the floor, if it is free, to the member who had it longest ago. The caller holds
// mu.
func (f *Floor) grantNext() {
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
	s.expiry = time.AfterFunc(Limit, s.Done)
	close(s.granted)
}

// Has reports whether s still has the floor. It is false for nil.
func (s *Speaker) Has() bool {
	if s == nil {
		return false
	}
	s.lock.mu.Lock()
	defer s.lock.mu.Unlock()
	return s.lock.holder == s
}

// Done gives the floor back. It has no effect after the first call, or after the time limit.
func (s *Speaker) Done() {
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
