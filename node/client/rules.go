// rules.go is the table of docs/spec/clients.md. It does no I/O.

package client

import (
	"errors"
	"net/http"
	"strings"
)

const (
	waitHeader    = "X-Concordat-Wait"
	readHeader    = "X-Concordat-Read"
	receiptHeader = "X-Concordat-Receipt"
	// readOnlyHeader keeps a GET from writing, which its retries would do again.
	readOnlyHeader = "X-Concordat-Readonly"
	// keyHeader is not in its canonical form, which would let net/http resend the request unseen.
	keyHeader = "idempotency-key"
)

// step is what follows an attempt.
type step int

const (
	stepRetry    step = iota // at the next node, after a pause
	stepPoll                 // at the same node, after a pause
	stepResend               // at once, with lower demands
	stepRedirect             // at once, at the answer's location
	stepSucceed
	stepRefuse
	stepGiveUp
)

// callState is what a call demands, and what it knows of its attempts.
type callState struct {
	writes  bool
	proof   bool
	stale   bool   // a read need not be linearizable
	key     string // "" for a read, and once it is dropped
	ownKey  bool   // the program chose it
	inDoubt bool   // an attempt may have written
}

// setHeaders states the demands of the next attempt.
func (s *callState) setHeaders(h http.Header) {
	wait := "committed+receipt"
	if s.proof {
		wait = "committed+proof"
	}
	if !s.writes {
		h.Set(readOnlyHeader, "true")
	}
	delete(h, keyHeader)
	switch {
	case s.key != "":
		h[keyHeader] = []string{s.key}
		h.Set(waitHeader, wait+";idempotent")
	case s.writes || s.proof:
		h.Set(waitHeader, wait)
	case !s.stale:
		h.Set(readHeader, "linearizable")
	}
}

// afterFailure follows an attempt that does not tell what became of the request.
func (s *callState) afterFailure(sent bool) step {
	if !sent || !s.writes {
		return stepRetry
	}
	s.inDoubt = true
	if s.key == "" {
		return stepGiveUp
	}
	return stepRetry
}

func (s *callState) afterAnswer(a *Answer) step {
	e, failed := errors.AsType[*ServiceError](a.Err())
	is := func(status int, code string) bool { return e.Status == status && e.Code == code }
	namesTx := a.Header.Get(TxIDHeader) != ""
	notExecuted := a.Header.Get(executedHeader) == "no" && !namesTx
	switch {
	case !s.writes && a.Status == http.StatusAccepted && a.Header.Get("Retry-After") != "":
		return stepPoll
	case !failed, is(http.StatusConflict, "ResponseNotStored") && namesTx:
		return stepSucceed
	case notExecuted && isRedirect(a):
		return stepRedirect
	case is(http.StatusBadRequest, "NotProvable") && notExecuted && s.writes && s.proof:
		s.proof = false
		return stepResend
	case is(http.StatusBadRequest, "NotIdempotent") && notExecuted && s.key != "":
		if s.needsKey() {
			return stepGiveUp
		}
		s.key = ""
		return stepResend
	case is(http.StatusBadRequest, "InvalidHeaderValue") && !namesTx && s.key != "" &&
		strings.Contains(e.Message, "x-concordat-"): // an older node
		if s.needsKey() {
			return stepRetry
		}
		s.key, s.proof = "", false
		return stepResend
	case is(http.StatusNotFound, "FrontendNotOpen"), a.Status >= 500 && notExecuted:
		return stepRetry
	case is(http.StatusConflict, "OutcomeUnknown") && s.writes:
		s.inDoubt = true
		return stepGiveUp
	case a.Status >= 500 && !isFromHandler(a):
		return s.afterFailure(true)
	}
	return stepRefuse
}

// needsKey reports whether an earlier attempt, or an earlier call, may have written under the key.
func (s *callState) needsKey() bool { return s.inDoubt || s.ownKey }

// outcome returns that of a call which ends with this step, without success.
func (s *callState) outcome(last step) error {
	switch {
	case s.inDoubt:
		return ErrUnknown
	case last == stepRefuse:
		return ErrRefused
	}
	return ErrNotRun
}

func isRedirect(a *Answer) bool {
	return a.Status == http.StatusTemporaryRedirect || a.Status == http.StatusPermanentRedirect
}

// isFromHandler reports whether an error is certainly the application's, and not a node's.
func isFromHandler(a *Answer) bool {
	return a.Header.Get("X-Concordat-Error-Id") != "" ||
		a.Header.Get("X-Concordat-Unproven") != "" || a.Header.Get(receiptHeader) != ""
}
