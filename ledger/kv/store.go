package kv

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"concordat/ledger"
)

// Options are the sizes of a Store. The zero value means the defaults.
type Options struct {
	// CacheBytes bounds the cache of committed values.
	CacheBytes int
	// OnFatal is called once, from any goroutine, when the base failed. The node must stop. The
	// store sequences nothing more.
	OnFatal func(error)
}

// Hook is called with the writes of one transaction to one map.
//
// Hooks of every kind run under the consensus lock, so ticks and requests wait for them. A hook
// works with its arguments and its own memory, and wakes a goroutine for anything else. It must
// not read the state, which may be on a disk, use a file or a connection, log, or wait for a
// channel. Nor may it take a mutex whose other holders do any of that. What it needs after a
// rollback it must remember. TestNothingWaitsUnderTheReplicasLock in tests/lint checks this.
type Hook func(id ledger.TxID, w ledger.MapWrites)

// Store is the layered state: overlay, cache, base.
//
// The states of a write set:
//
//	applied      in the overlay, after Apply; Fill may give an empty one its content
//	committed    after Commit; final, and waits for the flusher
//	flushed      in the base and trimmed from the overlay, once every active transaction sees it
//	rolled back  after Rollback, from applied only; unlinked once no active transaction sees it
//
// Invariant: the base holds no write that an active transaction does not see, and the overlay holds
// every version that the base does not.
type Store struct {
	base   Base
	opts   Options
	cache  rowCache
	filter keyFilter // of the base's keys
	pins   pinRegistry
	txPool sync.Pool // of *txState

	nextShard atomic.Uint32

	// head is the newest applied transaction. Only the sequencing goroutine writes it.
	head atomic.Pointer[headState]
	// rollbackEpoch is the epoch that the last rollback began. It is stored before the rollback
	// changes anything.
	rollbackEpoch atomic.Uint64
	// grafts counts the calls of Graft.
	grafts atomic.Uint32
	// committed is the seqno up to which nothing rolls back. Only the sequencing goroutine writes
	// it.
	committed atomic.Uint64
	// unfilled are the transactions after committed that were applied without changes, and that
	// Fill may still fill in. Owner: the sequencing goroutine.
	unfilled []ledger.Seqno
	// flushed is the seqno that the base has reached. Only the flusher writes it, before it
	// trims the overlay.
	flushed atomic.Uint64

	// Hooks are registered before the store is used, and never change afterwards.
	applyHooks, commitHooks map[string][]Hook
	committedHooks          []func(ledger.TxID, ledger.WriteSet)
	rollbackHooks           []func(ledger.Seqno)

	table overlayTable // read without a lock, written under mu

	mu struct {
		sync.Mutex
		records     []*writeSetRecord // applied and not in the base, by seqno
		lastFlushed ledger.TxID
		rollbacks   []rolledBackRecords // oldest first, as long as older transactions may see them
	}
	registry struct {
		sync.RWMutex
		maps map[string]*mapState // never shrinks
	}
	overlayBytes atomic.Int64
	// uncommittedBytes is the part of overlayBytes that may still be rolled back.
	uncommittedBytes atomic.Int64

	flusher flusher
	failure struct {
		once sync.Once
		err  atomic.Pointer[error]
	}
}

// headState is a transaction id and its epoch. Epochs count from 1. A new one begins when the
// content of a snapshot changes without a new seqno: by a rollback, and when a signature is filled
// in. Transactions that began earlier do not see that change.
type headState struct {
	id    ledger.TxID
	epoch uint64
}

// rolledBackRecords has the versions that one rollback undid, by seqno.
type rolledBackRecords struct {
	epoch   uint64 // that began with it
	records []*writeSetRecord
}

// writeSetRecord is one applied write set, kept until the base has it. The inline arrays make the
// common transaction, one write to one map, a single allocation.
type writeSetRecord struct {
	head     headState
	ws       ledger.WriteSet
	versions []version // in the order of ws: per map, writes then removes
	maps     []touchedMap
	bytes    int64

	oneVersion [1]version
	oneMap     [1]touchedMap
}

// touchedMap is a map of a write set, with what a rollback needs.
type touchedMap struct {
	m        *mapState
	modified ledger.Seqno // before this write set
}

// versionOverhead estimates the memory of a version beside its bytes.
const versionOverhead = 256

// NewMemory returns a store in memory alone.
func NewMemory() *Store { return New(NewMemBase(), Options{}) }

