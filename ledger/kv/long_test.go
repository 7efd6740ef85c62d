package kv

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// longRun is a store beside plain maps. It has far more keys than fit into its table, its cache and
// its filter at first.
type longRun struct {
	t         *testing.T
	rng       *rand.Rand
	s         *Store
	states    []map[string]string // by seqno, from 0; nil when no longer needed
	versions  []map[string]ledger.Seqno
	committed ledger.Seqno
	view      ledger.View
	readers   []*Tx
}

const (
	longMaps = 3
	longKeys = 1500
)

func (h *longRun) key() []byte { return fmt.Appendf(nil, "%d", h.rng.IntN(longKeys)) }
func (h *longRun) head() int   { return len(h.states) - 1 }

func (h *longRun) apply() {
	state, versions := maps.Clone(h.states[h.head()]), maps.Clone(h.versions[h.head()])
	id := ledger.TxID{View: h.view, Seqno: uint64(len(h.states))}
	tx := h.s.Begin()
	defer tx.Release()
	m := h.rng.IntN(longMaps)
	for range 1 + h.rng.IntN(60) {
		if h.rng.IntN(10) == 0 {
			m = h.rng.IntN(longMaps)
		}
		name, key := fmt.Sprint(m), h.key()
		at := name + "/" + string(key)
		if h.rng.IntN(3) == 0 {
			tx.Map(name).Delete(key)
			delete(state, at)
			delete(versions, at)
			continue
		}
		value := bytes.Repeat([]byte{byte(h.rng.Uint32())}, h.rng.IntN(1<<h.rng.IntN(13)))
		tx.Map(name).Put(key, value)
		state[at], versions[at] = string(value), id.Seqno
	}
	if h.rng.IntN(100) == 0 {
		name := fmt.Sprint(m)
		tx.Map(name).Clear()
		for at := range state {
			if at[:2] == name+"/" {
				delete(state, at)
				delete(versions, at)
			}
		}
	}
	if h.s.Conflicts(tx) {
		h.t.Fatal("a conflict without anybody else")
	}
	h.states, h.versions = append(h.states, state), append(h.versions, versions)
	h.s.Apply(id, tx.WriteSet())
}

func (h *longRun) step() {
	switch n := h.rng.IntN(100); {
	case n < 40:
		h.apply()
	case n < 55:
		h.committed += h.rng.Uint64N(uint64(h.head()) - h.committed + 1)
		h.s.Commit(h.committed)
	case n < 65:
		fixture.Check(h.t, h.s.Flush())
	case n < 68 && len(h.readers) == 0: // their states are looked up by seqno
		to := h.committed + h.rng.Uint64N(uint64(h.head())-h.committed+1)
		h.states, h.versions = h.states[:to+1], h.versions[:to+1]
		h.s.Rollback(to)
		h.view++
	case n < 75 && len(h.readers) < 4:
		h.readers = append(h.readers, h.s.Begin())
	case n < 77 && len(h.readers) < 4 && h.committed > 0:
		at := h.committed + h.rng.Uint64N(uint64(h.head())-h.committed+1)
		h.readers = append(h.readers, h.s.BeginAt(ledger.TxID{View: h.view, Seqno: at}))
	case n < 84 && len(h.readers) > 0:
		i := h.rng.IntN(len(h.readers))
		h.readers[i].Release()
		h.readers = append(h.readers[:i], h.readers[i+1:]...)
	default:
		tx := h.s.Begin()
		if len(h.readers) > 0 && h.rng.IntN(2) == 0 {
			h.checkReads(h.readers[h.rng.IntN(len(h.readers))])
		}
		h.checkReads(tx)
		tx.Release()
	}
}

func (h *longRun) checkReads(tx *Tx) {
	state, versions := h.states[tx.Snapshot()], h.versions[tx.Snapshot()]
	for range 100 {
		name, key := fmt.Sprint(h.rng.IntN(longMaps)), h.key()
		at := name + "/" + string(key)
		v, ok := tx.Map(name).Get(key)
		want, had := state[at]
		version, _ := tx.Map(name).Version(key)
		if ok != had || string(v) != want || version != versions[at] {
			h.t.Fatalf("%s at %d: %d bytes %v of %d, want %d bytes %v of %d", at, tx.Snapshot(),
				len(v), ok, version, len(want), had, versions[at])
		}
	}
	if h.rng.IntN(10) != 0 {
		return
	}
	n, size := 0, 0
	for m := range longMaps {
		name := fmt.Sprint(m)
		size += tx.Map(name).Size()
		tx.Map(name).ForEachVersion(func(r Row) bool {
			at := name + "/" + string(r.Key)
			if v, ok := state[at]; !ok || v != string(r.Value) || versions[at] != r.Version {
				h.t.Fatalf("%s at %d is another row", at, tx.Snapshot())
			}
			n++
			return true
		})
	}
	if n != len(state) || size != n {
		h.t.Fatalf("%d rows, size %d, want %d", n, size, len(state))
	}
}

// Rows leave the cache, the filter is rebuilt, tables grow, and old snapshots hold back the base.
// No read may show any of that.
func TestLongHistory(t *testing.T) {
	for seed := uint64(1); seed <= max(1, modelSeeds()/20); seed++ {
		h := &longRun{
			t: t, rng: rand.New(rand.NewPCG(seed, 11)),
			s: New(NewMemBase(), Options{CacheBytes: 1}), view: 2,
			states: []map[string]string{{}}, versions: []map[string]ledger.Seqno{{}},
		}
		h.s.filter.rebuildThreshold = 100
		if seed%3 != 0 {
			h.s.flusher.knownLimit = h.rng.IntN(longKeys * longMaps)
		}
		for range *stepsFlag {
			h.step()
		}
		for _, tx := range h.readers {
			tx.Release()
		}
		h.s.Commit(uint64(h.head()))
		fixture.Check(t, h.s.Flush())
		tx := h.s.Begin()
		for range 20 {
			h.checkReads(tx)
		}
		tx.Release()
		if st := h.s.Stats(); int(st.Keys) != len(h.states[h.head()]) || st.OverlayBytes != 0 {
			t.Fatalf("seed %d: %+v, want %d keys", seed, st, len(h.states[h.head()]))
		}
	}
}
