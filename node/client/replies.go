// replies.go tells the answer to an attempt from that to another request (docs/spec/clients.md,
// Whose answer it is).

package client

import (
	"errors"
	"net/http"
	"sync"
	"time"
)

const (
	// AttemptHeader has a new name for each attempt of a request. Nodes repeat it.
	AttemptHeader = "X-Concordat-Attempt"
	// WroteHeader says whether the handler of an answer wrote: "yes" or "no".
	WroteHeader = "X-Concordat-Wrote"

	replyToHeader = "X-Concordat-Reply-To"

	// downgradeDelay is how long an address must answer as an older node does, until it counts as
	// one again.
	downgradeDelay = 30 * time.Second
)

var (
	errOtherAttempt = errors.New("the answer is that to another request")
	errNoAttempt    = errors.New("the answer does not name its request: it may be a proxy's")
)

// repliers has the addresses that have named an attempt. It is safe for concurrent use.
type repliers struct {
	mu sync.Mutex
	// silentSince has the time of the first answer since then that named none, or zero.
	silentSince map[string]time.Time
}

// check returns an error unless an answer from an address may be taken for that to an attempt.
func (r *repliers) check(address, attempt string, a *Answer) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch a.Header.Get(replyToHeader) {
	case attempt:
		if r.silentSince == nil {
			r.silentSince = map[string]time.Time{}
		}
		r.silentSince[address] = time.Time{}
		return nil
	case "":
	default:
		return errOtherAttempt
	}
	a.Header.Del(WroteHeader) // an older node passes on any header of the application
	since, replies := r.silentSince[address]
	switch {
	case !replies || isRefusedUnread(a):
		return nil
	case a.Status >= http.StatusInternalServerError: // as a proxy answers for any node
	case since.IsZero():
		r.silentSince[address] = time.Now()
	case time.Since(since) >= downgradeDelay:
		delete(r.silentSince, address)
		return nil
	}
	return errNoAttempt
}

// isRefusedUnread reports whether an answer is a refusal that comes before a request is read.
func isRefusedUnread(a *Answer) bool {
	switch a.Status {
	case http.StatusRequestEntityTooLarge, http.StatusRequestURITooLong,
		http.StatusRequestHeaderFieldsTooLarge:
		return a.Header.Get(TxIDHeader) == ""
	case http.StatusServiceUnavailable:
		e, _ := errors.AsType[*ServiceError](a.Err())
		return e.Code == "SessionCapExhausted"
	}
	return false
}
