// response.go tells a program the outcome of its request. It does no I/O but the final write.

package proxy

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"

	"concordat/node/client"
)

// Headers that the proxy adds to responses.
const (
	outcomeHeader  = "X-Concordat-Outcome"
	verifiedHeader = "X-Concordat-Verified"
)

// outcome is one of those in docs/spec/clients.md.
type outcome int

const (
	outcomeCommitted outcome = iota
	outcomeRefused
	outcomeNotRun
	outcomeUnknown
)

var outcomeNames = [...]string{"committed", "refused", "not-run", "unknown"}

const (
	// statusUnknown is that of an unknown outcome. Generic clients, gateways and service meshes
	// retry 408, 409, 425, 429 and 5xx by themselves, and a retry without the key may write twice.
	statusUnknown = http.StatusFailedDependency
	// statusNotStored is that of a committed write whose response is lost. The node says 409, which
	// a program would take for a refusal.
	statusNotStored = http.StatusAlreadyReported
)

// Codes of the proxy's own errors.
const (
	codeBadRequest      = "InvalidInput"
	codeWebPage         = "RequestFromWebPage"
	codeOtherUser       = "UserNotAdmitted"
	codeTooLarge        = "RequestTooLarge"
	codeTooManyRequests = "TooManyOpenRequests"
	codeUnavailable     = "ServiceUnavailable"
	codeNotPinned       = "NotPinned"
	codeUnknown         = "OutcomeUnknown"
	codeProofInvalid    = "ProofInvalid"
	codeProofNotStored  = "ProofNotStored"
)

// consumedHeaders are those of a node's response that only the client has a use for, or that only
// the proxy may set.
var consumedHeaders = []string{
	"X-Concordat-Padding", "X-Concordat-Proof", "X-Concordat-Receipt", "X-Concordat-Receipt-At",
	"X-Concordat-Reply-To", verifiedHeader,
}

// response is what a program gets.
type response struct {
	outcome outcome
	status  int
	header  http.Header
	body    []byte
}

func (r *response) write(w http.ResponseWriter) {
	h := w.Header()
	h["Content-Type"] = nil // or net/http would guess one
	maps.Copy(h, r.header)
	h.Set(outcomeHeader, outcomeNames[r.outcome])
	h.Set("Content-Length", strconv.Itoa(len(r.body)))
	w.WriteHeader(r.status)
	_, _ = w.Write(r.body) // the program has gone, or the status has no body
}

// fromService passes an answer on.
func fromService(o outcome, r *client.Result, verified proofKind) *response {
	passed := &response{o, r.Status, withoutConnectionHeaders(r.Header), r.Body}
	for _, name := range consumedHeaders {
		delete(passed.header, name)
	}
	if verified != provenByNothing {
		passed.header.Set(verifiedHeader, string(verified))
	}
	if o == outcomeCommitted && r.Status == http.StatusConflict {
		passed.status = statusNotStored
	}
	return passed
}

// ownError makes a response in the form of a node's errors. key is "" for none.
func ownError(o outcome, status int, code, message, key string) *response {
	type failure struct {
		Code    string `json:"code"`
		Message string `json:"message"`
		Key     string `json:"idempotency_key,omitempty"`
	}
	body, _ := json.Marshal(map[string]failure{"error": {code, message, key}}) // it has only texts
	header := http.Header{"Content-Type": {"application/json"}}
	if key != "" {
		header.Set(keyHeader, key)
	}
	if status == http.StatusServiceUnavailable {
		header.Set("Retry-After", "1")
	}
	return &response{o, status, header, append(body, '\n')}
}

func notRun(status int, code, format string, args ...any) *response {
	return ownError(outcomeNotRun, status, code, fmt.Sprintf(format, args...), "")
}

// unavailable is for a request that no node has taken.
func unavailable(cause error) *response {
	code := codeUnavailable
	if isMismatch(cause) {
		code = codeNotPinned
	}
	return notRun(http.StatusServiceUnavailable, code, "The request did not run: %v", cause)
}

// unknown is for a write that may have run. key is "" if its endpoint does not honour keys.
func unknown(code, why, key string) *response {
	advice := "Repeat it only with the Idempotency-Key of this response."
	if key == "" {
		advice = "Its endpoint does not honour idempotency keys, so read whether it has taken effect before you repeat it."
	}
	return ownError(outcomeUnknown, statusUnknown, code, why+". "+advice, key)
}

// withoutAnswer is for a call that was neither committed nor refused.
func withoutAnswer(failed *client.CallError) *response {
	if errors.Is(failed.Outcome, client.ErrUnknown) {
		return unknown(codeUnknown, fmt.Sprint("The request may have written: ", failed.Cause),
			failed.Key)
	}
	if e, ok := errors.AsType[*client.ServiceError](failed.Cause); ok && e.Code == "NotIdempotent" {
		return notRun(http.StatusBadRequest, e.Code,
			"This endpoint does not honour an Idempotency-Key, so a repeat would write again: make the endpoint idempotent, or leave the header out.")
	}
	return unavailable(failed.Cause)
}

// isRefusedAsLinearizable reports whether a node has refused the header that the proxy adds to a
// read. Its advice is to leave that out, which the program cannot do.
func isRefusedAsLinearizable(r *client.Result) bool {
	e, failed := errors.AsType[*client.ServiceError](r.Err())
	return failed && e.Code == "InvalidHeaderValue" && r.Header.Get("X-Concordat-Executed") == "no" &&
		strings.HasPrefix(e.Message, "x-concordat-read:")
}

// withoutProof holds an answer back whose proof has a fault.
func withoutProof(q *request, r *client.Result, fault *proofFault) *response {
	if !isWrite(q.method) {
		return notRun(http.StatusBadGateway, fault.code, "The response is held back: %v", fault.cause)
	}
	key := q.key
	if r.Header.Get("X-Concordat-Idempotency") == "ignored" {
		key = ""
	}
	return unknown(fault.code,
		fmt.Sprintf("A node names transaction %s for the request, but %v", r.TxID(), fault.cause), key)
}
