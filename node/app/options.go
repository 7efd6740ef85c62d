package app

import (
	"time"

	"concordat/node/serve/http/frontend"
)

// Option is a setting of an endpoint.
type Option func(*endpoint)

// ReadWrite lets the endpoint write. This is the default.
func ReadWrite() Option { return func(e *endpoint) { e.mode = frontend.ReadWrite } }

// ReadOnly makes every write of the handler fail.
func ReadOnly() Option { return func(e *endpoint) { e.mode = frontend.ReadOnly } }

// Historical runs the endpoint on the writes of one committed transaction, which the request names
// in the header x-ms-ccf-transaction-id (Ctx.Past). Until that is fetched the answer is a 202 with
// retry-after, and the handler does not run.
func Historical() Option { return func(e *endpoint) { e.mode = frontend.Historical } }

// Auth lists the policies of an endpoint: the first that accepts the request names the caller.
// Every endpoint must have this option; Auth(NoAuth) admits everybody.
func Auth(policies ...Policy) Option {
	return func(e *endpoint) { e.policies = append(e.policies, policies...) }
}

// SignedTarget makes UserCOSESign1 refuse a message whose signature does not cover method and
// target. Otherwise anybody with such a message could send it to any endpoint with that policy.
// This is the default, except after App.LikeCCF.
func SignedTarget() Option { return func(e *endpoint) { e.signedTarget = true } }

// Audience makes JWT refuse a token unless its claim aud has one of the names. An endpoint that
// admits tokens needs this option or AnyAudience.
func Audience(names ...string) Option {
	return func(e *endpoint) { e.audience, e.namesAudience = append([]string{}, names...), true }
}

// AnyAudience leaves it to the handler to check for whom a token was made.
func AnyAudience() Option { return func(e *endpoint) { e.audience, e.namesAudience = nil, true } }

// Forward says what a backup does with a request on an interface that does not redirect. By default
// it forwards requests that may write to the primary. Readers run locally, unless an earlier
// request of their connection was forwarded.
func Forward(f Forwarding) Option {
	return func(e *endpoint) { e.forwarding = frontend.Forwarding(f) }
}

// Forwarding says what a backup does with a request.
type Forwarding frontend.Forwarding

// Forwarding modes.
const (
	ForwardSometimes = Forwarding(frontend.ForwardSometimes)
	ForwardAlways    = Forwarding(frontend.ForwardAlways)
	ForwardNever     = Forwarding(frontend.ForwardNever)
)

// Redirect says where an interface with redirections sends a request. By default requests that may
// write go to the primary, and readers are not redirected.
func Redirect(r Redirection) Option {
	return func(e *endpoint) { e.redirect = frontend.Redirect(r) }
}

// Redirection is a place where a request should run.
type Redirection frontend.Redirect

// Redirection strategies.
const (
	RedirectNone      = Redirection(frontend.RedirectNone)
	RedirectToPrimary = Redirection(frontend.RedirectToPrimary)
	RedirectToBackup  = Redirection(frontend.RedirectToBackup)
)

// Slow makes a backup that forwards a request wait this much longer than its interface says. It is
// for handlers that ask large models.
func Slow(d time.Duration) Option { return func(e *endpoint) { e.extraForwardTimeout = max(d, 0) } }

// Summary sets summary and description in the OpenAPI document.
func Summary(summary string, description ...string) Option {
	return func(e *endpoint) {
		e.doc.Summary = summary
		if len(description) > 0 {
			e.doc.Description = description[0]
		}
	}
}

// Query documents a query parameter that the handler reads itself. The schema is that of a value's
// Go type, like "" or uint64(0).
func Query(name string, required bool, like any) Option {
	return func(e *endpoint) {
		e.doc.Query = append(e.doc.Query, frontend.QueryDoc{
			Name: name, Required: required, Schema: valueSchema(like),
		})
	}
}

// Answer documents a further answer, such as a text or another status. Successful JSON answers and
// the node's own errors are documented already. The schema is that of a value's Go type, nil for
// any. An answer without a media type has no body.
func Answer(status int, mediaType, description string, like any) Option {
	return func(e *endpoint) {
		e.doc.Also = append(e.doc.Also, frontend.AnswerDoc{
			Status: status, Description: description, Media: mediaType, Schema: valueSchema(like),
		})
	}
}

// Hidden keeps the endpoint out of the OpenAPI document.
func Hidden() Option { return func(e *endpoint) { e.hidden = true } }

// MaxBody refuses longer bodies with a 413. The default is the interface's max_body_size.
func MaxBody(bytes int) Option { return func(e *endpoint) { e.maxBody = bytes } }

// AfterCommit holds the answer until the transaction is committed. The answer is a 503 when it was
// rolled back, and a 504 when it took more than ten seconds. The request header x-concordat-wait
// can ask for another time, and for a receipt. An answer that wrote nothing, of any status, is held
// until what it read is committed and current.
func AfterCommit() Option {
	return func(e *endpoint) { e.after = frontend.AfterCommit }
}

// ReceiptFormat is the encoding of a receipt.
type ReceiptFormat = frontend.ReceiptFormat

// Receipt formats.
const (
	ReceiptJSON = frontend.ReceiptJSON
	ReceiptCOSE = frontend.ReceiptCOSE
)

// AfterCommitWithReceipt does the same as AfterCommit, and adds the transaction's receipt to the
// answer. A JSON object gets it as the member "receipt" (the JSON receipt, or the COSE receipt in
// base64), any other answer in the header x-concordat-receipt.
func AfterCommitWithReceipt(f ReceiptFormat) Option {
	return func(e *endpoint) { e.after, e.receipt = frontend.AfterCommitReceipt, f }
}
