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
	"concordat/ledger/base/silence"
)

// callTimeout is how long a call retries if its context has no deadline. An attempt whose bytes
// still move then is not cut off.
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
	// lastAttemptBy is when the retries end. It is zero if only the context ends them.
	lastAttemptBy time.Time
	pause         time.Duration // that the last attempt's answer asked for
}

func (c *Client) newCall(method, path string) *call {
	// A proof binds the body as it was sent, so net/http must not unpack it.
	header := http.Header{"Accept-Encoding": {"identity"}}
	return &call{client: c, request: request{method: method, path: path, header: header}}
}

func (c *call) run(ctx context.Context, options []CallOption) (*Result, error) {
	if _, ok := ctx.Deadline(); !ok {
		limitRetries(c)
	}
	for _, apply := range options {
		apply(c)
	}
	limited, cancel := c.untilLastAttempt(ctx)
	err := c.client.caller.authenticate(limited, &c.request)
	cancel()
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

// limitRetries is the option that ends a call's retries after callTimeout.
func limitRetries(c *call) { c.lastAttemptBy = time.Now().Add(callTimeout) }

// untilLastAttempt returns the context for all of a call that transfers nothing.
func (c *call) untilLastAttempt(ctx context.Context) (context.Context, context.CancelFunc) {
	if c.lastAttemptBy.IsZero() {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, c.lastAttemptBy)
}

// tryNodes asks one node after the other, and returns the step that ends the call.
func (c *call) tryNodes(ctx context.Context) step {
	backoff := retry.Backoff{Min: initialBackoff, Max: maxBackoff}
	pauses, cancel := c.untilLastAttempt(ctx)
	defer cancel()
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
		err := retry.Sleep(pauses, c.pause+half+rand.N(half))
		if err != nil {
			c.cause = fmt.Errorf("%w; %w: %w", c.cause, errOutOfTime, err)
			return stepGiveUp
		}
		ctx = silence.Mute(ctx) // a series of refusals is no progress
	}
}

// tryNode makes the attempts that need no pause.
func (c *call) tryNode(ctx context.Context, target string) step {
	if !c.lastAttemptBy.IsZero() { // silence must not outlast the call's time
		var timer *silence.Timer
		ctx, timer = silence.WithTimeout(ctx, time.Until(c.lastAttemptBy))
		defer timer.Stop()
	}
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
	c.pause = retryAfter(a)
	if err != nil {
		c.cause = err
		return c.afterFailure(connected.Load())
	}
	c.result, c.cause = newResult(c.body, a), cmp.Or(a.Err(), errNotReady)
	return c.afterAnswer(a)
}
