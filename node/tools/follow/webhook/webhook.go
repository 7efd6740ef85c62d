// Package webhook posts a follower's feed to an address, at least once and in order.
package webhook

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/dial"
	"concordat/ledger/base/silence"
	"concordat/node/tools/follow/feed"
	"concordat/node/tools/follow/macstore"
)

const (
	// hookTimeout is how long a request to a webhook may make no progress.
	hookTimeout = 30 * time.Second
	// MinHookBackoff and maxHookBackoff bound the time between two attempts.
	MinHookBackoff, maxHookBackoff = 250 * time.Millisecond, time.Minute
	// maxRetryAfter bounds the delay that a webhook can ask for.
	maxRetryAfter = time.Hour
	// sendAhead is how many more transactions may be sent before the file is written again.
	sendAhead = 1 << 12
)

// ErrGone: a webhook wants no more requests.
var ErrGone = errors.New("the webhook answered 410 Gone, and gets nothing more until the follower starts again")

// statusError is a response of a webhook outside 2xx.
type statusError struct {
	status     int
	retryAfter time.Duration
}

func (e *statusError) Error() string {
	if e.status == http.StatusRequestEntityTooLarge {
		return "it answered 413 to a single line: raise its limit for the size of requests"
	}
	return fmt.Sprintf("it answered %d", e.status)
}

// parseRetryAfter reads the header Retry-After, which has seconds or a date.
func parseRetryAfter(header string) time.Duration {
	if at, err := http.ParseTime(header); err == nil {
		return min(time.Until(at), maxRetryAfter)
	}
	seconds, _ := strconv.ParseUint(header, 10, 31) // 0 for no number, the maximum for a larger one
	return min(time.Duration(seconds)*time.Second, maxRetryAfter)
}

// Hook is a webhook. Requests to it are signed as Standard Webhooks are.
type Hook struct {
	// MaxBytes bounds the body of a request, unless that is one line. 0 means no further bound.
	MaxBytes int

	rawSecret bool // the secret is not in the form of Standard Webhooks
	url       *url.URL
	secret    []byte
	Client    *http.Client
}

// New returns the webhook at an address. A secret that begins with whsec_ is in base64. Errors
// do not repeat the address, which may have a secret too.
func New(address string, secret []byte) (*Hook, error) {
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" || u.Scheme != "https" && (u.Scheme != "http" ||
		u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback()) {
		return nil, errors.New("the address of a webhook must begin with https://, or with http:// on loopback")
	}
	secret = bytes.TrimSpace(secret)
	text, encoded := bytes.CutPrefix(secret, []byte("whsec_"))
	if encoded {
		secret, err = base64.StdEncoding.AppendDecode(nil, text)
		if err != nil {
			return nil, errors.New("the secret of webhooks begins with whsec_, but base64 does not follow")
		}
	}
	if len(secret) < macstore.MinKeyBytes {
		return nil, fmt.Errorf("the secret of webhooks must have at least %d bytes", macstore.MinKeyBytes)
	}
	return &Hook{rawSecret: !encoded, url: u, secret: secret, Client: &http.Client{
		Transport: &silence.Transport{
			Base: dial.NewTransport(), Timeout: hookTimeout,
		},
		// the rows are for this address only
		CheckRedirect: func(*http.Request, []*http.Request) error {
			return http.ErrUseLastResponse
		},
	}}, nil
}

// postLines sends lines once. repeats tells the webhook that it may have had some of them.
func (h *Hook) postLines(ctx context.Context, lines []byte, last ledger.TxID, repeats bool) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, h.url.String(),
		bytes.NewReader(lines))
	if err != nil {
		return errors.New("no request can be made for its address")
	}
	first, _ := feed.ParseLineID(lines)
	// the signature joins its parts with dots
	id := strings.ReplaceAll(string(first)+"-"+last.String(), ".", "_")
	now := strconv.FormatInt(time.Now().Unix(), 10)
	mac := hmac.New(sha256.New, h.secret)
	mac.Write([]byte(id + "." + now + "."))
	mac.Write(lines)
	r.Header.Set("Content-Type", "application/x-ndjson")
	r.Header.Set("Webhook-Id", id)
	r.Header.Set("Webhook-Timestamp", now)
	r.Header.Set("Webhook-Signature", "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	if repeats {
		r.Header.Set("X-Concordat-Repeats", "possible")
	}
	a, err := h.Client.Do(r)
	if failed := (*url.Error)(nil); errors.As(err, &failed) {
		return failed.Err // without the address
	}
	defer a.Body.Close()
	_, _ = io.CopyN(io.Discard, a.Body, 4<<10) // so that the connection is used again
	if a.StatusCode/100 != 2 {
		return &statusError{a.StatusCode, parseRetryAfter(a.Header.Get("Retry-After"))}
	}
	return nil
}
