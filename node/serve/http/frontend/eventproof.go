package frontend

import (
	"crypto/sha256"
	"errors"
	"net/http"
	"slices"

	"concordat/js-apps/events"
	"concordat/ledger"
	"concordat/ledger/answer"
)

// This file proves one event to its receiver, as a read is proven: by a transaction of its own
// (DESIGN.md, Events; the format is in docs/spec/proofs.md).

// NoteEmitted records which application has just emitted an event, if any endpoint could prove it.
func (c *Context) NoteEmitted(account string) error {
	wanted := c.Frontend.actors[c.Actor].routes.provesEvents
	for r := c.routes; r != nil; r = r.fallback {
		wanted = wanted || r.provesEvents
	}
	if !wanted || c.Endpoint.App == nil {
		return nil
	}
	return events.RecordOrigin(c.Tx(), account, c.Endpoint.App(c))
}

// requestedEvent returns the cursor of the one event that a request asks for. At an endpoint that
// is not provable, the parameter remains the application's.
func (c *Context) requestedEvent() (cursor string, ok bool) {
	if c.Endpoint.ProvenApp == nil || c.polls {
		return "", false
	}
	return c.Query.Lookup("event")
}

// respondWithEvent answers with the value of one event, and with its claims if they are asked for.
func (c *Context) respondWithEvent(account, cursorText string) error {
	cursor, ok := events.ParseCursor(cursorText)
	if !ok {
		return Errorf(http.StatusBadRequest, CodeInvalidQueryParameterValue,
			"event must be the cursor of an event.")
	}
	e, err := events.FindProvable(c.Tx(), account, cursor)
	switch {
	case c.tx.Err() != nil:
		return c.tx.Err()
	case errors.Is(err, events.ErrNoOrigin):
		return Errorf(http.StatusBadRequest, CodeNotProvable,
			"This event has no proof: it was emitted before the application made its events provable.")
	case err != nil:
		return c.explainCursor(err)
	case e.Seqno > c.Ledger().Committed().Seqno:
		return Unavailable(CodeReadNotConfirmed,
			"This node does not know yet that the event is committed: ask again.")
	case c.tx.Overtaken(): // another transaction may have that seqno
		return errStaleSnapshot
	}
	c.Resp.Reset() // the function that admitted the caller has no say in the proof
	c.Resp.Set("cache-control", "no-store")
	if err := c.Raw(http.StatusOK, applicationJSON, slices.Clone(e.Value)); err != nil {
		return err
	}
	if reason := c.reasonAgainstProof(); reason != "" {
		c.Resp.Set(answer.UnprovenHeader, reason)
		return nil
	}
	// The history has the first seqno of each view, up to the commit.
	view, _ := slices.BinarySearch(c.Ledger().ViewHistory(), e.Seqno+1)
	id := ledger.TxID{View: ledger.View(view), Seqno: e.Seqno}
	c.recordWithoutWrites()
	return c.stampAnswer(&answer.Claims{
		App: e.App, Time: e.Time, Response: answer.Content{Digest: sha256.Sum256(e.Value)},
		Event: &answer.Event{To: account, TxID: id, Index: e.Index},
	})
}
