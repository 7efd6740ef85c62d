package kv

import (
	"bytes"
	"slices"
	"sort"
)

// Span is the keys that are at least From and less than To. A nil To is beyond all keys.
type Span struct{ From, To []byte }

// prefixSpan returns the keys that begin with prefix. It shares no memory with prefix.
func prefixSpan(prefix []byte) Span {
	s := Span{From: bytes.Clone(prefix)}
	for n := len(prefix); n > 0; n-- {
		if prefix[n-1] != 0xff {
			s.To = bytes.Clone(prefix[:n])
			s.To[n-1]++
			break
		}
	}
	return s
}

func (s Span) endsAfter(key []byte) bool { return s.To == nil || bytes.Compare(key, s.To) < 0 }

func (s Span) isEmpty() bool { return !s.endsAfter(s.From) }

func (s Span) contains(key []byte) bool {
	return bytes.Compare(key, s.From) >= 0 && s.endsAfter(key)
}

// split returns the part of s that a walk has passed when it has visited key, and the part that is
// left. key may be outside s. The parts share no memory with it.
func (s Span) split(key []byte, reverse bool) (passed, left Span) {
	at := append(make([]byte, 0, len(key)+1), key...)
	if !reverse {
		at = append(at, 0) // the least key that is greater
	}
	lower, upper := s, s
	if s.endsAfter(at) {
		lower.To = at
	}
	if bytes.Compare(at, s.From) > 0 {
		upper.From = at
	}
	if reverse {
		return upper, lower
	}
	return lower, upper
}

// withinSpan returns the elements of a sorted list whose keys are in a span that is not empty.
func withinSpan[E any](sorted []E, s Span, key func(E) []byte) []E {
	sorted = sorted[sort.Search(len(sorted), func(i int) bool {
		return bytes.Compare(key(sorted[i]), s.From) >= 0
	}):]
	return sorted[:sort.Search(len(sorted), func(i int) bool {
		return !s.endsAfter(key(sorted[i]))
	})]
}

// nth returns the element that a walk over list visits in its step i.
func nth[E any](list []E, i int, reverse bool) E {
	if reverse {
		i = len(list) - 1 - i
	}
	return list[i]
}

// maxSpans bounds the spans of a transaction in one map, which are tested under the consensus lock.
// With more, the transaction depends on the whole map.
const maxSpans = 4096

// dependOn adds a span to those that the transaction has read in a map. Spans that touch become
// one, so Conflicts passes each key once, however often it was read.
func (c *txState) dependOn(m *mapTx, s Span) {
	c.bytes += int64(len(s.From) + len(s.To) + readOverhead)
	first := sort.Search(len(m.spans), func(i int) bool { return m.spans[i].reaches(s.From) })
	end := first
	for ; end < len(m.spans) && s.reaches(m.spans[end].From); end++ {
		other := m.spans[end]
		if bytes.Compare(other.From, s.From) < 0 {
			s.From = other.From
		}
		if s.To != nil && other.endsAfter(s.To) {
			s.To = other.To
		}
	}
	if m.spans = slices.Replace(m.spans, first, end, s); len(m.spans) > maxSpans {
		m.readWhole, m.spans = true, nil
	}
}

// reaches reports whether s ends at key or later.
func (s Span) reaches(key []byte) bool { return s.To == nil || bytes.Compare(key, s.To) <= 0 }

// spansChanged reports whether a key in a span that c has read was written or removed since c
// began. Such a version is still in the overlay, because the base does not pass c.
func (s *Store) spansChanged(m *mapTx, c *txState) bool {
	if !s.modifiedAfter(m.name, c) {
		return false
	}
	if c.seesRolledBack() {
		return true
	}
	order := s.orderOf(s.mapState(m.name))
	for _, span := range m.spans {
		for n := order.first(span, false); n != nil; n = n.step(span, false) {
			if n.entry.changedSince(c.id.Seqno, c.epoch) {
				return true
			}
		}
	}
	return false
}
