package client

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"

	"concordat/ledger/answer"
	"concordat/ledger/proof"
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
	// Body is what was sent. A repeat needs the same bytes, and a new signature would differ.
	Body []byte
}

func (e *CallError) Error() string { return fmt.Sprintf("%v: %v", e.Outcome, e.Cause) }

// Unwrap returns the outcome and the cause.
func (e *CallError) Unwrap() []error { return []error{e.Outcome, e.Cause} }

// Result is an answer with its proof.
type Result struct {
	Answer
	// Proof is the file for Verify and `concordat receipt verify`. It is a bare receipt if the
	// endpoint is not provable, and nil if the answer came without a receipt.
	Proof []byte
}

// JSON decodes the body into v.
func (r *Result) JSON(v any) error { return json.Unmarshal(r.Body, v) }

func newResult(request []byte, a *Answer) *Result {
	r := &Result{Answer: *a}
	receipt, err := base64.RawURLEncoding.DecodeString(a.Header.Get(receiptHeader))
	if err != nil || len(receipt) == 0 {
		return r
	}
	r.Proof = receipt
	if text := a.Header.Get(answer.Header); text != "" {
		claims, _ := base64.RawURLEncoding.DecodeString(text) // Verify refuses damaged ones
		r.Proof = proof.New(claims, request, a.Body, receipt).Marshal()
	}
	return r
}
