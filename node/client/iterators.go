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

// Pages reads a list whose pages name the next one in nextLink or @nextLink. Each page is a Read.
// An error ends the sequence.
func (c *Client) Pages(ctx context.Context, path string,
	options ...CallOption) iter.Seq2[*Page, error] {
	return func(yield func(*Page, error) bool) {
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
	r, err := c.Read(ctx, path, options...)
	if err != nil {
		return nil, err
	}
	var links struct {
		Plain string `json:"nextLink"`
		OData string `json:"@nextLink"`
	}
	err = r.decodeResource(path, &links)
	if err != nil {
		return nil, err
	}
	link := cmp.Or(links.Plain, links.OData)
	if link == "" {
		return &Page{Result: r}, nil
	}
	base, _ := url.Parse("https://node" + path) // Read has validated it
	next, err := base.Parse(link)
	if err != nil {
		return nil, fmt.Errorf("GET %s: the link to the next page: %w", path, err)
	}
	return &Page{Result: r, Next: next.RequestURI()}, nil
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

// Events yields the events after a cursor, or all for "", and waits for more. It outlasts outages.
// An error ends the sequence: a refusal, or the end of the context.
func (c *Client) Events(ctx context.Context, path,
	after string) iter.Seq2[PrivateEvent, error] {
	return func(yield func(PrivateEvent, error) bool) {
		for cursor := after; ; {
			page, err := c.readEvents(ctx, path, cursor)
			e, answered := errors.AsType[*ServiceError](err)
			if answered && e.Status == http.StatusUnauthorized {
				page, err = c.readEvents(ctx, path, cursor) // the token may have expired meanwhile
			}
			if errors.Is(err, errOutOfTime) && ctx.Err() == nil {
				continue
			}
			if err != nil {
				yield(PrivateEvent{}, err)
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

func (c *Client) readEvents(ctx context.Context, path, cursor string) (page eventPage, err error) {
	separator := "?"
	if strings.Contains(path, "?") {
		separator = "&"
	}
	// The header wins over an `after` in the path, which would repeat one page for ever.
	options := []CallOption{AllowStale(), limitRetries} // the next call gets a new token
	if cursor != "" {
		options = append(options, WithHeader("Last-Event-ID", cursor))
	}
	r, err := c.Read(ctx, path+separator+"wait="+eventWaitSeconds, options...)
	if err != nil {
		return page, err
	}
	err = r.JSON(&page)
	if err != nil || page.Cursor == "" {
		return page, fmt.Errorf("GET %s: this endpoint serves no events", path)
	}
	return page, nil
}
