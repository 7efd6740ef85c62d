package kv

import (
	"bytes"
	"slices"
	"unsafe"

	"concordat/ledger"
)

// MapInfo is a map in the list of a whole state.
type MapInfo struct {
	Name string
	// Version is the last seqno that wrote the map or removed a key that existed.
	Version ledger.Seqno
}

// keyVersion is the newest version of one key at a snapshot. It is nil if the overlay has none,
// which only the collecting code sees.
type keyVersion struct {
	key []byte
	v   *version
}

// collectOverlay returns what the overlay has of a map at the snapshot from a key on, in byte
// order. It must be called before the base is opened: a key that leaves the overlay in between is
// then in the base already.
func (c *txState) collectOverlay(name string, from []byte) []keyVersion {
	m := c.s.mapState(name)
	if m == nil {
		return nil
	}
	var list []keyVersion
	for e := m.first.Load(); e != nil; e = e.next.Load() {
		if bytes.Compare(e.key, from) < 0 {
			continue
		}
		if v := e.versionAt(c.id.Seqno, c.epoch); v != nil {
			list = append(list, keyVersion{e.key, v})
		}
	}
	slices.SortFunc(list, func(a, b keyVersion) int { return bytes.Compare(a.key, b.key) })
	// A reader may pass an entry while it leaves the table, and then meet the next entry of the
	// same key. It still sees the key once, because the next entry is too new for it.
	return list
}

// scanMap visits a map's entries at the snapshot from a key on, own writes apart, in byte order.
// Keys and values are only valid during the call.
func (c *txState) scanMap(name string, from []byte, f func(Row) bool) {
	c.scanLayers(name, from, c.collectOverlay(name, from), f)
}

// scanLayers is scanMap with the result of collectOverlay.
func (c *txState) scanLayers(name string, from []byte, list []keyVersion, f func(Row) bool) {
	done := false
	emit := func(o keyVersion) {
		if !done && !o.v.remove {
			done = !f(Row{o.key, o.v.value, o.v.seqno})
		}
	}
	if c.s.mapState(name) != nil {
		c.scanBase(name, from, func(r Row) bool {
			for !done && len(list) > 0 && bytes.Compare(list[0].key, r.Key) < 0 {
				emit(list[0])
				list = list[1:]
			}
			if len(list) > 0 && bytes.Equal(list[0].key, r.Key) {
				return !done // the overlay is newer; the next row, or the rest, emits it
			}
			done = done || !f(r)
			return !done
		})
	}
	for !done && c.err == nil && len(list) > 0 {
		emit(list[0])
		list = list[1:]
	}
}

func (c *txState) scanBase(name string, from []byte, f func(Row) bool) {
	view, err := c.s.base.View()
	if err == nil {
		defer view.Close() //nolint:errcheck // a view holds nothing that could be lost
		err = view.ScanFrom(name, from, f)
	}
	if err != nil {
		c.err = c.s.stopWithError(err)
	}
}

// Glance does the same as ForEach, but without a dependency: the entries may have changed when the
// transaction is sequenced. It is for callers to whom that makes no difference.
func (m *Map) Glance(f func(key, value []byte) bool) {
	_, mt := m.txAndMap()
	whole := mt.readWhole
	m.ForEach(f)
	_, mt = m.txAndMap() // f may have opened further maps
	mt.readWhole = whole
}

// ForEach visits the map as it is at the call, until f returns false. First come the entries that
// this transaction did not write, in byte order, then its own writes, in byte order. CCF's order is
// the same, except that it has the first part in hash order. Depends on the whole map.
func (m *Map) ForEach(f func(key, value []byte) bool) {
	m.ForEachWithin(func(int64) bool { return true }, f)
}

// scanOverhead estimates the memory of a scan of the base.
const scanOverhead = 16 << 10

// ForEachWithin is ForEach for a caller that counts memory: reserve is called once, with what the
// visit holds until it ends. If it refuses, nothing is visited and the result is false.
func (m *Map) ForEachWithin(reserve func(bytes int64) bool, f func(key, value []byte) bool) bool {
	c, mt := m.txAndMap()
	mt.readWhole = true
	own, overlay := mt.sortedWrites(), c.collectOverlay(mt.name, nil)
	held := cap(own)*int(unsafe.Sizeof(localWrite{})) +
		cap(overlay)*int(unsafe.Sizeof(keyVersion{}))
	if !reserve(int64(held + scanOverhead)) {
		return false
	}
	rest, stopped := own, false
	c.scanLayers(mt.name, nil, overlay, func(r Row) bool {
		for len(rest) > 0 && bytes.Compare(rest[0].key, r.Key) < 0 {
			rest = rest[1:]
		}
		if len(rest) > 0 && bytes.Equal(rest[0].key, r.Key) {
			return true
		}
		k, v := cloneRow(r)
		stopped = !f(k, v)
		return !stopped
	})
	for i := 0; i < len(own) && !stopped && c.err == nil; i++ {
		if !own[i].remove {
			stopped = !f(own[i].key, own[i].value)
		}
	}
	return true
}

// cloneRow copies a row out of the memory of a scan, with one allocation.
func cloneRow(r Row) (key, value []byte) {
	var a arena
	return a.copyPair(r.Key, r.Value)
}

// Clear deletes every visible key. Depends on the whole map.
func (m *Map) Clear() { m.ClearWithin(func(int64) bool { return true }) }

