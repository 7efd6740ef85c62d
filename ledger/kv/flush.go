package kv

import (
	"bytes"
	"cmp"
	"context"
	"runtime/pprof"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/kv/internal/keyset"
)

// flusher moves committed write sets to the base and trims the overlay.
type flusher struct {
	signal chan struct{}
	// blocked describes what waits for active transactions to end, or is nil. The transactions that
	// do not see it block the flush.
	blocked atomic.Pointer[blockedFlush]
	// counted is set by Map.Size, which reads the base for each key in the overlay. The flusher
	// then does not pause.
	counted atomic.Bool

	// one flush at a time; guards what follows and the flush fields of entries and maps
	mu   sync.Mutex
	gen  uint64          // number of the batch, so that scratch needs no clearing
	keys []*overlayEntry // distinct keys of the batch
	maps []*mapState
	buf  []byte

	liveKeys   atomic.Uint64 // in all maps of the base
	known      *keyset.Set   // these keys, up to maxKnownKeys of them; nil after that
	knownLimit int           // maxKnownKeys, less in tests

	lifecycle struct {
		sync.Mutex
		stop    context.CancelFunc
		stopped chan struct{}
		closed  bool
	}
}

// blockedFlush names the first committed write set that the base does not have, and the last
// rollback whose versions still exist. A transaction must see both so that neither waits for it.
type blockedFlush struct {
	seqno ledger.Seqno // of the write set, 0 without one
	epoch uint64       // the newer of the two
}

// entryFlush is the state of a key while a batch is made.
type entryFlush struct {
	gen    uint64
	final  *version // newest in the batch
	inBase bool     // before the batch
	exists bool     // after the versions seen so far
}

// mapFlush is a map in the base, and its part of the current batch.
type mapFlush struct {
	row MapRow
	gen uint64
	at  int // index in the batch
}

// maxKnownKeys bounds the keys in the flusher's key set, at 8 to 16 bytes each. The size of a map
// depends on whether the base has a key, and the base would have to read a block to tell.
const maxKnownKeys = 1 << 27

func (f *flusher) init() {
	f.signal = make(chan struct{}, 1)
	f.known, f.knownLimit = &keyset.Set{}, maxKnownKeys
}

// addKnownKey records that the base has a key. When there are too many keys it drops the whole set.
func (f *flusher) addKnownKey(k keyset.Key) {
	if f.known == nil {
		return
	}
	if f.known.Add(k); f.known.Len() > f.knownLimit {
		f.known = nil
	}
}

func (f *flusher) removeKnownKey(k keyset.Key) {
	if f.known != nil {
		f.known.Remove(k)
	}
}

func (f *flusher) wake() {
	select {
	case f.signal <- struct{}{}:
	default: // an earlier signal still waits
	}
}

// Start starts the flusher goroutine. Without it the overlay grows until Flush is called.
func (s *Store) Start() {
	f := &s.flusher
	f.lifecycle.Lock()
	defer f.lifecycle.Unlock()
	if f.lifecycle.stop != nil || f.lifecycle.closed {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	f.lifecycle.stop, f.lifecycle.stopped = stop, stopped
	go pprof.Do(ctx, pprof.Labels("goroutine", "kv-flusher"), func(ctx context.Context) {
		defer close(stopped)
		s.runFlusher(ctx)
	})
}

// After a flush of less than smallFlushBytes the flusher pauses for flushDelay. Clients that wait
// cause hundreds of commits a second, which all overwrite the rows of the signature and of their
// maps. One batch for several commits writes those once.
const (
	smallFlushBytes = 1 << 20
	flushDelay      = 20 * time.Millisecond
)

func (s *Store) runFlusher(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.flusher.signal:
		}
		small := s.overlayBytes.Load() < smallFlushBytes
		if s.flushPaced(ctx) != nil {
			return // Err and OnFatal report an error of the base
		}
		counted := s.flusher.counted.Swap(false)
		if small && !counted {
			select {
			case <-ctx.Done():
				return
			case <-time.After(flushDelay):
			}
		}
	}
}

// flushPaced is Flush with the pauses that the base asks for. Meanwhile the overlay grows, and its
// owner slows the writers.
func (s *Store) flushPaced(ctx context.Context) error {
	for {
		if done, err := s.flushBatch(); done || err != nil {
			return err
		}
		if delay := s.base.WriteDelay(); delay > 0 {
			if err := retry.Sleep(ctx, delay); err != nil {
				return err
			}
		}
	}
}

