package governance

import (
	"errors"
	"fmt"
)

// Code is a class of refusals, with the names of CCF's error catalogue.
type Code string

// Refusals. Internal marks a fault in the members' own scripts, or a state that should not exist.
// All others are the caller's mistake.
const (
	Internal                  Code = "InternalError"
	InvalidInput              Code = "InvalidInput"
	InvalidResourceName       Code = "InvalidResourceName"
	InvalidAuthenticationInfo Code = "InvalidAuthenticationInfo"
	AuthorizationFailed       Code = "AuthorizationFailed"
	ResourceNotFound          Code = "ResourceNotFound"
	ProposalNotFound          Code = "ProposalNotFound"
	ProposalNotOpen           Code = "ProposalNotOpen"
	ProposalFailedToValidate  Code = "ProposalFailedToValidate"
	ProposalReplay            Code = "ProposalReplay"
	ProposalCreatedTooLongAgo Code = "ProposalCreatedTooLongAgo"
	InvalidCreatedAt          Code = "InvalidCreatedAt"
	StateDigestMismatch       Code = "StateDigestMismatch"
	VoteAlreadyExists         Code = "VoteAlreadyExists"
	VoteNotFound              Code = "VoteNotFound"
	NotWaitingForShares       Code = "ServiceNotWaitingForRecoveryShares"
	AlreadyRecovering         Code = "NodeAlreadyRecovering"
	TooManyOpen               Code = "TooManyOpenProposals" // CCF has no such limit
	NodeNotFound              Code = "NodeNotFound"         // CCF has an InternalError
	FeatureNotSupported       Code = "FeatureNotSupported"  // CCF has no list of features
)

// ErrSecretsUnavailable is wrapped by errors of Node.Recover that are not the fault of the shares.
// The submitted shares stay, so that any member can try again.
var ErrSecretsUnavailable = errors.New("the secrets of the past cannot be read now")

// Error is a refused request. Its transaction must be dropped, unless KeepWrites is set: then the
// writes so far count, although the response is an error.
type Error struct {
	Code       Code
	Message    string
	KeepWrites bool
}

func (e *Error) Error() string { return e.Message }

func newRefusal(code Code, format string, args ...any) error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// formatMemberID returns a member's id as messages show it.
func formatMemberID(id string) string { return "m[" + id + "]" }

// actionError is an error that members read through the exception of an action. Its wording is
// CCF's, because tools and tests compare it.
type actionError string

func (s actionError) Error() string { return string(s) }

func actionErrorf(format string, args ...any) error {
	return actionError(fmt.Sprintf(format, args...))
}