// ClearWithin is Clear for a caller that counts memory: reserve is called with what each delete
// will add to Tx.Bytes. If it refuses, nothing is deleted and the result is false.
func (m *Map) ClearWithin(reserve func(bytes int64) bool) bool {
	c, mt := m.txAndMap()
	mt.readWhole = true
	var keys [][]byte
	withinBudget := true
	c.scanMap(mt.name, nil, func(r Row) bool {
		if withinBudget = reserve(int64(len(r.Key) + versionOverhead)); withinBudget {
			k, _ := c.arena.copyPair(r.Key, nil)
			keys = append(keys, k)
		}
		return withinBudget
	})
	if !withinBudget {
		return false
	}
	for i := range mt.local {
		mt.local[i].value, mt.local[i].remove = nil, true
	}
	c.ws = nil
	for _, k := range keys {
		c.recordWrite(mt, k, nil, true)
	}
	return true
}

// Size returns the number of visible keys. Its cost grows with the overlay and the transaction's
// own writes, not with the map. Depends on the whole map.
func (m *Map) Size() int {
	c, mt := m.txAndMap()
	mt.readWhole = true
	c.s.flusher.counted.Store(true)
	n := c.countKeys(mt.name)
	for i := range mt.local {
		w := &mt.local[i]
		_, _, had := c.readKey(mt.name, keyHash(mt.salt, w.key), w.key, nil, false)
		if had {
			n--
		}
		if !w.remove {
			n++
		}
	}
	return n
}

// countKeys returns the number of keys at the snapshot, without own writes. It is the base's count,
// corrected for each key with a newer version in the overlay.
func (c *txState) countKeys(name string) int {
	if c.s.mapState(name) == nil {
		return 0
	}
	list := c.collectOverlay(name, nil)
	view, err := c.s.base.View()
	if err != nil {
		c.err = c.s.stopWithError(err)
		return 0
	}
	defer view.Close() //nolint:errcheck // a view holds nothing that could be lost
	row, _, err := view.Map(name)
	n := int(row.Count)
	var buf []byte
	for i := 0; i < len(list) && err == nil; i++ {
		var had bool
		buf, _, had, err = view.Get(buf[:0], name, list[i].key)
		if had {
			n--
		}
		if !list[i].v.remove {
			n++
		}
	}
	if err != nil {
		c.err = c.s.stopWithError(err)
		return 0
	}
	return n
}

// ForEachVersion visits the map's entries with their versions in byte order, without own writes and
// without a dependency. It serves snapshots of the state; the row is only valid during the call.
func (m *Map) ForEachVersion(f func(Row) bool) { m.ForEachFrom(nil, f) }

// ForEachFrom is ForEachVersion without the keys before from.
func (m *Map) ForEachFrom(from []byte, f func(Row) bool) {
	c, mt := m.txAndMap()
	c.scanMap(mt.name, from, f)
}

// Maps returns all maps that any write set up to the snapshot named, in byte order of name, with
// the versions of CCF's snapshots. It opens no map and adds no dependency.
func (t *Tx) Maps() []MapInfo {
	c := t.activeState()
	// The overlay first, then the base, as in collectOverlay.
	infos := c.overlayMaps()
	view, err := c.s.base.View()
	if err == nil {
		err = c.mergeMaps(view, infos)
		view.Close() //nolint:errcheck // a view holds nothing that could be lost
	}
	if err != nil {
		c.err = c.s.stopWithError(err)
		return nil
	}
	list := make([]MapInfo, 0, len(infos))
	for name, o := range infos {
		list = append(list, MapInfo{name, o.version})
	}
	slices.SortFunc(list, func(a, b MapInfo) int { return compareStrings(a.Name, b.Name) })
	return list
}

// mapOverlay is the overlay's part of a map's version at a snapshot.
type mapOverlay struct {
	version ledger.Seqno
	// unresolvedRemoves are removes, the oldest versions of their keys, that count if the base has
	// the key.
	unresolvedRemoves []keyVersion
}

func (c *txState) overlayMaps() map[string]*mapOverlay {
	c.s.registry.RLock()
	states := make([]*mapState, 0, len(c.s.registry.maps))
	for _, m := range c.s.registry.maps {
		states = append(states, m)
	}
	c.s.registry.RUnlock()
	infos := map[string]*mapOverlay{}
	for _, m := range states {
		o := &mapOverlay{}
		for e := m.first.Load(); e != nil; e = e.next.Load() {
			if e.versionAt(c.id.Seqno, c.epoch) != nil {
				infos[m.name] = o
				o.observeEntry(e, c)
			}
		}
	}
	return infos
}

// observeEntry accounts for the newest effective change of one key: the newest write, or a remove
// right after a write.
func (o *mapOverlay) observeEntry(e *overlayEntry, c *txState) {
	var remove *version // newer than the loop's version, effect not yet known
	for v := e.newest.Load(); v != nil; v = v.older.Load() {
		if !v.isVisible(c.id.Seqno, c.epoch) {
			continue
		}
		if !v.remove {
			if remove != nil {
				v = remove
			}
			o.version = max(o.version, v.seqno)
			return
		}
		remove = v
	}
	if remove != nil {
		o.unresolvedRemoves = append(o.unresolvedRemoves, keyVersion{e.key, remove})
	}
}

// mergeMaps adds the maps and versions of the base.
func (c *txState) mergeMaps(view View, infos map[string]*mapOverlay) error {
	var buf []byte
	for name, o := range infos {
		for _, u := range o.unresolvedRemoves {
			_, _, had, err := view.Get(buf[:0], name, u.key)
			if err != nil {
				return err
			}
			if had {
				o.version = max(o.version, u.v.seqno)
			}
		}
	}
	return view.Maps(func(name string, row MapRow) bool {
		if o := infos[name]; o != nil {
			o.version = max(o.version, row.Version)
		} else {
			infos[name] = &mapOverlay{version: row.Version}
		}
		return true
	})
}
