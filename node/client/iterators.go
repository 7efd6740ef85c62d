package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"concordat/ledger/base/retry"
)

// eventWaitSeconds is how long a node holds a request for events. It is less than silenceTimeout.
const eventWaitSeconds = "20"

// Page is a part of a list.
type Page struct {
	*Result
	// Next is the path at which Pages resumes after this page, "" after the last one.
	Next string
}

// Pages reads a list. A page names the next one in nextLink or @nextLink, or has in next the value
// of the query's after. Each page is a Read that also retries the refusals 408, 429 and 5xx, and
// reports them to Settings.OnError. An error ends the sequence.
func (c *Client) Pages(ctx context.Context, path string,
	options ...CallOption) iter.Seq2[*Page, error] {
	closed := c.running.untilClose()
	return func(yield func(*Page, error) bool) {
		ctx, stop := endWith(ctx, closed)
		defer stop()
		for at := path; ; {
			page, err := c.readPage(ctx, at, options)
			if !yield(page, err) || err != nil || page.Next == "" {
				return
			}
			if page.Next == at { // the list is still loading
				_ = retry.Sleep(ctx, maxBackoff) // the next read reports the context's end
			}
			at = page.Next
		}
	}
}

func (c *Client) readPage(ctx context.Context, path string, options []CallOption) (*Page, error) {
	read := c.newCall(http.MethodGet, path)
	read.persists = true
	r, err := read.run(ctx, options)
	if err != nil {
		return nil, err
	}
	var links pageLinks
	if err := r.decodeResource(path, &links); err != nil {
		return nil, err
	}
	next, err := links.resolve(path)
	if err != nil {
		return nil, fmt.Errorf("GET %s: the link to the next page: %w", path, err)
	}
	return &Page{Result: r, Next: next}, nil
}

// pageLinks are the members by which a page may name the next one.
type pageLinks struct {
	Plain string          `json:"nextLink"`
	OData string          `json:"@nextLink"`
	After json.RawMessage `json:"next"`
}

// resolve returns the path of the page after the one at path, "" for none.
func (l *pageLinks) resolve(path string) (string, error) {
	base, _ := url.Parse("https://node" + path) // Read has validated it
	if link := cmp.Or(l.Plain, l.OData); link != "" {
		next, err := base.Parse(link)
		if err != nil {
			return "", err
		}
		return next.RequestURI(), nil
	}
	var after string
	var number json.Number
	switch {
	case l.After == nil || json.Unmarshal(l.After, &after) == nil:
	case json.Unmarshal(l.After, &number) == nil:
		after = number.String()
	default:
		return "", errors.New("next is neither a text nor a number")
	}
	switch after {
	case "":
		return "", nil
	case base.Query().Get("after"):
		return "", errors.New("next does not move: let the endpoint read it from after, or return nextLink")
	}
	others := slices.DeleteFunc(strings.Split(base.RawQuery, "&"), func(pair string) bool {
		return pair == "" || pair == "after" || strings.HasPrefix(pair, "after=")
	})
	escaped := strings.ReplaceAll(url.QueryEscape(after), "+", "%20")
	base.RawQuery = strings.Join(append(others, "after="+escaped), "&")
	return base.RequestURI(), nil
}

// PrivateEvent is an event of the caller's account.
type PrivateEvent struct {
	// Cursor is where Events resumes after this event.
	Cursor string `json:"cursor"`
	// Time is that of its transaction, in milliseconds since 1970.
	Time  int64           `json:"time"`
	Value json.RawMessage `json:"value"`
}

type eventPage struct {
	Cursor string
	Events []PrivateEvent
}

// maxHopelessCalls is how many calls in a row, of a minute each, may end with an untrusted
// certificate or the application's failure. A recovery shows such a certificate for a while.
const maxHopelessCalls = 5

// Events yields the events after a cursor, or all for "", and waits for more. It outlasts outages,
// and reports their failures to Settings.OnError. An error ends the sequence: a refusal other than
// 408, 429 and 5xx, five minutes of an untrusted certificate or of the application's 5xx, or the
// end of the context. Close ends it without an error.
func (c *Client) Events(ctx context.Context, path,
	after string) iter.Seq2[PrivateEvent, error] {
	closed := c.running.untilClose()
	return func(yield func(PrivateEvent, error) bool) {
		ctx, stop := endWith(ctx, closed)
		defer stop()
		for cursor := after; ; {
			page, err := c.awaitEvents(ctx, path, cursor)
			if err != nil {
				if !closed.isClosed() {
					yield(PrivateEvent{}, err)
				}
				return
			}
			for _, event := range page.Events {
				if !yield(event, nil) {
					return
				}
			}
			cursor = page.Cursor
		}
	}
}

// awaitEvents makes calls, each with a new token, until one gets a page or a failure lasts.
func (c *Client) awaitEvents(ctx context.Context, path, cursor string) (page eventPage, err error) {
	for hopeless, unauthorized := 0, false; ; {
		read := c.newEventsCall(path, cursor)
		r, err := read.run(ctx, []CallOption{limitRetries})
		if hopeless++; !read.needsPerson {
			hopeless = 0
		}
		switch {
		case err == nil:
			if r.JSON(&page) != nil || page.Cursor == "" {
				return page, fmt.Errorf("GET %s: this endpoint serves no events", path)
			}
			return page, nil
		case errors.Is(err, ErrRefused) && read.result.Status == http.StatusUnauthorized &&
			!unauthorized:
			unauthorized = true // the token may have expired during the wait
			c.failures.report(err)
		case errors.Is(err, errOutOfTime) && ctx.Err() == nil && hopeless < maxHopelessCalls:
			unauthorized = false
		default:
			return page, err
		}
	}
}

func (c *Client) newEventsCall(path, cursor string) *call {
	separator := "?"
	if strings.Contains(path, "?") {
		separator = "&"
	}
	read := c.newCall(http.MethodGet, path+separator+"wait="+eventWaitSeconds)
	read.stale, read.persists, read.skipsQueue = true, true, true
	if cursor != "" { // it wins over an `after` in the path, which would repeat one page for ever
		read.header.Set("Last-Event-ID", cursor)
	}
	return read
}
