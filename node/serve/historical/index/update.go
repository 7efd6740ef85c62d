package index

import (
	"encoding/binary"
	"slices"
	"sort"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/store"
)

// watchedMap is one map. Index.mu guards its fields. The content of spilling does not change.
type watchedMap struct {
	name, table string
	// covered has the seqnos for which the index of the map is complete.
	covered spanSet
	removed bool
	// fresh is not in the store yet; spilling is being written to it. Each ascends.
	fresh, spilling []*buffer
	// adding is what the last call of cover has added, and target its buffer.
	adding span
	target *buffer
}

// buffer has all postings of a span, by key. No two buffers of a map ever overlap, and so no two
// rows of a key do.
type buffer struct {
	span
	postings map[string]*postingList
	bytes    int
}

// bufferBytes is what each buffer of a map but one is charged. That bounds their number.
const bufferBytes = 8 << 10

// cover adds the first part of a span that the map lacks, and returns the memory that this takes.
// The caller must add the postings before it releases mu.
func (w *watchedMap) cover(s span) (bytes int) {
	gap, ok := w.covered.firstGap(s)
	if !ok || w.removed {
		w.adding = span{}
		return 0
	}
	w.covered.add(gap)
	i := sort.Search(len(w.fresh), func(i int) bool { return w.fresh[i].last+1 >= gap.first })
	if i == len(w.fresh) || w.fresh[i].last+1 != gap.first {
		bytes = min(len(w.fresh), 1) * bufferBytes
		w.fresh = slices.Insert(w.fresh, i, &buffer{gap, map[string]*postingList{}, bytes})
	}
	w.adding, w.target = gap, w.fresh[i]
	w.target.last = gap.last
	return bytes
}

// addPosting records that a transaction wrote a key, if cover has just added it. It returns the
// memory that this takes.
func (w *watchedMap) addPosting(s ledger.Seqno, key []byte) (bytes int) {
	if !w.adding.has(s) {
		return 0
	}
	p := w.target.postings[string(key)]
	if p == nil {
		p = &postingList{bytes: len(key) + postingBytes}
		w.target.postings[string(key)] = p
		bytes = p.bytes
	}
	bytes += p.append(s)
	w.target.bytes += bytes
	return bytes
}

// drainLog adds the records of new commits to the index.
func (x *Index) drainLog() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.drainLogLocked()
}

func (x *Index) drainLogLocked() {
	if x.mu.freshBytes > x.spillAt {
		return // the store is slow: the index must not grow, so it reads the ledger later
	}
	records, from, to, maps := x.commitLog.takeRecords()
	if to == 0 {
		return
	}
	for _, w := range maps {
		x.mu.freshBytes += w.cover(span{from, to})
	}
	x.applyRecords(records, from, maps)
	x.commitLog.recycleBuffer(records)
	if x.mu.freshBytes > x.spillAt {
		signal(x.wake)
	}
}

// applyRecords adds records to the maps that have just covered them.
func (x *Index) applyRecords(records []byte, from ledger.Seqno, maps []*watchedMap) {
	for s := from - 1; len(records) > 0; {
		d, n := binary.Uvarint(records)
		number, m := binary.Uvarint(records[max(n, 0):])
		if n <= 0 || m <= 0 || number >= uint64(len(maps)) {
			panic(errRecord) // never: only this package wrote it
		}
		key, rest, err := cutKey(records[n+m:])
		if err != nil {
			panic(err)
		}
		s, records = s+d, rest
		x.mu.freshBytes += maps[number].addPosting(s, key)
	}
}

// spillPostings writes the collected postings to the store when there are enough, and drops removed
// maps from it. Only Run calls it.
func (x *Index) spillPostings() error {
	x.mu.Lock()
	removed, work := x.mu.removed, []*watchedMap(nil)
	x.mu.removed = nil
	if x.mu.freshBytes > x.spillAt {
		for _, w := range x.mu.maps {
			if len(w.fresh) > 0 {
				w.spilling, w.fresh, w.target = w.fresh, nil, nil
				work = append(work, w)
			}
		}
		x.mu.freshBytes = 0
	}
	x.mu.Unlock()
	for _, w := range removed {
		if err := x.withStore(func(b *store.Base) error { return b.Drop(w.table) }); err != nil {
			return err
		}
	}
	for _, w := range work {
		if err := x.withStore(w.writeSpilling); err != nil {
			return err
		}
		x.mu.Lock()
		w.spilling = nil
		x.mu.Unlock()
	}
	return x.storeError()
}

// withStore runs f on the store, which is not replaced meanwhile. f must not take mu: a caller that
// replaces the store holds mu when it takes storeMu.
func (x *Index) withStore(f func(*store.Base) error) error {
	x.storeMu.RLock()
	defer x.storeMu.RUnlock()
	if x.base == nil {
		return store.ErrClosed
	}
	return f(x.base)
}

// storeError returns the error that a caller met in the store.
func (x *Index) storeError() error {
	x.storeMu.RLock()
	defer x.storeMu.RUnlock()
	if x.base == nil {
		return x.openErr
	}
	return x.base.Err()
}

// spillBatch is the number of bytes written to the store at once.
const spillBatch = 256 << 10

// writeSpilling writes the spilling postings of a map to the store. It does not change meanwhile.
func (w *watchedMap) writeSpilling(to *store.Base) error {
	for _, b := range w.spilling {
		if err := b.write(to, w.table); err != nil {
			return err
		}
	}
	return nil
}

func (b *buffer) write(to *store.Base, table string) error {
	keys := make([]string, 0, len(b.postings))
	for key := range b.postings {
		keys = append(keys, key)
	}
	slices.Sort(keys) // the store takes sorted keys at half the cost
	batch, size := kv.MapBatch{Name: table}, 0
	for i, key := range keys {
		p := b.postings[key]
		for k := range p.full {
			batch.Puts = append(batch.Puts, p.full[k].encodeRow(key))
			size += rowBytes
		}
		batch.Puts = append(batch.Puts, p.tail.encodeRow(key))
		size += len(key) + len(p.tail.deltas) + 32
		if size < spillBatch && i+1 < len(keys) {
			continue
		}
		if err := to.Write(kv.Batch{batch}); err != nil {
			return err
		}
		batch.Puts, size = batch.Puts[:0], 0
	}
	return nil
}
