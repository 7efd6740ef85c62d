package approve

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"syscall"

	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/tools/follow/guard"
	"concordat/node/tools/follow/memdir"
)

// The two classes of errors. The member's guard.Guard adds errors of its own, such as
// guard.ErrTurnedBack for a ledger that was rolled back.
var (
	// ErrRefused means that a service or a share has failed a check.
	ErrRefused = errors.New("a check has failed")
	// ErrNotReady means that a later attempt may succeed.
	ErrNotReady = errors.New("the service is not ready")
)

// Each of these is an ErrRefused.
var (
	// ErrNoService means that a node shows no certificate of a service.
	ErrNoService = mark(ErrRefused, errors.New("no service"))
	// ErrNoKnownCode means that the member has nothing by which to judge a successor's code.
	ErrNoKnownCode = mark(ErrRefused, errors.New("no known code"))
	// ErrUnknownCode means that a node with the secrets does not prove that it runs known code.
	ErrUnknownCode = mark(ErrRefused, errors.New("unknown code"))
	// ErrUnknownPrevious means that a successor continues no service that the member trusts.
	ErrUnknownPrevious = mark(ErrRefused, errors.New("unknown previous service"))
	// ErrForgedProposal means that a node shows a text that the proposer has not signed.
	ErrForgedProposal = mark(ErrRefused, errors.New("forged proposal"))
	// ErrWrongShare means that a share is missing, cannot be decrypted, or does not fit.
	ErrWrongShare = mark(ErrRefused, errors.New("wrong share"))
)

// Other errors that end an approval.
var (
	// ErrNothingToApprove is an ErrNotReady for a service that is in no recovery. Run does not wait
	// for one.
	ErrNothingToApprove = mark(ErrNotReady, errors.New("there is nothing to approve"))
	// ErrOtherSuccessor means that a node shows another service than the one that was agreed to.
	ErrOtherSuccessor = errors.New("another successor")
	// ErrDeclined means that the person did not agree.
	ErrDeclined = errors.New("nothing was signed")
	// ErrShareNeeded means that the service needs a share, and Options.OpenShare is nil.
	ErrShareNeeded = errors.New("members have voted, and the service needs your share: name --recovery-key or --share")
)

// markedError has the text of an error, and also matches its kind.
type markedError struct {
	error
	kind error
}

func (e *markedError) Unwrap() []error { return []error{e.kind, e.error} }

func mark(kind, err error) error { return &markedError{err, kind} }

func errorf(kind error, format string, args ...any) error {
	return mark(kind, fmt.Errorf(format, args...))
}

// waitError says for what the service waits.
type waitError string

func (w waitError) Error() string { return string(w) }

func waitingf(format string, args ...any) error { return waitError(fmt.Sprintf(format, args...)) }

// isPassing reports whether a later step may go better. Nodes of a recovery come and go.
func isPassing(err error) bool {
	is := func(kinds ...error) bool {
		return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
	}
	s, isAnswer := errors.AsType[*client.ServiceError](err)
	isClosed := is(syscall.ECONNREFUSED, client.ErrInvalid) ||
		isAnswer && s.Code == "FrontendNotOpen"
	switch {
	case is(ErrRefused, ErrNothingToApprove, guard.ErrTurnedBack, guard.ErrUnsafe):
		return false
	case is(ErrNotReady, witness.ErrUnproven, guard.ErrNotYet, memdir.ErrSilent),
		isClosed && !is(client.ErrUnknown):
		return true
	case isAnswer:
		return s.Status >= http.StatusInternalServerError || isOvertaken(s)
	}
	return errors.As(err, new(waitError)) || errors.As(err, new(*url.Error)) ||
		is(client.ErrNoLeader)
}

// isOvertaken reports whether a request was refused because another one came first.
func isOvertaken(s *client.ServiceError) bool {
	switch s.Code {
	case "ProposalNotOpen", "VoteAlreadyExists", "ProposalReplay", "NodeAlreadyRecovering",
		"ServiceNotWaitingForRecoveryShares",
		"ProposalNotFound": // a later proposal removes an accepted one
		return true
	}
	return false
}
