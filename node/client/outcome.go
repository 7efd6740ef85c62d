package client

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"concordat/ledger/answer"
	"concordat/ledger/proof"
	"concordat/ledger/receipt"
)

// The outcomes of a call that did not commit. Test for them with errors.Is.
var (
	// ErrRefused means that the service said no.
	ErrRefused = errors.New("the request was refused")
	// ErrNotRun means that no node ran the request, and none will.
	ErrNotRun = errors.New("the request did not run")
	// ErrUnknown means that the request may have written, or may still.
	ErrUnknown = errors.New("the outcome of the request is unknown")
)

// CallError is the error of Submit and Read.
type CallError struct {
	// Outcome is ErrRefused, ErrNotRun or ErrUnknown.
	Outcome error
	// Cause has a *ServiceError if the last attempt got an answer.
	Cause error
	// Result is the last answer, or nil. That of a refusal may have a proof.
	Result *Result
	// Key is the idempotency key, for WithKey. It is "" if the request went without one.
	Key string
	// IsKeyUnconfirmed is set under FailFast if no node has shown that it knows keys. The service
	// may be CCF then, where a repeat under Key writes again.
	IsKeyUnconfirmed bool
	// Body is what was sent. A repeat needs the same bytes, and a new signature would differ.
	Body []byte
}

func (e *CallError) Error() string { return fmt.Sprintf("%v: %v", e.Outcome, e.Cause) }

// Unwrap returns the outcome and the cause.
func (e *CallError) Unwrap() []error { return []error{e.Outcome, e.Cause} }

// checkError is the error of BeforeEachAttempt's check. That may have made a call of its own, whose
// outcome must not pass for that of the call which the check has ended.
type checkError struct{ error }

// Is matches what the check's error does, apart from outcomes.
func (e checkError) Is(target error) bool {
	isOutcome := slices.Contains([]error{ErrRefused, ErrNotRun, ErrUnknown}, target)
	return !isOutcome && errors.Is(e.error, target)
}

// Result is an answer with its proof.
type Result struct {
	Answer
	// Proof is the file for Verify and `concordat receipt verify`. It is a bare receipt if the
	// endpoint is not provable. It is nil if such an endpoint wrote nothing, and if the answer came
	// without a receipt, or with one that does not fit it.
	Proof []byte
}

// JSON decodes the body into v.
func (r *Result) JSON(v any) error { return json.Unmarshal(r.Body, v) }

// Wrote reports whether writes of the handler were committed. CCF's nodes do not tell, nor
// does any node in errors of its own.
func (r *Result) Wrote() (wrote, known bool) {
	said := r.Header.Get(WroteHeader)
	return said == "yes", said != ""
}

// FirstStatus returns the status of the first answer, if a repeat got 409 ResponseNotStored in its
// place. It is 0 otherwise, and if a node of 0.4.0 or earlier stored the first answer.
func (r *Result) FirstStatus() int { return firstStatus(&r.Answer) }

// addProof gives the result of a call its proof, if it has one.
func (c *call) addProof(ctx context.Context) {
	r := c.result
	if wrote, known := r.Wrote(); known && !wrote && r.Header.Get(answer.Header) == "" {
		return // the receipt would be that of another request
	}
	text, err := c.receiptOfResult(ctx)
	if err == nil && len(text) > 0 {
		r.Proof, err = assembleProof(c.body, &r.Answer, text)
	}
	if err != nil {
		c.client.failures.report(fmt.Errorf("%s %s: its result has no proof: %w", c.method, c.path, err))
	}
}

// receiptOfResult fetches a receipt that did not fit the answer's head. It returns nil for none.
func (c *call) receiptOfResult(ctx context.Context) ([]byte, error) {
	if c.result.Header.Get(receiptAtHeader) == "" || c.fetchesReceipt {
		return base64.RawURLEncoding.DecodeString(c.result.Header.Get(receiptHeader))
	}
	fetch := c.client.newCall(http.MethodGet, "/node/receipt?transaction_id="+c.result.TxID().String())
	fetch.stale, fetch.skipsQueue, fetch.fetchesReceipt = true, true, true
	r, err := fetch.run(ctx, []CallOption{limitRetries})
	if err != nil {
		return nil, err
	}
	return r.Body, nil
}

// assembleProof returns the file for Verify, after all its checks that need no signature. It does
// not use the trusted certificate: behind a proxy that may be another one than the service's, and
// claims cannot be fetched again.
func assembleProof(request []byte, a *Answer, receiptText []byte) ([]byte, error) {
	r, err := receipt.ParseEither(receiptText)
	if err != nil {
		return nil, err
	}
	if r.Components == nil {
		return nil, errors.New("the receipt names no transaction")
	}
	if id, err := r.Components.TxID(); err != nil || id != a.TxID() {
		return nil, errors.New("the receipt is that of another transaction")
	}
	text := a.Header.Get(answer.Header)
	if text == "" {
		return receiptText, nil
	}
	claimsText, _ := base64.RawURLEncoding.DecodeString(text) // Validate refuses damaged ones
	p := proof.New(claimsText, request, a.Body, receiptText)
	claims, err := p.Validate()
	if err != nil {
		return nil, err
	}
	if claims.Event == nil && claims.Status != a.Status {
		return nil, fmt.Errorf("its claims have the status %d", claims.Status)
	}
	return p.Marshal(), nil
}
