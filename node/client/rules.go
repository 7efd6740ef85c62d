// rules.go is the table of docs/spec/clients.md. It does no I/O.

package client

import (
	"cmp"
	"errors"
	"net/http"
	"strconv"
)

const (
	waitHeader    = "X-Concordat-Wait"
	readHeader    = "X-Concordat-Read"
	receiptHeader = "X-Concordat-Receipt"
	// readOnlyHeader keeps a GET from writing, which its retries would do again.
	readOnlyHeader    = "X-Concordat-Readonly"
	firstStatusHeader = "X-Concordat-First-Status"
	receiptAtHeader   = "X-Concordat-Receipt-At"
	// limitHeader keeps the head of an answer within what proxies take by default.
	limitHeader, headLimit = "X-Concordat-Header-Limit", "4096"
	// fallbackHeader accepts a receipt from an endpoint that is not provable.
	fallbackHeader = "X-Concordat-Fallback"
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
	writes         bool
	proof          bool
	stale          bool   // a read need not be linearizable
	key            string // "" for a read, and once it is dropped
	ownKey         bool   // the program chose it
	offeredKey     string // is sent also after key was dropped
	inDoubt        bool   // an attempt may have written
	persists       bool   // a read of an iterator also retries the refusals that pass
	fetchesReceipt bool   // a read waits for a node that lacks the transaction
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
	if s.writes || s.proof {
		h.Set(limitHeader, headLimit)
	}
	if h.Del(fallbackHeader); s.writes && s.proof {
		h.Set(fallbackHeader, "receipt")
	}
	delete(h, keyHeader)
	if key := cmp.Or(s.key, s.offeredKey); key != "" {
		h[keyHeader] = []string{key}
	}
	switch {
	case s.key != "":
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
	wrote := a.Header.Get(WroteHeader)
	notExecuted := a.Header.Get(executedHeader) == "no" && !namesTx
	// The errors of the inference protocol have no code, so each refusal is tried in turn.
	refuses := func(code string) bool {
		return notExecuted && (is(http.StatusBadRequest, code) || is(http.StatusBadRequest, ""))
	}
	switch {
	case !s.writes && a.Status == http.StatusAccepted && a.Header.Get("Retry-After") != "":
		return stepPoll
	case !failed:
		return stepSucceed
	case is(http.StatusConflict, "ResponseNotStored") && namesTx && wrote != "no":
		if first := firstStatus(a); first == 0 || first/100 == 2 {
			return stepSucceed
		}
		s.inDoubt = false
		return stepRefuse
	case s.persists && isPassingStatus(a.Status), s.fetchesReceipt && lacksReceipt(e):
		return stepRetry
	case wrote != "":
		s.inDoubt = s.inDoubt && wrote != "yes" // no other attempt can write under a used key
		return stepRefuse
	case notExecuted && isRedirect(a):
		return stepRedirect
	case refuses("NotProvable") && s.writes && s.proof:
		s.proof = false
		return stepResend
	case refuses("NotIdempotent") && s.key != "":
		if s.needsKey() {
			return stepGiveUp
		}
		s.key = ""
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

// firstStatus returns the status of the answer that a repeat has lost, 0 if that is not known.
func firstStatus(a *Answer) int {
	status, _ := strconv.Atoi(a.Header.Get(firstStatusHeader))
	return status
}

// isPassingStatus reports whether a read that was refused with a status may succeed later.
func isPassingStatus(status int) bool {
	return status >= http.StatusInternalServerError || status == http.StatusRequestTimeout ||
		status == http.StatusTooManyRequests
}

// lacksReceipt reports whether a node may later have the receipt of a transaction that is known to
// be committed. It may lag, and it calls the transaction invalid until a recovered service is open.
func lacksReceipt(e *ServiceError) bool {
	return e.Code == "TransactionPendingOrUnknown" || e.Code == "TransactionInvalid"
}

func isRedirect(a *Answer) bool {
	return a.Status == http.StatusTemporaryRedirect || a.Status == http.StatusPermanentRedirect
}

// isFromHandler reports whether an error is certainly the application's, and not a node's.
func isFromHandler(a *Answer) bool {
	return a.Header.Get(WroteHeader) != "" || a.Header.Get("X-Concordat-Error-Id") != "" ||
		a.Header.Get("X-Concordat-Unproven") != "" || a.Header.Get(receiptHeader) != ""
}
