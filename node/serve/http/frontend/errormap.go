package frontend

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"concordat/ledger/refusal"
	"concordat/node/serve/http/idempotency"
)

// retryPolicy says whether a request runs again before a cause becomes its response.
type retryPolicy uint8

const (
	noRetry  retryPolicy = iota
	retryNow             // it runs again, at most maxAttempts times
	// it runs again with backoff, for at most maxTotalBackoff in all
	retryWithBackoff
)

// errorMapping gives the retry policy and the response for a cause that is not the client's
// mistake.
type errorMapping struct {
	cause      error
	policy     retryPolicy
	status     int
	code       string
	text       string // %v stands for the args of an errorWithArgs, or else the cause's own text
	retryAfter string // retry-after in seconds, "" for none
}

const unavailable = http.StatusServiceUnavailable

// Causes that only this package knows.
var (
	errCommitTimeout = errors.New("the transaction did not commit in time")
	errNotConfirmed  = errors.New("the read was not confirmed in time")
	errNotForwarded  = errors.New("the request did not reach the primary")
	errTooManySlow   = errors.New("too many slow requests wait for the primary")
)

// errorMappings is the only place where such causes become responses. None of them needs the client
// to change its request: with a retry-after, the same one succeeds later.
var errorMappings = []errorMapping{
	{refusal.ErrConflict, retryNow, unavailable, CodeTransactionCommitAttemptsExceeded,
		fmt.Sprintf("Transaction continued to conflict after %d attempts. Retry later.", maxAttempts), "3"},
	{refusal.ErrNotPrimary, noRetry, unavailable, CodeTransactionReplicationFailed,
		"Transaction failed to replicate.", ""},
	{refusal.ErrStopped, noRetry, unavailable, CodeTransactionReplicationFailed,
		"Transaction failed to replicate.", ""},
	{refusal.ErrTooManyPending, noRetry, unavailable, CodeTooManyPendingTransactions,
		"Too many transactions pending commit on the service.", "1"},
	{refusal.ErrDiskFull, noRetry, unavailable, CodeInsufficientStorage,
		"The disks of the service's nodes are nearly full. Nothing of this request was recorded: send it again when the operators have made room.", "10"},
	{errNoMemory, noRetry, unavailable, CodeInsufficientMemory,
		"This node has no memory for the request now. Nothing of it was recorded: send it again.", "1"},
	{errNoTime, noRetry, unavailable, CodeTimeUnavailable,
		"No majority of the nodes has told this one its clock. Nothing of the request was recorded: send it again.", "1"},
	{idempotency.ErrNoRoom, noRetry, unavailable, CodeTooManyIdempotencyKeys,
		"The service cannot remember another key of this caller now, so the request did not run: send it again later. Give new requests a UUIDv7 of the present time as their Idempotency-Key, since those have no limit.", "10"},
	{refusal.ErrNoKeyring, noRetry, unavailable, CodeKeyringUnavailable,
		"This node cannot use the keyring of erasable data now. Nothing of the request was recorded: send it again, and run `concordat status` if this lasts.", "1"},
	{errScriptTooBig, noRetry, http.StatusInternalServerError, CodeInternalError,
		"The script needs more than the %v MiB that this node has for one: give the node more memory, or let the request do less.", ""},
	{refusal.ErrReconfiguring, retryWithBackoff, unavailable, CodeReconfigurationInProgress,
		"Another change of the service's nodes is under way. Nothing of this request was recorded: send it again.", "1"},
	// Not a 400: the request succeeds once the nodes that are named have caught up or came back.
	// Nothing was recorded, so the ballot that decided can be sent again unchanged.
	{refusal.ErrWouldStall, retryWithBackoff, unavailable, CodeReconfigurationRefused,
		"Nothing of this request was recorded: %v. Then send it again.", "5"},
	{refusal.ErrInvalid, noRetry, unavailable, CodeTransactionReplicationFailed,
		"The transaction was rolled back: send the request again.", ""},
	{errCommitTimeout, noRetry, http.StatusGatewayTimeout, CodeCommitTimeout,
		"Transaction %v did not commit within %v. It may still commit.", ""},
	{errNotConfirmed, noRetry, unavailable, CodeReadNotConfirmed,
		"The service did not confirm within %v that this read is up to date: there may be no primary just now, or no quorum. Send it again.", "1"},
	{errNotForwarded, noRetry, unavailable, CodeInternalError,
		"Unable to establish channel to forward to primary.", ""},
	{errTooManySlow, noRetry, unavailable, CodeInternalError,
		"Too many slow requests wait for the primary. This one was not forwarded: send it again.", "1"},
	{refusal.ErrTooLargeToForward, noRetry, http.StatusRequestEntityTooLarge,
		CodeRequestBodyTooLarge, "%v: send it to the primary", ""},
}

// errorWithArgs is a cause with the values that its message names.
type errorWithArgs struct {
	error
	args []any
}

func (b errorWithArgs) Unwrap() error { return b.error }

// findErrorMapping finds the row of an error, nil if it has none.
func findErrorMapping(err error) *errorMapping {
	for i := range errorMappings {
		if errors.Is(err, errorMappings[i].cause) {
			return &errorMappings[i]
		}
	}
	return nil
}

// retryPolicyFor returns the policy in an error's row; noRetry for an *Error and for an error
// without a row.
func retryPolicyFor(err error) retryPolicy {
	if _, own := asError(err); own {
		return noRetry
	}
	if e := findErrorMapping(err); e != nil {
		return e.policy
	}
	return noRetry
}

// toHTTPError returns the response to an error: an *Error as it is, a cause as its row says, and
// anything else as a 500 with its text.
func toHTTPError(err error) *Error {
	if e, ok := asError(err); ok {
		return e
	}
	row := findErrorMapping(err)
	if row == nil {
		return Errorf(http.StatusInternalServerError, CodeInternalError, "%s", err.Error())
	}
	e := Errorf(row.status, row.code, "%s", row.formatMessage(err))
	if row.retryAfter != "" {
		e.Header = append(e.Header, headerField("retry-after", row.retryAfter))
	}
	return e
}

func (e *errorMapping) formatMessage(err error) string {
	if !strings.Contains(e.text, "%v") {
		return e.text
	}
	args := []any{err}
	if b := (errorWithArgs{}); errors.As(err, &b) {
		args = b.args
	}
	return fmt.Sprintf(e.text, args...)
}
