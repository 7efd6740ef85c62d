package frontend

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/padding"
	"concordat/ledger/refusal"
)

// runAttempt is one attempt. It returns false when the request should run again: the transaction
// conflicted, what it read was stale or rolled back, or it has waited for memory or admission.
func (c *Context) runAttempt(a *compiledActor) (done bool) {
	defer c.releaseTx()
	err := c.runPipeline(a)
	c.releaseTime()
	if c.lacksMemory() {
		if err = c.awaitMemory(); err == nil {
			return false
		}
	}
	if c.admission.wanted > 0 {
		if err = c.awaitWriteAdmission(); err == nil {
			return false
		}
	}
	c.releaseAttemptLeases()
	if err != nil {
		if errors.Is(err, refusal.ErrConflict) && !errors.Is(err, errStaleSnapshot) {
			c.Conflicts++
			c.countConflict()
		}
		switch retryPolicyFor(err) {
		case retryNow:
			return false
		case retryWithBackoff:
			if c.waitBackoff() {
				return false
			}
		}
		if !c.serveWelcomePage(err) {
			c.respondWithError(err)
		}
	}
	return c.confirmResponse(err)
}

// serveWelcomePage serves the welcome page at "/", for a person who opened it in a browser.
// Programs get the error.
func (c *Context) serveWelcomePage(err error) bool {
	if c.Path != "/" || c.Endpoint != nil || c.polls || c.Frontend.cfg.Welcome == nil ||
		toHTTPError(err).Status != http.StatusNotFound ||
		c.Req.Method != http.MethodGet && c.Req.Method != http.MethodHead {
		return false
	}
	accept, _, _ := strings.Cut(c.Req.Get("accept"), ",")
	wanted, _, _ := strings.Cut(accept, ";")
	if !strings.EqualFold(strings.TrimSpace(wanted), "text/html") {
		return false
	}
	c.Resp.Reset()
	c.Frontend.cfg.Welcome(c)
	return true
}

// Limits of waiting for another change of the nodes, or for a node that has just begun to catch up.
// A change takes a few round trips, more if a node that must take part is slow.
const (
	minBackoff      = 10 * time.Millisecond
	maxBackoff      = 200 * time.Millisecond
	maxTotalBackoff = 2 * time.Second
)

// waitBackoff waits before the request runs again. It returns false once maxTotalBackoff is used
// up, or the context ends.
func (c *Context) waitBackoff() bool {
	d := min(max(minBackoff, c.totalBackoff), maxBackoff) // doubles the time waited so far
	if c.totalBackoff += d; c.totalBackoff > maxTotalBackoff {
		return false
	}
	return retry.Sleep(c.Ctx, d) == nil
}

// runPipeline takes the steps of a request in CCF's order (docs/spec/http.md, Paths). Errors that
// leave it become the response, and drop the transaction.
func (c *Context) runPipeline(a *compiledActor) error {
	if err := c.checkAdmission(a); err != nil {
		return err
	}
	if done, err := c.resolveEndpoint(a); done || err != nil {
		return err
	}
	c.padding = c.padding.Max(c.Endpoint.Padding)
	c.chooseDefaultWait()
	if c.polls && !c.Endpoint.servesEvents {
		return Errorf(http.StatusNotFound, CodeResourceNotFound, "This path has no events now.")
	}
	r := c.Frontend.rules[c.Session.Interface.Name]
	if c.rejectByInterfaceRules(r) {
		return nil
	}
	c.fallBackToReceipt()
	if done, err := c.redirectOrForward(r); done || err != nil {
		c.handedOn = true
		return err
	}
	if c.asksAboutEndpoint() {
		c.describeEndpoint()
		return nil
	}
	if err := c.checkProvable(); err != nil {
		return err
	}
	if err := c.checkIdempotent(); err != nil {
		return err
	}
	if err := c.awaitReadBarrier(); err != nil {
		return err
	}
	if c.enterOnGuess() {
		if err := c.awaitTurn(); err != nil {
			return err
		}
		return c.runPipeline(a) // on a newer state; it has a ticket now
	}
	c.pinView()
	if err := c.settleRun(c.authenticateAndHandle()); err != nil {
		return err
	}
	if err := c.checkSessionConsistency(); err != nil {
		return err
	}
	return c.applyTransaction()
}

