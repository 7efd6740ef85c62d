package client

import (
	"log/slog"
	"maps"
	"regexp"
	"sync"
	"time"
)

// warningInterval is the least time between two warnings about one cause.
const warningInterval = time.Minute

// failureLog takes the failures that a client does not return. It is safe for concurrent use.
type failureLog struct {
	tell func(error) // Settings.OnError

	mu     sync.Mutex
	warned map[string]time.Time // by cause, within the last interval
}

// numbers are ports, ids and times, which do not make another cause.
var numbers = regexp.MustCompile(`\d{4,}`)

func (l *failureLog) report(err error) {
	if l.tell != nil {
		l.tell(err)
	} else if l.isNew(numbers.ReplaceAllString(err.Error(), "")) {
		slog.Warn("concordat: a request failed", "err", err)
	}
}

func (l *failureLog) isNew(cause string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.warned, func(_ string, at time.Time) bool {
		return time.Since(at) >= warningInterval
	})
	if _, known := l.warned[cause]; known {
		return false
	}
	if l.warned == nil {
		l.warned = map[string]time.Time{}
	}
	l.warned[cause] = time.Now()
	return true
}
