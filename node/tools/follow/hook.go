package follow

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"concordat/ledger"
)

const (
	// hookLimit bounds one request to a webhook.
	hookLimit = 30 * time.Second
	// firstRetry and longestRetry bound the time between two attempts.
	firstRetry, longestRetry = 250 * time.Millisecond, time.Minute
	// longestRetryAfter bounds the pause that a webhook can ask for.
	longestRetryAfter = time.Hour
	// noteEvery is the least time between two writes of a consumer's cursor.
	noteEvery = time.Second
	// sendAhead is how many more transactions may be sent before the file is written again.
	sendAhead = 1 << 12
)

// ErrGone: a webhook wants no more requests.
var ErrGone = errors.New("the webhook answered 410 Gone, and gets nothing more until the follower starts again")

// statusError is an answer of a webhook outside 2xx.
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

// retryAfter reads the header Retry-After, which has seconds or a date.
func retryAfter(header string) time.Duration {
	if at, err := http.ParseTime(header); err == nil {
		return min(time.Until(at), longestRetryAfter)
	}
	seconds, _ := strconv.ParseUint(header, 10, 31) // 0 for no number, the maximum for a larger one
	return min(time.Duration(seconds)*time.Second, longestRetryAfter)
}

// Hook is a webhook. Requests to it are signed as Standard Webhooks are.
type Hook struct {
	// MaxBytes bounds the body of a request, unless that is one line. 0 means no further bound.
	MaxBytes int

	literal bool // the secret is not in the form of Standard Webhooks
	url     *url.URL
	secret  []byte
	client  *http.Client
}

// NewHook returns the webhook at an address. A secret that begins with whsec_ is in base64. Errors
// do not repeat the address, which may have a secret too.
func NewHook(address string, secret []byte) (*Hook, error) {
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" || u.Scheme != "https" && (u.Scheme != "http" ||
		u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback()) {
		return nil, errors.New("the address of a webhook must begin with https://, or with http:// on loopback")
	}
	secret = bytes.TrimSpace(secret)
	text, encoded := bytes.CutPrefix(secret, []byte("whsec_"))
	if encoded {
		if secret, err = base64.StdEncoding.AppendDecode(nil, text); err != nil {
			return nil, errors.New("the secret of webhooks begins with whsec_, but base64 does not follow")
		}
	}
	if len(secret) < minKey {
		return nil, fmt.Errorf("the secret of webhooks must have at least %d bytes", minKey)
	}
	return &Hook{literal: !encoded, url: u, secret: secret, client: &http.Client{
		Timeout: hookLimit, Transport: http.DefaultTransport.(*http.Transport).Clone(),
		// the rows are for this address only
		CheckRedirect: func(*http.Request, []*http.Request) error {
			return http.ErrUseLastResponse
		},
	}}, nil
}

// post sends lines once. repeats tells the webhook that it may have had some of them.
func (h *Hook) post(ctx context.Context, lines []byte, last ledger.TxID, repeats bool) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, h.url.String(),
		bytes.NewReader(lines))
	if err != nil {
		return errors.New("no request can be made for its address")
	}
	first, _ := idOf(lines)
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
	a, err := h.client.Do(r)
	if failed := (*url.Error)(nil); errors.As(err, &failed) {
		return failed.Err // without the address
	}
	defer a.Body.Close()
	_, _ = io.CopyN(io.Discard, a.Body, 4<<10) // so that the connection is used again
	if a.StatusCode/100 != 2 {
		return &statusError{a.StatusCode, retryAfter(a.Header.Get("Retry-After"))}
	}
	return nil
}

// Post sends a feed to a webhook until the context or the follower ends. It repeats each request
// until the answer is 2xx, or 410, for which it returns ErrGone. If the webhook had lines before,
// the feed continues after them, and not after feed.After.
func (f *Follower) Post(ctx context.Context, h *Hook, feed Feed) error {
	defer h.client.CloseIdleConnections()
	p := &poster{Follower: f, hook: h, at: place{cursor: cursor{feed.After, feed.After}}}
	p.file, p.maxBytes = f.hookFile(h), cmp.Or(h.MaxBytes, math.MaxInt)
	if h.literal {
		f.o.Log.Warn("the secret of webhooks does not begin with whsec_, so its text is the key, while libraries for Standard Webhooks decode theirs: give them whsec_ and the base64 of that text")
	}
	if _, err := f.seal.read(p.file, &p.at); errors.Is(err, errUnsealed) {
		f.o.Log.Warn("a webhook gets its feed again", "reason", err.Error())
	} else if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	// the head counts too, because the file may have been lost
	p.noted, p.doubted = p.at, max(p.at.Limit, f.view.Load().last())
	p.report = f.consumer(h.url.Scheme+"://"+h.url.Host, p.at.Read)
	err := f.lines(ctx, p.at.cursor, feed.Filter,
		func(lines []byte, next cursor) error { return p.send(ctx, lines, next) })
	if errors.Is(err, ErrUnknown) && p.at.Read != feed.After {
		err = fmt.Errorf("%w: remove %s, and give the webhook's last line that the ledger has as --after", err, filepath.Join(f.o.Dir, ownFolder, p.file))
	}
	if !p.unanswered {
		p.at.Limit = min(p.at.Limit, p.doubted) // no file is made only to hold feed.After
	}
	return cmp.Or(p.note(), err)
}

