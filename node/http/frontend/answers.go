package frontend

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"concordat/ledger/refusal"
)

// patience says what happens to a request before a cause becomes its answer.
type patience uint8

const (
	atOnce patience = iota
	rerun           // it runs again, at most maxAttempts times
	pauses          // it runs again after pauses that are maxPauses long together
)

// ending says how a request ends for a cause that is not its own mistake.
type ending struct {
	cause  error
	first  patience
	status int
	code   string
	text   string // %v stands for the facts: those of a because, or else the cause's own text
	retry  string // retry-after in seconds, "" for none
}

const unavailable = http.StatusServiceUnavailable

// Causes that only this package knows.
var (
	errCommitTimeout = errors.New("the transaction did not commit in time")
	errNotConfirmed  = errors.New("the read was not confirmed in time")
	errNotForwarded  = errors.New("the request did not reach the primary")
	errManySlow      = errors.New("too many slow requests wait for the primary")
)

// endings is the only place where such causes become answers. None of them needs the client to
// change its request: with a retry-after, the same one succeeds later.
var endings = []ending{
	{refusal.ErrConflict, rerun, unavailable, CodeTransactionCommitAttemptsExceeded,
		fmt.Sprintf("Transaction continued to conflict after %d attempts. Retry later.", maxAttempts), "3"},
	{refusal.ErrNotPrimary, atOnce, unavailable, CodeTransactionReplicationFailed,
		"Transaction failed to replicate.", ""},
	{refusal.ErrStopped, atOnce, unavailable, CodeTransactionReplicationFailed,
		"Transaction failed to replicate.", ""},
	{refusal.ErrTooManyPending, atOnce, unavailable, CodeTooManyPendingTransactions,
		"Too many transactions pending commit on the service.", ""},
	{refusal.ErrNoRoom, atOnce, unavailable, CodeInsufficientStorage,
		"The disks of the service's nodes are nearly full. Nothing of this request was recorded: send it again when the operators have made room.", "10"},
	{errNoMemory, atOnce, unavailable, CodeInsufficientMemory,
		"This node has no memory for the request now. Nothing of it was recorded: send it again.", "1"},
	{errScriptTooBig, atOnce, http.StatusInternalServerError, CodeInternalError,
		"The script needs more than the %v MiB that this node has for one: give the node more memory, or let the request do less.", ""},
	{refusal.ErrReconfiguring, pauses, unavailable, CodeReconfigurationInProgress,
		"Another change of the service's nodes is under way. Nothing of this request was recorded: send it again.", "1"},
	// Not a 400: the request succeeds once the nodes that are named have caught up or came back.
	// Nothing was recorded, so the ballot that decided can be sent again unchanged.
	{refusal.ErrStall, pauses, unavailable, CodeReconfigurationRefused,
		"Nothing of this request was recorded: %v. Then send it again.", "5"},
	{refusal.ErrInvalid, atOnce, unavailable, CodeTransactionReplicationFailed,
		"The transaction was rolled back: send the request again.", ""},
	{errCommitTimeout, atOnce, http.StatusGatewayTimeout, CodeCommitTimeout,
		"Transaction %v did not commit within %v. It may still commit.", ""},
	{errNotConfirmed, atOnce, unavailable, CodeReadNotConfirmed,
		"The service did not confirm within %v that this read is up to date: there may be no primary just now, or no majority. Send it again.", "1"},
	{errNotForwarded, atOnce, unavailable, CodeInternalError,
		"Unable to establish channel to forward to primary.", ""},
	{errManySlow, atOnce, unavailable, CodeInternalError,
		"Too many slow requests wait for the primary. This one was not forwarded: send it again.", "1"},
	{refusal.ErrTooLargeToForward, atOnce, http.StatusRequestEntityTooLarge,
		CodeRequestBodyTooLarge, "%v: send it to the primary", ""},
}

// because is a cause with the facts that its answer names.
type because struct {
	error
	facts []any
}

func (b because) Unwrap() error { return b.error }

// endingOf finds the row of an error, nil if it has none.
func endingOf(err error) *ending {
	for i := range endings {
		if errors.Is(err, endings[i].cause) {
			return &endings[i]
		}
	}
	return nil
}

// patienceWith says what to do about an error before it is answered.
func patienceWith(err error) patience {
	if _, own := asError(err); own {
		return atOnce
	}
	if e := endingOf(err); e != nil {
		return e.first
	}
	return atOnce
}

// answerTo returns the answer to an error: an *Error as it is, a cause as its row says, and
// anything else as a 500 with its text.
func answerTo(err error) *Error {
	if e, ok := asError(err); ok {
		return e
	}
	row := endingOf(err)
	if row == nil {
		return Errorf(http.StatusInternalServerError, CodeInternalError, "%s", err.Error())
	}
	e := Errorf(row.status, row.code, "%s", row.message(err))
	if row.retry != "" {
		e.Header = append(e.Header, field("retry-after", row.retry))
	}
	return e
}

func (e *ending) message(err error) string {
	if !strings.Contains(e.text, "%v") {
		return e.text
	}
	facts := []any{err}
	if b := (because{}); errors.As(err, &b) {
		facts = b.facts
	}
	return fmt.Sprintf(e.text, facts...)
}
