package kv

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// stateCopy is a simple copy of a state: map name and key to value and version, and map versions.
type stateCopy struct {
	rows map[string]string
	maps map[string]ledger.Seqno
}

func (p *stateCopy) apply(at ledger.Seqno, w ledger.MapWrites) {
	if _, ok := p.maps[w.Name]; !ok {
		p.maps[w.Name] = 0
	}
	for _, x := range w.Writes {
		p.rows[w.Name+"/"+string(x.Key)] = fmt.Sprintf("%s@%d", x.Value, at)
		p.maps[w.Name] = at
	}
	for _, key := range w.Removes {
		if _, ok := p.rows[w.Name+"/"+string(key)]; ok {
			p.maps[w.Name] = at
		}
		delete(p.rows, w.Name+"/"+string(key))
	}
}

func (p *stateCopy) clone() *stateCopy { return &stateCopy{maps.Clone(p.rows), maps.Clone(p.maps)} }

func read(t *Tx) *stateCopy {
	p := &stateCopy{map[string]string{}, map[string]ledger.Seqno{}}
	for _, m := range t.Maps() {
		p.maps[m.Name] = m.Version
		t.Map(m.Name).ForEachVersion(func(r Row) bool {
			p.rows[m.Name+"/"+string(r.Key)] = fmt.Sprintf("%s@%d", r.Value, r.Version)
			return true
		})
	}
	return p
}

// Pins older states, and lets the store go on, commit, roll back and flush.
func TestBeginAtKeepsItsSnapshot(t *testing.T) {
	for seed := range uint64(40) {
		rng := rand.New(rand.NewPCG(seed, 1))
		s := NewMemory()
		states := []*stateCopy{{map[string]string{}, map[string]ledger.Seqno{}}}
		view := ledger.View(2)
		var open []*Tx
		for range 200 {
			head, committed := s.Head().Seqno, s.Committed()
			switch n := rng.IntN(10); {
			case n < 6:
				w := ledger.MapWrites{Name: fmt.Sprint("m", rng.IntN(3))}
				key := []byte(fmt.Sprint(rng.IntN(6)))
				if rng.IntN(3) == 0 {
					w.Removes = [][]byte{key}
				} else {
					w.Writes = []ledger.Write{{Key: key, Value: fmt.Append(nil, head)}}
				}
				s.Apply(ledger.TxID{View: view, Seqno: head + 1}, ledger.WriteSet{w})
				next := states[head].clone()
				next.apply(head+1, w)
				states = append(states[:head+1], next)
			case n < 7 && head > committed:
				at := committed + 1 + rng.Uint64N(head-committed)
				open = append(open, s.BeginAt(ledger.TxID{View: view, Seqno: at}))
				s.Commit(at + rng.Uint64N(head-at+1))
			case n < 8:
				if s.Rollback(committed + rng.Uint64N(head-committed+1)); s.Head().Seqno < head {
					view++
				}
			case n < 9:
				fixture.Check(t, s.Flush())
			case len(open) > 0:
				i := rng.IntN(len(open))
				checkPast(t, open[i], states)
				open[i].Release()
				open = append(open[:i], open[i+1:]...)
			}
			for _, tx := range open {
				if s.Stats().Flushed > tx.Snapshot() {
					t.Fatalf("seed %d: the base is at %d, a state of %d is pinned", seed,
						s.Stats().Flushed, tx.Snapshot())
				}
			}
		}
		for _, tx := range open {
			checkPast(t, tx, states)
			tx.Release()
		}
		s.Commit(s.Head().Seqno)
		if err := s.Flush(); err != nil || s.Stats().Flushed != s.Head().Seqno {
			t.Fatalf("released states hold back the base at %d: %v", s.Stats().Flushed, err)
		}
	}
}

func checkPast(t *testing.T, tx *Tx, states []*stateCopy) {
	t.Helper()
	got, want := read(tx), states[tx.Snapshot()]
	if !maps.Equal(got.rows, want.rows) || !maps.Equal(got.maps, want.maps) {
		t.Fatalf("state at %d: %v, want %v", tx.Snapshot(), got, want)
	}
}

func TestBeginAtRefusesSeqnoBeforeCommit(t *testing.T) {
	s := NewMemory()
	for i := ledger.Seqno(1); i <= 3; i++ {
		s.Apply(ledger.TxID{View: 2, Seqno: i},
			ledger.WriteSet{{Name: "m", Writes: []ledger.Write{{Key: []byte("k"), Value: nil}}}})
	}
	s.Commit(2)
	for _, at := range []ledger.Seqno{1, 4} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("a state at %d was pinned", at)
				}
			}()
			s.BeginAt(ledger.TxID{View: 2, Seqno: at})
		}()
	}
	s.BeginAt(ledger.TxID{View: 2, Seqno: 2}).Release()
}

// TestForEachFromVisitsRemainingKeys of a map, whether its rows are in the base, changed since, or
// new.
func TestForEachFromVisitsRemainingKeys(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 5))
	s := NewMemory()
	defer s.Close()
	key := func() []byte { return fmt.Appendf(nil, "%03d", random.IntN(300)) }
	for seqno := uint64(1); seqno <= 40; seqno++ {
		tx := s.Begin()
		for range 20 {
			if random.IntN(4) == 0 {
				tx.Map("m").Delete(key())
			} else {
				tx.Map("m").Put(key(), fmt.Append(nil, seqno))
			}
		}
		s.Apply(ledger.TxID{View: 2, Seqno: seqno}, tx.WriteSet())
		tx.Release()
		s.Commit(seqno / 2)
		if err := s.Flush(); err != nil {
			t.Fatal(err)
		}
		rows := func(from []byte) (list []string) {
			tx := s.Begin()
			defer tx.Release()
			tx.Map("m").ForEachFrom(from, func(r Row) bool {
				list = append(list, fmt.Sprintf("%s=%s", r.Key, r.Value))
				return len(list) < 50
			})
			return list
		}
		all := []string{}
		whole := s.Begin()
		whole.Map("m").ForEachVersion(func(r Row) bool {
			all = append(all, fmt.Sprintf("%s=%s", r.Key, r.Value))
			return true
		})
		whole.Release()
		for range 20 {
			from := key()
			i, _ := slices.BinarySearch(all, string(from))
			if got, want := rows(from), all[i:min(i+50, len(all))]; !slices.Equal(got, want) {
				t.Fatalf("after %d, from %s: %v, want %v", seqno, from, got, want)
			}
		}
	}
}
