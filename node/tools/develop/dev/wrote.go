package dev

import (
	"context"
	"net/url"
	"strings"
	"time"

	"concordat/ledger"
)

// reportTimeout is how long the page waits for a node's report of a request that it has answered.
const reportTimeout = 2 * time.Second

// nextNumber returns the number that the next item will have.
func (f *activityFeed) nextNumber() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.first + len(f.list)
}

// reportsNoWrite reports whether a node says, in the feed from a number on, that a request wrote
// nothing. The id in its response is then that of somebody else's write. Nodes report only the
// requests that scripts answer.
func (l *Live) reportsNoWrite(ctx context.Context, from int, m *pageRequest, id ledger.TxID) bool {
	if len(l.deployedEndpoints()) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	for noWrite := false; !noWrite; {
		items, first := l.feed.waitFrom(ctx, from)
		if len(items) == 0 {
			return false
		}
		for _, item := range items {
			e := item.event
			if e == nil || e.Method != m.Method || plainPath(e.Path) != plainPath(m.Path) {
				continue
			}
			if e.TxID == id.String() {
				return false
			}
			noWrite = noWrite || e.TxID == ""
		}
		from = first + len(items)
	}
	return true
}

// plainPath returns a path without its query and its escapes.
func plainPath(target string) string {
	path, _, _ := strings.Cut(target, "?")
	if plain, err := url.PathUnescape(path); err == nil {
		return plain
	}
	return path
}
