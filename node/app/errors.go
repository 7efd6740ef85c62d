package app

import (
	"errors"
	"fmt"
	"log/slog"

	"concordat/node/serve/http/frontend"
)

// Error is an answer that is not a success, in the shape of all the service's errors:
// {"error":{"code","message"}}. Header has further headers to send.
type Error = frontend.Error

// Codes for applications; clients match on them.
const (
	CodeInvalidInput          = frontend.CodeInvalidInput
	CodeInvalidQueryParameter = frontend.CodeInvalidQueryParameterValue
	CodeInvalidHeaderValue    = frontend.CodeInvalidHeaderValue
	CodeResourceNotFound      = frontend.CodeResourceNotFound
	CodeAuthorizationFailed   = frontend.CodeAuthorizationFailed
	CodePreconditionFailed    = frontend.CodePreconditionFailed
	CodeInternalError         = frontend.CodeInternalError
)

// Errorf makes an Error.
func Errorf(status int, code, format string, args ...any) *Error {
	return frontend.Errorf(status, code, format, args...)
}

// Unavailable makes a 503 that means "ask again". Any other error of a handler is a refusal, which
// the client libraries do not retry.
func Unavailable(code, format string, args ...any) *Error {
	return frontend.Unavailable(code, format, args...)
}

// ErrAnswered means that a typed handler has answered itself, with Ctx.Respond, Ctx.Text or
// Ctx.JSON. Its output is then ignored.
var ErrAnswered = errors.New("the handler has answered itself")

func errf(format string, args ...any) error { return fmt.Errorf(format, args...) }

// callRecovering runs a function of the application outside of a request. It logs a panic, and the
// node goes on.
func callRecovering(log *slog.Logger, endpointName string, f func()) {
	defer logPanic(log, "a commit callback panicked", "endpoint", endpointName)
	f()
}

// logPanic ends a panic, if it is deferred, and logs it with a message and one attribute. The
// value stays out, since it may hold private data.
func logPanic(log *slog.Logger, message, key, value string) {
	if p := recover(); p != nil {
		log.Error(message, key, value, "class", fmt.Sprintf("%T", p), "stack", frontend.Stack())
	}
}
