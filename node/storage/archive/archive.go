// Package archive reads old ledger files from an HTTP server, so that a node need not keep them.
// `concordat backup serve` is such a server. See DESIGN.md.
//
// The server is trusted only to keep files. What it sends is bounded and checked for its form here,
// and the caller must authenticate each entry. The package starts no goroutine.
package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/silence"
	"concordat/ledger/chunk"
)

const (
	// maxReads bounds the reads that wait for the server at the same time.
	maxReads = 4
	// firstWindow is how much is fetched from an entry on. It mostly includes the signature
	// transaction. nextWindow is for a reader that goes on: a whole segment and its signature.
	firstWindow = 1 << 20
	nextWindow  = 5 << 20
	// spanEntries is how many positions are fetched at once. No segment has as many entries.
	spanEntries = 32 << 10
	// maxWindows and cacheBytes bound the cache.
	maxWindows = 16
	cacheBytes = 16 << 20
	// warningInterval is the least time between two warnings.
	warningInterval = time.Minute
)

// ErrUnavailable is the error of every failed read. It may reach clients, so the cause is only in
// the log.
var ErrUnavailable = errors.New("the archive of the ledger is not available")

// Config has what an Archive needs.
type Config struct {
	URL      string // has no credentials and no query
	MaxEntry int    // bytes
	Now      func() time.Time
	Log      *slog.Logger
}

// Archive is the ledger files at a URL. It is safe for concurrent use.
type Archive struct {
	cfg       Config
	ctx       context.Context // ends all requests
	transport http.RoundTripper
	timeout   time.Duration
	reads     chan struct{} // slots
	largeRead chan struct{} // one slot, for an entry that is larger than a window
	listing   chan struct{} // one slot

	// mu is never held across a request.
	mu struct {
		sync.Mutex
		files     []file    // of the last good list: ascending, not overlapping, never changed
		listedAt  time.Time // when the last attempt ended
		listErr   error     // of that attempt
		snapshot  string    // the snapshotHeader of the last good list
		windows   []*window // the last used one first
		transfers map[*transfer]bool
		// pausedUntil is set by a timeout. Requests fail at once until then.
		pausedUntil time.Time
		warnedAt    time.Time
	}
}

// window is a fetched part of a file. It is immutable.
type window struct {
	known chunk.Span // the positions that were fetched
	held  chunk.Span // the entries among them that are in data
	data  []byte
}

// New returns an Archive that works until ctx ends. It sends nothing yet.
func New(ctx context.Context, c Config) *Archive {
	c.URL = strings.TrimSuffix(c.URL, "/")
	a := &Archive{
		cfg: c, ctx: ctx, transport: newTransport(), timeout: requestTimeout,
		reads: make(chan struct{}, maxReads), largeRead: make(chan struct{}, 1),
		listing: make(chan struct{}, 1),
	}
	a.mu.transfers = map[*transfer]bool{}
	return a
}

// ReadRun returns entries of one file from first on, back to back, and the seqno of the last one.
// They go up to last at most, and have at most maxBytes together, but there is at least one.
func (a *Archive) ReadRun(first, last ledger.Seqno, maxBytes int) ([]byte, ledger.Seqno, error) {
	w, err := a.findWindow(first)
	if err != nil {
		a.Warn(err)
		return nil, 0, ErrUnavailable
	}
	run := w.held.Cut(first, last, maxBytes)
	start, _ := w.held.Bytes()
	offset, length := run.Bytes()
	raw := w.data[offset-start:][:length]
	if err := run.Validate(raw); err != nil {
		a.Reject(err)
		return nil, 0, ErrUnavailable
	}
	if len(w.data) <= nextWindow { // the cache has it, and a small entry must not retain it
		raw = bytes.Clone(raw)
	}
	return raw, run.Last(), nil
}

// findWindow returns a window that holds an entry, from the cache or with at most two requests.
func (a *Archive) findWindow(seqno ledger.Seqno) (*window, error) {
	if w := a.cachedWindow(seqno); w != nil {
		return w, nil
	}
	wait, timer := silence.WithTimeout(a.ctx, a.timeout)
	defer timer.Stop()
	f, ok := a.findFile(seqno)
	if !ok {
		if err := a.refresh(wait); err != nil {
			return nil, err
		}
		if f, ok = a.findFile(seqno); !ok {
			return nil, fmt.Errorf("it has no file with entry %d", seqno)
		}
	}
	select {
	case a.reads <- struct{}{}:
		defer func() { <-a.reads }()
	case <-wait.Done():
		return nil, errTimeout
	}
	if w := a.cachedWindow(seqno); w != nil { // another reader fetched it meanwhile
		return w, nil
	}
	return a.fetchWindow(f, seqno)
}

