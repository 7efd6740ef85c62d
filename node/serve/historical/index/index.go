// Package index finds the committed transactions that wrote a key of a map, for the maps that an
// application asked it to watch.
//
// It follows commits, so it never has a transaction that an election rolled back. Transactions that
// it did not see commit it reads from the ledger, slowly, in the background: those from before a
// map was watched, and those that it missed because it lagged. It passes over those that it cannot
// read, and tries them again. So the index of each map covers some intervals of seqnos. Every
// answer says how far it is complete, and one that depends on a hole is an error.
//
// The index has keys of private maps, and may be larger than memory. It is stored in the sealed
// files of the state store (package ledger/store), under keys that only this process has. It ends
// with the process, as the state does, and the next process makes it again.
//
// Goroutines: Run and its backfill; those of the store, from the first watched map on.
package index

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/store"
	"concordat/node/host/docref"
)

// Bounds. While the ledger is read, one batch of it is in memory too.
const (
	// MaxMaps bounds the maps watched at once.
	MaxMaps = 64
	// MaxSeqnos bounds one answer.
	MaxSeqnos = 10_000
	// maxLogBytes bounds the records of new commits. Above it the index lags, and reads the ledger
	// later.
	maxLogBytes = 4 << 20
	// spillBytes is the memory that is filled before it is written to the store. Another spillBytes
	// may be filled during the write.
	spillBytes = 8 << 20
	// Memory of the store.
	cacheBytes, memTableBytes = 16 << 20, 4 << 20
	// Bounds of one batch of the ledger.
	batchEntries, batchBytes = 512, 1 << 20
	// storeRetrySteps is the delay after a failure of the store, in units of Index.retryStep.
	storeRetrySteps = 5
)

// Config has what an Index needs.
type Config struct {
	// Dir is the folder of the sealed files; "" keeps them in memory. See store.Options.
	Dir string
	// AwaitSpace and Disk are as in store.Options.
	AwaitSpace func(bytes int64)
	Disk       *store.Disk
	// Committed returns the newest committed transaction.
	Committed func() ledger.TxID
	// Read calls f for committed transactions from first on, in order: at most up to
	// last, and about maxBytes of them, but at least one. Each is authenticated.
	Read func(first, last ledger.Seqno, maxBytes int, f func(ledger.Seqno, ledger.WriteSet)) error
	// LostThrough, if set, returns the last seqno for which no ledger is left. The keys written up
	// to there are unknown.
	LostThrough func() ledger.Seqno
	// IsSealed, if set, reports whether a recovery still lacks the ledger secrets. A failed read
	// is no hole then.
	IsSealed func() bool
	Log      *slog.Logger
	// CPUPercent is the part of one core that reading the ledger may take, in percent; 0
	// means 25. New commits and answers do not count.
	CPUPercent int
}

// ErrNotWatched is the error for a map that no application declared.
var ErrNotWatched = errors.New("the map is not indexed: declare it, see " + docref.Cite("APPS.md"))

// Index is safe for concurrent use.
//
// For a watched map, a committed seqno is in one of these states:
//
//   - covered: it came through the commit log, or backfill has read it. It lags again if the store
//     fails and is replaced.
//   - lagging: backfill will read it. The map is new, or the log has overflowed.
//   - unreadable: backfill has passed over it. It lags again once a retry works.
//   - lost: the service was recovered without it.
//
// A map is removed when no owner wants it, or Anew replaces it. Run drops its table from the store.
//
// Invariant: each write of a covered seqno is in fresh, in spilling or in the store.
type Index struct {
	cfg          Config
	wake         chan struct{} // of Run
	wakeBackfill chan struct{}
	commitLog    commitLog
	// spillAt is spillBytes, except in tests.
	spillAt int
	// retryStep is the unit of the delays between retries: a second, except in tests.
	retryStep time.Duration
	// batchSize is the number of entries that backfill reads next. Only backfill uses it.
	batchSize ledger.Seqno

	// storeMu is held for reading while the store is used, and for writing to replace it. Its
	// holder must not take mu; the holder of mu may take it.
	storeMu sync.RWMutex
	base    *store.Base
	openErr error // why a failed store has no successor

	mu struct {
		sync.RWMutex
		owners     map[string][]string // owners of each map
		maps       map[string]*watchedMap
		tableCount uint64 // of maps watched so far, which names their tables
		resets     uint64 // how often the store was replaced
		freshBytes int    // bytes in the fresh parts
		removed    []*watchedMap
		unreadable []*unreadable // only backfill changes their spans
		lost       ledger.Seqno  // the last result of Config.LostThrough
		rebuilding bool          // backfill has not come to its end since the last reset
	}
}

// New makes an index that watches nothing. It uses no resources until a map is watched.
func New(cfg Config) *Index {
	if cfg.CPUPercent <= 0 {
		cfg.CPUPercent = 25
	}
	x := &Index{
		cfg: cfg, wake: make(chan struct{}, 1), wakeBackfill: make(chan struct{}, 1),
		spillAt: spillBytes, retryStep: time.Second, batchSize: batchEntries,
	}
	x.commitLog.limit = maxLogBytes
	x.mu.owners, x.mu.maps = map[string][]string{}, map[string]*watchedMap{}
	return x
}

