package frontend

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/refusal"
	"concordat/node/serve/http/server"
)

// defaultForwardingTimeout is CCF's default for forwarding_timeout_ms.
const defaultForwardingTimeout = 3 * time.Second

// maxForwardingTimeout bounds the wait for a primary that is alive. It is the largest
// forwarding_timeout_ms. A slow endpoint gets its own time in addition.
const maxForwardingTimeout = 10 * time.Minute

// maxSlowForwards bounds the requests to slow endpoints that a backup forwards at once. It is half
// of the calls that package peer makes to one node, so that other requests always find a free slot.
const maxSlowForwards = 32

// forwardIfNeeded decides where a request runs on an interface without redirections, and sends it
// on when that is the primary. It reports whether the request is answered.
func (c *Context) forwardIfNeeded(r *compiledRules, primary bool) (bool, error) {
	if primary {
		return false, nil
	}
	forwarding := c.Endpoint.effectiveForwarding()
	if c.needsPrimaryForProof() || c.recordsRun() {
		forwarding = ForwardAlways
	}
	switch forwarding {
	case ForwardNever:
		return false, nil
	case ForwardSometimes:
		if !c.Session.Forwards || c.Frontend.isRetired() {
			return false, nil
		}
	}
	timeout := defaultForwardingTimeout
	if r != nil && r.ForwardingTimeout > 0 {
		timeout = r.ForwardingTimeout
	}
	if c.Endpoint.Slow > 0 {
		return true, c.forwardSlowRequest(timeout)
	}
	permit, err := c.admitForwarding()
	if err != nil {
		return true, err
	}
	defer c.endForwarding(&permit)
	return true, c.forwardToPrimary(timeout)
}

// forwardSlowRequest waits for one of the maxSlowForwards slots, and then forwards the request.
func (c *Context) forwardSlowRequest(timeout time.Duration) error {
	c.releaseTx()
	ctx, cancel := context.WithTimeout(c.Ctx, c.Endpoint.Slow)
	defer cancel()
	c.Session.Away()
	select {
	case c.Frontend.slowSlots <- struct{}{}:
		defer func() { <-c.Frontend.slowSlots }()
		if c.Session.Back() {
			return c.forwardToPrimary(timeout)
		}
	case <-ctx.Done():
		c.Session.Back()
	}
	return errTooManySlow
}