// checkAdmission applies back-pressure, and refuses a frontend that is not open. A retired node has
// only its own endpoints.
func (c *Context) checkAdmission(a *compiledActor) error {
	if err := c.RefuseIfRetired(); err != nil && !a.Exempt {
		return err
	}
	if l := c.Ledger(); l != nil && a.Name == appActor && !c.polls &&
		c.Frontend.cfg.MaxUncommitted > 0 && l.CanReplicate() {
		committed := l.Committed().Seqno // first: commit may overtake a Last read before it
		if last := l.Last().Seqno; last > committed &&
			last-committed >= c.Frontend.cfg.MaxUncommitted {
			return refusal.ErrTooManyPending
		}
	}
	if a.Open != nil && !a.Open() {
		return Errorf(http.StatusNotFound, CodeFrontendNotOpen, "Frontend is not open.")
	}
	return nil
}

// resolveEndpoint finds the endpoint, or answers OPTIONS, 405 and 404. An error inside a lookup
// closes the connection, as in CCF, where lookups run outside the handler's error scope.
func (c *Context) resolveEndpoint(a *compiledActor) (done bool, err error) {
	dynamic, err := a.dynamicRoutes(c)
	if err != nil {
		return true, lookupError(err)
	}
	method := c.routedMethod()
	if c.routes = dynamic; dynamic != nil {
		if c.Endpoint, c.Params, err = dynamic.findEndpoint(method, c.Local); err != nil {
			return true, lookupError(err)
		}
	}
	c.padding = a.routes.padding // scripts share the tables of the application that is compiled in
	if c.Endpoint == nil {
		c.padding = padding.Sizes{}
		if c.Endpoint, c.Params, err = a.routes.findEndpoint(method, c.Local); err != nil {
			return true, lookupError(err)
		}
	}
	switch {
	case c.Endpoint != nil && c.Endpoint.Broken != nil:
		return true, lookupError(c.Endpoint.Broken)
	case c.Endpoint != nil:
		return false, nil
	case c.Req.Method == http.MethodHead:
		c.rewriteHeadAsGet()
		return c.resolveEndpoint(a)
	}
	return c.resolveFallback(a, dynamic)
}

// resolveFallback takes a request for which the actor has no endpoint of its own.
func (c *Context) resolveFallback(a *compiledActor, dynamic *Routes) (done bool, err error) {
	verbs, err := a.allowedVerbs(dynamic, c.Local)
	if p := a.offeredProtocol(c); p != nil && err == nil {
		c.Endpoint, c.Params, err = p.routes.findEndpoint(c.routedMethod(), c.Local)
		if c.Endpoint != nil {
			return false, nil
		}
		err = errors.Join(err, p.routes.collectVerbs(c.Local, verbs))
	}
	if err != nil {
		return true, lookupError(err)
	}
	return true, c.handleUnmatched(verbs)
}

// dynamicRoutes returns the application's routes, nil for actors without any.
func (a *compiledActor) dynamicRoutes(c *Context) (*Routes, error) {
	if a.Dynamic == nil {
		return nil, nil
	}
	return a.Dynamic.Routes(c)
}

// allowedVerbs returns the methods that a path has endpoints for.
func (a *compiledActor) allowedVerbs(dynamic *Routes, path string) (map[string]bool, error) {
	verbs := map[string]bool{}
	if dynamic != nil {
		if err := dynamic.collectVerbs(path, verbs); err != nil {
			return nil, err
		}
	}
	return verbs, a.routes.collectVerbs(path, verbs)
}

func lookupError(err error) error {
	return errorException(err, &Error{
		Status: http.StatusInternalServerError, Code: CodeInternalError,
		Message: "Exception: " + err.Error(), Close: true,
	})
}

func (c *Context) handleUnmatched(verbs map[string]bool) error {
	if len(verbs) == 0 {
		return Errorf(http.StatusNotFound, CodeResourceNotFound, "Unknown path: %s.", c.Local)
	}
	allow := allowHeader(verbs)
	if c.Req.Method == http.MethodOptions {
		c.Resp.Status = http.StatusNoContent
		c.Resp.Set("allow", allow)
		return nil
	}
	return notAllowed(allow, "Allowed methods for '%s' are: %s.", c.Local, allow)
}

func notAllowed(allow, format string, args ...any) *Error {
	e := Errorf(http.StatusMethodNotAllowed, CodeUnsupportedHTTPVerb, format, args...)
	e.Header = append(e.Header, headerField("allow", allow))
	return e
}

