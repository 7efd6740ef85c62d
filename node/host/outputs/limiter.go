// limiter.go keeps callers from filling the log with one warning.

package outputs

import (
	"sync"
	"time"
)

// repeatInterval is the least time between two lines that one LineLimiter allows.
const repeatInterval = time.Minute

// LineLimiter limits a line of the log that each request can cause. The zero value is ready, and
// safe for concurrent use.
type LineLimiter struct {
	mu        sync.Mutex
	next      time.Time
	notLogged int
}

// Allow reports whether to log the line now, and how often it was left out since the last time.
func (l *LineLimiter) Allow() (notLogged int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Before(l.next) {
		l.notLogged++
		return 0, false
	}
	notLogged, l.notLogged, l.next = l.notLogged, 0, now.Add(repeatInterval)
	return notLogged, true
}
