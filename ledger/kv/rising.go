package kv

import (
	"bytes"
	"cmp"
)

// Peek returns the value of key at the snapshot, without a dependency. It ignores own writes.
func (m *Map) Peek(key []byte) (value []byte, ok bool) {
	c, mt := m.txAndMap()
	value, _, ok = c.readKey(mt.name, keyHash(mt.salt, key), key, nil, true)
	return value, ok
}

// Raise is Put for a map whose values never decrease. The caller passes no less than Peek returns.
// The transaction conflicts only if another one has written a greater value meanwhile. Values
// compare as numbers do: by length, then by bytes.
func (m *Map) Raise(key, value []byte) {
	m.Put(key, value)
	_, mt := m.txAndMap()
	mt.rises = true
}

// lowersValue reports whether a write of Raise would now replace a greater value.
func (c *txState) lowersValue() bool {
	for i := range c.maps {
		m := &c.maps[i]
		if !m.rises {
			continue
		}
		for _, w := range m.local {
			e := c.s.table.findEntry(keyHash(m.salt, w.key), m.name, w.key)
			if e != nil && e.changedSince(c.id.Seqno, c.epoch) && e.exceeds(w.value) {
				return true
			}
		}
	}
	return false
}

// exceeds reports whether the newest version that was not rolled back is greater than value.
func (e *overlayEntry) exceeds(value []byte) bool {
	for v := e.newest.Load(); v != nil; v = v.older.Load() {
		if v.rolledBackIn.Load() == 0 {
			return cmp.Or(len(v.value)-len(value), bytes.Compare(v.value, value)) > 0
		}
	}
	return false
}
