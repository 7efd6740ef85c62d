package frontend

import (
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/base/clock"
	"concordat/ledger/receipt"
	"concordat/ledger/refusal"
	"concordat/node/host/metrics"
	"concordat/node/serve/http/server"
)

// Responses that wait for commit. An endpoint may declare it (Endpoint.After). A client may ask for
// it with Concordat's own request header "x-concordat-wait: committed", or "committed+receipt" for
// the receipt in the response header x-concordat-receipt, as base64url without padding.
// ";timeout=5s" bounds the wait and ";format=cose" chooses the kind of receipt. When the time is
// over, the response is a 504 that names the transaction in header and body: it may still commit.
// Without the header, endpoints that declare nothing behave as in CCF, unless the service is
// closed: then their responses wait too, except with "x-concordat-wait: none". A response that
// wrote nothing waits for what it read (confirm.go).
const (
	headerWait    = "x-concordat-wait"
	headerReceipt = "x-concordat-receipt"
	memberReceipt = "receipt"

	waitForReceipt = "committed+receipt"

	defaultWaitTimeout = 10 * time.Second
	maxWaitTimeout     = 60 * time.Second // of either header
	// A large request waits longer by default, since after a timeout its client would send it again
	// while the first copy is on its way to the backups. The libraries wait 30 s for a response.
	bodyBytesPerSecond = 256 << 10
	maxBodyWait        = 15 * time.Second
)

// After says for what an endpoint's responses wait.
type After uint8

// Values of After.
const (
	AfterRun    After = iota // the run alone, as in CCF
	AfterCommit              // the commit of the transaction that they name
	// also its receipt: JSON objects carry it as member "receipt", other responses in
	// x-concordat-receipt
	AfterCommitReceipt
)

// ReceiptFormat is the encoding of a receipt.
type ReceiptFormat uint8

// Receipt formats.
const (
	ReceiptJSON ReceiptFormat = iota
	ReceiptCOSE
)

// String returns the format's name in headers and metadata.
func (f ReceiptFormat) String() string {
	if f == ReceiptCOSE {
		return "cose"
	}
	return "json"
}

// ReceiptEncoder makes the receipts of one transaction. A signature transaction has no COSE
// receipt: receipt.ErrNoCOSE.
type ReceiptEncoder func(ReceiptFormat) ([]byte, error)

// waitOptions is the client's request to wait.
type waitOptions struct {
	requested, receipt bool
	declined           bool // the client wants no wait that the endpoint does not demand
	byDefault          bool // the service makes the response wait
	proof              bool // implies receipt; see proof.go
	idempotent         bool // the request may run only if a repeat is safe
	format             ReceiptFormat
	namesFormat        bool // the client has chosen it
	timeout            time.Duration
}

func parseWaitHeader(req *server.Request) (waitOptions, error) {
	text, ok := req.Lookup(headerWait)
	forBody := min(time.Duration(len(req.Body)/bodyBytesPerSecond)*time.Second, maxBodyWait)
	w := waitOptions{requested: ok, timeout: defaultWaitTimeout + forBody}
	if !ok {
		return w, nil
	}
	parts := strings.Split(text, ";")
	switch strings.TrimSpace(parts[0]) {
	case "none":
		w.requested, w.declined = false, true
	case "committed":
	case waitForReceipt:
		w.receipt = true
	case answer.Wait:
		w.receipt, w.proof = true, true
	default:
		return w, invalidWaitHeader(text)
	}
	for _, option := range parts[1:] {
		if !w.parseOption(strings.TrimSpace(option)) {
			return w, invalidWaitHeader(text)
		}
	}
	return w, nil
}

func (w *waitOptions) parseOption(text string) (ok bool) {
	switch text {
	case "":
		return true
	case "idempotent":
		w.idempotent = true
		return true
	case "format=json":
		w.format, w.namesFormat = ReceiptJSON, true
		return w.receipt
	case "format=cose":
		w.format, w.namesFormat = ReceiptCOSE, true
		return w.receipt
	}
	_, w.timeout, ok = cutTimeout(";"+text, defaultWaitTimeout)
	return ok
}

// cutTimeout splits "mode;timeout=5s".
func cutTimeout(text string, fallback time.Duration) (mode string,
	timeout time.Duration, ok bool) {
	mode, options, _ := strings.Cut(text, ";")
	mode, options = strings.TrimSpace(mode), strings.TrimSpace(options)
	if options == "" {
		return mode, fallback, true
	}
	value, ok := strings.CutPrefix(options, "timeout=")
	d, err := time.ParseDuration(value)
	return mode, d, ok && err == nil && d > 0 && d <= maxWaitTimeout
}