// authenticateAndHandle authenticates and runs the handler. A panic there is a defect of one
// endpoint: it is logged and answered, and the node goes on. Panics of the sequencing path are
// never recovered, since they mean a broken invariant.
func (c *Context) authenticateAndHandle() (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = handlerFailure{c.panicError(p)}
		}
		if c.lacksTime() { // whatever the handler made of it
			err = errNoTime
		}
		if c.lacksKeyring() {
			err = refusal.ErrNoKeyring
		}
	}()
	if err := c.openWithRoot(); err != nil {
		return err
	}
	if err := c.admitCaller(); err != nil {
		return err
	}
	if authorize := c.Endpoint.Authorize; authorize != nil {
		if err := authorize(c); err != nil {
			return err
		}
	}
	c.beginExecution()
	if replayed, err := c.replayResponse(); replayed || err != nil {
		return err
	}
	if err := c.refuseBeforeRun(); err != nil {
		return droppedRun{err}
	}
	if err := c.runHandler(); err != nil {
		return c.handlerError(handlerFailure{err})
	}
	return nil
}

// handlerError turns the error into the response right away when the handler wants its writes kept
// although it failed, or when the refusal may be proven.
func (c *Context) handlerError(err error) error {
	if c.applyWrites == nil || !*c.applyWrites || errors.Is(err, refusal.ErrConflict) {
		if !c.isProvableRefusal(err) {
			return err
		}
		c.SetApplyWrites(false)
	}
	c.respondWithError(err)
	return nil
}

// Unknown returns the 401 for a caller who has passed only a policy that admits anybody, with the
// reasons of the others; nil for a known caller. It is for handlers that learn from the store who
// may call.
func (c *Context) Unknown() error {
	return c.authenticate(slices.DeleteFunc(slices.Clone(c.Endpoint.Auth), allowsAnonymous))
}

// authenticate tries policies in order.
func (c *Context) authenticate(policies []Policy) error {
	if len(policies) == 0 {
		return nil
	}
	details := make([]any, 0, len(policies))
	challenge := ""
	for _, p := range policies {
		id, err := p.Authenticate(c)
		if err == nil {
			err = c.checkCallerKeys(id)
		}
		if err == nil {
			c.Caller = id
			if !allowsAnonymous(p) {
				c.Session.Recognise()
			}
			return nil
		}
		d, denied := asDenied(err)
		if !denied {
			return err
		}
		details = append(details, Detail{
			AuthPolicy: p.Name(), Code: CodeInvalidAuthenticationInfo, Message: d.Reason,
		})
		if challenge = d.Challenge; challenge == "" {
			challenge = p.Challenge()
		}
	}
	e := Errorf(http.StatusUnauthorized, CodeInvalidAuthenticationInfo,
		"Invalid authentication credentials.")
	e.Details = details
	if challenge != "" {
		e.Header = append(e.Header, headerField("www-authenticate", challenge))
	}
	return e
}

// allowsAnonymous reports policies that also succeed for callers who are not registered.
func allowsAnonymous(p Policy) bool {
	switch p.Name() {
	case "no_auth", "any_cert", "any_cert+no_auth":
		return true
	}
	return false
}

// pinView stores the view of the session's first request. While no primary is known there is no
// view: a later request stores it.
func (c *Context) pinView() {
	if l := c.Ledger(); l != nil && c.Session.View == 0 {
		c.Session.View = l.View()
		c.pinnedView = c.Session.View != 0
	}
}

// checkSessionConsistency ends a session whose requests ran in different views: transactions that
// the client saw before may be lost.
func (c *Context) checkSessionConsistency() error {
	l := c.Ledger()
	if e := c.Endpoint; l == nil || e != nil && (e.servesEvents || e.OutlastsView) {
		return nil // events are committed
	}
	view := l.View()
	if was := c.Session.View; was != 0 && view != 0 && was != view { // 0: there is no primary now
		e := Errorf(http.StatusInternalServerError, CodeSessionConsistencyLost,
			"Potential loss of session consistency on session %d. Started in view %d, now in view %d. Closing session.", c.Session.ID, was, view)
		e.Close = true
		return droppedRun{e}
	}
	return nil
}

// headerTxID names the transaction in requests and responses.
const headerTxID = "x-ms-ccf-transaction-id"

// applyTransaction sequences the transaction when the response is a success or the handler insists,
// and names it in the response.
func (c *Context) applyTransaction() error {
	if err := c.checkAnswer(); err != nil {
		return err
	}
	if c.shouldApplyWrites() && c.lastWrites != nil {
		c.lastWrites()
	}
	if err := c.proveAnswer(); err != nil {
		return err
	}
	if id := c.repeats; id != (ledger.TxID{}) {
		c.Resp.Set(headerTxID, id.String())
		c.deferUntilCommit(id)
		return nil
	}
	if c.recordsRun() {
		c.recordRun()
	}
	if !c.shouldApplyWrites() || c.tx == nil {
		return nil
	}
	id, err := c.submitTx()
	if err != nil || id == (ledger.TxID{}) {
		return err
	}
	c.Resp.Set(headerTxID, id.String())
	if c.localCommit != nil {
		c.execution.lasting, c.execution.calledBack = true, true
		if err := c.localCommit(id); err != nil {
			e := Errorf(http.StatusInternalServerError, CodeInternalError,
				"Failed to execute local commit handler func: %v", err)
			e.Header = append(e.Header, headerField(headerTxID, id.String()))
			return errorException(err, e)
		}
	}
	c.deferUntilCommit(id)
	return nil
}