// Watch sets the maps that an application wants indexed, in place of its earlier ones. Maps that no
// application wants any more are removed.
func (x *Index) Watch(owner string, maps ...string) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.drainLogLocked()
	want := map[string]bool{}
	for other, list := range x.mu.owners {
		if other != owner {
			addAll(want, list)
		}
	}
	addAll(want, maps)
	if len(want) > MaxMaps {
		return fmt.Errorf("%d maps are to be indexed, and at most %d can be: declare fewer",
			len(want), MaxMaps)
	}
	if err := x.ensureStore(len(want)); err != nil {
		return err
	}
	x.mu.owners[owner] = slices.Clone(maps)
	if len(maps) == 0 {
		delete(x.mu.owners, owner)
	}
	for name, w := range x.mu.maps {
		if !want[name] {
			x.removeMap(w)
		}
	}
	for name := range want {
		if x.mu.maps[name] == nil {
			x.addMap(name)
		}
	}
	x.commitLog.setMaps(x.mu.maps)
	signal(x.wake)
	return nil
}

func (x *Index) addMap(name string) {
	x.mu.tableCount++
	x.mu.maps[name] = &watchedMap{name: name, table: fmt.Sprintf("%d", x.mu.tableCount)}
}

// Anew makes the index read the whole ledger again: the commits so far came without private maps.
func (x *Index) Anew() {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, w := range slices.Collect(maps.Values(x.mu.maps)) {
		x.removeMap(w)
		x.addMap(w.name)
	}
	x.mu.unreadable = nil
	x.commitLog.setMaps(x.mu.maps)
	signal(x.wake)
}

// installedPrefix is the prefix of owners of named indexes.
const installedPrefix = "installed: "

// Install is like Watch, for an index that comes and goes while the node runs. Watermarks also
// lists it by name, as long as it has maps.
func (x *Index) Install(name string, maps ...string) error {
	return x.Watch(installedPrefix+name, maps...)
}

func addAll(set map[string]bool, list []string) {
	for _, name := range list {
		set[name] = true
	}
}

// removeMap removes a map; Run removes it from the store.
func (x *Index) removeMap(w *watchedMap) {
	delete(x.mu.maps, w.name)
	for _, b := range w.fresh {
		x.mu.freshBytes -= b.bytes
	}
	w.removed = true
	x.mu.removed = append(x.mu.removed, w)
}

// ensureStore makes the store once a map is watched.
func (x *Index) ensureStore(maps int) error {
	x.storeMu.RLock()
	isOpen := x.base != nil
	x.storeMu.RUnlock()
	if isOpen || maps == 0 {
		return nil
	}
	x.storeMu.Lock()
	defer x.storeMu.Unlock()
	return x.openStore()
}

func (x *Index) openStore() (err error) {
	x.base, err = store.Open(store.Options{
		Dir: x.cfg.Dir, CacheBytes: cacheBytes, MemTableBytes: memTableBytes,
		AwaitSpace: x.cfg.AwaitSpace, Disk: x.cfg.Disk,
	})
	if err != nil {
		return fmt.Errorf("the index has no store: %w", err)
	}
	return nil
}

// Close frees all resources. Run must have ended.
func (x *Index) Close() error {
	x.storeMu.Lock()
	defer x.storeMu.Unlock()
	if x.base == nil {
		return nil
	}
	err := x.base.Close()
	x.base = nil
	return err
}

func signal(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default: // an earlier wake-up is still unhandled
	}
}

// Run brings the index forward until ctx ends. It takes in new commits, and writes collected
// postings to the store. Backfill has its own goroutine, so that a slow archive delays neither.
func (x *Index) Run(ctx context.Context) {
	var backfill sync.WaitGroup
	defer backfill.Wait()
	backfill.Go(func() { x.runBackfill(ctx) })
	for ctx.Err() == nil {
		if err := x.spillPostings(); err != nil {
			x.cfg.Log.Warn("the store of the index failed, and is made again from the ledger",
				"err", err)
			x.resetFailedStore()
			_ = retry.Sleep(ctx, storeRetrySteps*x.retryStep) // the loop ends with ctx
			continue
		}
		x.drainLog()
		signal(x.wakeBackfill)
		select {
		case <-ctx.Done():
		case <-x.wake:
		}
	}
}

// resetFailedStore begins again with an empty store after a failure: the content of the old one
// cannot be trusted, and all of it can be read again.
func (x *Index) resetFailedStore() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.storeMu.Lock()
	defer x.storeMu.Unlock()
	if x.base != nil {
		_ = x.base.Close() // it has failed already
	}
	x.base, x.mu.freshBytes, x.mu.removed = nil, 0, nil
	x.mu.resets++
	x.mu.rebuilding = true
	for _, w := range x.mu.maps {
		w.covered, w.fresh, w.spilling, w.target = nil, nil, nil, nil
	}
	x.openErr = x.openStore()
}

// through returns the seqno up to which the index of a map has all that is left of the ledger. The
// caller holds mu.
func (x *Index) through(w *watchedMap) ledger.Seqno {
	return max(x.mu.lost, w.covered.reach(x.mu.lost+1))
}

// Watermark says up to which seqno the index of a map is complete. It stays before the first hole.
type Watermark struct {
	Name    string
	Map     string
	Through ledger.Seqno
}

// Watermarks lists the watched maps by name. Each map of an installed index is also listed under
// the name of that index.
func (x *Index) Watermarks() []Watermark {
	x.drainLog()
	x.mu.RLock()
	defer x.mu.RUnlock()
	list := make([]Watermark, 0, len(x.mu.maps))
	for name, w := range x.mu.maps {
		list = append(list, Watermark{"WritesByKey " + name, name, x.through(w)})
	}
	for owner, maps := range x.mu.owners {
		if index, ok := strings.CutPrefix(owner, installedPrefix); ok {
			for _, name := range maps {
				list = append(list, Watermark{index + " " + name, name, x.through(x.mu.maps[name])})
			}
		}
	}
	slices.SortFunc(list, func(a, b Watermark) int {
		return cmp.Or(cmp.Compare(a.Map, b.Map), cmp.Compare(a.Name, b.Name))
	})
	return list
}