// Close stops the flusher and closes the base. No transaction may be active.
func (s *Store) Close() error {
	f := &s.flusher
	f.lifecycle.Lock()
	defer f.lifecycle.Unlock()
	if f.lifecycle.closed {
		return nil
	}
	f.lifecycle.closed = true
	if f.lifecycle.stop != nil {
		f.lifecycle.stop()
		<-f.lifecycle.stopped
	}
	return s.base.Close()
}

// Flush moves everything to the base that is committed and not hidden from an active snapshot.
func (s *Store) Flush() error {
	for {
		if done, err := s.flushBatch(); done || err != nil {
			return err
		}
	}
}

// flushBatch moves one batch to the base, or reports that there is none.
func (s *Store) flushBatch() (done bool, err error) {
	f := &s.flusher
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := s.Err(); err != nil {
		return false, err
	}
	limit, epoch := s.flushHorizon()
	s.pruneRolledBack(epoch)
	records := s.nextBatchRecords(limit, epoch)
	if len(records) == 0 {
		return true, nil
	}
	if err := s.flushRecords(records); err != nil {
		return false, s.stopWithError(err)
	}
	return false, nil
}

// flushHorizon returns how far the base may go: the newest seqno and epoch that every transaction
// sees, both the active ones and those that begin from now on.
func (s *Store) flushHorizon() (limit ledger.Seqno, epoch uint64) {
	f := &s.flusher
	// Read the commit point and the epoch first. A transaction that begins later has a snapshot at
	// or after that commit point and no older epoch, even if it is rolled back.
	committed, now := s.committed.Load(), s.head.Load().epoch
	f.blocked.Store(nil)
	limit, epoch, _ = s.pins.oldestPin()
	if w := s.pendingFlush(committed); limit < w.seqno || epoch < w.epoch {
		f.blocked.Store(&blockedFlush{w.seqno, w.epoch})
		// The release may have come before the line above.
		limit, epoch, _ = s.pins.oldestPin()
	}
	return min(committed, limit), min(epoch, now)
}

// pendingFlush returns what a flush would do if no transaction were active.
func (s *Store) pendingFlush(committed ledger.Seqno) (w blockedFlush) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.mu.records) > 0 && s.mu.records[0].head.id.Seqno <= committed {
		w = blockedFlush{s.mu.records[0].head.id.Seqno, s.mu.records[0].head.epoch}
	}
	if n := len(s.mu.rollbacks); n > 0 {
		w.epoch = max(w.epoch, s.mu.rollbacks[n-1].epoch)
	}
	return w
}

// nextBatchRecords returns the next batch of records up to a horizon. They stay in the list.
func (s *Store) nextBatchRecords(limit ledger.Seqno, epoch uint64) []*writeSetRecord {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, size := 0, int64(0)
	for n < len(s.mu.records) && n < FlushBatchSets {
		r := s.mu.records[n]
		if r.head.id.Seqno > limit || r.head.epoch > epoch ||
			n > 0 && size+r.bytes > FlushBatchBytes {
			break
		}
		size += r.bytes
		n++
	}
	return s.mu.records[:n:n]
}

func (s *Store) flushRecords(records []*writeSetRecord) error {
	f := &s.flusher
	f.gen++
	f.keys, f.maps = f.keys[:0], f.maps[:0]
	for _, r := range records {
		if err := s.mergeIntoBatch(r); err != nil {
			return err
		}
	}
	for _, e := range f.keys {
		if !e.flush.final.remove {
			s.filter.add(e.cell.hash)
		}
	}
	if err := s.base.Write(f.buildBatch()); err != nil {
		return err
	}
	for _, e := range f.keys {
		s.cache.writeThrough(e.cell.hash, e.m.name, e.key, e.flush.final)
		if k := keysetKey(e.m, e.cell.hash, e.key); e.flush.final.remove {
			f.removeKnownKey(k)
		} else {
			f.addKnownKey(k)
		}
	}
	s.flushed.Store(records[len(records)-1].head.id.Seqno)
	s.trimOverlay(records)
	if s.filter.needsRebuild(f.liveKeys.Load()) {
		return s.rebuildFilter()
	}
	return nil
}

