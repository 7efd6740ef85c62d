// Package historical reads committed transactions: a single one or a range, each with its writes
// and the parts of its receipt.
//
// Entries come from untrusted storage. Each is authenticated by its GCM tag and tied to the signed
// root above it before it is returned.
//
// The first call starts a fetch. If that takes longer than a moment, it returns "not yet", and a
// later call finds the result, as clients of CCF expect (docs/spec/http.md). Goroutines: at most
// maxFetches, which run only while there is something to fetch. They serve the requests
// round-robin, a slice of each at a time.
package historical

import (
	"container/heap"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"concordat/ledger"
	"concordat/node/serve/http/frontend"
)

const (
	// DefaultSoftLimit is the bytes cached when the configuration names none.
	DefaultSoftLimit = 512 << 20
	// maxFetches bounds the fetches that run at the same time. One request may hold no more than
	// its share of the soft limit, so that all of them fit within it, apart from their overhead.
	maxFetches = 4
	// maxHandles bounds the requests known at once. A new request evicts a finished one; while
	// all are unfinished, it must wait.
	maxHandles = 4096
	// maxRange bounds one range request, in transactions.
	maxRange = 100_000
	// A request is fetched in slices of this many entries, round-robin with others.
	sliceEntries = 128
	sliceBytes   = 1 << 20
	// singleExpiry is the time for which a single transaction is cached after its last use.
	singleExpiry = 30 * time.Minute
)

// Config has what a Cache needs.
type Config struct {
	Reader
	// Committed returns the newest committed transaction: nothing later is served.
	Committed func() ledger.TxID
	// LostThrough, if set, returns the last seqno for which no ledger is left.
	LostThrough func() ledger.Seqno
	// Identities lead to the services before the present one; nil if none is known.
	Identities Identities
	SoftLimit  int // bytes; 0 means DefaultSoftLimit
	Now        func() time.Time
}

// Cache holds fetched transactions. It is safe for concurrent use: callers and workers share the
// requests, and mu guards them.
//
// A request is in one of these states:
//
//   - queued: in mu.queue, or with the worker that fetches its next slice. After a slice it is
//     queued again, waiting or done.
//   - waiting: in mu.waiting, without transactions, because maxFetches other long requests are
//     unfinished. It is queued again when one of those ends.
//   - done: in mu.done, with all its transactions or an error.
//   - dropped: not in mu.handles any more. Any state leads here: by expiry, Drop, or another range
//     under the same key; from done also by eviction, or to retry after an error.
//
// Invariant: at most maxFetches requests are long, and only done ones are evicted.
type Cache struct {
	cfg            Config
	signatures     seqnoList
	cosignatures   seqnoList     // transactions with co-signatures
	cosignSearches searchCache   // for co-signatures older than that list
	slots          chan struct{} // bounds the callers that wait
	distantSlots   chan struct{} // likewise, for entries that are not here: see archived.go
	distantCount   atomic.Int32  // requests that have or want one of those
	maxHandles     int

	mu struct {
		sync.Mutex
		handles     map[requestKey]*rangeRequest
		done        expiryHeap // handles of finished requests
		queue       []*rangeRequest
		workers     int
		long        int             // unfinished requests that needed more than one slice
		waiting     []*rangeRequest // requests that wait for one of those to end
		covers      map[ledger.Seqno]*sharedCover
		recentReads [maxFetches]coverRead // not counted in bytes: there are few
		bytes       int
	}
}

// requestKey names a request. Scripts choose numbers; single transactions are named by their seqno.
type requestKey struct {
	script bool
	number uint64
}

// rangeRequest is one requested range. The cache's lock guards its fields.
type rangeRequest struct {
	key           requestKey
	first, last   ledger.Seqno
	expires       time.Time
	done, dropped bool
	finished      chan struct{} // closed when done or dropped
	long          bool          // counted in Cache.mu.long
	heapIndex     int           // in Cache.mu.done, if done
	txs           []*Transaction
	covers        []ledger.Seqno // referenced, each once
	err           error
	// txBytes counts the transactions, signatureBytes the signature transactions, which others may
	// share, and overheadBytes the parsed form of the transactions.
	txBytes, signatureBytes, overheadBytes int
}

