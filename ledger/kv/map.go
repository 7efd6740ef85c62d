package kv

import "concordat/ledger"

// Map is a transaction's handle on one named map, valid until the transaction is released. The
// slices that it returns are read-only and stay valid.
type Map struct {
	t *Tx
	i int // index in txState.maps
}

func (m *Map) txAndMap() (*txState, *mapTx) {
	c := m.t.activeState()
	return c, &c.maps[m.i]
}

// Name returns the map's name.
func (m *Map) Name() string {
	_, mt := m.txAndMap()
	return mt.name
}

// Get returns the value of key. It sees own writes, and reading them adds no dependency.
func (m *Map) Get(key []byte) (value []byte, ok bool) { return m.GetInto(nil, key) }

// GetInto does the same as Get, for callers that bring memory. A value that must be copied out of
// the cache or the base goes into buf if it fits. The value is then valid only until buf is used
// again.
func (m *Map) GetInto(buf, key []byte) (value []byte, ok bool) {
	c, mt := m.txAndMap()
	if w := mt.findOwnWrite(key); w != nil {
		return w.value, !w.remove
	}
	h := keyHash(mt.salt, key)
	c.reads.add(h)
	value, _, ok = c.readKey(mt.name, h, key, buf[:0], true)
	return value, ok
}

// Before returns the value of key at the snapshot, whatever the transaction itself wrote. The
// dependency is that of Get.
func (m *Map) Before(key []byte) (value []byte, ok bool) {
	c, mt := m.txAndMap()
	h := keyHash(mt.salt, key)
	c.reads.add(h)
	value, _, ok = c.readKey(mt.name, h, key, nil, true)
	return value, ok
}

// Has reports whether key has a value. The dependency is that of Get.
func (m *Map) Has(key []byte) bool {
	c, mt := m.txAndMap()
	if w := mt.findOwnWrite(key); w != nil {
		return !w.remove
	}
	h := keyHash(mt.salt, key)
	c.reads.add(h)
	_, _, ok := c.readKey(mt.name, h, key, nil, false)
	return ok
}

// Version returns the seqno of the newest write of key at the snapshot, committed or not. It
// ignores own writes. A missing or deleted key has none.
func (m *Map) Version(key []byte) (ledger.Seqno, bool) {
	c, mt := m.txAndMap()
	h := keyHash(mt.salt, key)
	c.reads.add(h)
	_, seqno, ok := c.readKey(mt.name, h, key, nil, false)
	return seqno, ok
}

// Modified returns the newest transaction that named the map, 0 if none did. Callers use it to keep
// what they compiled from a whole map: the map is the same as long as the number is. It returns
// false when no number stands for the state that the transaction sees, because the map was named
// again since the transaction began, or part of the snapshot may have been rolled back. Depends on
// the whole map.
func (m *Map) Modified() (ledger.Seqno, bool) {
	c, mt := m.txAndMap()
	mt.readWhole = true
	state := c.s.mapState(mt.name)
	modified, filled := ledger.Seqno(0), uint64(0)
	if state != nil {
		modified, filled = state.modified.Load(), state.fillEpoch.Load()
	}
	// Fill and Rollback store their epochs before they change modified.
	return modified, modified <= c.id.Seqno && max(filled, c.s.rollbackEpoch.Load()) <= c.epoch
}

// Put sets key to value. It copies both.
func (m *Map) Put(key, value []byte) {
	c, mt := m.txAndMap()
	k, v := c.arena.copyPair(key, value)
	c.recordWrite(mt, k, v, false)
}

// Delete removes key. The remove is in the write set even if key has no value, as in CCF's ledgers.
// It adds no dependency.
func (m *Map) Delete(key []byte) {
	c, mt := m.txAndMap()
	k, _ := c.arena.copyPair(key, nil)
	c.recordWrite(mt, k, nil, true)
}

// readKey finds a key at the snapshot, in the overlay, the cache or the base. After a failure it
// finds nothing, and c.err is set.
func (c *txState) readKey(name string, h uint64, key, buf []byte, want bool) ([]byte,
	ledger.Seqno, bool) {
	s := c.s
	if e := s.table.findEntry(h, name, key); e != nil {
		if v := e.versionAt(c.id.Seqno, c.epoch); v != nil {
			if v.remove {
				return nil, 0, false
			}
			return v.value, v.seqno, true
		}
	}
	value, seqno, ok := s.cache.get(h, name, key, buf, want)
	if ok {
		return value, seqno, true
	}
	if s.filter.definitelyLacks(h) {
		return nil, 0, false
	}
	value, seqno, ok, err := s.base.Get(buf, name, key)
	if err != nil {
		c.err = s.stopWithError(err)
		return nil, 0, false
	}
	if !ok {
		return nil, 0, false
	}
	s.cache.fillFromBase(h, name, key, value, seqno)
	return value, seqno, true
}
