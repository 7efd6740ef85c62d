package kv

import (
	"bytes"
	"sync/atomic"

	"concordat/ledger"
)

// version is one write or remove that the base may not have yet. Everything but rolledBackIn and
// older is immutable.
type version struct {
	value  []byte
	seqno  ledger.Seqno
	epoch  uint64 // of the store; transactions see it from then on
	remove bool
	// rolledBackIn is the epoch that began with the rollback of this version, 0 if it was not
	// rolled back. Transactions begun in an earlier epoch still see it.
	rolledBackIn atomic.Uint64
	entry        *overlayEntry
	older        atomic.Pointer[version]
}

func (v *version) isVisible(snapshot ledger.Seqno, epoch uint64) bool {
	if v.seqno > snapshot || v.epoch > epoch {
		return false
	}
	rolledBackIn := v.rolledBackIn.Load()
	return rolledBackIn == 0 || rolledBackIn > epoch
}

// overlayEntry is a key of a map with at least one version in the overlay.
type overlayEntry struct {
	cell   hashCell // its cell in the table until the table grows
	key    []byte
	m      *mapState
	newest atomic.Pointer[version]

	// List of the map's entries. Readers follow next. prev belongs to the writer.
	next    atomic.Pointer[overlayEntry]
	prev    *overlayEntry
	removed bool // out of the table and the list; owner: the writer

	flush entryFlush // scratch of the flusher
}

// versionAt returns the newest version visible to a snapshot, or nil.
func (e *overlayEntry) versionAt(snapshot ledger.Seqno, epoch uint64) *version {
	for v := e.newest.Load(); v != nil; v = v.older.Load() {
		if v.isVisible(snapshot, epoch) {
			return v
		}
	}
	return nil
}

// changedSince reports whether a snapshot does not see the newest version that was not rolled back.
func (e *overlayEntry) changedSince(snapshot ledger.Seqno, epoch uint64) bool {
	for v := e.newest.Load(); v != nil; v = v.older.Load() {
		if v.rolledBackIn.Load() == 0 {
			return v.seqno > snapshot || v.epoch > epoch
		}
	}
	return false
}

// pushVersion makes v the newest version.
func (e *overlayEntry) pushVersion(v *version) {
	v.entry = e
	v.older.Store(e.newest.Load())
	e.newest.Store(v)
}

// trimVersions drops the newest valid version at or before seqno and all older ones. It reports
// whether none is left.
func (e *overlayEntry) trimVersions(seqno ledger.Seqno) (empty bool) {
	var newer *version
	for v := e.newest.Load(); v != nil; v = v.older.Load() {
		if v.seqno <= seqno && v.rolledBackIn.Load() == 0 {
			if newer == nil {
				e.newest.Store(nil)
				return true
			}
			newer.older.Store(nil)
			return false
		}
		newer = v
	}
	return newer == nil
}

// unlinkVersion removes v from the chain, if it is still there, and reports whether none is left.
func (e *overlayEntry) unlinkVersion(v *version) (empty bool) {
	if e.newest.Load() == v {
		e.newest.Store(v.older.Load())
		return v.older.Load() == nil
	}
	for newer := e.newest.Load(); newer != nil; newer = newer.older.Load() {
		if newer.older.Load() == v {
			newer.older.Store(v.older.Load())
			break
		}
	}
	return e.newest.Load() == nil
}

// mapState is the state of a map that was ever written.
type mapState struct {
	name  string
	salt  uint64
	first atomic.Pointer[overlayEntry] // entries in the overlay, in any order
	order atomic.Pointer[keyOrder]     // the same by key, from the map's first range on

	// modified is the newest valid seqno that names the map. Only the writer stores it.
	// Transactions read it to know whether their cached data is still valid.
	modified atomic.Uint64
	// fillEpoch is the epoch that began when Fill last wrote the map. Transactions of earlier
	// epochs do not see that write, whatever their snapshot.
	fillEpoch atomic.Uint64

	flush mapFlush // state of the flusher
}

func (m *mapState) linkEntry(e *overlayEntry) {
	head := m.first.Load()
	e.next.Store(head)
	if head != nil {
		head.prev = e
	}
	m.first.Store(e)
}

// unlinkEntry does not change e.next, for readers that are at e.
func (m *mapState) unlinkEntry(e *overlayEntry) {
	next := e.next.Load()
	if e.prev == nil {
		m.first.Store(next)
	} else {
		e.prev.next.Store(next)
	}
	if next != nil {
		next.prev = e.prev
	}
}

// hashCell is a link of a bucket's list. Its entry never changes.
type hashCell struct {
	hash uint64
	e    *overlayEntry
	next atomic.Pointer[hashCell]
}

type hashBucket = atomic.Pointer[hashCell]

// overlayTable finds entries by hash. Readers take no lock: they may walk cells that were just
// removed, which still lead to the rest of their list. One goroutine at a time writes.
type overlayTable struct {
	buckets atomic.Pointer[[]hashBucket] // a power of two
	count   int                          // owner: the writer
}

// minBuckets is the first size of a table.
const minBuckets = 256

func (t *overlayTable) init() {
	b := make([]hashBucket, minBuckets)
	t.buckets.Store(&b)
}

func (t *overlayTable) bucketFor(hash uint64) *hashBucket {
	b := *t.buckets.Load()
	return &b[hash&uint64(len(b)-1)]
}

// findEntry returns the entry of a key, or nil.
func (t *overlayTable) findEntry(hash uint64, mapName string, key []byte) *overlayEntry {
	for c := t.bucketFor(hash).Load(); c != nil; c = c.next.Load() {
		if c.hash == hash && c.e.m.name == mapName && bytes.Equal(c.e.key, key) {
			return c.e
		}
	}
	return nil
}

// changedSince reports whether a key with this hash has a valid version that is newer than a
// snapshot.
func (t *overlayTable) changedSince(hash uint64, snapshot ledger.Seqno, epoch uint64) bool {
	for c := t.bucketFor(hash).Load(); c != nil; c = c.next.Load() {
		if c.hash == hash && c.e.changedSince(snapshot, epoch) {
			return true
		}
	}
	return false
}

// insert adds an entry that already has a version.
func (t *overlayTable) insert(hash uint64, e *overlayEntry) {
	if t.count >= len(*t.buckets.Load()) {
		t.grow()
	}
	t.count++
	e.cell.hash, e.cell.e = hash, e
	b := t.bucketFor(hash)
	e.cell.next.Store(b.Load())
	b.Store(&e.cell)
}

func (t *overlayTable) remove(e *overlayEntry) {
	at := t.bucketFor(e.cell.hash)
	for c := at.Load(); c != nil; c = at.Load() {
		if c.e == e {
			at.Store(c.next.Load())
			t.count--
			return
		}
		at = &c.next
	}
	invariant(false, "removed entry is in the table")
}

// grow publishes a table of twice the size. It makes new cells, because readers may still follow
// the old ones.
func (t *overlayTable) grow() {
	old := *t.buckets.Load()
	bigger := make([]hashBucket, 2*len(old))
	cells := make([]hashCell, 0, t.count)
	for i := range old {
		for c := old[i].Load(); c != nil; c = c.next.Load() {
			cells = append(cells, hashCell{hash: c.hash, e: c.e})
			n := &cells[len(cells)-1]
			at := &bigger[c.hash&uint64(len(bigger)-1)]
			n.next.Store(at.Load())
			at.Store(n)
		}
	}
	t.buckets.Store(&bigger)
}