func invalidWaitHeader(text string) error {
	return Errorf(http.StatusBadRequest, CodeInvalidHeaderValue,
		"Invalid value for %s: %q, expected none, committed, committed+receipt or committed+proof, optionally followed by ;timeout=<duration up to %s>, by ;idempotent, "+
			"and for a receipt by ;format=json or ;format=cose", headerWait, text, maxWaitTimeout)
}

// chooseDefaultWait makes the application of a closed service wait for a caller who has not said
// what it wants. One who names its attempt is a library, which sends each demand that it has.
func (c *Context) chooseDefaultWait() {
	isClosed := c.Frontend.cfg.IsFullyClosed
	c.wait.byDefault = c.Endpoint.App != nil && !c.wait.declined && !c.IsConfidential() &&
		c.Req.Attempt() == "" && isClosed != nil && isClosed()
}

// deferUntilCommit holds the response until the transaction is committed, when the endpoint or the
// client wants that. The wait runs after the handler, whose goroutine is then free for the
// session's next pipelined request. The allowed time counts from here. A node that runs a forwarded
// request leaves the waiting to the node that forwarded it.
func (c *Context) deferUntilCommit(id ledger.TxID) {
	if c.forwarded || c.timedOutOnPrimary() {
		return
	}
	waits := c.waitsForCommit()
	finishes := c.Endpoint.Finish != nil && c.Resp.Status < http.StatusBadRequest
	if !waits && !finishes {
		return
	}
	a := &commitWaiter{
		frontend: c.Frontend, ledger: c.Ledger(), id: id, wait: c.wait, ctx: c.Ctx,
		deadline: time.Now().Add(c.wait.timeout), began: c.began,
		responseMetrics: c.responseMetrics, block: c.padding.Response,
	}
	a.inBody, a.bodyFormat = c.effectiveAfter() == AfterCommitReceipt, c.Endpoint.Receipt
	a.waits, a.protocol, a.style = waits, c.Endpoint.protocol, c.Endpoint.Style
	if c.wait.receipt {
		a.headLimit, a.onlyOwn = parseHeadLimit(c.Req), c.Req.Attempt() != ""
		a.headLimit.block = a.block
	}
	if finishes {
		a.finisher = c.detachForFinish()
	}
	c.Resp.Later = a.finishResponse
}

// timedOutOnPrimary reports whether the primary has used up the allowed time, to confirm a repeat.
func (c *Context) timedOutOnPrimary() bool {
	return c.relayed && c.Resp.Status == http.StatusGatewayTimeout &&
		clock.Now()-c.began >= c.wait.timeout
}

// waitsForCommit reports whether the response is held until commit, by this node or by the one that
// forwarded the request.
func (c *Context) waitsForCommit() bool {
	return c.wait.requested || c.opts.Awaited || c.effectiveAfter() != AfterRun
}

// effectiveAfter returns for what the endpoint holds this response.
func (c *Context) effectiveAfter() After {
	if p := c.Endpoint.protocol; p != nil && !p.Waits(c.Resp) {
		return AfterRun
	}
	// The page of a waiting reader has only committed events, and a job has no caller.
	if (c.IsConfidential() || c.wait.byDefault) && !c.IsJob() &&
		!(c.polls && c.Resp.Status == http.StatusOK) {
		return max(c.Endpoint.After, AfterCommit)
	}
	return c.Endpoint.After
}

// commitWaiter is a response that waits for its transaction. Only for Endpoint.Finish does it keep
// something of the request.
type commitWaiter struct {
	frontend        *Frontend
	ledger          Ledger
	id              ledger.TxID
	wait            waitOptions
	waits           bool     // for the commit; otherwise there is only the finisher
	finisher        *Context // nil without Endpoint.Finish
	style           *Style
	inBody          bool // the endpoint declares a receipt
	bodyFormat      ReceiptFormat
	headLimit       headLimit
	block           int       // of a confidential application, otherwise 0
	failed          bool      // the response is the node's, and not the handler's
	onlyOwn         bool      // the client wants no receipt of a transaction that was only read
	protocol        *Protocol // of the endpoint
	ctx             context.Context
	deadline        time.Time
	began           time.Duration // as in Context
	responseMetrics *metrics.Answers
}

