package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"
	"uuid"
)

// CallOption changes one call.
type CallOption func(*call)

// WithKey sets the idempotency key of a write, so that a later call can repeat it. Such a write
// runs only at an endpoint that honours keys.
func WithKey(key string) CallOption {
	return func(c *call) { c.key, c.ownKey = key, true }
}

// OfferKey is WithKey for an endpoint that may not honour keys. The write then runs all the same,
// and is not repeated: CallError.Key is "".
func OfferKey(key string) CallOption {
	return func(c *call) { c.key, c.offeredKey = key, key }
}

// FailFast retries a request that certainly did not run only as long as Do would, so that a person
// soon learns of a wrong address. A write that may have run is retried as usual, once a node has
// shown that it knows keys.
func FailFast() CallOption { return func(c *call) { c.failsFast = true } }

// WithHeader sets a header of the request.
func WithHeader(name, value string) CallOption {
	if strings.EqualFold(name, keyHeader) {
		return WithKey(value)
	}
	return func(c *call) { c.header.Set(name, value) }
}

// WithProof demands a proof of a read, which then becomes a transaction.
func WithProof() CallOption { return func(c *call) { c.proof = true } }

// AllowStale lets a read show whatever one node has, committed or not.
func AllowStale() CallOption { return func(c *call) { c.stale = true } }

// BeforeEachAttempt ends the call unless a check passes, before each attempt. A call may retry for
// longer than what the program has checked stays true.
func BeforeEachAttempt(check func(context.Context) error) CallOption {
	return func(c *call) { c.precondition = check }
}

// AllowSilence lets a node be silent for this much longer than usual, for a request that waits.
func AllowSilence(d time.Duration) CallOption { return func(c *call) { c.allowedSilence = d } }

// Submit sends a write and waits for its commit. It retries at other nodes wherever that cannot
// write twice (docs/spec/clients.md), until the context's deadline, or else for a minute, after
// which only an attempt whose bytes still move goes on. A body of the type []byte or string is sent
// as it is, nil is none, and any other is encoded as JSON, unless that would lose a part of it.
//
// Every error is a *CallError. A result has a status of 2xx, or 409 if the write is committed but
// its answer was lost and too large to store: see Result.FirstStatus.
func (c *Client) Submit(ctx context.Context, method, path string, body any,
	options ...CallOption) (*Result, error) {
	w := c.newCall(strings.ToUpper(method), path)
	w.callState = callState{writes: true, proof: true, key: NewKey()}
	err := w.setBody(body)
	if err != nil {
		return nil, &CallError{Outcome: ErrNotRun, Cause: err}
	}
	return w.run(withWriteIdentity(ctx), options)
}

// Read gets a resource, with all that was committed before the call and nothing uncommitted. Its
// time and its errors are those of Submit, but its outcome is never unknown.
func (c *Client) Read(ctx context.Context, path string, options ...CallOption) (*Result, error) {
	return c.newCall(http.MethodGet, path).run(ctx, options)
}

func (r *request) setBody(body any) (err error) {
	switch body := body.(type) {
	case nil:
	case []byte:
		r.header.Set("Content-Type", "application/octet-stream")
		r.body = body
	case string:
		r.header.Set("Content-Type", "text/plain")
		r.body = []byte(body)
	default:
		r.header.Set("Content-Type", "application/json")
		r.body, err = marshalBody(body)
	}
	return err
}

// validate refuses what no retry could send, or what net/http would resend by itself.
func (c *call) validate() error {
	switch {
	case !strings.HasPrefix(c.path, "/") || strings.ContainsAny(c.path, "# "):
		return errors.New("begin the path with a slash, and escape # and blanks in it")
	case c.writes && (c.isIdempotent() || c.method == "" || c.method == http.MethodTrace):
		return fmt.Errorf("%q is no method for a write: use Read", c.method)
	case (c.ownKey || c.offeredKey != "") && (!c.writes || c.key == "" || hasControl(c.key)):
		return errors.New("an idempotency key is a line of text, and only for a write")
	case c.header["X-Idempotency-Key"] != nil:
		return errors.New("the service ignores X-Idempotency-Key: use WithKey")
	}
	for name, values := range c.header {
		if name == "" || strings.ContainsAny(name, ": ") || hasControl(name+values[0]) {
			return fmt.Errorf("the header %q has a character that HTTP does not allow", name)
		}
	}
	_, err := http.NewRequest(c.method, "https://node"+c.path, nil)
	return err
}

func hasControl(text string) bool {
	return strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r == 0x7f })
}

// NewKey returns an idempotency key of the kind that Submit chooses, for a program that wants to
// store it before the call. It is a UUIDv7, by whose time the service can tell if it has expired.
func NewKey() string { return uuid.NewV7().String() }