func (a *Archive) fetchWindow(f file, seqno ledger.Seqno) (_ *window, err error) {
	fetch := func(offset, length int64) ([]byte, error) { return a.fetchRange(f, offset, length) }
	known, size := a.planWindow(seqno)
	if !known.Has(seqno) {
		if known, err = chunk.ReadSpan(f.name(), f.size, seqno, spanEntries, fetch); err != nil {
			return nil, err
		}
	}
	w := &window{known: known, held: known.Cut(seqno, f.last, size)}
	offset, length := w.held.Bytes()
	if length > int64(max(size, a.cfg.MaxEntry)) {
		a.DropCache() // it may have these positions
		return nil, fmt.Errorf("%s: entry %d has %d bytes, which is too many for this node's memory",
			f.name(), seqno, length)
	}
	return a.fetchOnce(seqno, w, func() ([]byte, error) {
		if length > nextWindow {
			select {
			case a.largeRead <- struct{}{}:
				defer func() { <-a.largeRead }()
			case <-time.After(a.timeout):
				return nil, errTimeout
			}
		}
		return fetch(offset, length)
	})
}

// transfer is a window whose data is on its way. Its data and err are set when done is closed.
type transfer struct {
	*window
	err  error
	done chan struct{}
}

// fetchOnce fills a window and caches it, unless one with that entry is on its way already.
func (a *Archive) fetchOnce(seqno ledger.Seqno, w *window,
	fetch func() ([]byte, error)) (*window, error) {
	a.mu.Lock()
	for t := range a.mu.transfers {
		if t.held.Has(seqno) {
			a.mu.Unlock()
			<-t.done
			return t.window, t.err
		}
	}
	t := &transfer{window: w, done: make(chan struct{})}
	defer close(t.done)
	a.mu.transfers[t] = true
	a.mu.Unlock()
	if w.data, t.err = fetch(); t.err == nil && len(w.data) <= nextWindow {
		a.cacheWindow(w)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.mu.transfers, t)
	return w, t.err
}

// planWindow returns positions that may spare a request, and how much to fetch from an entry on.
func (a *Archive) planWindow(seqno ledger.Seqno) (known chunk.Span, size int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	size = firstWindow
	for _, w := range a.mu.windows {
		if w.known.Has(seqno) {
			known = w.known
		}
		if w.held.Last()+1 == seqno {
			size = nextWindow
		}
	}
	return known, size
}

func (a *Archive) cachedWindow(seqno ledger.Seqno) *window {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i, w := range a.mu.windows {
		if w.held.Has(seqno) {
			copy(a.mu.windows[1:i+1], a.mu.windows)
			a.mu.windows[0] = w
			return w
		}
	}
	return nil
}

func (a *Archive) cacheWindow(w *window) {
	a.mu.Lock()
	defer a.mu.Unlock()
	all, size := slices.Insert(a.mu.windows, 0, w), 0
	for i, w := range all {
		if size += len(w.data); i == maxWindows || size > cacheBytes {
			all = slices.Delete(all, i, len(all))
			break
		}
	}
	a.mu.windows = all
}

// Reject reports entries that proved wrong. It drops the cache, so that the next read fetches them
// again.
func (a *Archive) Reject(cause error) {
	a.DropCache()
	a.Warn(cause)
}

// DropCache forgets all that was fetched of files.
func (a *Archive) DropCache() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.windows = nil
}

// Warn logs a failure of the archive, unless one was logged a short time ago.
func (a *Archive) Warn(cause error) {
	now := a.cfg.Now()
	a.mu.Lock()
	due := now.Sub(a.mu.warnedAt) >= warningInterval && a.ctx.Err() == nil
	if due {
		a.mu.warnedAt = now
	}
	a.mu.Unlock()
	if due {
		a.cfg.Log.Warn("ledger.archive_url fails: check its server, and the backup with concordat backup verify", "err", cause)
	}
}
