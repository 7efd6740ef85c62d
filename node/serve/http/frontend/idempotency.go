package frontend

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/node/serve/http/idempotency"
	"concordat/node/serve/http/server"
)

// This file answers the repeat of a request with the first response (docs/spec/http.md, Repeated
// requests). Package idempotency stores it in the transaction that it belongs to, so both are
// replicated, rolled back and recovered together.

// Idempotency lets the clients of an endpoint repeat a write safely.
type Idempotency struct {
	// RequestIDs are headers, in lower case, that stand in for Idempotency-Key. Clients may use
	// such an id for several requests, and each of those can be repeated. Azure's header is also
	// used for tracing, so it names a repeat only until it has come with another request.
	RequestIDs []string
}

// HeaderIdempotencyKey is the request header with the key.
const HeaderIdempotencyKey = "idempotency-key"

const (
	headerReplayed = idempotency.LabelHeader
	// headerFirstStatus has the status of a response that was not stored.
	headerFirstStatus = "x-concordat-first-status"
	// headerKeyEffect tells the client of a key that has no effect.
	headerKeyEffect = "x-concordat-idempotency"
	// headerAzureID has a new UUID for each request, unless the program chose a name to trace by.
	headerAzureID = "x-ms-client-request-id"

	maxIdempotencyKey = 255
	maxStoredResponse = 8 << 10                                  // headers and body
	maxStoredHeaders  = maxFields - idempotency.AddedHeaders - 1 // and one for padding

	staleIndexInterval = 5 * time.Second
)

// DropStaleKeyIndexes frees the index of idempotency keys after each view in which this node was
// the primary, until ctx ends. A backup has no use for it.
func (f *Frontend) DropStaleKeyIndexes(ctx context.Context) {
	retry.Every(ctx, staleIndexInterval, func(context.Context) {
		if l := f.currentLedger(); l != nil {
			f.keys.DropStaleIndex(l.View())
		}
	})
}

// keyedRequest is a request that has a key.
type keyedRequest struct {
	idempotency.Request
	header, text string           // the name of the header, and the key in it
	standsIn     bool             // the key is a request id
	reuses       *idempotency.Row // of another request with this request id
}

// replayResponse answers the repeat of a request, for an authenticated caller.
func (c *Context) replayResponse() (replayed bool, err error) {
	c.keyed, err = c.digestKeyedRequest()
	k := c.keyed
	if k == nil {
		return false, err
	}
	row, err := c.Frontend.keys.Find(c.Ledger(), c.Tx(), &k.Request)
	if err == nil && row != nil && row.Kind == idempotency.KindSealed {
		err = c.openRow(row)
	}
	switch {
	case err != nil:
		return false, explainUnknownOutcome(err)
	case row == nil:
		return false, nil
	case row.Kind == idempotency.KindReusedID:
		c.keyed = nil
		return false, nil
	case row.Content == k.Content:
		return true, c.respondAsBefore(row)
	case k.standsIn:
		k.reuses = row
		return false, nil
	}
	return false, Errorf(http.StatusUnprocessableEntity, CodeIdempotencyKeyReused,
		"This Idempotency-Key was used for another request: send a new key with each new request.")
}

// explainUnknownOutcome returns the response to a key that has no row, and may not be new. Other
// errors stay as they are.
func explainUnknownOutcome(err error) error {
	const advice = "which leaves the outcome unknown: check whether an earlier attempt wrote, and only then send a new key."
	if e, ok := errors.AsType[*idempotency.ExpiredError](err); ok {
		return outcomeError(CodeOutcomeUnknown,
			"This key is dated before %s, so the service may have forgotten it, %s",
			e.Horizon.Format(time.RFC3339), advice)
	}
	if errors.Is(err, idempotency.ErrTraced) {
		return outcomeError(CodeOutcomeUnknown,
			"This key was used, and the service no longer has its response, %s", advice)
	}
	if errors.Is(err, idempotency.ErrOtherRoute) {
		return outcomeError(CodeOutcomeUnknown,
			"A node of 0.4.0 may have stored this key under an earlier route of the application, %s",
			advice)
	}
	return err
}

// outcomeError makes a 409 that is no refusal: the request has written, or may have.
func outcomeError(code, format string, args ...any) *Error {
	e := Errorf(http.StatusConflict, code, format, args...)
	e.tellsOutcome = true
	return e
}

// findKey returns a request's key and the header that has it; "" for none.
func (i *Idempotency) findKey(req *server.Request) (header, key string, err error) {
	const blanks = " \t"
	if value, ok := req.Lookup(HeaderIdempotencyKey); ok {
		key = unquoteKey(strings.Trim(value, blanks))
		if key == "" || len(key) > maxIdempotencyKey {
			return "", "", Errorf(http.StatusBadRequest, CodeInvalidHeaderValue,
				"Idempotency-Key must have 1 to %d characters: send a new UUIDv7.",
				maxIdempotencyKey)
		}
		return HeaderIdempotencyKey, key, nil
	}
	for _, name := range i.RequestIDs {
		id := strings.Trim(req.Get(name), blanks)
		if id != "" && (name != headerAzureID || idempotency.ParseUUID(id) != [16]byte{}) {
			return name, id, nil
		}
	}
	return "", "", nil
}

// unquoteKey removes the quotes of a structured field.
func unquoteKey(key string) string {
	if n := len(key); n >= 2 && key[0] == '"' && key[n-1] == '"' {
		return key[1 : n-1]
	}
	return key
}