// New returns a store over base, which must be empty. It flushes nothing until Start or Flush is
// called.
func New(base Base, opts Options) *Store {
	s := &Store{
		base: base, opts: opts, applyHooks: map[string][]Hook{}, commitHooks: map[string][]Hook{},
	}
	if opts.CacheBytes == 0 {
		opts.CacheBytes = DefaultCacheBytes
	}
	s.cache.init(max(opts.CacheBytes, MinCacheBytes))
	s.filter.init()
	s.table.init()
	s.registry.maps = map[string]*mapState{}
	s.head.Store(&headState{epoch: 1})
	s.txPool.New = func() any {
		n := s.nextShard.Add(1)
		return &txState{s: s, shard: &s.pins.shards[n%pinShards]}
	}
	s.flusher.init()
	return s
}

// OnApply registers a hook that Apply calls, after the transaction is visible.
func (s *Store) OnApply(mapName string, f func(id ledger.TxID, w ledger.MapWrites)) {
	s.applyHooks[mapName] = append(s.applyHooks[mapName], f)
}

// OnCommit registers a hook that Commit calls, in seqno order.
func (s *Store) OnCommit(mapName string, f func(id ledger.TxID, w ledger.MapWrites)) {
	s.commitHooks[mapName] = append(s.commitHooks[mapName], f)
}

// OnEveryCommit registers a function that Commit calls for each transaction, in seqno
// order. It must not keep the values. See Hook for what else it must not do.
func (s *Store) OnEveryCommit(f func(id ledger.TxID, ws ledger.WriteSet)) {
	s.committedHooks = append(s.committedHooks, f)
}

// OnRollback registers a function that Rollback calls with the new last seqno. See Hook for what it
// must not do.
func (s *Store) OnRollback(f func(to ledger.Seqno)) {
	s.rollbackHooks = append(s.rollbackHooks, f)
}

func runHooks(hooks map[string][]Hook, id ledger.TxID, ws ledger.WriteSet) {
	if len(hooks) == 0 {
		return
	}
	for _, w := range ws {
		for _, f := range hooks[w.Name] {
			f(id, w)
		}
	}
}

// Head returns the newest applied transaction.
func (s *Store) Head() ledger.TxID { return s.head.Load().id }

// Committed returns the seqno of the last Commit.
func (s *Store) Committed() ledger.Seqno { return s.committed.Load() }

// Err returns the failure that stopped the store, or nil.
func (s *Store) Err() error {
	if err := s.failure.err.Load(); err != nil {
		return *err
	}
	return nil
}

// stopWithError stops the store and returns the error that stopped it.
func (s *Store) stopWithError(err error) error {
	s.failure.once.Do(func() {
		err = fmt.Errorf("kv: the base store failed, the node must stop: %w", err)
		s.failure.err.Store(&err)
		if s.opts.OnFatal != nil {
			s.opts.OnFatal(err)
		}
	})
	return s.Err()
}

// mapState returns the state of a map, nil if no write set has named it.
func (s *Store) mapState(name string) *mapState {
	s.registry.RLock()
	m := s.registry.maps[name]
	s.registry.RUnlock()
	return m
}

func (s *Store) ensureMap(name string) *mapState {
	if m := s.mapState(name); m != nil {
		return m
	}
	s.registry.Lock()
	defer s.registry.Unlock()
	m := &mapState{name: name, salt: mapSalt(name)}
	s.registry.maps[name] = m
	return m
}

// conflicts reports whether t must not be sequenced now. There are four reasons: something that it
// read was written since it began, a signature that already has its seqno will write it, the
// snapshot of t was rolled back, or the store failed. The caller holds the consensus lock.
func (s *Store) conflicts(t *Tx) bool {
	c := t.c
	if c == nil || c.err != nil || s.failure.err.Load() != nil {
		return true
	}
	for i := range c.maps {
		m := &c.maps[i]
		if m.readWhole && s.modifiedAfter(m.name, c) || len(m.spans) > 0 && s.spansChanged(m, c) {
			return true
		}
	}
	if c.straddlesGraft() || c.awaitsFill() {
		return true
	}
	if len(c.reads.list) == 0 {
		return false
	}
	if c.seesRolledBack() {
		return true
	}
	for _, h := range c.reads.list {
		if s.table.changedSince(h, c.id.Seqno, c.epoch) {
			return true
		}
	}
	return false
}

