package kv

import (
	"bytes"
	"slices"
	"sort"
	"sync"
	"time"

	"concordat/ledger"
)

// Row is one committed entry of a map.
type Row struct {
	Key     []byte
	Value   []byte
	Version ledger.Seqno // of the write that set Value
}

// MapRow describes a map as a whole.
type MapRow struct {
	// Version is the seqno of the last write, or of the last remove of a key that existed. A map
	// that has only seen removes of missing keys exists with version 0. It is the map_version of
	// CCF snapshots.
	Version ledger.Seqno
	// Count is the number of keys.
	Count uint64
}

// MapBatch is the part of a Batch for one map. Keys are distinct, in any order.
type MapBatch struct {
	Name    string
	Row     MapRow
	Puts    []Row
	Deletes [][]byte
}

// Batch is a set of changes that readers of the base see all at once.
type Batch []MapBatch

// SpanScan is a walk over the keys of a span that is not empty.
type SpanScan struct {
	Span
	// Reverse begins with the greatest key.
	Reverse bool
	// Proceed is called now and then by a base that has to pass deleted keys. After false the scan
	// ends soon.
	Proceed func() bool
}

// Base is the committed state under a Store. Any goroutine may read it; one at a time may call
// Write. An error of the base is final: it stops the Store.
type Base interface {
	// Get appends the value of key to dst. Found is false for a missing key.
	Get(dst []byte, mapName string, key []byte) (value []byte, version ledger.Seqno,
		found bool, err error)
	// ScanSpan visits entries of a map as they are at the call, until f returns false. The row's
	// slices are valid only during the call.
	ScanSpan(mapName string, s SpanScan, f func(Row) bool) error
	// View returns a consistent view of the base. The caller must close it.
	View() (View, error)
	// Write applies the batch. It does not keep the batch's slices.
	Write(b Batch) error
	// WriteDelay returns how long the writer should pause now, so that reads stay fast.
	WriteDelay() time.Duration
	// OldestDiskOperation is described at the Store's method.
	OldestDiskOperation() time.Duration
	Gauges() BaseGauges
	Close() error
}

// BaseGauges show whether a base keeps up with its writes.
type BaseGauges struct {
	OldestDiskOperation time.Duration
	SlowDiskOperations  uint64 // that took a second or more
	// Sublevels is the number of layers of new tables that a read may have to search.
	Sublevels int
	// DebtBytes estimates what must be rewritten until all tables are merged.
	DebtBytes uint64
	// Paused is the sum of all results of WriteDelay. Stalled is how long Write has waited for the
	// disk.
	Paused, Stalled time.Duration
}

// View is a consistent view of a Base, for one goroutine.
type View interface {
	// Get does the same as Base.Get, in this view.
	Get(dst []byte, mapName string, key []byte) (value []byte, version ledger.Seqno,
		found bool, err error)
	// Map returns the row of a map. ok is false if no batch named it yet.
	Map(name string) (row MapRow, ok bool, err error)
	// Maps visits all maps in byte order of name, until f returns false.
	Maps(f func(name string, row MapRow) bool) error
	// Scan visits the entries of a map in byte order of key, until f returns false. The row's
	// slices are valid only during the call.
	Scan(mapName string, f func(Row) bool) error
	// ScanFrom is Scan without the keys before from.
	ScanFrom(mapName string, from []byte, f func(Row) bool) error
	Close() error
}

// MemBase is a Base in plain memory, without goroutines or files, and deterministic. Simulations,
// replay tools and tests use it. Nodes use ledger/store, whose cost does not depend on the garbage
// collector.
type MemBase struct {
	mu   sync.RWMutex // guards maps; rows and lists are immutable once published
	maps map[string]*memMap
}

// memMap is immutable when a view shares it: Write replaces what it changes.
type memMap struct {
	row    MapRow
	byKey  map[string]Row
	sorted []Row // nil when it must be made again
}

// NewMemBase returns an empty base in memory.
func NewMemBase() *MemBase { return &MemBase{maps: map[string]*memMap{}} }

// WriteDelay implements Base.
func (*MemBase) WriteDelay() time.Duration { return 0 }

