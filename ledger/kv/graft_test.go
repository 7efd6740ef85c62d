package kv

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// graftPair are two stores. One had everything from the start; the other got the private side of
// the beginning late.
type graftPair struct {
	t           *testing.T
	rng         *rand.Rand
	whole, late *Store
	view        ledger.View
	r           ledger.Seqno // up to here the late store has public maps only
}

var twinMaps = []string{"public:a", "x", "y", "z", "only in the past", "only ever removed"}

// write returns a random write set over few keys, so that keys repeat.
func (w *graftPair) write() ledger.WriteSet {
	var ws ledger.WriteSet
	for i, name := range twinMaps {
		past := w.whole.Head().Seqno < w.r
		if w.rng.IntN(3) != 0 || i == 4 && !past {
			continue
		}
		m := ledger.MapWrites{Name: name}
		for k := range 6 {
			key := fmt.Append(nil, "key ", k)
			switch n := w.rng.IntN(8); {
			case n < 2 && i != 5:
				m.Writes = append(m.Writes, ledger.Write{
					Key: key, Value: fmt.Append(nil, w.rng.Uint32()),
				})
			case n == 2, w.rng.IntN(40) == 0: // sometimes whole maps
				m.Removes = append(m.Removes, key)
			}
		}
		if len(m.Writes)+len(m.Removes) > 0 {
			ws = append(ws, m)
		}
	}
	return ws
}

func public(ws ledger.WriteSet) (out ledger.WriteSet) {
	for _, m := range ws {
		if ledger.IsPublic(m.Name) {
			out = append(out, m)
		}
	}
	return out
}

func (w *graftPair) apply() {
	id := ledger.TxID{View: w.view, Seqno: w.whole.Head().Seqno + 1}
	ws := w.write()
	w.whole.Apply(id, ws)
	if id.Seqno <= w.r {
		ws = public(ws)
	}
	w.late.Apply(id, ws)
}

// step does the same to both stores, but flushes each by itself.
func (w *graftPair) step() {
	head, committed := w.whole.Head().Seqno, w.whole.Committed()
	switch n := w.rng.IntN(12); {
	case n < 7:
		w.apply()
	case n < 9:
		to := committed + w.rng.Uint64N(head-committed+1)
		w.whole.Commit(to)
		w.late.Commit(to)
	case n < 10 && head > committed:
		to := committed + w.rng.Uint64N(head-committed)
		w.whole.Rollback(to)
		w.late.Rollback(to)
		w.view++
	case n < 11:
		w.flush(w.whole)
	default:
		w.flush(w.late)
	}
}

func (w *graftPair) flush(s *Store) {
	fixture.Check(w.t, s.Flush())
}

// compare compares everything that a reader can ask.
func (w *graftPair) compare(when string) {
	a, b := w.whole.Begin(), w.late.Begin()
	defer a.Release()
	defer b.Release()
	want, got := read(a), read(b)
	if !maps.Equal(got.rows, want.rows) || !maps.Equal(got.maps, want.maps) {
		w.t.Fatalf("%s, at %v:\n got %v\nwant %v", when, a.SnapshotID(), got, want)
	}
	for _, name := range twinMaps {
		x, y := a.Map(name), b.Map(name)
		if x.Size() != y.Size() {
			w.t.Fatalf("%s: %s has %d keys, want %d", when, name, y.Size(), x.Size())
		}
		r := Range{After: []byte("key 4"), Limit: 3, Reverse: true}
		fixture.Equal(w.t, page(b, name, r), page(a, name, r), when, name)
		mx, okx := x.Modified()
		my, oky := y.Modified()
		if ledger.IsPublic(name) {
			continue
		}
		// A remove of a missing key also names a map, but leaves no trace in its rows.
		if okx != oky || mx != my && my != want.maps[name] {
			w.t.Fatalf("%s: %s was modified at %d %v, want %d %v or its version %d", when, name, my,
				oky, mx, okx, want.maps[name])
		}
		for k := range 7 {
			key := fmt.Append(nil, "key ", k)
			vx, hadx := x.Get(key)
			vy, hady := y.Get(key)
			nx, _ := x.Version(key)
			ny, _ := y.Version(key)
			if string(vx) != string(vy) || hadx != hady || nx != ny {
				w.t.Fatalf("%s: %s[%s] is %q of %d, want %q of %d", when, name, key, vy, ny, vx, nx)
			}
		}
	}
}

