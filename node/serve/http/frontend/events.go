package frontend

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"concordat/js-apps/events"
)

// This file answers one request for events, and deletes expired ones (DESIGN.md, Events; the
// formats are in docs/spec/events.md).

// Codes of errors about events.
const (
	CodeEventCursorExpired  = "EventCursorExpired"
	CodeEventCursorLost     = "EventCursorLost"
	CodeTooManyEventReaders = "TooManyEventReaders"
)

const (
	eventStreamType     = "text/event-stream"
	maxEventWaitSeconds = 60
	// cursorTimeout bounds the wait of a node that lags behind a cursor.
	cursorTimeout = 5 * time.Second
	sweepInterval = time.Second
)

// ServeEvents makes a read-only endpoint answer with its caller's events, on any node. Its handler
// only admits the caller, with a 2xx, or refuses.
func (e *Endpoint) ServeEvents() {
	admit := e.Handler
	e.servesEvents, e.Forwarding, e.Redirect = true, ForwardNever, RedirectNone
	e.Handler = func(c *Context) error {
		err := admit(c)
		if err != nil || c.lacksMemory() || c.Resp.Status >= http.StatusMultipleChoices {
			return err
		}
		return c.respondWithEvents()
	}
}

// ServeOrganisationEvents is ServeEvents, but a caller who has an organisation reads its events.
func (e *Endpoint) ServeOrganisationEvents() {
	e.sharesEvents = true
	e.ServeEvents()
}

// readerAccount returns the account whose events the caller reads here, "" for none.
func (c *Context) readerAccount() string {
	switch {
	case c.Caller == nil:
		return ""
	case c.Endpoint.sharesEvents && c.Caller.Org != nil:
		return events.OrganisationAccount(c.Caller.Org.Organisation)
	}
	return c.Caller.Account
}

func (c *Context) respondWithEvents() (err error) {
	account := c.readerAccount()
	if account == "" {
		return Errorf(http.StatusForbidden, CodeAuthorizationFailed,
			"Events belong to an account: send a certificate, or a token with a subject.")
	}
	if cursor, ok := c.requestedEvent(); ok {
		return c.respondWithEvent(account, cursor)
	}
	if !c.polls {
		if c.reader, err = c.newEventReader(account); err != nil {
			return err
		}
	}
	r := c.reader
	if r.account != account { // another of the endpoint's policies admits the caller now
		return Errorf(http.StatusUnauthorized, CodeInvalidAuthenticationInfo,
			"The credentials no longer name this account.")
	}
	if err := c.readEvents(); err != nil {
		return err
	}
	c.Resp.Set("cache-control", "no-store")
	if r.streams {
		page := padEventPage(r.page.ServerSent(), c.padding.Response)
		return c.Raw(http.StatusOK, eventStreamType, page)
	}
	return c.Raw(http.StatusOK, applicationJSON, r.page.JSON())
}

// newEventReader parses what a request asks for.
func (c *Context) newEventReader(account string) (*eventReader, error) {
	r := &eventReader{
		account: account, streams: strings.Contains(c.Req.Get("accept"), eventStreamType),
	}
	if text, ok := c.Query.Lookup("wait"); ok {
		seconds, err := strconv.ParseUint(text, 10, 8)
		if err != nil || seconds > maxEventWaitSeconds {
			return nil, Errorf(http.StatusBadRequest, CodeInvalidQueryParameterValue,
				"wait must be a whole number of seconds, at most %d.", maxEventWaitSeconds)
		}
		r.wait = time.Duration(seconds) * time.Second
	}
	text, code := c.Req.Get("last-event-id"), CodeInvalidHeaderValue
	if text == "" { // the header wins: a browser reconnects to the address that it began with
		text, _ = c.Query.Lookup("after")
		code = CodeInvalidQueryParameterValue
	}
	if text == "" {
		return r, nil
	}
	cursor, ok := events.ParseCursor(text)
	if !ok {
		return nil, Errorf(http.StatusBadRequest, code,
			"That is no cursor: send one from an earlier response, or none.")
	}
	r.after = &cursor
	return r, nil
}

// readEvents reads the reader's next page.
func (c *Context) readEvents() (err error) {
	r, tx := c.reader, c.Tx()
	committed := c.Ledger().Committed().Seqno
	if tx.Overtaken() { // other transactions than those that tx sees may have these seqnos
		return errStaleSnapshot
	}
	r.snapshot = tx.SnapshotID()
	r.committed = min(committed, r.snapshot.Seqno)
	r.page, err = events.Read(tx, r.account, r.after, committed)
	if tx.Err() != nil {
		return tx.Err()
	}
	return c.explainCursor(err)
}

// explainCursor turns an error about a cursor into a response. It returns any other as it is.
func (c *Context) explainCursor(err error) error {
	switch {
	case errors.Is(err, events.ErrExpired):
		err = Errorf(http.StatusGone, CodeEventCursorExpired,
			"The events that this cursor asks for are no longer kept: read again without a cursor.")
	case errors.Is(err, events.ErrLost):
		err = Errorf(http.StatusGone, CodeEventCursorLost,
			"A recovery has lost the event of this cursor, or it is not of this account: read again without a cursor.")
	default:
		return err
	}
	c.ConfirmRepeat(cursorTimeout) // this node may only lag
	return err
}

// SweepEvents deletes expired events while this node is the primary, until ctx ends. It is one
// goroutine. The host's clock only says when to ask the service's, which costs messages. On a
// retired node it wakes the readers, whose next poll is refused.
func (f *Frontend) SweepEvents(ctx context.Context, hostNow func() time.Time) {
	tick := time.NewTicker(sweepInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		if f.isRetired() {
			f.mailboxes.wakeAll()
		}
		more := f.shouldSweep(hostNow()) && f.deleteExpiredEvents(ctx)
		if more {
			continue
		}
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
	}
}

func (f *Frontend) shouldSweep(now time.Time) bool {
	l, open, full := f.currentLedger(), f.actors[appActor].Open, f.cfg.DiskFull
	if l == nil || !l.CanReplicate() || open != nil && !open() {
		return false
	}
	tx := l.Begin()
	defer tx.Release()
	return events.HasExpired(tx, now) && (full == nil || !full(appActor))
}

// deleteExpiredEvents commits one batch. What a failure leaves is found again.
func (f *Frontend) deleteExpiredEvents(ctx context.Context) (more bool) {
	now, err := f.readClock()
	if err != nil {
		return false
	}
	l := f.currentLedger()
	tx := l.Begin()
	defer tx.Release()
	more = events.Sweep(tx, time.UnixMilli(now), l.Committed().Seqno)
	if !tx.Wrote() {
		return false
	}
	id, err := l.Submit(tx, padEntry(tx, f.appPadding(), SubmitOptions{Awaited: true}))
	return err == nil && l.WaitCommitted(ctx, id) == nil && more
}