// errRangeTooLarge means that the range itself is too large.
var errRangeTooLarge = errors.New("Range too large for historical query")

// New makes an empty cache.
func New(cfg Config) *Cache {
	if cfg.SoftLimit == 0 {
		cfg.SoftLimit = DefaultSoftLimit
	}
	c := &Cache{cfg: cfg, slots: make(chan struct{}, maxFetches), maxHandles: maxHandles}
	c.distantSlots = make(chan struct{}, maxFetches)
	c.signatures.maxBlocks, c.cosignatures.maxBlocks = maxSeqnoBlocks, maxSeqnoBlocks
	c.mu.handles, c.mu.covers = map[requestKey]*rangeRequest{}, map[ledger.Seqno]*sharedCover{}
	return c
}

// Reader returns the reader below the cache.
func (c *Cache) Reader() *Reader { return &c.cfg.Reader }

// Signed records a committed signature transaction. Calls come in order, and without gaps from the
// first one on.
func (c *Cache) Signed(s ledger.Seqno) { c.signatures.append(s) }

// Get returns a committed transaction, or nil while it is being fetched.
func (c *Cache) Get(seqno ledger.Seqno) (*Transaction, error) {
	txs, err := c.getOrEnqueue(requestKey{number: seqno}, seqno, seqno, singleExpiry)
	if err != nil || txs == nil {
		return nil, err
	}
	return txs[0], nil
}

// Soon is like Get, but waits a short time, or until ctx ends.
func (c *Cache) Soon(ctx context.Context, seqno ledger.Seqno) (*Transaction, error) {
	t, err := c.Get(seqno)
	if t != nil || err != nil {
		return t, err
	}
	c.mu.Lock()
	r := c.mu.handles[requestKey{number: seqno}]
	c.mu.Unlock()
	if r == nil { // the transaction is not committed, or all handles are in use
		return nil, nil
	}
	select {
	case <-r.finished:
		if err := c.consumeError(r); err != nil {
			return nil, err
		}
		return c.Get(seqno)
	case <-ctx.Done():
		return nil, nil
	}
}

// consumeError returns the error of a finished request to each of its waiters, and drops a request
// that failed.
func (c *Cache) consumeError(r *rangeRequest) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.err != nil && !r.dropped {
		c.dropRequest(r.key) // the next request tries again
	}
	return r.err
}

// Fetch returns a committed transaction at once, for callers that can wait.
func (c *Cache) Fetch(ctx context.Context, seqno ledger.Seqno) (*Transaction, error) {
	slots := c.slotsFor(seqno)
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	t, err := c.cfg.Open(seqno)
	if err != nil {
		return nil, err
	}
	_, err = c.attachCovers([]*Transaction{t}, nil)
	return t, err
}

// Range returns the transactions first..last under a script's handle, or nil while they are being
// fetched or not yet committed. With an expiry of zero the result never becomes ready, as recorded.
func (c *Cache) Range(number uint64, first, last ledger.Seqno,
	expiry time.Duration) ([]*Transaction, error) {
	switch {
	case last < first:
		return nil, fmt.Errorf("Invalid range for historical query: end %d is before start %d",
			last, first)
	case first == 0:
		return nil, fmt.Errorf("Earliest known ledger secret at 1 has no earlier secret stored version (0)")
	case last-first >= maxRange:
		return nil, fmt.Errorf("Invalid range for historical query: %d transactions are more than %d", last-first+1, maxRange)
	}
	txs, err := c.getOrEnqueue(requestKey{true, number}, first, last, expiry)
	return txs, c.ExplainReadError(first, last, err)
}

// Drop removes a script's handle. It reports whether the handle was known.
func (c *Cache) Drop(number uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dropRequest(requestKey{true, number})
}