// parts returns the private maps of a state in small pieces.
func (w *graftPair) parts(past *Tx) func() (MapBatch, bool, error) {
	var list []MapBatch
	for _, m := range past.Maps() {
		if ledger.IsPublic(m.Name) {
			continue
		}
		part := MapBatch{Name: m.Name, Row: MapRow{Version: m.Version, Count: 99}}
		list = append(list, part) // a part without rows is allowed
		past.Map(m.Name).ForEachVersion(func(r Row) bool {
			k, v := cloneRow(r)
			part.Puts = append(part.Puts, Row{k, v, r.Version})
			if w.rng.IntN(2) == 0 {
				list = append(list, part)
				part.Puts = nil
			}
			return true
		})
		list = append(list, part)
	}
	return func() (MapBatch, bool, error) {
		if len(list) == 0 {
			return MapBatch{}, false, nil
		}
		part := list[0]
		list = list[1:]
		return part, true, nil
	}
}

// The state is complete, whatever is written, removed, flushed or rolled back during Graft and
// after it.
func TestGraftedStateIsTheWholeState(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 7))
		w := &graftPair{
			t: t, rng: rng, view: 2, r: 1 + rng.Uint64N(40),
			whole: New(NewMemBase(), Options{CacheBytes: 1}),
			late:  New(NewMemBase(), Options{CacheBytes: 1}),
		}
		for w.whole.Head().Seqno < w.r {
			w.apply()
		}
		w.whole.Commit(w.r)
		w.late.Commit(w.r)
		for range rng.IntN(40) {
			w.step()
		}
		at := w.late.Head()
		held, past := w.late.BeginAt(at), w.whole.BeginAt(at)
		w.whole.Commit(at.Seqno)
		w.late.Commit(at.Seqno)
		for range rng.IntN(30) {
			w.step()
		}
		next := w.parts(past)
		fixture.Check(t, w.late.Graft(func() (MapBatch, bool, error) {
			if rng.IntN(2) == 0 {
				w.apply() // the ledger goes on
			}
			return next()
		}))
		if got, want := read(held), read(past); !maps.Equal(got.rows, want.rows) {
			t.Fatalf("seed %d: the pinned state is\n got %v\nwant %v", seed, got.rows, want.rows)
		}
		w.compare(fmt.Sprint("seed ", seed, ", right behind"))
		held.Release()
		past.Release()
		for i := range 40 {
			w.step()
			w.compare(fmt.Sprint("seed ", seed, ", step ", i))
		}
		w.whole.Commit(w.whole.Head().Seqno)
		w.late.Commit(w.late.Head().Seqno)
		w.flush(w.late)
		w.flush(w.whole)
		w.compare(fmt.Sprint("seed ", seed, ", flushed"))
		if a, b := w.whole.Stats(), w.late.Stats(); a.Keys != b.Keys || b.OverlayBytes != 0 {
			t.Fatalf("seed %d: the base counts %d keys, want %d; %d bytes in the overlay", seed,
				b.Keys, a.Keys, b.OverlayBytes)
		}
	}
}

func onePart(name, key string, version ledger.Seqno) func() (MapBatch, bool, error) {
	done := false
	return func() (MapBatch, bool, error) {
		if done {
			return MapBatch{}, false, nil
		}
		done = true
		return MapBatch{
			Name: name, Row: MapRow{Version: version},
			Puts: []Row{{[]byte(key), []byte("old"), version}},
		}, true, nil
	}
}

