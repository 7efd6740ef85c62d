// call.go makes the attempts of Submit and Read, as rules.go decides.

package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"concordat/ledger/base/retry"
)

// callTimeout bounds a call whose context has no deadline.
const callTimeout = time.Minute

// connectTimeout bounds the wait for a connection: a machine without power refuses none.
const connectTimeout = 5 * time.Second

var (
	errOutOfTime = errors.New("no more retries")
	errSilent    = errors.New("the connection timed out")
	errNotReady  = errors.New("the service is still preparing the answer")
)

// call is one request with all its attempts.
type call struct {
	request
	callState
	client *Client
	result *Result // of the last attempt that got an answer
	cause  error   // why the last attempt failed
}

func (c *Client) newCall(method, path string) *call {
	// A proof binds the body as it was sent, so net/http must not unpack it.
	header := http.Header{"Accept-Encoding": {"identity"}}
	return &call{client: c, request: request{method: method, path: path, header: header}}
}

func (c *call) run(ctx context.Context, options []CallOption) (*Result, error) {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, callTimeout)
		defer cancel()
	}
	for _, apply := range options {
		apply(c)
	}
	err := c.client.caller.authenticate(ctx, &c.request)
	if err == nil {
		err = c.validate()
	}
	if err != nil {
		return nil, &CallError{Outcome: ErrNotRun, Cause: err}
	}
	last := c.tryNodes(ctx)
	if last == stepSucceed {
		return c.result, nil
	}
	return nil, &CallError{
		Outcome: c.outcome(last), Cause: c.cause, Result: c.result, Key: c.key, Body: c.body,
	}
}

// tryNodes asks one node after the other, and returns the step that ends the call.
func (c *call) tryNodes(ctx context.Context) step {
	backoff := retry.Backoff{Min: initialBackoff, Max: maxBackoff}
	urls := *c.client.urls.Load()
	at := int(c.client.preferred.Load()) % len(urls)
	for {
		next := c.tryNode(ctx, urls[at]+c.path)
		if next == stepRetry || next == stepGiveUp {
			at = (at + 1) % len(urls)
		}
		c.client.preferred.Store(int64(at))
		if next != stepRetry && next != stepPoll {
			return next
		}
		half := backoff.Next() / 2
		err := retry.Sleep(ctx, half+rand.N(half))
		if err != nil {
			c.cause = fmt.Errorf("%w; %w: %w", c.cause, errOutOfTime, err)
			return stepGiveUp
		}
	}
}

// tryNode makes the attempts that need no pause.
func (c *call) tryNode(ctx context.Context, target string) step {
	for range maxRedirects {
		switch next := c.attempt(ctx, target); next {
		case stepResend:
		case stepRedirect:
			to, err := resolveRedirect(target, c.result.Header.Get("Location"))
			if err != nil {
				c.cause = err
				return stepRetry
			}
			target = to
		default:
			return next
		}
	}
	return stepRetry
}

func (c *call) attempt(ctx context.Context, target string) step {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(connectTimeout, func() { cancel(errSilent) })
	defer timer.Stop()
	// A request counts as sent once it has a connection: HTTP/2 may write it after a cancellation.
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
		connected.Store(true)
		timer.Stop()
	}}
	c.setHeaders(c.header)
	a, _, err := c.client.roundTrip(httptrace.WithClientTrace(ctx, trace), target, &c.request)
	if err != nil {
		c.cause = err
		return c.afterFailure(connected.Load())
	}
	c.result, c.cause = newResult(c.body, a), cmp.Or(a.Err(), errNotReady)
	return c.afterAnswer(a)
}