func (c *Cache) getOrEnqueue(key requestKey, first, last ledger.Seqno,
	expiry time.Duration) ([]*Transaction, error) {
	now := c.cfg.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropExpired(now)
	r := c.mu.handles[key]
	if r != nil && r.first == first && r.last == last {
		r.expires = now.Add(expiry)
		if !r.done {
			return nil, nil
		}
		heap.Fix(&c.mu.done, r.heapIndex)
		if r.err != nil && !errors.Is(r.err, errRangeTooLarge) {
			c.dropRequest(key) // the next request tries again
		}
		return r.txs, r.err
	}
	c.dropRequest(key)
	if last > c.cfg.Committed().Seqno || !c.ensureFreeHandle() {
		return nil, nil
	}
	r = &rangeRequest{
		key: key, first: first, last: last, expires: now.Add(expiry), finished: make(chan struct{}),
	}
	c.mu.handles[key] = r
	c.mu.queue = append(c.mu.queue, r)
	if c.mu.workers < maxFetches {
		c.mu.workers++
		go c.runWorker()
	}
	return nil, nil
}

// runWorker fetches a slice of one request after another until none is left.
func (c *Cache) runWorker() {
	for {
		c.mu.Lock()
		if len(c.mu.queue) == 0 {
			c.mu.workers--
			c.mu.Unlock()
			return
		}
		r := c.mu.queue[0]
		c.mu.queue[0] = nil
		c.mu.queue = c.mu.queue[1:]
		// Requests that were dropped or have expired are skipped.
		if !r.dropped && !c.cfg.Now().Before(r.expires) {
			c.dropRequest(r.key)
		}
		skip, from, last := r.dropped, r.first+ledger.Seqno(len(r.txs)), r.last
		c.mu.Unlock()
		if !skip && !c.handOffDistant(r, from, last) {
			txs, covers, err := c.fetchSlice(from, last)
			c.completeSlice(r, txs, covers, err)
		}
	}
}

// fetchSlice fetches the next transactions of a request with the signatures over them.
func (c *Cache) fetchSlice(first, last ledger.Seqno) ([]*Transaction, []fetchedCover, error) {
	txs, err := c.cfg.OpenRun(first, min(last, first+sliceEntries-1), sliceBytes)
	if err != nil {
		return nil, nil, err
	}
	var covers []fetchedCover
	covers, err = c.attachCovers(txs, covers)
	return txs, covers, err
}

// completeSlice adds a slice to its request and puts the request at the end of the queue.
func (c *Cache) completeSlice(r *rangeRequest, txs []*Transaction, covers []fetchedCover,
	err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.dropped {
		return
	}
	if err == nil {
		c.retainSlice(r, txs, covers)
		share := c.cfg.SoftLimit / maxFetches
		if r.txBytes+r.signatureBytes > share && len(r.txs) > 1 {
			err = fmt.Errorf("%w: %d transactions hold more than %d bytes: ask for a smaller range, or raise historical_cache_soft_limit, of which this is a quarter",
				errRangeTooLarge, r.last-r.first+1, share)
		}
	}
	if err == nil && r.first+ledger.Seqno(len(r.txs)) <= r.last {
		c.requeue(r)
		c.evictToSoftLimit(c.mu.long)
		return
	}
	if r.done, r.err = true, err; err != nil {
		c.releaseMemory(r)
	}
	close(r.finished)
	c.releaseLongSlot(r)
	c.evictToSoftLimit(c.mu.long + 1)
	heap.Push(&c.mu.done, r)
}

// The caller holds the lock for all functions below.

// requeue puts an unfinished request back into the queue. Only maxFetches long ones may be
// unfinished, since each may grow to its share of the soft limit. A further one frees its
// transactions, and begins again when one of those has ended.
func (c *Cache) requeue(r *rangeRequest) {
	if !r.long && c.mu.long == maxFetches {
		c.releaseMemory(r)
		c.mu.waiting = append(slices.DeleteFunc(c.mu.waiting, func(w *rangeRequest) bool {
			return w.dropped
		}), r)
		return
	}
	if !r.long {
		r.long = true
		c.mu.long++
	}
	c.mu.queue = append(c.mu.queue, r)
}