func (a *commitWaiter) finishResponse(resp *server.Response) {
	defer func() {
		resp.Block = a.block
		countResponse(a.responseMetrics, resp, metrics.Now()-a.began, a.failed)
	}()
	if !a.waits {
		a.finisher.runFinish(a.id, resp)
		return
	}
	ctx, cancel := context.WithDeadline(a.ctx, a.deadline)
	defer cancel()
	if err := a.ledger.WaitCommitted(ctx, a.id); err != nil {
		a.respondWithError(ctx, resp, err)
		return
	}
	finished := a.finisher == nil || a.finisher.runFinish(a.id, resp)
	if a.finisher != nil && a.block > 0 { // it may have read a newer state
		if err := a.finisher.awaitFinishReads(ctx); err != nil {
			a.respondWithError(ctx, resp, err)
			return
		}
	}
	if !finished || a.frontend.cfg.Receipts == nil {
		return
	}
	if err := a.addReceipts(ctx, resp); err != nil {
		a.respondWithError(ctx, resp, err)
	}
}

// addReceipts adds the receipts to the body, the header or both, as requested.
func (a *commitWaiter) addReceipts(ctx context.Context, resp *server.Response) error {
	inHeader := a.wantsReceiptHeader(resp)
	if !a.inBody && !inHeader {
		return nil
	}
	encode, err := a.frontend.cfg.Receipts(ctx, a.id)
	if err != nil {
		return err
	}
	if a.inBody {
		r, err := encode.encodeIfAny(a.bodyFormat)
		if err != nil {
			return err
		}
		a.addDeclaredReceipt(resp, r)
	}
	if !inHeader {
		return nil
	}
	return a.addRequestedReceipt(encode, resp)
}

// wantsReceiptHeader reports whether the client has asked for a receipt, unless that would prove
// something else.
func (a *commitWaiter) wantsReceiptHeader(resp *server.Response) bool {
	return a.wait.receipt && (resp.Get(answer.Header) != "" ||
		!a.wait.proof && !(a.onlyOwn && resp.Effect == server.WroteNothing))
}

// encodeIfAny returns nil for a signature transaction, which has no COSE proof. A handler that
// wrote nothing may name one.
func (encode ReceiptEncoder) encodeIfAny(f ReceiptFormat) ([]byte, error) {
	r, err := encode(f)
	if errors.Is(err, receipt.ErrNoCOSE) {
		return nil, nil
	}
	return r, err
}

// addDeclaredReceipt adds the receipt of an endpoint that declares one. A JSON object that already
// has such a member stays unchanged.
func (a *commitWaiter) addDeclaredReceipt(resp *server.Response, r []byte) {
	if a.protocol != nil {
		a.protocol.Enclose(resp, r)
		return
	}
	value := r
	switch {
	case r == nil:
		value = []byte("null")
	case a.bodyFormat == ReceiptCOSE:
		value = []byte(`"` + base64.StdEncoding.EncodeToString(r) + `"`)
	}
	if body, ok := appendJSONMember(resp, memberReceipt, value); ok {
		resp.Body = body
		return
	}
	setReceiptHeader(resp, r)
}

func setReceiptHeader(resp *server.Response, r []byte) {
	if r != nil {
		resp.Set(headerReceipt, encodeHeaderValue(r))
	}
}

// encodeHeaderValue returns base64url without padding. EncodeToString would allocate twice.
func encodeHeaderValue(b []byte) string {
	var scratch [4 << 10]byte
	return string(base64.RawURLEncoding.AppendEncode(scratch[:0], b))
}

func (a *commitWaiter) respondWithError(ctx context.Context, resp *server.Response, cause error) {
	e := a.explainFailure(ctx, resp, cause)
	e.fillResponse(resp, a.protocol)
	a.style.renderError(e, resp)
	a.failed = true
}

func (a *commitWaiter) explainFailure(ctx context.Context, resp *server.Response,
	cause error) *Error {
	switch {
	case a.block == 0 && a.wait.proof && provesNoWrite(resp):
		// It names no transaction: the client would take its commit for that of a write.
		return toHTTPError(errorWithArgs{errNotConfirmed, []any{a.wait.timeout}})
	case a.ledger.TxStatus(a.id) == "Invalid":
		cause = refusal.ErrInvalid
	case a.block > 0:
		return unknownOutcomeError()
	case ctx.Err() != nil:
		cause = errorWithArgs{errCommitTimeout, []any{a.id, a.wait.timeout}}
	default:
		// No row of errorMappings: those say that nothing was recorded, and this may still commit.
		cause = Errorf(http.StatusInternalServerError, CodeInternalError,
			"Waiting for transaction %s: %v", a.id, cause)
	}
	e := toHTTPError(cause)
	e.Header = append(e.Header, headerField(headerTxID, a.id.String()))
	return e
}