// forwardToPrimary sends the request to the primary and responds with its response. The timeout
// bounds the primary's silence, not its work: a request has the time that it would have there.
func (c *Context) forwardToPrimary(timeout time.Duration) error {
	c.pinView()
	if err := c.checkSessionConsistency(); err != nil {
		return err
	}
	id, ok := "", false
	if c.Frontend.cfg.Topology != nil && c.Frontend.cfg.Forwarder != nil {
		id, ok = c.Frontend.cfg.Topology.PrimaryID()
	}
	if !ok {
		return Errorf(http.StatusServiceUnavailable, CodeInternalError,
			"RPC could not be forwarded to unknown primary.")
	}
	maxTotal := maxForwardingTimeout + c.Endpoint.Slow
	out, err := c.buildForwardedRequest(maxTotal).Marshal()
	if err != nil {
		return err
	}
	c.releaseTx() // the transaction is no longer used, and the response may take long
	c.Session.Forwards = true
	forwarder := c.Frontend.cfg.Forwarder
	ctx := c.Ctx
	if c.Endpoint.Slow > 0 { // the primary stops the work of a call that is cancelled
		var stop func()
		ctx, stop = c.Session.UntilHangup(ctx)
		defer stop()
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	pingDelay := timeout/2 + c.Endpoint.Slow
	watchdog := time.AfterFunc(pingDelay, func() {
		cancel(pingPrimary(ctx, forwarder, id, pingDelay, timeout/2, maxTotal))
	})
	defer watchdog.Stop()
	c.Session.Away()
	response, err := forwarder.Forward(ctx, id, out)
	c.execution.lasting = !errors.Is(err, refusal.ErrNotSent) &&
		!errors.Is(err, refusal.ErrTooLargeToForward)
	c.Session.Back() // if it fails, the client is gone and the response is dropped
	if err != nil {
		return c.handleForwardFailure(ctx, id, err)
	}
	return c.relayResponse(response)
}

// forwardingTimeout is the time after which a backup gave up waiting for the primary.
type forwardingTimeout time.Duration

// Error implements error.
func (t forwardingTimeout) Error() string {
	return fmt.Sprintf("no response was received after %dms", time.Duration(t).Milliseconds())
}

// pingPrimary pings the primary once in each interval, for a request that has waited for some time.
// It returns when an interval passed without a response, or at the limit.
func pingPrimary(ctx context.Context, f Forwarder, id string,
	waited, interval, limit time.Duration) forwardingTimeout {
	for {
		ping, cancel := context.WithTimeout(ctx, interval)
		err := f.Ping(ping, id)
		<-ping.Done()
		cancel()
		if waited += interval; err != nil || ctx.Err() != nil || waited+interval > limit {
			return forwardingTimeout(waited)
		}
	}
}

func (c *Context) buildForwardedRequest(budget time.Duration) *ForwardedRequest {
	var client [16]byte
	if c.takesTurns() {
		client = c.Session.ClientAddress()
	}
	return &ForwardedRequest{
		View: c.Session.View, Timeout: budget, Peer: c.peerToForward(), Client: client,
		Method: c.SentMethod(), Target: c.Req.Target, Fields: c.Req.Fields,
		Body: c.Req.Body,
	}
}

// handleForwardFailure answers when the primary did not. CCF's text for a timeout is not OData.
func (c *Context) handleForwardFailure(ctx context.Context, id string, cause error) error {
	if n, ok := c.Frontend.forwardWarnings.Allow(); ok {
		c.Frontend.logger().Warn("forwarding a request", "primary", id, "err", cause,
			"not_logged", n)
	}
	timeout, timedOut := errors.AsType[forwardingTimeout](context.Cause(ctx))
	switch {
	case errors.Is(cause, refusal.ErrTooLargeToForward):
		return cause
	case errors.Is(cause, refusal.ErrNotSent):
		return errNotForwarded
	case !timedOut:
		return Errorf(http.StatusServiceUnavailable, CodeInternalError,
			"The channel to the primary broke before its answer came: the request may have been executed.")
	}
	c.Resp.Reset()
	text := fmt.Sprintf("Request was forwarded to node %s, but %v", id, timeout)
	if c.Endpoint.protocol != nil || c.Endpoint.Style.RendersErrors() {
		return Errorf(http.StatusGatewayTimeout, CodeInternalError,
			"%s: ask the primary, or let the operators raise forwarding_timeout_ms.", text)
	}
	return c.Raw(http.StatusGatewayTimeout, "text/plain", []byte(text))
}

// relayResponse responds with the primary's response, unchanged. If the client asked to wait for
// commit, this node waits: it learns of commits itself.
func (c *Context) relayResponse(response []byte) error {
	in, err := ParseForwardedResponse(response)
	if err != nil {
		return Errorf(http.StatusServiceUnavailable, CodeInternalError,
			"The primary's answer cannot be read: %v", err)
	}
	c.Resp.Reset()
	c.relayed = true
	c.Resp.Status, c.Resp.Body, c.Resp.Close = in.Status, in.Body, in.Close
	for _, f := range in.Fields {
		c.Resp.Set(f.Name, f.Value)
	}
	c.adoptPadding()
	if in.Length >= 0 {
		c.Resp.SetLength(in.Length)
	}
	if err := c.Resp.Check(); err != nil {
		return Errorf(http.StatusServiceUnavailable, CodeInternalError,
			"The primary's answer cannot be relayed: %v", err)
	}
	c.relayExecution()
	if in.Status < 300 && len(c.Endpoint.Auth) > 0 &&
		!slices.ContainsFunc(c.Endpoint.Auth, allowsAnonymous) {
		c.Session.Recognise() // the primary did
	}
	if id, err := ledger.ParseTxID(c.Resp.Get(headerTxID)); err == nil {
		c.deferUntilCommit(id)
	}
	return nil
}

// forwardedInterface is the interface of forwarded requests. It has no rules, since the receiving
// node has applied its own.
var forwardedInterface = &server.Interface{}

// Forwarded answers a request that another node sent on to this one as the primary. An error means
// that the request could not be decoded. The response's memory counts until call ends.
func (f *Frontend) Forwarded(call context.Context, raw []byte) ([]byte, error) {
	in, err := parseForwardedRequest(raw)
	if err != nil {
		return nil, err
	}
	// The other node has answered 504 by then.
	ctx, cancel := context.WithTimeout(call, in.Timeout)
	defer cancel()
	var peer []byte
	if len(in.Peer) > 0 {
		peer = in.Peer
	}
	c := &Context{
		Ctx: ctx, Session: newForwardedSession(peer), Frontend: f,
		forwarded: true, Resp: &server.Response{},
		Req: &server.Request{
			Method: in.Method, Target: in.Target, Proto: "HTTP/1.1",
			Fields: withoutProofGuard(in.Fields), Body: in.Body,
		},
	}
	c.Session.View, c.Session.ForwardedFor = in.View, in.Client
	// the other node checked it, and waits; the signer is told that somebody does
	c.wait, _ = parseWaitHeader(c.Req)
	c.Resp.Reset()
	cached, _ := f.clients.Get(peer)
	if cached != nil {
		c.Session.Learn(cached)
	}
	f.serveWithRetries(c)
	c.reportIgnoredKey()
	c.reportExecution()
	c.Resp.SetExecutedHeader() // only the node that the client talks to names the attempt
	if lease := c.Resp.Lease; lease != nil {
		context.AfterFunc(call, lease.Release)
	}
	if c.Session.Recognised() && peer != nil { // unknown callers take no memory
		if updated := c.Session.Learned(cached); updated != nil {
			f.clients.Put(peer, updated)
		}
	}
	out := ForwardedResponse{
		Status: c.Resp.Status, Fields: c.Resp.Fields, Body: c.Resp.Body, Close: c.Resp.Close,
		Length: c.Resp.AnnouncedLength(),
	}
	return out.marshalPadded(c.padding.Response)
}

// errAlreadyForwarded ends a chain of nodes that each take another one for the primary.
func errAlreadyForwarded() *Error {
	return Errorf(http.StatusServiceUnavailable, CodeRequestAlreadyForwarded,
		"RPC was already forwarded.")
}
