// Package fetch gets what is needed beside evidence: certificates of AMD's chips, and Intel's
// statements about its platforms. The vendor signs all of that and other packages verify it, so it
// may come from any server or folder. Only the keys of token issuers are not signed: see Get.
//
// Vendors limit the number of requests, and a node that starts without a response cannot join. So
// responses are cached in a folder, requests are retried with backoff, and a stale response is used
// when there is no new one.
package fetch

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/retry"
	"concordat/ledger/base/textfile"
)

// Limits.
const (
	maxBody        = 1 << 20 // of a response, in bytes
	requestTimeout = 10 * time.Second
	minBackoff     = 200 * time.Millisecond
	maxBackoff     = 5 * time.Second
	// busyBackoff is the first delay after a server refused because of too many requests and did
	// not say when to try again. maxDelay bounds every delay.
	busyBackoff = 3 * time.Second
	maxDelay    = time.Minute
)

// Fetcher sends the requests. With only a clock set, it caches nothing and never retries.
type Fetcher struct {
	HTTP *http.Client // nil: a default client with a timeout
	// Dir is the folder of cached responses; "" for none.
	Dir string
	// MaxAttempts bounds the requests to a server until it responds; 0 counts as 1.
	MaxAttempts int
	// BusyTimeout is how long a server that limits the rate is retried beyond that, if there is no
	// other server and no usable cached response.
	BusyTimeout time.Duration
	Now         func() time.Time
	Log         *slog.Logger // nil for none
	// Sleep waits between two attempts; nil for real time.
	Sleep func(context.Context, time.Duration) error
}

// request is one GET, with its rules for caching, validation and transport.
type request struct {
	url    string
	header map[string]string
	// ttl is how long a cached response replaces a new request; 0: for ever.
	ttl time.Duration
	// requiredHeader has all names of a header that the response must have; nil for none.
	requiredHeader []string
	// hasFallback means that there is another server to try.
	hasFallback bool
	// hostMetadata marks the metadata service that the host gives its machine.
	hostMetadata bool
	// validate refuses a body that is not valid, so that it is not cached; nil accepts any
	// body.
	validate func([]byte) error
	// unsigned marks responses that only TLS authenticates. They must come from that very address,
	// and are not used after their TTL.
	unsigned bool
}

// redactedURL returns the URL without its password, for errors and the log.
func (q request) redactedURL() string {
	at, err := url.Parse(q.url)
	if err != nil {
		return "a malformed address"
	}
	return at.Redacted()
}

// cacheKey returns the URL without user and password. Cached responses have only that, also in the
// digest that names their files.
func (q request) cacheKey() string {
	at, err := url.Parse(q.url)
	if err != nil || at.User == nil {
		return q.url
	}
	at.User = nil
	return at.String()
}

// response is an HTTP response, in the form in which it is cached.
type response struct {
	URL    string    `json:"url"` // see request.cacheKey
	At     time.Time `json:"at"`
	Header string    `json:"header,omitempty"`
	Body   []byte    `json:"body"`
}

// Get returns a document that only TLS authenticates, and its age, which is below maxAge. It
// follows no redirect. validate refuses a body, so that it is not cached.
func (f *Fetcher) Get(ctx context.Context, url string, maxAge time.Duration,
	validate func([]byte) error) (body []byte, age time.Duration, err error) {
	a, err := f.fetchCached(ctx, request{url: url, ttl: maxAge, validate: validate, unsigned: true})
	if err != nil {
		return nil, 0, err
	}
	return a.Body, f.Now().Sub(a.At), nil
}

// fetchCached returns a fresh response from the cache, else one from the server, else a stale one
// from the cache.
func (f *Fetcher) fetchCached(ctx context.Context, q request) (*response, error) {
	cached := f.loadCached(q)
	if cached != nil && (q.ttl == 0 || f.Now().Sub(cached.At) < q.ttl &&
		!cached.At.After(f.Now())) {
		return cached, nil
	}
	busyTimeout := f.BusyTimeout
	if q.hasFallback || cached != nil && !q.unsigned {
		busyTimeout = 0
	}
	a, err := f.fetchWithRetry(ctx, q, busyTimeout)
	if err != nil {
		if cached == nil || q.unsigned {
			return nil, err
		}
		f.logWarning("a collateral server does not answer: using its last answer",
			"url", q.redactedURL(), "from", cached.At, "err", err)
		return cached, nil
	}
	if err := f.writeCacheFile(a); err != nil {
		f.logWarning("cannot keep an answer for the next time", "err", err)
	}
	return a, nil
}

func (f *Fetcher) logWarning(text string, args ...any) {
	if f.Log != nil {
		f.Log.Warn(text, args...)
	}
}

// errPermanent marks a failure that a retry would not change.
var errPermanent = errors.New("the server has no answer")

