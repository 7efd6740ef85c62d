package private

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"unsafe"

	"concordat/ledger"
	"concordat/ledger/kv"
)

// changeBuffer collects the changes of several transactions to private maps. It keeps only the last
// change of each key.
type changeBuffer struct {
	maps      map[string]*mapChanges
	sizeHints map[string]int // number of keys of each map in the previous buffer; never changed
	// bytes is the size of all changes. Replaced ones count, too, because a single remaining row
	// keeps the whole transaction in memory.
	bytes int
}

type mapChanges struct {
	name  string
	rows  []rowChange
	index map[string]int32 // index into rows by key; the keys share the memory of the rows
	// version is the newest change that certainly counts. unconfirmedRemoves has newer removals of
	// keys that are not in the buffer. As in package kv, such a removal counts only if the base has
	// the key.
	version            ledger.Seqno
	unconfirmedRemoves []rowChange
}

type rowChange struct {
	kv.Row
	remove bool
}

func (f *changeBuffer) addWriteSet(at ledger.Seqno, ws ledger.WriteSet) {
	for i := range ws {
		w := &ws[i]
		if ledger.IsPublic(w.Name) {
			continue
		}
		m := f.maps[w.Name]
		if m == nil {
			m = newMapChanges(w.Name, f.sizeHints[w.Name])
			f.maps[w.Name] = m
		}
		f.bytes += rowOverhead
		for j := range w.Writes {
			m.put(w.Writes[j].Key, w.Writes[j].Value, at)
			f.bytes += rowOverhead + len(w.Writes[j].Key) + len(w.Writes[j].Value)
		}
		for _, key := range w.Removes {
			m.remove(key, at)
			f.bytes += rowOverhead + len(key)
		}
	}
}

// put adds a write. It keeps key and value, which the caller must not change afterwards.
func (m *mapChanges) put(key, value []byte, at ledger.Seqno) {
	m.version, m.unconfirmedRemoves = at, m.unconfirmedRemoves[:0]
	m.setRow(rowChange{Row: kv.Row{Key: key, Value: value, Version: at}})
}

func (m *mapChanges) remove(key []byte, at ledger.Seqno) {
	row := rowChange{Row: kv.Row{Key: key, Version: at}, remove: true}
	switch i, ok := m.index[unsafeString(key)]; {
	case !ok:
		m.unconfirmedRemoves = append(m.unconfirmedRemoves, row)
	case m.rows[i].remove:
		return
	default:
		m.version, m.unconfirmedRemoves = at, m.unconfirmedRemoves[:0]
	}
	m.setRow(row)
}

func (m *mapChanges) setRow(row rowChange) {
	i, ok := m.index[unsafeString(row.Key)]
	if ok {
		m.rows[i] = row
	} else {
		i = int32(len(m.rows))
		m.rows = append(m.rows, row)
	}
	m.index[unsafeString(row.Key)] = i // also frees the memory of the old key
}

// unsafeString returns b as a string without a copy. So b must never change afterwards.
func unsafeString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

func newChangeBuffer(expect map[string]int) *changeBuffer {
	return &changeBuffer{maps: map[string]*mapChanges{}, sizeHints: expect}
}

func newMapChanges(name string, expect int) *mapChanges {
	return &mapChanges{
		name: name, rows: make([]rowChange, 0, expect), index: make(map[string]int32, expect),
	}
}

// newSuccessor returns an empty buffer with space for as many keys as f has, and some more.
func (f *changeBuffer) newSuccessor() *changeBuffer {
	expect := make(map[string]int, len(f.maps))
	for name, m := range f.maps {
		expect[name] = len(m.rows) + len(m.rows)/8
	}
	return newChangeBuffer(expect)
}

// forEachSorted calls f for the rows in byte order of their keys.
func (m *mapChanges) forEachSorted(f func(*rowChange)) {
	// After the common beginning of all keys, the next eight bytes nearly always decide the order.
	// To compare them is faster than to read the whole keys, which are spread over the memory.
	type sortKey struct {
		head uint64
		row  int32
	}
	shared := m.commonPrefixLen()
	order := make([]sortKey, len(m.rows))
	for i := range m.rows {
		order[i] = sortKey{abbreviateKey(m.rows[i].Key[shared:]), int32(i)}
	}
	slices.SortFunc(order, func(a, b sortKey) int {
		if a.head != b.head {
			return cmp.Compare(a.head, b.head)
		}
		return bytes.Compare(m.rows[a.row].Key, m.rows[b.row].Key)
	})
	for _, p := range order {
		f(&m.rows[p.row])
	}
}

// commonPrefixLen returns the length of the common beginning of all keys.
func (m *mapChanges) commonPrefixLen() int {
	if len(m.rows) == 0 {
		return 0
	}
	first := m.rows[0].Key
	n := len(first)
	for i := range m.rows {
		key := m.rows[i].Key
		n = min(n, len(key))
		for j := range n {
			if key[j] != first[j] {
				n = j
				break
			}
		}
	}
	return n
}

// abbreviateKey returns the first eight bytes as a number that sorts in the same order. Shorter
// keys are filled with zeros.
func abbreviateKey(b []byte) uint64 {
	if len(b) >= 8 {
		return binary.BigEndian.Uint64(b)
	}
	var whole [8]byte
	copy(whole[:], b)
	return binary.BigEndian.Uint64(whole[:])
}
