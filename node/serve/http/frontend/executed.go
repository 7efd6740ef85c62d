package frontend

import (
	"errors"
	"net/http"

	"concordat/ledger"
	"concordat/ledger/refusal"
	"concordat/node/serve/http/server"
)

// This file decides what a response says about its request: that it did not run, or whether its
// handler wrote (docs/spec/http.md, What happened to a request). It goes by what the node did,
// never by what a handler answered.

// execution is how far a request has come.
type execution struct {
	attempt  uint8 // the last one that reached the handler or a stored response
	handled  bool  // the present attempt has called the handler
	dropped  bool  // the response says why the node dropped that run
	answered bool  // the response is the handler's own, now or from the first time
	lasting  bool  // it may have had effects that this node cannot drop
	// the function of OnLocalCommit has run, which it does only once
	calledBack bool
}

// droppedRun is an *Error with which the node drops a run.
type droppedRun struct{ error }

func (d droppedRun) Unwrap() error { return d.error }

// handlerFailure is an error of a handler. Whatever cause it wraps, the handler has run.
type handlerFailure struct{ error }

func (h handlerFailure) Unwrap() error { return h.error }

// dropsRun reports whether an error is the node's reason to keep nothing of a run.
func dropsRun(err error) bool {
	if _, ok := errors.AsType[handlerFailure](err); ok {
		return false
	}
	if _, ok := errors.AsType[droppedRun](err); ok {
		return true
	}
	row := findErrorMapping(err)
	return row != nil && row.cause != refusal.ErrInvalid && row.cause != errCommitTimeout
}

// isHandlersAnswer reports whether an error is a refusal or an exception of the handler, and not
// the node's reason why the handler could not do its work.
func (c *Context) isHandlersAnswer(err error) bool {
	if _, ok := errors.AsType[handlerFailure](err); !ok {
		return false
	}
	if e, own := asError(err); own {
		return !e.ofNode
	}
	return c.findException(err) != nil
}

// beginExecution records that this attempt has passed all checks. The node's own commands, such as
// the upload of a model, act outside the request's transaction.
func (c *Context) beginExecution() {
	c.execution.attempt, c.execution.dropped = uint8(c.Attempt), false
	c.execution.answered = true
	if c.Actor != appActor && c.Endpoint.Mode != ReadWrite &&
		c.Req.Method != http.MethodGet && c.Req.Method != http.MethodHead {
		c.execution.lasting = true
	}
}

// reportExecution marks the finished response of a request that certainly had no effect, and that
// of a handler.
func (c *Context) reportExecution() {
	e := c.execution
	if e.answered && int(e.attempt) == c.Attempt && c.wantsEffect() {
		c.Resp.Effect = server.WroteNothing
		if !c.repeats.IsZero() || !c.written.IsZero() && !c.onlyProves {
			c.Resp.Effect = server.Wrote
		}
	}
	if e.lasting || !mayDenyExecution(c.Resp) ||
		c.written != (ledger.TxID{}) || c.repeats != (ledger.TxID{}) {
		return
	}
	c.Resp.NotExecuted = e.attempt == 0 || int(e.attempt) != c.Attempt || e.dropped
}

// wantsEffect reports whether the client is told what the handler wrote. Clients of CCF are not,
// and the node's own endpoints have effects outside their transactions.
func (c *Context) wantsEffect() bool {
	return c.Actor == appActor && c.Endpoint != nil && (!c.Endpoint.servesEvents || c.onlyProves) &&
		(c.wait.requested || c.Req.Attempt() != "")
}

// relayExecution takes over what the primary said. A response that names a transaction was
// executed, whatever its headers say.
func (c *Context) relayExecution() {
	c.Resp.NotExecuted = mayDenyExecution(c.Resp) && c.Resp.Get(server.HeaderExecuted) == "no"
	c.Resp.Del(server.HeaderExecuted)
	c.execution.lasting = !c.Resp.NotExecuted
	c.Resp.Effect = server.Effect(c.Resp.Get(server.HeaderWrote))
	c.Resp.Del(server.HeaderWrote)
}

func mayDenyExecution(resp *server.Response) bool {
	return resp.Status >= http.StatusMultipleChoices && resp.Get(headerTxID) == ""
}
