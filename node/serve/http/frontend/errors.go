package frontend

import (
	"errors"
	"fmt"
	"net/http"

	"concordat/node/serve/http/server"
)

// Error is a response that is not a success, with CCF's OData body. Handlers return it. Any other
// error they return becomes a 500 InternalError with the error's text.
type Error struct {
	Status  int
	Code    string
	Message string
	Details []any
	Header  []server.Field // beside content-type
	Close   bool

	ofNode bool // see Unavailable
	// tellsOutcome: a client that cannot read the code takes a write that ran for a refusal.
	tellsOutcome bool
}

func (e *Error) Error() string { return fmt.Sprintf("%d %s: %s", e.Status, e.Code, e.Message) }

func asError(err error) (*Error, bool) {
	var e *Error
	ok := errors.As(err, &e)
	return e, ok
}

// Errorf makes an Error.
func Errorf(status int, code, format string, args ...any) *Error {
	msg := format
	if len(args) > 0 {
		msg = fmt.Sprintf(format, args...)
	}
	return &Error{Status: status, Code: code, Message: msg}
}

// Unavailable makes the 503 with which a service of the node fails inside a handler. Unlike an
// application's own 503 it is no refusal: another node, or a later attempt, may succeed.
func Unavailable(code, format string, args ...any) *Error {
	e := Errorf(http.StatusServiceUnavailable, code, format, args...)
	e.ofNode = true
	return e
}

// Detail is an entry of an error's details list.
type Detail struct {
	AuthPolicy string `json:"auth_policy,omitempty"`
	Code       string `json:"code"`
	Message    string `json:"message"`
	Trace      string `json:"trace,omitempty"`
}

// Codes of CCF's error catalogue; clients match on them.
const (
	CodeAuthorizationFailed               = "AuthorizationFailed"
	CodeInternalError                     = "InternalError"
	CodeInvalidAuthenticationInfo         = "InvalidAuthenticationInfo"
	CodeInvalidHeaderValue                = "InvalidHeaderValue"
	CodeInvalidInput                      = "InvalidInput"
	CodeInvalidQueryParameterValue        = "InvalidQueryParameterValue"
	CodeInvalidResourceName               = "InvalidResourceName"
	CodeMissingRequiredHeader             = "MissingRequiredHeader"
	CodeResourceNotFound                  = "ResourceNotFound"
	CodeUnsupportedHTTPVerb               = "UnsupportedHttpVerb"
	CodeUnsupportedContentType            = "UnsupportedContentType"
	CodeRequestBodyTooLarge               = "RequestBodyTooLarge"
	CodeRequestHeaderTooLarge             = "RequestHeaderTooLarge"
	CodePreconditionFailed                = "PreconditionFailed"
	CodeSessionCapExhausted               = "SessionCapExhausted"
	CodeFrontendNotOpen                   = "FrontendNotOpen"
	CodeNodeAlreadyRecovering             = "NodeAlreadyRecovering"
	CodeServiceNotWaitingForShares        = "ServiceNotWaitingForRecoveryShares"
	CodeProposalNotOpen                   = "ProposalNotOpen"
	CodeProposalFailedToValidate          = "ProposalFailedToValidate"
	CodeProposalReplay                    = "ProposalReplay"
	CodeProposalCreatedTooLongAgo         = "ProposalCreatedTooLongAgo"
	CodeInvalidCreatedAt                  = "InvalidCreatedAt"
	CodeStateDigestMismatch               = "StateDigestMismatch"
	CodeVoteAlreadyExists                 = "VoteAlreadyExists"
	CodeProposalNotFound                  = "ProposalNotFound"
	CodeVoteNotFound                      = "VoteNotFound"
	CodeTransactionPendingOrUnknown       = "TransactionPendingOrUnknown"
	CodeTransactionInvalid                = "TransactionInvalid"
	CodeTransactionCommitAttemptsExceeded = "TransactionCommitAttemptsExceedLimit"
	CodeTransactionReplicationFailed      = "TransactionReplicationFailed"
	CodeTooManyPendingTransactions        = "TooManyPendingTransactions"
	CodePrimaryNotFound                   = "PrimaryNotFound"
	CodeBackupNotFound                    = "BackupNotFound"
	CodeRequestAlreadyForwarded           = "RequestAlreadyForwarded"
	CodeSessionConsistencyLost            = "SessionConsistencyLost"
	CodeNodeCannotHandleRequest           = "NodeCannotHandleRequest"
	CodeNodeNotRetiredCommitted           = "NodeNotRetiredCommitted"
	CodeTransactionTooLarge               = "TransactionTooLarge"
	CodeUnsupportedAPIVersionValue        = "UnsupportedApiVersionValue"
	CodeInvalidQuote                      = "InvalidQuote"
	CodeInvalidNodeState                  = "InvalidNodeState"
	CodeNodeAlreadyExists                 = "NodeAlreadyExists"
	CodeStartupSeqnoIsOld                 = "StartupSeqnoIsOld"
	CodeCSRPublicKeyInvalid               = "CSRPublicKeyInvalid"

	// The remaining codes are Concordat's own.

	// CodeCommitTimeout means that x-concordat-wait ran out before the transaction committed.
	CodeCommitTimeout = "CommitTimeout"
	// CodeReadNotConfirmed means that no majority confirmed in time that a linearizable read is up
	// to date.
	CodeReadNotConfirmed = "ReadNotConfirmed"
	// CodeReconfigurationInProgress means that nodes are being changed and the request, which
	// changes them too, must come later.
	CodeReconfigurationInProgress = "ReconfigurationInProgress"
	// CodeInsufficientStorage means that the disks of a majority of the nodes are nearly full.
	CodeInsufficientStorage = "InsufficientStorage"
	// CodeInsufficientMemory means that the request waited in vain for memory.
	CodeInsufficientMemory = "InsufficientMemory"
	// CodeReconfigurationRefused means that a change of the nodes would leave the service without a
	// majority that works.
	CodeReconfigurationRefused = "ReconfigurationRefused"
	// CodeTooManyLedgerChunks means that a ledger chunk was ended on request a moment ago.
	CodeTooManyLedgerChunks = "TooManyLedgerChunks"
	// CodeArchiveUnavailable means that old entries cannot be read from ledger.archive_url now.
	CodeArchiveUnavailable = "ArchiveUnavailable"
	// CodeHistoryUnavailable means that the answer depends on entries that this node cannot read.
	CodeHistoryUnavailable = "HistoryUnavailable"
	// CodeNotIdempotent means that a repeat of the request would run again.
	CodeNotIdempotent = "NotIdempotent"
	// CodeIdempotencyKeyReused means that the caller has sent another request with this key.
	CodeIdempotencyKeyReused = "IdempotencyKeyReused"
	// CodeTooManyIdempotencyKeys means that the service could not remember one more key of this
	// caller for 24 hours.
	CodeTooManyIdempotencyKeys = "TooManyIdempotencyKeys"
	// CodeResponseNotStored means that a repeated request was executed, and its response is gone.
	CodeResponseNotStored = "ResponseNotStored"
	// CodeOutcomeUnknown means that a key is older than what the service remembers: an earlier
	// attempt may have written.
	CodeOutcomeUnknown = "OutcomeUnknown"
)