func (s *Store) modifiedAfter(name string, c *txState) bool {
	if c.seesRolledBack() {
		return true
	}
	m := s.mapState(name)
	return m != nil && (m.modified.Load() > c.id.Seqno || m.fillEpoch.Load() > c.epoch)
}

// seesRolledBack reports whether part of what c sees was rolled back. The caller excludes Rollback.
// Versions rolled back since c began are kept as long as c is active.
func (c *txState) seesRolledBack() bool {
	s := c.s
	if s.rollbackEpoch.Load() <= c.epoch {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.mu.rollbacks, func(d rolledBackRecords) bool {
		return d.epoch > c.epoch && d.records[0].head.id.Seqno <= c.id.Seqno
	})
}

// awaitsFill reports whether c opened a map that Fill writes, while a transaction before c's
// position in the ledger still has to be filled in. The store knows such maps from the first Fill
// on.
func (c *txState) awaitsFill() bool {
	return len(c.s.unfilled) > 0 && slices.ContainsFunc(c.maps, func(t mapTx) bool {
		m := c.s.mapState(t.name)
		return m != nil && m.fillEpoch.Load() > 0
	})
}

// Apply adds a sequenced write set to the overlay and makes it the head. The seqno must be the next
// one, and the view must not go back. The caller holds the consensus lock.
func (s *Store) Apply(id ledger.TxID, ws ledger.WriteSet) {
	h := s.head.Load()
	invariant(id.Seqno == h.id.Seqno+1 && id.View >= h.id.View,
		"applied transactions are consecutive")
	r := newRecord(headState{id: id, epoch: h.epoch}, ws)
	s.mu.Lock()
	next := r.versions
	for i, w := range ws {
		m := s.ensureMap(w.Name)
		r.maps[i] = touchedMap{m: m, modified: m.modified.Load()}
		m.modified.Store(id.Seqno)
		next = s.applyMap(r, m, w, next)
	}
	s.mu.records = append(s.mu.records, r)
	s.mu.Unlock()
	if len(ws) == 0 {
		s.unfilled = append(s.unfilled, id.Seqno)
	}
	s.overlayBytes.Add(r.bytes)
	s.uncommittedBytes.Add(r.bytes)
	s.head.Store(&r.head)
	runHooks(s.applyHooks, id, ws)
}

func newRecord(h headState, ws ledger.WriteSet) *writeSetRecord {
	r := &writeSetRecord{head: h, ws: ws, bytes: versionOverhead}
	n := 0
	for _, w := range ws {
		n += len(w.Writes) + len(w.Removes)
	}
	r.versions, r.maps = r.oneVersion[:], r.oneMap[:]
	if n != 1 {
		r.versions = make([]version, n)
	}
	if len(ws) != 1 {
		r.maps = make([]touchedMap, len(ws))
	}
	return r
}

// applyMap uses the first versions of the slice and returns the rest.
func (s *Store) applyMap(r *writeSetRecord, m *mapState, w ledger.MapWrites,
	versions []version) []version {
	for i := range w.Writes {
		v := &versions[i]
		v.value = w.Writes[i].Value
		s.pushVersion(r, m, w.Writes[i].Key, v)
	}
	versions = versions[len(w.Writes):]
	for i, key := range w.Removes {
		versions[i].remove = true
		s.pushVersion(r, m, key, &versions[i])
	}
	return versions[len(w.Removes):]
}

func (s *Store) pushVersion(r *writeSetRecord, m *mapState, key []byte, v *version) {
	v.seqno, v.epoch = r.head.id.Seqno, r.head.epoch
	r.bytes += int64(len(key) + len(v.value) + versionOverhead)
	h := keyHash(m.salt, key)
	if e := s.table.findEntry(h, m.name, key); e != nil {
		e.pushVersion(v)
		return
	}
	e := &overlayEntry{key: key, m: m}
	e.pushVersion(v)
	m.linkEntry(e)
	s.table.insert(h, e)
	if o := m.order.Load(); o != nil {
		o.insert(e)
	}
}

