package kv

import (
	"bytes"
	"slices"
)

// Range selects entries of a map. The zero value selects all, in byte order of key.
type Range struct {
	// Prefix is what the keys begin with.
	Prefix []byte
	// After, unless it is nil, leaves out this key and all that would come before it. An empty
	// After that is not nil stands for the empty key.
	After []byte
	// Limit, if positive, is the greatest number of entries.
	Limit int
	// Reverse begins with the greatest key.
	Reverse bool
	// Proceed, if set, is called now and then during a long range, also while it passes deleted
	// keys and visits nothing. After false the range ends early, and Proceed is not called again.
	Proceed func() bool
}

func (r *Range) span() Span {
	s := prefixSpan(r.Prefix)
	if r.After != nil {
		_, s = s.split(r.After, r.Reverse)
	}
	return s
}

// rangeBatch is the number of own writes, and of keys of the overlay, that a range takes at once.
const rangeBatch = 256

// Range visits entries, own writes included, until visit returns false. Key and value are only
// valid during the call, and visit must not use the transaction.
//
// It depends on every key, present or not, from its start to the last one that it visited. If it
// was ended by neither Limit nor visit, it depends on all keys that r selects.
func (m *Map) Range(r Range, visit func(key, value []byte) bool) {
	c, mt := m.txAndMap()
	span := r.span()
	if span.isEmpty() {
		return
	}
	mt.orderOwnWrites()
	w := &rangeWalk{Range: r, c: c, mt: mt, state: c.s.mapState(mt.name), visit: visit, read: span}
	batch := rangeBatch
	if r.Limit > 0 {
		batch = min(batch, r.Limit)
	}
	for {
		part, left := w.collectChanges(span, batch)
		w.mergeWithBase(part)
		if w.done || c.err != nil || left.isEmpty() || !w.proceed() {
			break
		}
		span, batch = left, rangeBatch
	}
	c.dependOn(mt, w.read)
}

// rangeWalk is one call of Map.Range. It goes part by part. For each it collects the overlay first
// and opens the base second: a key that leaves the overlay in between is then in the base.
type rangeWalk struct {
	Range
	c     *txState
	mt    *mapTx
	state *mapState // nil if no write set has named the map
	visit func(key, value []byte) bool

	changes []localWrite // what hides the base in the present part, in the order of the walk
	merged  int          // of changes
	visited int
	read    Span // the dependency
	done    bool
}

// collectChanges takes own writes and versions of the overlay from the start of a span, at most
// batch of each. It returns the part of the span for which it has all of them, and what is left.
func (w *rangeWalk) collectChanges(span Span, batch int) (part, left Span) {
	part, left = span, Span{To: []byte{}}
	w.changes, w.merged = w.changes[:0], 0
	own := withinSpan(w.mt.order, span, w.mt.ownKey)
	for i := range min(len(own), batch) {
		w.changes = append(w.changes, w.mt.local[nth(own, i, w.Reverse)])
	}
	if len(own) > batch {
		part, left = span.split(w.changes[batch-1].key, w.Reverse)
	}
	if w.state == nil {
		return part, left
	}
	for e := range w.c.s.orderOf(w.state).entries(part, w.Reverse) {
		if v := e.versionAt(w.c.id.Seqno, w.c.epoch); v != nil {
			w.changes = append(slices.Grow(w.changes, batch), localWrite{e.key, v.value, v.remove})
		}
		if batch--; batch == 0 {
			part, left = span.split(e.key, w.Reverse)
			break
		}
	}
	if len(own) > 0 {
		w.sortChanges(part)
	}
	return part, left
}

// sortChanges keeps one change for each key in part. Own writes were collected first, and win.
func (w *rangeWalk) sortChanges(part Span) {
	list := slices.DeleteFunc(w.changes, func(c localWrite) bool { return !part.contains(c.key) })
	slices.SortStableFunc(list, func(a, b localWrite) int { return w.compare(a.key, b.key) })
	w.changes = slices.CompactFunc(list, func(a, b localWrite) bool {
		return bytes.Equal(a.key, b.key)
	})
}

// compare compares keys in the order of the walk.
func (w *rangeWalk) compare(a, b []byte) int {
	if w.Reverse {
		return bytes.Compare(b, a)
	}
	return bytes.Compare(a, b)
}

func (w *rangeWalk) mergeWithBase(part Span) {
	if w.state != nil {
		scan := SpanScan{Span: part, Reverse: w.Reverse, Proceed: w.proceed}
		if err := w.c.s.base.ScanSpan(w.mt.name, scan, w.mergeRow); err != nil {
			w.c.err = w.c.s.stopWithError(err)
			return
		}
	}
	for w.merged < len(w.changes) && !w.done {
		w.emitChange()
	}
}

// mergeRow emits the changes before a row of the base, and then the row or the change that hides
// it.
func (w *rangeWalk) mergeRow(r Row) bool {
	for w.merged < len(w.changes) && !w.done {
		order := w.compare(w.changes[w.merged].key, r.Key)
		if order > 0 {
			break
		}
		if w.emitChange(); order == 0 {
			return !w.done
		}
	}
	if !w.done {
		w.emit(r.Key, r.Value)
	}
	return !w.done
}

func (w *rangeWalk) emitChange() {
	c := &w.changes[w.merged]
	if w.merged++; !c.remove {
		w.emit(c.key, c.value)
	}
}

func (w *rangeWalk) emit(key, value []byte) {
	w.visited++
	if w.done = !w.visit(key, value) || w.visited == w.Limit; w.done {
		w.read, _ = w.read.split(key, w.Reverse)
	}
}

func (w *rangeWalk) proceed() bool {
	w.done = w.done || w.Proceed != nil && !w.Proceed()
	return !w.done
}

func (m *mapTx) ownKey(i int32) []byte { return m.local[i].key }

// orderOwnWrites adds the keys that were written since the last range to m.order.
func (m *mapTx) orderOwnWrites() {
	compare := func(a, b int32) int { return bytes.Compare(m.ownKey(a), m.ownKey(b)) }
	end := len(m.order)
	for i := end; i < len(m.local); i++ {
		m.order = append(m.order, int32(i))
	}
	fresh := slices.Clone(m.order[end:])
	slices.SortFunc(fresh, compare)
	for before, i := range slices.Backward(fresh) {
		at, _ := slices.BinarySearchFunc(m.order[:end], i, compare)
		copy(m.order[at+before+1:], m.order[at:end])
		m.order[at+before], end = i, at
	}
}
