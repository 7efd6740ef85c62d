package app

import (
	"errors"
	"time"

	"concordat/js-apps/bundle"
	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/node/serve/endpoints/native"
	"concordat/node/serve/historical"
	"concordat/node/serve/historical/index"
)

// Index asks the node to index the transactions that write to these maps of the application.
// Map.Writes and Ctx.Writes use the index. The node builds it from the ledger when it starts, in
// the background.
func (a *App) Index(maps ...string) {
	if err := checkIndexable(a.host.Index, maps); err != nil {
		a.errs = append(a.errs, err)
	} else if err := a.host.Index.Watch(native.IndexOwner, maps...); err != nil {
		a.errs = append(a.errs, err)
	}
}

func checkIndexable(x *index.Index, maps []string) error {
	for _, name := range maps {
		if err := bundle.ValidateIndexedMap(name); err != nil {
			return err
		}
	}
	if x == nil {
		return errors.New("this node keeps no index")
	}
	return nil
}

// Index does the same as App.Index while the node runs. This node alone indexes these maps until it
// stops. They replace the earlier maps of the same name. Without maps the name is removed. GET
// /node/index/strategies lists the name.
func (c *Ctx) Index(name string, maps ...string) error {
	if err := checkIndexable(c.host.Index, maps); err != nil {
		return err
	}
	return c.host.Index.Install(name, maps...)
}

// ErrNotIndexed is the error for a map that neither App.Index nor Ctx.Index named.
var ErrNotIndexed = index.ErrNotWatched

// HoleError has the seqnos First to Last, which a query of the index needs and the node cannot
// read.
type HoleError = index.HoleError

// Writes lists the committed transactions first to last that wrote or removed a key. The list is
// complete up to through. When that is less than last, the index lags or the list is long: ask
// again from through+1 on. A handler that has no result yet answers with Ctx.NotYet. If the list
// depends on transactions that the node cannot read, the error is an *Error that names them, and
// errors.As finds a *HoleError in it.
func (c *Ctx) Writes(mapName string, key []byte, first, last ledger.Seqno) (seqnos []ledger.Seqno,
	through ledger.Seqno, err error) {
	a, err := c.host.Index.Find(mapName, key, first, last)
	if err != nil {
		return nil, 0, historical.ExplainIndexError(err)
	}
	return a.Seqnos, a.Through, nil
}

// Writes does the same as Ctx.Writes for a key of the map, which App.Index or Ctx.Index must have
// named.
func (m Map[K, V]) Writes(c *Ctx, key K, first, last ledger.Seqno) (seqnos []ledger.Seqno,
	through ledger.Seqno, err error) {
	k, err := m.encodeKey(key)
	if err != nil {
		return nil, 0, err
	}
	return c.Writes(m.name, k, first, last)
}

// Span selects writes of a key.
type Span struct {
	// First and Last are included. No list is complete beyond Ctx.LastCommitted.
	First, Last ledger.Seqno
	// Limit is the greatest number of seqnos. 0 means 10,000, and so does a greater one.
	Limit int
	// Timeout is how long to wait while the index has found nothing, and does not reach Last.
	Timeout time.Duration
}

// WritesIn does the same as Writes, for one page. The next one begins at through+1, unless through
// is Last. If through is before First, the index has not come so far: see IndexedThrough.
func (m Map[K, V]) WritesIn(c *Ctx, key K, s Span) (seqnos []ledger.Seqno, through ledger.Seqno,
	err error) {
	k, err := m.encodeKey(key)
	if err != nil {
		return nil, 0, err
	}
	if s.Limit < 0 {
		return nil, 0, errf("map %q: the limit of a span is %d, want 0 or more", m.name, s.Limit)
	}
	first := max(s.First, 1)
	if first > s.Last {
		return nil, s.Last, nil
	}
	for deadline := time.Now().Add(s.Timeout); ; first = through + 1 {
		a, err := c.host.Index.FindSome(m.name, k, first, s.Last, s.Limit)
		if err != nil {
			return nil, 0, historical.ExplainIndexError(err)
		}
		through = max(a.Through, first-1)
		if len(a.Seqnos) > 0 || through >= s.Last || !c.awaitIndex(deadline) {
			return a.Seqnos, through, nil
		}
	}
}

// LastWrite returns the newest committed transaction at or before a seqno that wrote or removed a
// key, 0 if there is none. ready is false if the index does not come so far within the timeout.
// If an unreadable transaction could be the one, the error is that of Ctx.Writes.
func (m Map[K, V]) LastWrite(c *Ctx, key K, atOrBefore ledger.Seqno,
	timeout time.Duration) (seqno ledger.Seqno, ready bool, err error) {
	k, err := m.encodeKey(key)
	if err != nil {
		return 0, false, err
	}
	for deadline := time.Now().Add(timeout); ; {
		seqno, ready, err = c.host.Index.FindLast(m.name, k, atOrBefore)
		if ready || err != nil || !c.awaitIndex(deadline) {
			return seqno, ready, historical.ExplainIndexError(err)
		}
	}
}

// IndexedThrough returns the seqno up to which this node has indexed the map. It is before
// Ctx.LastCommitted while the node reads the ledger: after it has joined, or the index has started.
// It stays before the first unreadable transaction, although later ones can be looked up.
func (m Map[K, V]) IndexedThrough(c *Ctx) (ledger.Seqno, error) {
	return c.host.Index.Through(m.name)
}

// indexPollInterval is how often a request looks at the index. Commits do not announce themselves:
// that would cost each of them something.
const indexPollInterval = 10 * time.Millisecond

// awaitIndex gives the index a moment, and reports whether there was time for that.
func (c *Ctx) awaitIndex(deadline time.Time) bool {
	left := time.Until(deadline)
	return left > 0 && retry.Sleep(c.Context(), min(left, indexPollInterval)) == nil
}