// Fill gives a write set to a transaction that was applied without changes. A signature transaction
// takes its seqno before its content is known, so that others can follow it. It is filled in once
// it is signed, always before its commit.
//
// A transaction that began before Fill sees the maps of ws without these writes, even if its
// snapshot is at or after id. It conflicts if it has read what changed. Only signatures write to
// these maps. The caller holds the consensus lock.
func (s *Store) Fill(id ledger.TxID, ws ledger.WriteSet) {
	h := s.head.Load()
	invariant(id.Seqno > s.committed.Load() && id.Seqno <= h.id.Seqno,
		"only an uncommitted transaction is filled")
	epoch := h.epoch + 1
	s.mu.Lock()
	at := id.Seqno - s.mu.records[0].head.id.Seqno
	empty := s.mu.records[at]
	invariant(empty.head.id == id && len(empty.ws) == 0, "a transaction is filled once")
	r := newRecord(headState{id: id, epoch: epoch}, ws)
	next := r.versions
	for i, w := range ws {
		m := s.ensureMap(w.Name)
		invariant(m.modified.Load() < id.Seqno,
			"the maps of a filled transaction have no newer writer")
		r.maps[i] = touchedMap{m: m, modified: m.modified.Load()}
		m.fillEpoch.Store(epoch) // before modified: see Map.Modified
		m.modified.Store(id.Seqno)
		next = s.applyMap(r, m, w, next)
	}
	s.mu.records[at] = r
	s.mu.Unlock()
	s.unfilled = slices.DeleteFunc(s.unfilled, func(at ledger.Seqno) bool { return at == id.Seqno })
	s.overlayBytes.Add(r.bytes - empty.bytes)
	s.uncommittedBytes.Add(r.bytes - empty.bytes)
	s.head.Store(&headState{id: h.id, epoch: epoch})
	runHooks(s.applyHooks, id, ws)
}

// Commit makes everything up to and including `to` final, and lets the flusher move it to the base.
// The caller holds the consensus lock.
func (s *Store) Commit(to ledger.Seqno) {
	from := s.committed.Load()
	invariant(to >= from && to <= s.Head().Seqno, "commit moves forward within what was applied")
	if to == from {
		return
	}
	s.mu.Lock()
	first := s.mu.records[0].head.id.Seqno
	records := slices.Clone(s.mu.records[from+1-first : to+1-first]) // the flusher clears its own
	s.mu.Unlock()
	s.uncommittedBytes.Add(-sumBytes(records))
	s.committed.Store(to)
	s.unfilled = slices.DeleteFunc(s.unfilled, func(at ledger.Seqno) bool { return at <= to })
	for _, r := range records {
		runHooks(s.commitHooks, r.head.id, r.ws)
		for _, f := range s.committedHooks {
			f(r.head.id, r.ws)
		}
	}
	s.flusher.wake()
}

// Rollback undoes everything after `to`, which must not be before the last commit. Active
// transactions still see their snapshot. Those that saw something rolled back conflict when they
// are sequenced. The caller holds the consensus lock.
func (s *Store) Rollback(to ledger.Seqno) {
	h := s.head.Load()
	invariant(to >= s.committed.Load() && to <= h.id.Seqno, "rollback stays within the uncommitted")
	if to == h.id.Seqno {
		return
	}
	s.unfilled = slices.DeleteFunc(s.unfilled, func(at ledger.Seqno) bool { return at > to })
	epoch := h.epoch + 1
	s.rollbackEpoch.Store(epoch) // before anything changes: see Map.Modified
	s.mu.Lock()
	keep := len(s.mu.records) - int(h.id.Seqno-to)
	last := headState{id: s.mu.lastFlushed, epoch: epoch}
	if keep > 0 {
		last.id = s.mu.records[keep-1].head.id
	}
	undone := s.mu.records[keep:]
	for i := len(undone) - 1; i >= 0; i-- {
		undone[i].markRolledBack(epoch)
	}
	s.uncommittedBytes.Add(-sumBytes(undone))
	s.mu.rollbacks = append(s.mu.rollbacks, rolledBackRecords{epoch, undone})
	s.mu.records = append([]*writeSetRecord(nil), s.mu.records[:keep]...)
	s.mu.Unlock()
	s.head.Store(&last)
	for _, f := range s.rollbackHooks {
		f(to)
	}
	s.flusher.wake()
}

func sumBytes(records []*writeSetRecord) (bytes int64) {
	for _, r := range records {
		bytes += r.bytes
	}
	return bytes
}

func (r *writeSetRecord) markRolledBack(epoch uint64) {
	for i := range r.versions {
		r.versions[i].rolledBackIn.Store(epoch)
	}
	for _, t := range r.maps {
		t.m.modified.Store(t.modified)
	}
}
