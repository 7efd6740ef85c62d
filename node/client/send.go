package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"concordat/ledger/base/retry"
	"concordat/ledger/base/silence"
	"concordat/node/client/requestpad"
)

// request is a request of Do, which may take several connections.
type request struct {
	method, path string
	header       http.Header
	body         []byte
	// partial accepts the first bytes of a response that broke off, and broken says that it did.
	partial, broken bool
}

// isIdempotent reports whether running the request twice has the same effect as once.
func (r *request) isIdempotent() bool {
	return r.method == http.MethodGet || r.method == http.MethodHead ||
		r.method == http.MethodOptions
}

// Do sends one request to the first node that can be reached and is not retired, and follows
// redirections to other nodes of the service. Only transport failures are errors; see Answer.Err.
// With Options.Retry it repeats requests that certainly did not run, and reads that got no
// response. It never repeats one sooner than Retry-After says.
func (c *Client) Do(ctx context.Context, method, path string, header http.Header,
	body []byte) (*Answer, error) {
	return c.send(ctx, &request{method: method, path: path, header: header, body: body})
}

// GetRange is Do for the bytes from first to last of a resource. If the response breaks off after
// some of them, it returns these as the body, and broken: the caller then asks for the rest.
func (c *Client) GetRange(ctx context.Context, path string, first, last int64) (a *Answer,
	broken bool, err error) {
	header := http.Header{"Range": {fmt.Sprintf("bytes=%d-%d", first, last)}}
	r := &request{method: http.MethodGet, path: path, header: header, partial: true}
	a, err = c.send(ctx, r)
	return a, r.broken, err
}

func (c *Client) send(ctx context.Context, r *request) (*Answer, error) {
	began := time.Now()
	backoff := retry.Backoff{Min: initialBackoff, Max: maxBackoff}
	for {
		a, retryable, err := c.tryEachNode(ctx, r)
		delay, timeout := backoff.Next()+retryAfter(a), c.retryTimeoutAfter(a)
		if !retryable || ctx.Err() != nil || time.Since(began)+delay >= timeout {
			return a, err
		}
		if retry.Sleep(ctx, delay) != nil {
			return a, err
		}
		ctx = silence.Mute(ctx) // a series of refusals is no progress
	}
}

// retryTimeoutAfter returns how long a request with this response, or with none, may be repeated.
func (c *Client) retryTimeoutAfter(a *Answer) time.Duration {
	if isBusy(a) {
		return max(c.retryTimeout, c.busyTimeout)
	}
	return c.retryTimeout
}

// maxRetryAfterSeconds bounds the pause that a response can ask for.
const maxRetryAfterSeconds = 60

// retryAfter returns the pause that a 503 asks for, and 0 for any other response or for none.
func retryAfter(a *Answer) time.Duration {
	if a == nil || a.Status != http.StatusServiceUnavailable {
		return 0
	}
	return askedPause(a)
}

// askedPause returns the pause in the header Retry-After, or 0.
func askedPause(a *Answer) time.Duration {
	seconds, err := strconv.ParseUint(a.Header.Get("Retry-After"), 10, 32)
	if err != nil {
		return 0
	}
	return time.Duration(min(seconds, maxRetryAfterSeconds)) * time.Second
}

// busyCodes are those of refusals that end by themselves, when the service has worked off its load.
var busyCodes = []string{"TooManyPendingTransactions", "InsufficientMemory"}

// isBusy reports whether the service refused a request for its load, and said when to retry.
func isBusy(a *Answer) bool {
	if retryAfter(a) == 0 {
		return false
	}
	e, failed := errors.AsType[*ServiceError](a.Err())
	return failed && slices.Contains(busyCodes, e.Code)
}