// checkIdempotent refuses a request whose client would repeat it, unless that is safe.
func (c *Context) checkIdempotent() error {
	if !c.wait.idempotent ||
		c.Endpoint.Idempotency != nil && c.Req.Get(HeaderIdempotencyKey) != "" {
		return nil
	}
	return Errorf(http.StatusBadRequest, CodeNotIdempotent,
		"A repeat would run again: send an Idempotency-Key to an endpoint that honours it, or leave out ;idempotent.")
}

// IgnoresKey reports whether the request has an Idempotency-Key that its endpoint does not honour.
func (c *Context) IgnoresKey() bool {
	if c.Endpoint == nil || c.Endpoint.Idempotency != nil {
		return false
	}
	_, ok := c.Req.Lookup(HeaderIdempotencyKey)
	return ok
}

// reportIgnoredKey marks the finished response: also the 504 of a wait, which invites a retry.
// Primary and backup both call it, since either may have an older deployment.
func (c *Context) reportIgnoredKey() {
	ignored := c.IgnoresKey() || c.relayed && c.Resp.Get(headerKeyEffect) == "ignored"
	if !ignored {
		return
	}
	c.Resp.Set(headerKeyEffect, "ignored")
	if finish := c.Resp.Later; finish != nil {
		c.Resp.Later = func(resp *server.Response) {
			finish(resp)
			resp.Set(headerKeyEffect, "ignored")
		}
	}
}

// findTxID returns the id of the transaction that has a seqno in the history of a snapshot. It
// returns false when the snapshot was rolled back: the seqno may be that of another one by now.
func findTxID(l Ledger, snapshot ledger.TxID, seqno ledger.Seqno) (ledger.TxID, bool) {
	inLedger := func(id ledger.TxID) bool {
		status := l.TxStatus(id)
		return status == "Committed" || status == "Pending"
	}
	for id := (ledger.TxID{View: snapshot.View, Seqno: seqno}); id.View > 0; id.View-- {
		if inLedger(id) {
			return id, inLedger(snapshot)
		}
	}
	return ledger.TxID{}, false
}

// respondAsBefore answers with the response that a row has.
func (c *Context) respondAsBefore(row *idempotency.Row) error {
	first, ok := findTxID(c.Ledger(), c.tx.SnapshotID(), row.Seqno)
	if !ok {
		return errStaleSnapshot
	}
	c.repeats = first
	kind, in, err := decodeStored(row)
	if kind == idempotency.KindTooLarge || kind == idempotency.KindSealed {
		reason := "was too large to store"
		if kind == idempotency.KindSealed {
			reason = "is not retained, since it concerns erasable data"
		}
		e := outcomeError(CodeResponseNotStored,
			"This request was executed as transaction %s, but its response %s: ask for the status of that transaction.", first, reason)
		e.Header = append(e.Header, headerField(headerTxID, first.String()))
		for _, f := range in.Fields { // none in a row from before 0.4.0
			if f.Name == headerFirstStatus {
				e.Header = append(e.Header, f)
			}
		}
		return handlerFailure{e} // it stands for the handler's answer
	}
	if err != nil {
		return fmt.Errorf("the stored response of transaction %s: %w", first, err)
	}
	c.Resp.Reset()
	c.Resp.Status, c.Resp.Body = in.Status, bytes.Clone(in.Body)
	c.Resp.Fields = append(c.Resp.Fields, in.Fields...)
	c.Resp.Del(idempotency.AliasesHeader)
	c.Resp.Del(server.HeaderPadding)
	c.Resp.Set(headerReplayed, "true")
	return nil
}

// storeResponse adds the response to the writes of a request with a key. endKeyedWrite must follow.
func (c *Context) storeResponse() error {
	k, resp := c.keyed, c.Resp
	if k == nil {
		return nil
	}
	c.opts.View = k.View
	kind := idempotency.KindResponse
	if k.reuses != nil || resp.Stream != nil || len(resp.Fields) > maxStoredHeaders ||
		resp.Size()-proofHeaderSize(resp) > maxStoredResponse {
		kind, resp = idempotency.KindTooLarge, notStoredResponse(resp.Status)
	}
	kind, response, err := c.encodeStored(kind, resp)
	if err == nil && c.TouchedSubject() {
		response, err = c.sealResponse(kind, response)
		kind = idempotency.KindSealed
		c.hideContent()
	}
	if err != nil {
		return err
	}
	if k.reuses != nil {
		c.Frontend.keys.MarkReused(c.tx, &k.Request, k.reuses, response)
		return nil
	}
	return c.Frontend.keys.Put(c.Ledger(), c.tx, &k.Request, kind, response)
}

// notStoredResponse takes the place of a response with this status. It is stored, and never sent
// as it is.
func notStoredResponse(status int) *server.Response {
	var resp server.Response
	Errorf(http.StatusConflict, CodeResponseNotStored,
		"This request was executed, but its response was not stored.").fillResponse(&resp, nil)
	resp.Set(headerFirstStatus, strconv.Itoa(status))
	return &resp
}

// endKeyedWrite tells the store whether the writes of storeResponse were sequenced.
func (c *Context) endKeyedWrite() {
	if k := c.keyed; k != nil {
		c.Frontend.keys.End(&k.Request, !c.written.IsZero())
	}
}