// fetchWithRetry repeats the request until it succeeds, fails permanently or has used its attempts.
// A server that limits the rate is retried beyond those, while the delays add up to at most
// busyTimeout.
func (f *Fetcher) fetchWithRetry(ctx context.Context, q request,
	busyTimeout time.Duration) (a *response, err error) {
	backoff, waited := retry.Backoff{Min: minBackoff, Max: maxBackoff}, time.Duration(0)
	for attempt := 1; ; attempt++ {
		a, err = f.fetchOnce(ctx, q)
		if err == nil || errors.Is(err, errPermanent) {
			return a, err
		}
		delay := backoff.Next()
		var busy *busyError
		if errors.As(err, &busy) {
			delay = busy.retryDelay(attempt)
		}
		if delay > maxDelay || attempt >= f.MaxAttempts &&
			(busy == nil || waited+delay > busyTimeout) {
			return nil, err
		}
		if busy != nil {
			f.logWarning("a collateral server asks to wait: trying again later",
				"url", q.redactedURL(), "pause", delay)
		}
		if f.sleep(ctx, delay) != nil {
			return nil, err
		}
		waited += delay
	}
}

func (f *Fetcher) sleep(ctx context.Context, d time.Duration) error {
	if f.Sleep != nil {
		return f.Sleep(ctx, d)
	}
	return retry.Sleep(ctx, d)
}

func (f *Fetcher) fetchOnce(ctx context.Context, q request) (*response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, q.url, nil)
	if err != nil {
		// The reason may quote a part of a password.
		return nil, fmt.Errorf("%w: its address is malformed", errPermanent)
	}
	for name, value := range q.header {
		req.Header.Set(name, value)
	}
	resp, err := f.httpClient(q).Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBody+1))
	switch status := resp.StatusCode; {
	case err != nil:
		return nil, fmt.Errorf("GET %s: %w", q.redactedURL(), err)
	case status == http.StatusTooManyRequests ||
		status == http.StatusServiceUnavailable && resp.Header.Get("Retry-After") != "":
		return nil, &busyError{
			url:        q.redactedURL(),
			retryAfter: parseRetryAfter(resp.Header.Get("Retry-After"), f.Now()),
		}
	case status >= 500:
		return nil, fmt.Errorf("GET %s: %s", q.redactedURL(), resp.Status)
	case status != http.StatusOK:
		return nil, fmt.Errorf("%w: GET %s: %s", errPermanent, q.redactedURL(), resp.Status)
	case len(body) > maxBody:
		return nil, fmt.Errorf("%w: GET %s: the answer is over %d bytes", errPermanent,
			q.redactedURL(), maxBody)
	case len(q.requiredHeader) > 0 && firstHeader(resp.Header, q.requiredHeader) == "":
		return nil, fmt.Errorf("%w: GET %s: the answer has no certificates in its header %s",
			errPermanent, q.redactedURL(), strings.Join(q.requiredHeader, " or "))
	}
	if q.validate != nil {
		if err := q.validate(body); err != nil {
			return nil, fmt.Errorf("%w: GET %s: %w", errPermanent, q.redactedURL(), err)
		}
	}
	return &response{
		URL: q.cacheKey(), At: f.Now(), Header: firstHeader(resp.Header, q.requiredHeader),
		Body: body,
	}, nil
}

// firstHeader returns the value of the first of these headers that is present.
func firstHeader(h http.Header, names []string) string {
	for _, name := range names {
		if value := h.Get(name); value != "" {
			return value
		}
	}
	return ""
}

func (f *Fetcher) cachePath(url string) string {
	return filepath.Join(f.Dir, fmt.Sprintf("%x.json", sha256.Sum256([]byte(url))))
}

// loadCached returns a cached response, nil when there is no usable one.
func (f *Fetcher) loadCached(q request) *response {
	if f.Dir == "" {
		return nil
	}
	if err := f.dropPassword(q); err != nil {
		f.logWarning("a kept answer has the password of its server: remove that file", "err", err)
	}
	a := f.readCacheFile(q.cacheKey())
	if a == nil || q.validate != nil && q.validate(a.Body) != nil {
		return nil
	}
	return a
}

// readCacheFile returns the response that is cached under a key, nil if there is none.
func (f *Fetcher) readCacheFile(key string) *response {
	var a response
	// base64, and headers
	text, err := textfile.ReadBounded(f.cachePath(key), 2*maxBody+textfile.MaxTextSize)
	if err != nil || json.Unmarshal(text, &a) != nil || a.URL != key {
		return nil
	}
	return &a
}

// dropPassword moves a response that version 0.1.0 cached under the whole URL.
func (f *Fetcher) dropPassword(q request) error {
	if q.cacheKey() == q.url {
		return nil
	}
	a := f.readCacheFile(q.url)
	if a == nil {
		return nil
	}
	a.URL = q.cacheKey()
	if err := f.writeCacheFile(a); err != nil {
		return err
	}
	return os.Remove(f.cachePath(q.url))
}

// writeCacheFile writes the file under another name first, since two nodes may share the folder.
func (f *Fetcher) writeCacheFile(a *response) error {
	if f.Dir == "" {
		return nil
	}
	if err := os.MkdirAll(f.Dir, 0o755); err != nil {
		return err
	}
	text, err := json.Marshal(a)
	if err != nil {
		return err
	}
	return atomicfile.Write(f.cachePath(a.URL), bytes.NewReader(text),
		atomicfile.Options{TempPattern: "new-*", DirSyncOptional: true})
}