// A transaction that saw a private map without its past conflicts. Governance goes on.
func TestTransactionsThatStraddleAGraft(t *testing.T) {
	s := NewMemory()
	for i := range 3 {
		s.Apply(ledger.TxID{View: 2, Seqno: uint64(i) + 1}, one("public:m", "k", "1"))
	}
	s.Commit(3)
	held := s.Begin()
	defer held.Release()
	blind, governance := s.Begin(), s.Begin()
	defer blind.Release()
	defer governance.Release()
	if blind.Map("private").Has([]byte("k")) {
		t.Error("a key out of nothing")
	}
	governance.Map("public:m").Get([]byte("k"))
	if s.Conflicts(blind) {
		t.Error("a conflict before anything happened")
	}
	fixture.Check(t, s.Graft(onePart("private", "k", 2)))
	if !s.Conflicts(blind) || s.Conflicts(governance) {
		t.Errorf("conflicts: %v of what read the map, %v of governance", s.Conflicts(blind),
			s.Conflicts(governance))
	}
	after := s.Begin()
	defer after.Release()
	if v, ok := after.Map("private").Get([]byte("k")); string(v) != "old" || !ok ||
		s.Conflicts(after) {
		t.Errorf("afterwards: %q, conflict %v", v, s.Conflicts(after))
	}
}

func TestHalfAGraftStopsTheStore(t *testing.T) {
	var told []error
	base := &failingBase{MemBase: NewMemBase()}
	for name, graft := range map[string]func(s *Store) error{
		"parts": func(s *Store) error {
			return s.Graft(func() (MapBatch, bool, error) { return MapBatch{}, false, errBroken })
		},
		"base": func(s *Store) error {
			base.broken = true
			return s.Graft(onePart("m", "k", 1))
		},
	} {
		told = nil
		s := New(base, Options{OnFatal: func(err error) { told = append(told, err) }})
		tx := s.Begin()
		if err := graft(s); !errors.Is(err, errBroken) ||
			!errors.Is(s.Err(), errBroken) || len(told) != 1 {
			t.Errorf("%s: %v, store %v, told %v", name, err, s.Err(), told)
		}
		fixture.Fails(t, s.Graft(onePart("m", "k", 1)), errBroken, name,
			"a failed store takes rows")
		tx.Release()
	}
}

// The remove at 3 has no effect in a store that has not seen the write before it, but it is the
// last change of the map.
func TestAFlushDoesNotMakeAGraftedMapOlder(t *testing.T) {
	s := NewMemory()
	s.Apply(ledger.TxID{View: 2, Seqno: 1}, nil)
	s.Apply(ledger.TxID{View: 2, Seqno: 2}, one("m", "j", "2"))
	s.Apply(ledger.TxID{View: 2, Seqno: 3},
		ledger.WriteSet{{Name: "m", Removes: [][]byte{[]byte("k")}}})
	held := s.BeginAt(ledger.TxID{View: 2, Seqno: 3})
	s.Commit(3)
	parts := []MapBatch{{
		Name: "m", Row: MapRow{Version: 3}, Puts: []Row{{[]byte("j"), []byte("2"), 2}},
	}}
	err := s.Graft(func() (MapBatch, bool, error) {
		if len(parts) == 0 {
			return MapBatch{}, false, nil
		}
		part := parts[0]
		parts = nil
		return part, true, nil
	})
	held.Release()
	if err = errors.Join(err, s.Flush()); err != nil {
		t.Fatal(err)
	}
	tx := s.Begin()
	defer tx.Release()
	if got := tx.Maps(); len(got) != 1 || got[0].Version != 3 || tx.Map("m").Size() != 1 {
		t.Errorf("maps %v with %d keys, want version 3 and one key", got, tx.Map("m").Size())
	}
}
