package kv

import "slices"

// Resource is something that transactions read and write: a key, a span of keys or a whole map. It
// is a hash that is only valid in this process.
type Resource uint64

// Access says what a transaction does with a resource.
type Access uint8

// The bits of an Access.
const (
	Reads Access = 1 << iota
	Writes
)

// Clashes reports whether one of two transactions would make the other conflict.
func (a Access) Clashes(b Access) bool {
	return a&Reads != 0 && b&Writes != 0 || a&Writes != 0 && b&Reads != 0
}

// Claim is a transaction's access to a resource.
type Claim struct {
	Resource Resource
	Access   Access
}

// Contest names what others wrote while a transaction depended on it.
type Contest struct {
	// Changed has the keys, spans and maps that it read and that changed, at most maxContested.
	Changed []Claim
	// Maps has the maps that it opened and that changed anywhere, at most maxContested. A run
	// during which they stand still does not conflict, whichever of their keys it reads.
	Maps []Claim
}

// maxContested bounds the lists of a Contest.
const maxContested = 8

// Contest returns why Store.Conflicts refused t. It is nil if it did not, or if the reason was not
// the write of another transaction. It stays valid after Release.
func (t *Tx) Contest() *Contest { return t.contest }

// Conflicts reports whether t must not be sequenced now, and records the reason for Tx.Contest. The
// caller holds the consensus lock.
func (s *Store) Conflicts(t *Tx) bool {
	if !s.conflicts(t) {
		return t.c.lowersValue() // no contest: taking turns would not help
	}
	if c := t.c; c != nil && c.err == nil && !c.awaitsFill() && !c.seesRolledBack() {
		t.contest = c.findContest()
	}
	return true
}

func (c *txState) findContest() *Contest {
	var found Contest
	add := func(list *[]Claim, r Resource) {
		if len(*list) < maxContested {
			*list = append(*list, Claim{r, Reads})
		}
	}
	for i := range c.maps {
		if m := &c.maps[i]; !m.rises && c.s.modifiedAfter(m.name, c) {
			if add(&found.Maps, Resource(m.salt)); m.readWhole {
				add(&found.Changed, Resource(m.salt))
			}
			m.writtenSpans(func(k int, r Resource) {
				if c.s.spansChanged(&mapTx{name: m.name, spans: m.spans[k : k+1]}, c) {
					add(&found.Changed, r)
				}
			})
		}
	}
	if found.Maps == nil {
		return nil
	}
	for _, h := range c.reads.list {
		if c.s.table.changedSince(h, c.id.Seqno, c.epoch) {
			add(&found.Changed, Resource(h))
		}
	}
	for _, r := range c.appendWritten(make([]Resource, 0, 2*linearWrites)) {
		markWritten(found.Changed, r)
		markWritten(found.Maps, r)
	}
	return &found
}

func markWritten(claims []Claim, r Resource) {
	for i := range claims {
		if claims[i].Resource == r {
			claims[i].Access |= Writes
		}
	}
}

// AppendWritten appends all that t has written: each key, with its map and its span.
func (t *Tx) AppendWritten(list []Resource) []Resource {
	return t.activeState().appendWritten(list)
}

func (c *txState) appendWritten(list []Resource) []Resource {
	for i := range c.maps {
		m := &c.maps[i]
		if len(m.local) > 0 {
			list = append(list, Resource(m.salt))
		}
		m.writtenSpans(func(_ int, r Resource) { list = append(list, r) })
		for k := range m.local {
			list = append(list, Resource(keyHash(m.salt, m.local[k].key)))
		}
	}
	return list
}

// HasRead reports whether t has read a key, a whole map, or a span that it writes into.
func (t *Tx) HasRead(r Resource) bool {
	c := t.activeState()
	for i := range c.maps {
		m := &c.maps[i]
		found := m.readWhole && Resource(m.salt) == r
		m.writtenSpans(func(_ int, span Resource) { found = found || span == r })
		if found {
			return true
		}
	}
	return slices.Contains(c.reads.list, uint64(r))
}
