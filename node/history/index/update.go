package index

import (
	"encoding/binary"
	"slices"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/store"
)

// watchedMap is one map. Index.mu guards its fields. The content of spilling does not change.
type watchedMap struct {
	name, table string
	// through is the seqno up to which the index of the map is complete.
	through ledger.Seqno
	removed bool
	// fresh is not in the store yet; spilling is being written to it.
	fresh, spilling map[string]*postingList
}

// addPosting records that a transaction wrote a key, and returns the memory that this takes.
func (w *watchedMap) addPosting(s ledger.Seqno, key []byte) (bytes int) {
	p := w.fresh[string(key)]
	if p == nil {
		p = &postingList{bytes: len(key) + postingBytes}
		w.fresh[string(key)] = p
		bytes = p.bytes
	}
	return bytes + p.append(s)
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
	x.applyRecords(records, from, maps)
	for _, w := range maps {
		if w.through+1 >= from {
			w.through = max(w.through, to)
		}
	}
	x.commitLog.recycleBuffer(records)
	if x.mu.freshBytes > x.spillAt {
		x.wakeRun()
	}
}

// applyRecords adds records to the maps whose index is complete up to them.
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
		if w := maps[number]; !w.removed && w.through+1 >= from && s > w.through {
			x.mu.freshBytes += w.addPosting(s, key)
		}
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
				w.spilling, w.fresh = w.fresh, map[string]*postingList{}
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
		if err := x.withStore(func(b *store.Base) error { return w.writeSpilling(b) }); err != nil {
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
		return nil
	}
	return x.base.Err()
}

// spillBatch is the number of bytes written to the store at once.
const spillBatch = 256 << 10

// writeSpilling writes the spilling postings of a map to the store. It does not change meanwhile.
func (w *watchedMap) writeSpilling(to *store.Base) error {
	keys := make([]string, 0, len(w.spilling))
	for key := range w.spilling {
		keys = append(keys, key)
	}
	slices.Sort(keys) // the store takes sorted keys at half the cost
	batch, size := kv.MapBatch{Name: w.table}, 0
	for i, key := range keys {
		p := w.spilling[key]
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

// backfillBatch reads the next batch of the ledger for the maps that lag most. more reports whether
// any still lags.
func (x *Index) backfillBatch() (more bool, err error) {
	first, last, lagging := x.findLaggingMaps()
	if len(lagging) == 0 {
		return false, nil
	}
	if first == 1 && x.cfg.LostThrough != nil {
		if lost := x.cfg.LostThrough(); lost > 0 {
			x.mu.Lock()
			defer x.mu.Unlock()
			for _, w := range lagging {
				w.through = max(w.through, lost)
			}
			return true, nil
		}
	}
	type keyWrite struct {
		seqno ledger.Seqno
		w     *watchedMap
		key   []byte
	}
	var writes []keyWrite
	byName := map[string]*watchedMap{}
	for _, w := range lagging {
		byName[w.name] = w
	}
	to := first - 1
	err = x.cfg.Read(first, min(last, first+batchEntries-1), batchBytes,
		func(s ledger.Seqno, ws ledger.WriteSet) {
			for i := range ws {
				w := byName[ws[i].Name]
				if w == nil {
					continue
				}
				for k := range ws[i].Writes {
					writes = append(writes, keyWrite{s, w, appendKey(nil, ws[i].Writes[k].Key)})
				}
				for _, key := range ws[i].Removes {
					writes = append(writes, keyWrite{s, w, appendKey(nil, key)})
				}
			}
			to = s
		})
	if err != nil {
		return true, err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, r := range writes {
		if !r.w.removed && r.w.through < r.seqno {
			x.mu.freshBytes += r.w.addPosting(r.seqno, r.key)
		}
	}
	for _, w := range lagging {
		w.through = max(w.through, to)
	}
	return true, nil
}

// findLaggingMaps returns the maps that lag most, all at the same seqno, and the seqnos that they
// lack, up to the point where other maps or new commits continue.
func (x *Index) findLaggingMaps() (first, last ledger.Seqno, list []*watchedMap) {
	last = x.cfg.Committed().Seqno
	x.mu.RLock()
	defer x.mu.RUnlock()
	if logStart, ok := x.commitLog.firstSeqno(); ok {
		last = logStart - 1
	}
	end := last
	for _, w := range x.mu.maps {
		switch {
		case w.through >= end:
		case len(list) == 0 || w.through+1 < first:
			if len(list) > 0 {
				last = first - 1
			}
			first, list = w.through+1, []*watchedMap{w}
		case w.through+1 == first:
			list = append(list, w)
		default:
			last = min(last, w.through)
		}
	}
	return first, last, list
}
