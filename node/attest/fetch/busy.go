package fetch

import (
	"fmt"
	"net/http"
	"strconv"
	"time"
)

// busyError is the response of a server that gets too many requests.
type busyError struct {
	url        string
	retryAfter time.Duration // when to try again; 0 if unknown
}

func (e *busyError) Error() string {
	text := fmt.Sprintf("GET %s: the server got too many requests", e.url)
	if e.retryAfter > 0 {
		text += fmt.Sprintf(": ask again in %s", e.retryAfter)
	}
	return text
}

// retryDelay returns the delay after an attempt.
func (e *busyError) retryDelay(attempt int) time.Duration {
	if e.retryAfter > 0 {
		return e.retryAfter
	}
	return min(busyBackoff<<min(attempt-1, 8), maxDelay/2)
}

// parseRetryAfter reads Retry-After: seconds, or a date (RFC 9110, 10.2.3). It returns 0 for any
// other value.
func parseRetryAfter(value string, now time.Time) time.Duration {
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(value); err == nil {
		return max(at.Sub(now).Round(time.Second), 0)
	}
	return 0
}
