package app

import (
	"errors"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/node/serve/http/frontend"
)

// Idempotent lets clients repeat a write safely. If a request with the header Idempotency-Key has
// written, the handler does not run for its repeat: the same caller gets the first answer and its
// transaction id. Another request with that key is a 422. This is the default for endpoints that
// write, except after App.LikeCCF.
//
// Without that header, the first of requestIDHeaders that a request has is its key. Another request
// with the same id is then simply a new one. x-ms-client-request-id counts only if it is a UUID,
// and only until it has come with another request.
//
// Once the service has dropped the first answer, a repeat is a 409: for ever if the key is a
// UUIDv7, and otherwise for at least 24 hours after the write.
//
// Callers are told apart by their accounts, and those of a Custom policy by Caller.ID, which it
// should set. Use Finish in place of Ctx.OnLocalCommit, whose changes a repeat would lack, and
// Authorize for checks that a repeat must pass too.
func Idempotent(requestIDHeaders ...string) Option {
	return func(e *endpoint) {
		e.idempotency = &frontend.Idempotency{}
		for _, name := range requestIDHeaders {
			e.idempotency.RequestIDs = append(e.idempotency.RequestIDs, strings.ToLower(name))
		}
	}
}

// Authorize calls f after authentication: before the handler, and before the answer to a repeat. An
// error of f is the answer. f may read the request, Ctx.Caller and maps. Only the last f counts.
func Authorize(f func(c *Ctx) error) Option { return func(e *endpoint) { e.authorize = f } }

// authorizeCaller is the frontend.Endpoint.Authorize of an endpoint.
func (e *endpoint) authorizeCaller(fc *frontend.Context) error {
	c := &Ctx{fc: fc, host: e.host, endpoint: e, caller: identityToCaller(fc.Caller)}
	defer c.releasePastTxs()
	return e.authorize(c)
}

var errLocalCommitOnRepeat = errors.New(
	"a repeat of this request would lack what OnLocalCommit does: use the option app.Finish")

// Finish lets f complete each answer that names a transaction and has a status below 400, also
// that to a repeat. f may wait with Ctx.Await, and then keep the handler's answer, replace it, or
// return an error. The transaction stays sequenced whatever f does.
//
// f runs on the node that the client talks to, which may be a backup, and after the wait of
// AfterCommit. Its Ctx has neither Body nor Caller. It may read maps, but not write.
//
// If the endpoint may write, a first answer that wrote nothing is held as with AfterCommit.
func Finish(f func(c *Ctx, id ledger.TxID) error) Option {
	return func(e *endpoint) { e.finish = f }
}

// finishResponse is the frontend.Endpoint.Finish of an endpoint.
func (e *endpoint) finishResponse(fc *frontend.Context, id ledger.TxID) error {
	c := &Ctx{fc: fc, host: e.host, endpoint: e, sequenced: true}
	defer c.releasePastTxs()
	defer c.releasePostSequenceTx()
	if err := e.finish(c, id); !errors.Is(err, ErrAnswered) {
		return err
	}
	return nil
}

// ConfirmRepeat holds an answer that wrote nothing as AfterCommit does, also that to a repeat. Call
// it in Authorize if the request asks for the commit in the application's own way. limit is the
// timeout of a request without x-concordat-wait.
func (c *Ctx) ConfirmRepeat(limit time.Duration) { c.fc.ConfirmRepeat(limit) }

// Await waits until a transaction is committed or rolled back, at most for limit. It returns what
// Status would: "Committed", "Invalid", or else "Pending" or "Unknown".
func (c *Ctx) Await(id ledger.TxID, limit time.Duration) string { return c.fc.Await(id, limit) }
