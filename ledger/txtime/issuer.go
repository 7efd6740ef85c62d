package txtime

import "sync"

// How long runs may go on sharing one time, in milliseconds.
const (
	shareLimit = 100
	// overtakenShareLimit holds while a run is under way that a later time has overtaken before. It
	// lets a slow transaction succeed among fast ones.
	overtakenShareLimit = 10_000
)

// Issuer chooses the times of one node's transactions. Runs that overlap get the same time, so
// they can be sequenced in any order. It only saves runs: the store checks each recorded time. The
// zero value is ready, and any goroutine may use it.
type Issuer struct {
	mu        sync.Mutex
	millis    int64  // the newest time
	round     uint64 // counts its changes
	runs      int    // that have it
	overtaken int    // those of them that were overtaken before
}

// Lease is a run's share of a time.
type Lease struct {
	Millis    int64
	round     uint64
	overtaken bool
}

// Acquire returns the time for a run, given the clock and the result of the request's last Release.
func (s *Issuer) Acquire(clock int64, overtaken bool) Lease {
	s.mu.Lock()
	defer s.mu.Unlock()
	limit := int64(shareLimit)
	if s.overtaken > 0 {
		limit = overtakenShareLimit
	}
	if age := clock - s.millis; s.runs == 0 || max(age, -age) >= limit {
		s.millis, s.runs, s.overtaken = clock, 0, 0
		s.round++
	}
	s.runs++
	if overtaken {
		s.overtaken++
	}
	return Lease{s.millis, s.round, overtaken}
}

// Release ends a run. It reports whether another time was issued meanwhile.
func (s *Issuer) Release(l Lease) (overtaken bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l.round != s.round {
		return true
	}
	s.runs--
	if l.overtaken {
		s.overtaken--
	}
	return false
}