// releaseLongSlot frees the slot of a long request, and queues the next one that waits. The worker
// of the ended request serves it.
func (c *Cache) releaseLongSlot(r *rangeRequest) {
	if !r.long {
		return
	}
	r.long = false
	c.mu.long--
	for len(c.mu.waiting) > 0 && c.mu.long < maxFetches {
		next := c.mu.waiting[0]
		c.mu.waiting = slices.Delete(c.mu.waiting, 0, 1)
		if !next.dropped {
			c.requeue(next)
		}
	}
}

// dropExpired removes requests that are done and have expired.
func (c *Cache) dropExpired(now time.Time) {
	for len(c.mu.done) > 0 && !now.Before(c.mu.done[0].expires) {
		c.dropRequest(c.mu.done[0].key)
	}
}

// ensureFreeHandle reports whether one more request fits. At the limit it first evicts the finished
// one that expires soonest.
func (c *Cache) ensureFreeHandle() bool {
	if len(c.mu.handles) >= c.maxHandles && len(c.mu.done) > 0 {
		c.dropRequest(c.mu.done[0].key)
	}
	return len(c.mu.handles) < c.maxHandles
}

// evictToSoftLimit removes the requests that expire soonest until the soft limit holds. others
// counts those that hold memory and are not in mu.done. maxFetches ranges alone fit, whatever
// their overhead: a handler that needs them together would otherwise never get them.
func (c *Cache) evictToSoftLimit(others int) {
	for c.mu.bytes > c.cfg.SoftLimit && len(c.mu.done) > 0 {
		if isRange := len(c.mu.done[0].txs) > 1; isRange && len(c.mu.done)+others <= maxFetches {
			return
		}
		c.dropRequest(c.mu.done[0].key)
	}
}

func (c *Cache) dropRequest(key requestKey) bool {
	r, ok := c.mu.handles[key]
	if ok {
		delete(c.mu.handles, key)
		c.releaseMemory(r)
		if r.dropped = true; r.done {
			heap.Remove(&c.mu.done, r.heapIndex)
		} else {
			close(r.finished)
		}
		c.releaseLongSlot(r)
	}
	return ok
}

// expiryHeap is a heap: the request that expires soonest is first.
type expiryHeap []*rangeRequest

func (b expiryHeap) Len() int           { return len(b) }
func (b expiryHeap) Less(i, j int) bool { return b[i].expires.Before(b[j].expires) }
func (b expiryHeap) Swap(i, j int) {
	b[i], b[j] = b[j], b[i]
	b[i].heapIndex, b[j].heapIndex = i, j
}

// Push implements heap.Interface.
func (b *expiryHeap) Push(x any) {
	r := x.(*rangeRequest)
	r.heapIndex = len(*b)
	*b = append(*b, r)
}

// Pop implements heap.Interface.
func (b *expiryHeap) Pop() any {
	old := *b
	last := old[len(old)-1]
	old[len(old)-1] = nil
	*b = old[:len(old)-1]
	return last
}

// Receipt makes the receipt of a committed transaction at once.
func (c *Cache) Receipt(ctx context.Context, id ledger.TxID,
	f frontend.ReceiptFormat) ([]byte, error) {
	encode, err := c.Receipts(ctx, id)
	if err != nil {
		return nil, err
	}
	return encode(f)
}

// Receipts reads a committed transaction once, for its receipts in any format.
func (c *Cache) Receipts(ctx context.Context, id ledger.TxID) (frontend.ReceiptEncoder, error) {
	t, err := c.Fetch(ctx, id.Seqno)
	if err != nil {
		return nil, err
	}
	return t.encodeReceipt, nil
}

func (t *Transaction) encodeReceipt(f frontend.ReceiptFormat) ([]byte, error) {
	if f == frontend.ReceiptCOSE {
		return t.COSEReceipt()
	}
	r, err := t.Receipt()
	if err != nil {
		return nil, err
	}
	return r.Marshal(), nil
}
