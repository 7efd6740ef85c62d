package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"concordat/ledger/base/retry"
	"concordat/ledger/base/silence"
)

// failoverTimeout is how long a wait for a commit or a receipt goes on without a primary.
const failoverTimeout = 30 * time.Second

// getAcrossFailover sends a GET, and retries it while the node cannot reach a primary. A backup
// forwards even the reads of a session that has written. The request is a poll, so its
// response is no progress for the caller's timers.
func (c *Client) getAcrossFailover(ctx context.Context, path string) (*Answer, error) {
	ctx = silence.Mute(ctx)
	deadline := time.Now().Add(failoverTimeout)
	backoff := retry.Backoff{Min: initialBackoff, Max: maxBackoff}
	for {
		a, err := c.Do(ctx, http.MethodGet, path, nil, nil)
		if err != nil || !isFailover(a) || time.Now().After(deadline) {
			return a, err
		}
		err = retry.Sleep(ctx, backoff.Next())
		if err != nil {
			return nil, fmt.Errorf("GET %s: %w: %w", path, a.Err(), err)
		}
	}
}

// forwardingCodes are the codes of a 503 from a backup that could not forward a request.
var forwardingCodes = []string{"PrimaryNotFound", "RequestAlreadyForwarded", "InternalError"}

// isFailover reports whether a response is one that a change of the primary causes.
func isFailover(a *Answer) bool {
	e, failed := errors.AsType[*ServiceError](a.Err())
	return failed && (isSessionLost(e) || e.Status == http.StatusGatewayTimeout ||
		e.Status == http.StatusServiceUnavailable && slices.Contains(forwardingCodes, e.Code))
}

// isSessionLost reports whether the session ended because the view changed. A new session works.
func isSessionLost(e *ServiceError) bool { return e.Code == "SessionConsistencyLost" }