// headWritesError refuses a HEAD whose GET writes. The write may be a record of who read, so there
// is no response without it.
func (c *Context) headWritesError() error {
	a := c.Frontend.actors[c.Actor]
	dynamic, err := a.dynamicRoutes(c)
	if err != nil {
		return err
	}
	verbs, err := a.allowedVerbs(dynamic, c.Local)
	if err != nil {
		return err
	}
	return notAllowed(allowHeader(verbs), "GET %s writes, and HEAD may not: send GET.",
		c.Endpoint.fullPath)
}

func (c *Context) shouldApplyWrites() bool {
	if c.applyWrites != nil {
		return *c.applyWrites
	}
	return c.Resp.Status >= 200 && c.Resp.Status < 300
}

// submitTx returns the transaction's id: its own when it wrote, that of the state it read
// otherwise, none when it used no map.
func (c *Context) submitTx() (ledger.TxID, error) {
	if err := c.tx.Err(); err != nil {
		return ledger.TxID{}, fmt.Errorf("reading the store: %w", err)
	}
	if c.job != nil {
		c.job.Remove(c.tx)
	}
	if !c.tx.Wrote() {
		if !c.tx.Touched() {
			return ledger.TxID{}, nil
		}
		return c.tx.SnapshotID(), nil
	}
	if c.Endpoint.Mode != ReadWrite && !c.onlyProves {
		return ledger.TxID{}, fmt.Errorf("endpoint %s is read-only but wrote", c.Endpoint.fullPath)
	}
	if err := c.checkMayWrite(); err != nil && !c.insistsOnWrites() {
		return ledger.TxID{}, droppedRun{err}
	}
	if full := c.Frontend.cfg.DiskFull; full != nil && full(c.Actor) {
		return ledger.TxID{}, refusal.ErrDiskFull
	}
	defer c.endKeyedWrite()
	if err := c.storeResponse(); err != nil {
		return ledger.TxID{}, err
	}
	if err := c.requireErasureView(); err != nil {
		return ledger.TxID{}, err
	}
	if err := c.completeEntry(); err != nil {
		return ledger.TxID{}, err
	}
	if err := c.chargeWrites(); err != nil {
		return ledger.TxID{}, err
	}
	if c.yieldToTurns() {
		return ledger.TxID{}, refusal.ErrConflict
	}
	if err := c.admitWrite(); err != nil {
		return ledger.TxID{}, err
	}
	tx := c.tx
	c.tx = nil // Submit releases it
	opts := padEntry(tx, c.padding, c.opts)
	c.chargePadded(tx)
	opts.Awaited = c.waitsForCommit() || c.Endpoint.Finish != nil
	opts.Queued = c.queuedBehind()
	id, err := c.Ledger().Submit(tx, opts)
	if err != nil {
		c.enterAfterConflict(tx.Contest())
		return id, err
	}
	c.written = id
	c.holdWriteLeases(id)
	c.admission.permit.HoldUntil(id)
	return id, nil
}

// completeEntry adds the time, and applies the operator's limit. Each entry of a confidential
// application has the time, since that is public. Its request has met the limit before it ran.
func (c *Context) completeEntry() error {
	if c.IsConfidential() {
		_, err := c.Now()
		c.recordTime()
		return err
	}
	c.recordTime()
	if c.Frontend.cfg.MaxTransaction == 0 || c.Actor != appActor { // no host may refuse a vote
		return nil
	}
	return c.checkTxSize(ledger.EntrySize(c.tx.WriteSet()))
}

// checkTxSize does not name the size, which may depend on private state.
func (c *Context) checkTxSize(size int) error {
	if limit := c.Frontend.cfg.MaxTransaction; limit > 0 && uint64(size) > limit {
		return droppedRun{Errorf(http.StatusRequestEntityTooLarge, CodeTransactionTooLarge,
			"The transaction is too large: ledger.max_transaction_size is %d. Nothing of it was recorded: write less in one request.", limit)}
	}
	return nil
}
