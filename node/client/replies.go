// replies.go tells the answer to an attempt from that to another request (docs/spec/clients.md,
// Whose answer it is).

package client

import (
	"errors"
	"net/http"
	"sync"
)

const (
	// AttemptHeader has a new name for each attempt of a request. Nodes repeat it.
	AttemptHeader = "X-Concordat-Attempt"
	// WroteHeader says whether the handler of an answer wrote: "yes" or "no".
	WroteHeader = "X-Concordat-Wrote"

	replyToHeader = "X-Concordat-Reply-To"
)

var (
	errOtherAttempt = errors.New("the answer is that to another request")
	errNoAttempt    = errors.New("the answer does not name its request: it may be a proxy's")
)

// repliers has the addresses that have named an attempt. It is safe for concurrent use.
type repliers struct{ addresses sync.Map }

// check returns an error unless an answer from an address may be taken for that to an attempt.
// CCF's nodes name no attempt, so only an address that has once done so must go on.
func (r *repliers) check(address, attempt string, a *Answer) error {
	switch a.Header.Get(replyToHeader) {
	case attempt:
		r.addresses.Store(address, true)
		return nil
	case "":
	default:
		return errOtherAttempt
	}
	a.Header.Del(WroteHeader) // CCF passes on any header of the application
	if _, replies := r.addresses.Load(address); replies && !isRefusedUnread(a) {
		return errNoAttempt
	}
	return nil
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