// OldestDiskOperation implements Base.
func (*MemBase) OldestDiskOperation() time.Duration { return 0 }

// Gauges implements Base.
func (*MemBase) Gauges() BaseGauges { return BaseGauges{} }

// Get implements Base.
func (b *MemBase) Get(dst []byte, mapName string, key []byte) ([]byte, ledger.Seqno, bool, error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	m := b.maps[mapName]
	if m == nil {
		return dst, 0, false, nil
	}
	row, ok := m.byKey[string(key)]
	return append(dst, row.Value...), row.Version, ok, nil
}

// ScanSpan implements Base. The first one after a write sorts the map.
func (b *MemBase) ScanSpan(mapName string, s SpanScan, f func(Row) bool) error {
	var rows []Row
	b.mu.Lock()
	if m := b.maps[mapName]; m != nil {
		rows = m.sortedRows()
	}
	b.mu.Unlock()
	rows = withinSpan(rows, s.Span, func(r Row) []byte { return r.Key })
	for i := range rows {
		if !f(nth(rows, i, s.Reverse)) {
			break
		}
	}
	return nil
}

// Write implements Base.
func (b *MemBase) Write(batch Batch) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, mb := range batch {
		m := b.maps[mb.Name]
		if m == nil {
			m = &memMap{byKey: map[string]Row{}}
			b.maps[mb.Name] = m
		}
		m.applyBatch(mb)
	}
	return nil
}

func (m *memMap) applyBatch(mb MapBatch) {
	m.row = mb.Row
	m.sorted = nil
	for _, p := range mb.Puts {
		m.byKey[string(p.Key)] = Row{bytes.Clone(p.Key), bytes.Clone(p.Value), p.Version}
	}
	for _, k := range mb.Deletes {
		delete(m.byKey, string(k))
	}
}

// sortedRows returns the map's rows in byte order of key. The caller holds mu for writing.
func (m *memMap) sortedRows() []Row {
	if m.sorted == nil {
		m.sorted = make([]Row, 0, len(m.byKey))
		for _, r := range m.byKey {
			m.sorted = append(m.sorted, r)
		}
		slices.SortFunc(m.sorted, func(x, y Row) int { return bytes.Compare(x.Key, y.Key) })
	}
	return m.sorted
}

// Close implements Base.
func (b *MemBase) Close() error { return nil }

// View implements Base. Its cost grows with the maps that changed since the last view.
func (b *MemBase) View() (View, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	v := &memView{maps: make(map[string]memViewMap, len(b.maps))}
	for name, m := range b.maps {
		v.maps[name] = memViewMap{m.row, m.sortedRows()}
	}
	return v, nil
}

type memViewMap struct {
	row  MapRow
	rows []Row
}

type memView struct{ maps map[string]memViewMap }

func (v *memView) Get(dst []byte, mapName string, key []byte) ([]byte, ledger.Seqno, bool, error) {
	rows := v.maps[mapName].rows
	i := sort.Search(len(rows), func(i int) bool { return bytes.Compare(rows[i].Key, key) >= 0 })
	if i == len(rows) || !bytes.Equal(rows[i].Key, key) {
		return dst, 0, false, nil
	}
	return append(dst, rows[i].Value...), rows[i].Version, true, nil
}

func (v *memView) Map(name string) (MapRow, bool, error) {
	m, ok := v.maps[name]
	return m.row, ok, nil
}

func (v *memView) Maps(f func(string, MapRow) bool) error {
	names := make([]string, 0, len(v.maps))
	for name := range v.maps {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		if !f(name, v.maps[name].row) {
			break
		}
	}
	return nil
}

func (v *memView) Scan(mapName string, f func(Row) bool) error {
	return v.ScanFrom(mapName, nil, f)
}

func (v *memView) ScanFrom(mapName string, from []byte, f func(Row) bool) error {
	rows := v.maps[mapName].rows
	first, _ := slices.BinarySearchFunc(rows, from, func(r Row, key []byte) int {
		return bytes.Compare(r.Key, key)
	})
	for _, r := range rows[first:] {
		if !f(r) {
			break
		}
	}
	return nil
}

func (v *memView) Close() error { return nil }
