package frontend

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"concordat/js-apps/events"
	"concordat/ledger"
	"concordat/node/host/metrics"
	"concordat/node/serve/http/server"
)

const (
	// heartbeatInterval is the longest time without a check of a waiting reader's credentials, and
	// the longest silence of a stream.
	heartbeatInterval = 15 * time.Second
	// maxReaderHead bounds the bytes of the request that a waiting reader keeps.
	maxReaderHead = 32 << 10
)

// eventReader is a request for events. While it waits, it holds no snapshot and no interpreter.
// Each poll runs the request again, so each page passes the policies and the handler.
type eventReader struct {
	account string
	streams bool
	wait    time.Duration
	after   *events.Cursor // nil for the oldest

	// Results of the latest run.
	page     events.Page
	snapshot ledger.TxID
	// committed is how far that snapshot was known to be committed.
	committed ledger.Seqno

	// These are set if it waits.
	frontend *Frontend
	request  *server.Request
	session  *server.Session // for polls; it has no connection
	mailbox  *watchedMailbox
	changed  <-chan struct{} // closed by a change since the latest poll began; nil before the first
}

// awaitEvents goes on with a request for events that has its first response.
func (c *Context) awaitEvents() {
	r := c.reader
	if r == nil || c.Resp.Status != http.StatusOK || c.Endpoint == nil || !c.Endpoint.servesEvents {
		return
	}
	c.Resp.Later = nil // the events are committed
	c.Resp.Del(headerTxID)
	if c.Req.Method == http.MethodHead || !r.streams && (r.wait == 0 || len(r.page.Events) > 0) {
		return
	}
	releaseLease(c.Resp)
	if err := r.subscribe(c); err != nil {
		c.respondWithError(err)
		return
	}
	if !r.streams {
		defer r.Release()
		c.Query.Params = nil // they can take 20 times the bytes of the request
		began := metrics.Now()
		r.longPoll(c)
		c.began += metrics.Now() - began // that is no latency of the node
		return
	}
	ctx, session, first := c.Ctx, c.Session, c.Resp.Body
	c.Resp.Body, c.Resp.Lease, c.Resp.Close = nil, r, !c.Req.HTTP2()
	c.Resp.Set("x-accel-buffering", "no")
	c.Resp.SetLength(server.UnknownLength)
	c.Resp.Stream = func(w io.Writer) error {
		ctx, unpark := session.Park(ctx)
		defer unpark()
		return r.stream(ctx, w, first)
	}
}

func releaseLease(resp *server.Response) {
	if resp.Lease != nil {
		resp.Lease.Release()
		resp.Lease = nil
	}
}

// subscribe prepares the polls. After nil the caller must call Release.
func (r *eventReader) subscribe(c *Context) error {
	r.frontend, r.request = c.Frontend, c.retainRequest()
	if c.Resp.Retained+len(c.Req.Body) > maxReaderHead {
		return Errorf(http.StatusRequestHeaderFieldsTooLarge, CodeRequestHeaderTooLarge,
			"A request that waits for events has at most %d bytes.", maxReaderHead)
	}
	r.request.Body = c.Req.Body // it may be signed
	r.request.Fields = slices.DeleteFunc(r.request.Fields,
		func(f server.Field) bool { return f.Name == headerRead })
	r.session = c.Session.Sibling()
	r.session.ForwardedFor = c.Session.ClientAddress()
	r.session.Learn(c.Session.Learned(nil))
	r.mailbox = c.Frontend.mailboxes.watch(events.MailboxOf(r.account))
	if r.mailbox == nil {
		e := Errorf(http.StatusServiceUnavailable, CodeTooManyEventReaders,
			"Too many readers wait for events at this node: ask another, or do not wait.")
		e.Header = append(e.Header, headerField("retry-after", "5"))
		return e
	}
	return nil
}

// Release ends the subscription.
func (r *eventReader) Release() { r.frontend.mailboxes.unwatch(r.mailbox) }

// longPoll replaces the empty page of a response, unless the time ends first.
func (r *eventReader) longPoll(c *Context) {
	ctx, unpark := c.Session.Park(c.Ctx)
	defer unpark()
	deadline := time.Now().Add(r.wait)
	for time.Now().Before(deadline) {
		resp := r.poll(ctx, min(time.Until(deadline), heartbeatInterval))
		if resp == nil {
			return
		}
		if resp.Status != http.StatusOK {
			*c.Resp = *resp
			return
		}
		releaseLease(resp)
		if len(r.page.Events) > 0 {
			c.Resp.Body = resp.Body
			return
		}
	}
}

// stream writes pages, until one is refused or the client is gone.
func (r *eventReader) stream(ctx context.Context, w io.Writer, page []byte) error {
	for {
		if _, err := w.Write(page); err != nil {
			return err
		}
		resp := r.poll(ctx, heartbeatInterval)
		if resp == nil {
			return nil
		}
		releaseLease(resp)
		if resp.Status != http.StatusOK {
			_, err := fmt.Fprintf(w, "event: end\ndata: {\"status\":%d}\n\n", resp.Status)
			return err
		}
		page = resp.Body
	}
}

// poll waits for a change, at most for timeout, and returns the response with the next page. It
// returns nil when ctx has ended.
func (r *eventReader) poll(ctx context.Context, timeout time.Duration) *server.Response {
	f, next := r.frontend, r.page.Next
	r.after, r.page.Events = &next, nil
	timedOut := r.awaitChange(ctx, timeout)
	select {
	case f.pollSlots <- struct{}{}:
		defer func() { <-f.pollSlots }()
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return nil
	}
	r.changed = f.mailboxes.nextChange(r.mailbox)
	c := &Context{
		Ctx: ctx, Session: r.session, Req: r.request, Frontend: f, began: metrics.Now(),
		Resp: &server.Response{Status: http.StatusOK}, reader: r, polls: true,
		wait: waitOptions{timeout: cursorTimeout},
	}
	if timedOut && c.Ledger().View() == 0 {
		c.respondWithError(Errorf(http.StatusServiceUnavailable, CodePrimaryNotFound,
			"This node knows no primary, so it learns of no events: ask another."))
		return c.Resp
	}
	f.serveWithRetries(c)
	return c.Resp
}

// awaitChange returns when a poll may find more than the one before.
func (r *eventReader) awaitChange(ctx context.Context, timeout time.Duration) (timedOut bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	l := r.frontend.currentLedger()
	switch {
	case r.changed == nil || r.page.Full:
	case r.page.Pending: // the store tells of a commit a moment before clients may learn of it
		err := l.WaitCommitted(ctx, r.snapshot)
		if err != nil && l.TxStatus(r.snapshot) != "Invalid" {
			<-ctx.Done() // consensus has stopped
		}
	default:
		select {
		case <-r.changed:
		case <-ctx.Done():
		}
	}
	return ctx.Err() != nil
}
