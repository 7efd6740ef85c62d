package frontend

import (
	"context"
	"net/http"
	"slices"
	"time"

	"concordat/ledger"
	"concordat/node/serve/http/server"
)

// Await waits until a transaction is final, at most for limit, and returns its status.
func (c *Context) Await(id ledger.TxID, limit time.Duration) string {
	ctx, cancel := context.WithTimeout(c.Ctx, limit)
	defer cancel()
	c.Session.Away()
	defer c.Session.Back() // if it fails, the client is gone and the response is dropped
	l := c.Ledger()
	if l.WaitCommitted(ctx, id) == nil {
		return "Committed"
	}
	return l.TxStatus(id)
}

// retainRequest returns the request without its body, for use after Handle has returned.
func (c *Context) retainRequest() *server.Request {
	if c.retained == nil {
		r := *c.Req
		r.Fields, r.Body = slices.Clone(r.Fields), nil
		c.retained = &r
		c.Resp.Retained = len(r.Target)
		for _, f := range r.Fields {
			c.Resp.Retained += len(f.Name) + len(f.Value)
		}
	}
	return c.retained
}

// detachForFinish returns the context in which Endpoint.Finish runs. Its session is a copy: the
// connection's own serves further requests meanwhile.
func (c *Context) detachForFinish() *Context {
	s := c.Session
	return &Context{
		Ctx: c.Ctx, Req: c.retainRequest(), Frontend: c.Frontend, Endpoint: c.Endpoint,
		Session: &server.Session{
			ID: s.ID, Interface: s.Interface, Remote: s.Remote, PeerDER: s.PeerDER,
		},
		Actor: c.Actor, Path: c.Path, Local: c.Local, Query: c.Query, Params: c.Params,
		Attempt: c.Attempt, began: c.began, padding: c.padding,
	}
}

// runFinish calls Endpoint.Finish, and reports whether that succeeded. A failure becomes a response
// that still names the transaction.
func (c *Context) runFinish(id ledger.TxID, resp *server.Response) (ok bool) {
	c.Resp = resp
	err := c.callFinish(id)
	if c.tx != nil {
		c.confirmation.separate = c.tx.SnapshotID()
	}
	c.releaseTx()
	if c.memory != nil {
		c.releaseAttemptLeases()
		c.memory.response.Release()
	}
	if err == nil {
		err = resp.Check()
	}
	if err != nil {
		e, own := asError(err)
		if !own { // no row of errorMappings: those say that nothing was recorded
			e = Errorf(http.StatusInternalServerError, CodeInternalError,
				"Finishing the response of transaction %s: %v", id, err)
		}
		c.respondWithError(e)
		c.traceException(err)
	}
	resp.Set(headerTxID, id.String())
	return err == nil
}

// awaitFinishReads waits until the state that runFinish has read is committed.
func (c *Context) awaitFinishReads(ctx context.Context) error {
	if id := c.confirmation.separate; !id.IsZero() {
		return c.Ledger().WaitCommitted(ctx, id)
	}
	return nil
}

func (c *Context) callFinish(id ledger.TxID) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = c.panicError(p)
		}
	}()
	return c.Endpoint.Finish(c, id)
}

// panicError returns the response to the panic of an endpoint.
func (c *Context) panicError(p any) error {
	return PanicException(p,
		Errorf(http.StatusInternalServerError, CodeInternalError, "Internal error."))
}