// tryEachNode sends the request to one node after the other until one responds. retryable reports
// whether the request may be sent once more.
func (c *Client) tryEachNode(ctx context.Context,
	r *request) (a *Answer, retryable bool, err error) {
	first := int(c.preferred.Load())
	urls := *c.urls.Load()
	var refused refusals
	for i := range urls {
		at := (first + i) % len(urls)
		send := c.sendUnlessSilent
		if i == len(urls)-1 || c.hasSlowHandshake() {
			send = c.followRedirects
		}
		var sent bool
		a, sent, err = send(ctx, urls[at], r)
		if err == nil && isOfRetiredNode(a) && i < len(urls)-1 {
			continue
		}
		if err == nil {
			c.preferred.Store(int64(at))
			// A GET whose timeout names a transaction may have written.
			isLate := a.Status == http.StatusGatewayTimeout && a.Header.Get(TxIDHeader) == ""
			retryable = isPassingRefusal(a) ||
				r.isIdempotent() && (a.Status == http.StatusServiceUnavailable || isLate)
			if retryable && c.retryTimeout > 0 {
				c.preferred.Store(int64(at+1) % int64(len(urls))) // another node may know more
			}
			return a, retryable, nil
		}
		if ctx.Err() != nil { // a silent node must not use up the time of the next request too
			c.preferred.Store(int64(at+1) % int64(len(urls)))
		}
		if ctx.Err() != nil || sent && !r.isIdempotent() {
			return nil, false, err
		}
		refused.note(urls[at], err)
	}
	return nil, len(refused) < len(urls), refused.explain(err)
}

// executedHeader is "no" if the request certainly had no effect.
const executedHeader = "x-concordat-executed"

// isOfRetiredNode reports whether a node has refused a request because it is retired.
func isOfRetiredNode(a *Answer) bool {
	return a.Header.Get("X-Concordat-Retired") != "" && isPassingRefusal(a)
}

// isPassingRefusal reports whether a request had no effect, and may soon succeed as it is.
func isPassingRefusal(a *Answer) bool {
	// CCF lets an application set the header, but it names each write's transaction.
	if a.Status < 500 || a.Header.Get(TxIDHeader) != "" {
		return false
	}
	e := &ServiceError{}
	errors.As(a.Err(), &e) // an application's own form of errors has no code
	switch {
	case a.Header.Get(executedHeader) != "no":
		return slices.Contains(notExecutedCodes, e.Code) ||
			slices.Contains(notExecutedMessages, e.Message)
	// An operator must act first: the interface does not have the path, or nodes are missing.
	case len(a.Body) == 0 || e.Code == "ReconfigurationRefused":
		return false
	}
	return a.Status == http.StatusServiceUnavailable || e.Code == "SessionConsistencyLost"
}

// IsInDoubt reports whether a response asks for a retry by its status, although the request may
// have taken effect.
func (a *Answer) IsInDoubt() bool {
	return (a.Status == http.StatusServiceUnavailable || a.Status == http.StatusGatewayTimeout) &&
		a.Header.Get(executedHeader) != "no" && a.Header.Get(WroteHeader) != "no" &&
		!isPassingRefusal(a)
}

// notExecutedCodes stand in for the header with CCF and with releases that do not send it. The list
// does not grow.
var notExecutedCodes = []string{
	"PrimaryNotFound", "BackupNotFound", "RequestAlreadyForwarded", "TransactionReplicationFailed",
	"TooManyPendingTransactions",
	"TransactionCommitAttemptsExceedLimit",
	"SessionCapExhausted", "TooManyUnfinishedRequests", "SessionConsistencyLost",
	"ReconfigurationInProgress", "ReadNotConfirmed", "InsufficientStorage", "InsufficientMemory",
}

// notExecutedMessages are texts of CCF with the same meaning, for which it has no code.
var notExecutedMessages = []string{
	"RPC could not be forwarded to unknown primary.",
	"Unable to establish channel to forward to primary.",
}