// mergeIntoBatch applies one record to the scratch state of its keys and to the rows of its maps.
func (s *Store) mergeIntoBatch(r *writeSetRecord) error {
	f := &s.flusher
	for _, t := range r.maps {
		if t.m.flush.gen != f.gen {
			t.m.flush.gen, t.m.flush.at = f.gen, len(f.maps)
			f.maps = append(f.maps, t.m)
		}
	}
	for i := range r.versions {
		v := &r.versions[i]
		e := v.entry
		if e.flush.gen != f.gen {
			had, err := s.entryInBase(e)
			if err != nil {
				return err
			}
			e.flush = entryFlush{gen: f.gen, inBase: had, exists: had}
			f.keys = append(f.keys, e)
		}
		row := &e.m.flush.row
		if v.remove && !e.flush.exists {
			e.flush.final = v
			continue // does not even set the map's version
		}
		row.Version = max(row.Version, v.seqno) // grafted rows may be newer
		if v.remove {
			row.Count--
			f.liveKeys.Add(^uint64(0))
		} else if !e.flush.exists {
			row.Count++
			f.liveKeys.Add(1)
		}
		e.flush.final, e.flush.exists = v, !v.remove
	}
	return nil
}

func (s *Store) entryInBase(e *overlayEntry) (bool, error) {
	return s.hasInBase(e.m, e.cell.hash, e.key)
}

func (s *Store) hasInBase(m *mapState, hash uint64, key []byte) (bool, error) {
	if known := s.flusher.known; known != nil {
		return known.Has(keysetKey(m, hash, key)), nil
	}
	if _, _, ok := s.cache.get(hash, m.name, key, nil, false); ok {
		return true, nil
	}
	if s.filter.definitelyLacks(hash) {
		return false, nil
	}
	buf, _, ok, err := s.base.Get(s.flusher.buf[:0], m.name, key)
	if cap(buf) <= MaxCachedEntry {
		s.flusher.buf = buf
	}
	return ok, err
}

func (f *flusher) buildBatch() Batch {
	// Sorted keys cost the base's memtable half as much.
	slices.SortFunc(f.keys, func(a, b *overlayEntry) int {
		return cmp.Or(cmp.Compare(a.m.flush.at, b.m.flush.at), bytes.Compare(a.key, b.key))
	})
	b := make(Batch, len(f.maps))
	for i, m := range f.maps {
		b[i].Name, b[i].Row = m.name, m.flush.row
	}
	for _, e := range f.keys {
		mb := &b[e.m.flush.at]
		switch v := e.flush.final; {
		case !v.remove:
			mb.Puts = append(mb.Puts, Row{Key: e.key, Value: v.value, Version: v.seqno})
		case e.flush.inBase:
			mb.Deletes = append(mb.Deletes, e.key)
		}
	}
	return b
}

// trimBatchKeys is the number of keys that trimOverlay removes at once. Apply waits no longer than
// that.
const trimBatchKeys = 256

// trimOverlay removes from the overlay what the base now has.
func (s *Store) trimOverlay(records []*writeSetRecord) {
	f := &s.flusher
	last := records[len(records)-1].head.id
	for from := 0; from < len(f.keys); from += trimBatchKeys {
		s.mu.Lock()
		for _, e := range f.keys[from:min(from+trimBatchKeys, len(f.keys))] {
			if e.trimVersions(last.Seqno) {
				s.dropEntry(e)
			}
			e.flush.final = nil
		}
		s.mu.Unlock()
	}
	clear(f.keys)
	s.overlayBytes.Add(-sumBytes(records))
	s.mu.Lock()
	clear(s.mu.records[:len(records)])
	s.mu.records = s.mu.records[len(records):]
	s.mu.lastFlushed = last
	s.mu.Unlock()
}

// dropEntry removes a key without versions. The caller holds mu.
func (s *Store) dropEntry(e *overlayEntry) {
	if e.removed {
		return
	}
	e.removed = true
	s.table.remove(e)
	e.m.unlinkEntry(e)
	if o := e.m.order.Load(); o != nil {
		o.remove(e)
	}
}