// hookFile returns the name of a webhook's file, which does not show its address.
func (f *Follower) hookFile(h *Hook) string {
	return fmt.Sprintf("hook-%.16s", f.seal.line("hook", []byte(h.url.String())))
}

// place is the content of a webhook's file.
type place struct {
	cursor
	// Limit is how far the webhook may have had lines after the cursor. It is on the disk before
	// they are sent. The copy cannot tell that, because a loss of power may cut it.
	Limit ledger.Seqno
}

// poster has the state of Post.
type poster struct {
	*Follower
	hook      *Hook
	file      string
	report    func(ledger.TxID, error)
	at, noted place // noted is the one in the file
	notedAt   time.Time
	// doubted is how far an earlier process may have sent lines without noting it.
	doubted    ledger.Seqno
	unanswered bool // a request for the lines that are being sent
	maxBytes   int  // of a request; it shrinks with each 413
}

// send delivers lines in as many requests as the webhook needs.
func (p *poster) send(ctx context.Context, lines []byte, next cursor) error {
	// a request may outlast its answer, and the bytes are reused
	lines = bytes.Clone(lines)
	for len(lines) > 0 {
		sent, err := p.deliver(ctx, lines, next)
		if err != nil {
			return err
		}
		lines = lines[sent:]
	}
	p.unanswered = false
	p.advance(next)
	return nil
}

// deliver retries until the webhook has taken some of the first lines, and returns their size.
func (p *poster) deliver(ctx context.Context, lines []byte, next cursor) (int, error) {
	for backoff := firstRetry; ; {
		batch, after := firstBatch(lines, p.maxBytes, next)
		err := p.attempt(ctx, batch, after)
		if err == nil {
			p.advance(after)
			return len(batch), nil
		}
		answer := new(statusError)
		errors.As(err, &answer)
		if answer.status == http.StatusRequestEntityTooLarge && bytes.Count(batch, newline) > 1 {
			p.maxBytes = len(batch) / 2
			continue
		}
		if answer.status == http.StatusGone {
			p.report(p.at.Read, ErrGone)
			return 0, ErrGone
		}
		if ctx.Err() == nil {
			p.report(p.at.Read, err)
		}
		if !pause(ctx, max(backoff, answer.retryAfter)) {
			return 0, ctx.Err()
		}
		backoff = min(2*backoff, longestRetry)
	}
}

var newline = []byte("\n")

// firstBatch returns the first lines that fit into limit bytes, at least one, and the cursor after
// them. next is the cursor after all lines.
func firstBatch(lines []byte, limit int, next cursor) ([]byte, cursor) {
	end := max(bytes.LastIndex(lines[:min(limit, len(lines))], newline),
		bytes.Index(lines, newline))
	if end == len(lines)-1 {
		return lines, next
	}
	text, _ := idOf(lines[bytes.LastIndex(lines[:end], newline)+1:])
	id, _ := ledger.ParseTxID(string(text)) // this follower wrote the line
	return lines[:end+1], cursor{id, id}
}

// advance records that the webhook has everything up to a cursor.
func (p *poster) advance(next cursor) {
	p.at.cursor = next
	var err error
	if time.Since(p.notedAt) >= noteEvery {
		err = p.note() // without it more lines are repeated after a restart
	}
	p.report(p.at.Read, err)
}

// attempt sends one request, after the file says that the webhook may have had it.
func (p *poster) attempt(ctx context.Context, lines []byte, next cursor) error {
	if to := max(p.at.Read.Seqno, next.Read.Seqno); to >= p.noted.Limit { // a loss leads back
		p.at.Limit = max(to+sendAhead, p.doubted)
		if err := p.note(); err != nil {
			return err
		}
	}
	err := p.hook.post(ctx, lines, next.Sent, p.unanswered || p.at.Read.Seqno < p.doubted)
	p.unanswered = p.unanswered || err != nil
	return err
}

// note seals the place.
func (p *poster) note() error {
	if p.at == p.noted {
		return nil
	}
	p.notedAt = time.Now()
	err := p.seal.write(p.file, p.at, nil)
	if err == nil {
		p.noted = p.at
	}
	return err
}