// followRedirects sends a request to a node, and follows its redirections. With an error, sent
// reports whether some node may have run the request.
func (c *Client) followRedirects(ctx context.Context, base string, r *request) (a *Answer,
	sent bool, err error) {
	target := base + r.path
	for range maxRedirects {
		if a, sent, err = c.roundTrip(ctx, target, r); err != nil {
			return nil, sent, err
		}
		if !isRedirect(a) {
			return a, true, nil
		}
		if target, err = resolveRedirect(target, a.Header.Get("Location")); err != nil {
			return nil, false, fmt.Errorf("%s %s: %w", r.method, r.path, err)
		}
	}
	return nil, false,
		fmt.Errorf("%s %s: too many redirects: the nodes do not agree who the primary is; try again", r.method, r.path)
}

// resolveRedirect returns the target of a redirection. It must use TLS, because nothing else proves
// that the other end belongs to the service.
func resolveRedirect(from, location string) (string, error) {
	base, err := url.Parse(from)
	if err != nil {
		return "", err
	}
	to, err := base.Parse(location)
	if err != nil || location == "" || to.Scheme != "https" {
		return "", fmt.Errorf("redirected to %q, which is no https address", location)
	}
	return to.String(), nil
}

func (c *Client) roundTrip(ctx context.Context, target string, r *request) (a *Answer,
	sent bool, err error) {
	var wrote atomic.Bool // set by the transport's own goroutine
	trace := &httptrace.ClientTrace{WroteHeaders: func() { wrote.Store(true) }}
	req, err := http.NewRequestWithContext(httptrace.WithClientTrace(ctx, trace), r.method,
		keepEscapedSlashes(target), bytes.NewReader(r.body))
	if err != nil {
		return nil, false, fmt.Errorf("request %s %s: %w", r.method, r.path, err)
	}
	for k, v := range r.header {
		req.Header[k] = v
	}
	addPadding(req, len(r.body))
	c.reportSending(req, r.body)
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, wrote.Load(), fmt.Errorf("%s %s: %w%s", r.method, r.path, err,
			certErrorHint(err))
	}
	defer resp.Body.Close()
	limit := cmp.Or(c.maxBodyBytes, maxResponseBytes)
	body := bytes.NewBuffer(make([]byte, 0, min(max(resp.ContentLength, 0), maxPreallocBytes)+
		bytes.MinRead))
	in := c.reportReading(resp.Body, Transfer{Total: resp.ContentLength})
	_, err = body.ReadFrom(io.LimitReader(in, int64(limit)+1))
	resumable := r.partial && resp.StatusCode/100 == 2 && body.Len() > 0 && ctx.Err() == nil
	if err != nil && !resumable {
		return nil, true, fmt.Errorf("%s %s: reading the answer: %w", r.method, r.path, err)
	}
	if body.Len() > limit {
		return nil, true, fmt.Errorf("%s %s: the answer is over %d bytes", r.method, r.path, limit)
	}
	r.broken = err != nil
	return &Answer{Status: resp.StatusCode, Header: resp.Header, Body: body.Bytes()}, true, nil
}

// addPadding hides the size of a request to the application.
func addPadding(req *http.Request, bodyBytes int) {
	req.Header.Del(requestpad.Header)
	counted := requestpad.Request{
		Method: req.Method, Target: req.URL.RequestURI(), Header: req.Header, BodyBytes: bodyBytes,
	}
	if counted.IsPadded() {
		req.Header.Set(requestpad.Header, counted.Filler())
	}
}

// maxPreallocBytes bounds the memory that a response gets for its announced length, before it has
// come.
const maxPreallocBytes = 2 << 20

// certErrorHint returns what to do if the certificates are the reason why there was no response.
func certErrorHint(err error) string {
	var invalid x509.CertificateInvalidError
	var unknown x509.UnknownAuthorityError
	var name x509.HostnameError
	switch {
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return ": the certificate of the service or of the node has expired or is not valid yet: get the newest certificate of the service from its operators, check this machine's clock," +
			" or have members renew the node's (set_node_certificate_validity), which they reach with `concordat gov … --expired`"
	case errors.As(err, &unknown):
		return ": the node there does not belong to the service whose certificate was given: check the address and the certificate; a recovered service has a new one"
	case errors.As(err, &name):
		return ": ask the node by a name that its certificate has (node_certificate.subject_alt_names)"
	}
	return ""
}
