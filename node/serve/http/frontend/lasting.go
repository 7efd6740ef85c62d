package frontend

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"concordat/ledger/refusal"
)

// This file keeps a caller from taking a question back: from learning something of a run whose
// writes are dropped. docs/spec/confidential.md lists the ways.

// recordsRun reports whether the handler's run becomes a transaction even if it writes nothing.
// Conflicts, timeouts and the node's refusals then hit all outcomes alike.
func (c *Context) recordsRun() bool {
	return c.IsConfidential() && c.Endpoint != nil && c.Endpoint.Mode == ReadWrite && !c.IsJob()
}

// insistsOnWrites reports whether an application's handler wants its writes kept in any case.
func (c *Context) insistsOnWrites() bool {
	return c.applyWrites != nil && *c.applyWrites && !c.onlyProves && c.Actor == appActor &&
		c.Endpoint.Mode == ReadWrite
}

// refuseBeforeRun makes the refusals that would otherwise depend on what the handler did.
func (c *Context) refuseBeforeRun() error {
	if err := c.checkClaimsFit(); err != nil || !c.recordsRun() {
		return err
	}
	if err := cmp.Or(c.checkSessionConsistency(), c.checkMayWrite()); err != nil {
		return err
	}
	return c.checkTxSize(c.requestBytes())
}

func (c *Context) requestBytes() int { return len(c.Req.Target) + len(c.Req.Body) }

// runHandler does not let a caller end a recorded run. It could otherwise hang up on slow answers.
func (c *Context) runHandler() error {
	if c.recordsRun() {
		outer := c.Ctx
		defer func() { c.Ctx = outer }()
		c.Ctx = context.WithoutCancel(outer)
	}
	c.execution.handled = true
	return c.Endpoint.Handler(c)
}

// ScriptContext returns the context that may stop a script. As in CCF, a caller cannot stop one
// that may write: only its limits do.
func (c *Context) ScriptContext() context.Context {
	if c.Endpoint.Mode != ReadWrite || c.IsJob() {
		return c.Ctx
	}
	return context.WithoutCancel(c.Ctx)
}

// UntilHangup is server.Session.UntilHangup, for the work of a handler that its caller may end.
func (c *Context) UntilHangup(ctx context.Context) (_ context.Context, stop func()) {
	if c.recordsRun() {
		return ctx, func() {}
	}
	return c.Session.UntilHangup(ctx)
}

// settleRun turns the failure of a recorded run into its response. It returns the error that ends
// any other run, or one that the node could not serve and whose handler has insisted on nothing.
func (c *Context) settleRun(err error) error {
	if c.lacksMemory() { // whatever the handler made of it
		err = errNoMemory
	}
	if err == nil || !c.recordsRun() || !c.execution.handled ||
		errors.Is(err, refusal.ErrConflict) {
		return err
	}
	switch {
	case c.isHandlersAnswer(err):
		c.SetApplyWrites(c.insistsOnWrites())
		c.respondWithError(err)
	case c.insistsOnWrites():
		c.replaceAnswer("this node lacked the memory or another resource to finish it")
	default:
		return err
	}
	return nil
}

// checkAnswer fails if the handler's response cannot be sent. Writes that must stand get another.
func (c *Context) checkAnswer() error {
	mustStand := c.recordsRun() && c.execution.handled || c.insistsOnWrites() && c.Tx().Wrote()
	if err := c.Resp.Check(); err != nil {
		if !mustStand {
			return err
		}
		c.replaceAnswer("its response is not valid HTTP")
	}
	if err := c.ChargeResponse(int64(c.Resp.Size())); err != nil {
		if !mustStand { // the request queues for the memory, and runs again
			return err
		}
		c.replaceAnswer("this node has no memory for its response")
	}
	return nil
}

// replaceAnswer responds with a 500, and keeps the writes that the handler's answer would have.
func (c *Context) replaceAnswer(problem string) {
	if c.memory != nil {
		c.memory.failed = nil
	}
	c.SetApplyWrites(c.shouldApplyWrites())
	c.respondWithError(handlerFailure{Errorf(http.StatusInternalServerError, CodeInternalError,
		"The request has run, and its writes stand, but %s: read what it wrote before you send it again.",
		problem)})
}

// recordRun makes a transaction of a run that wrote nothing. As with proofs, a handler has 401 and
// 429 to turn a caller away for free.
func (c *Context) recordRun() {
	wrote := c.shouldApplyWrites() && c.Tx().Wrote()
	if !wrote && !isFreeRefusal(c.Resp.Status) {
		c.recordWithoutWrites()
	}
}

func isFreeRefusal(status int) bool {
	return status == http.StatusUnauthorized || status == http.StatusTooManyRequests
}

// admittedBytes is the size by which a confidential write queues, whatever its handler wrote.
func (c *Context) admittedBytes() int { return c.padding.Class(c.requestBytes()) }