// pruneRolledBack removes rolled-back versions that no active transaction can see. epoch is the
// oldest epoch of those transactions.
func (s *Store) pruneRolledBack(epoch uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.mu.rollbacks) > 0 && s.mu.rollbacks[0].epoch <= epoch {
		for _, r := range s.mu.rollbacks[0].records {
			s.unlinkVersions(r)
		}
		s.mu.rollbacks[0] = rolledBackRecords{}
		s.mu.rollbacks = s.mu.rollbacks[1:]
	}
}

// unlinkVersions removes the versions of one record. The caller holds mu.
func (s *Store) unlinkVersions(r *writeSetRecord) {
	for i := range r.versions {
		v := &r.versions[i]
		if v.entry.unlinkVersion(v) {
			s.dropEntry(v.entry)
		}
	}
	s.overlayBytes.Add(-r.bytes)
}

// Load fills an unused store with the state at id, from a snapshot. next returns one part after the
// other, and false at the end. A map may come in several parts with the same Row.Version. Keys are
// distinct, and Row.Count is ignored. After an error the store cannot be used.
func (s *Store) Load(id ledger.TxID, next func() (MapBatch, bool, error)) error {
	_, _, active := s.pins.oldestPin()
	invariant(s.Head().IsZero() && active == 0, "a snapshot is loaded into an empty, unused store")
	s.flusher.mu.Lock()
	defer s.flusher.mu.Unlock()
	for {
		part, ok, err := next()
		if err != nil {
			return err
		}
		if !ok {
			break
		}
		m := s.ensureMap(part.Name)
		m.flush.row.Version = part.Row.Version
		m.flush.row.Count += uint64(len(part.Puts))
		s.flusher.liveKeys.Add(uint64(len(part.Puts)))
		for i := range part.Puts {
			h := keyHash(m.salt, part.Puts[i].Key)
			s.filter.add(h)
			s.flusher.addKnownKey(keysetKey(m, h, part.Puts[i].Key))
		}
		part.Row = m.flush.row
		if err := s.base.Write(Batch{part}); err != nil {
			return s.stopWithError(err)
		}
	}
	s.mu.Lock()
	s.mu.lastFlushed = id
	s.mu.Unlock()
	s.committed.Store(id.Seqno)
	s.flushed.Store(id.Seqno)
	s.head.Store(&headState{id: id, epoch: 1})
	return nil
}

// Backlog describes the writes that are only in memory.
type Backlog struct {
	Committed, Flushed ledger.Seqno
	// OverlayBytes counts all of them, UncommittedBytes those that may still be rolled back.
	OverlayBytes, UncommittedBytes int64
}

// Backlog returns the figures for back-pressure. It takes no lock, so each write may call it.
func (s *Store) Backlog() Backlog {
	return Backlog{
		Committed: s.committed.Load(), Flushed: s.flushed.Load(),
		OverlayBytes: s.overlayBytes.Load(), UncommittedBytes: s.uncommittedBytes.Load(),
	}
}

// OldestDiskOperation returns the age of the oldest running operation on the base's disk, or zero.
// A flush that waits for that disk is one. It does no I/O, and takes no lock that I/O holds.
func (s *Store) OldestDiskOperation() time.Duration { return s.base.OldestDiskOperation() }

// Stats are the figures for dashboards.
type Stats struct {
	Head, Committed, Flushed ledger.Seqno
	OldestSnapshot           ledger.Seqno // Head when no transaction is active
	ActiveTransactions       int
	OverlayBytes             int64
	CacheHits, CacheMisses   uint64
	CacheBytes               uint64
	FilterBytes              uint64
	Keys                     uint64 // in the base
	// Blocked: an active transaction blocks a flush.
	Blocked bool
	Base    BaseGauges
}

// Stats returns the current figures. Each is right by itself, but they may be of different moments.
func (s *Store) Stats() Stats {
	pin, _, active := s.pins.oldestPin()
	st := Stats{
		Flushed: s.flushed.Load(), Committed: s.committed.Load(), Head: s.Head().Seqno,
		ActiveTransactions: active, OverlayBytes: s.overlayBytes.Load(), Base: s.base.Gauges(),
	}
	st.OldestSnapshot = min(pin, st.Head)
	blocked := s.flusher.blocked.Load()
	st.Blocked = blocked != nil && blocked.seqno != 0
	st.FilterBytes, st.Keys = s.filter.memoryBytes(), s.flusher.liveKeys.Load()
	st.CacheHits, st.CacheMisses, st.CacheBytes = s.cache.stats()
	return st
}
