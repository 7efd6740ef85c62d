package kv

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// A cache may forget, but its answers must be the newest values.
func TestCacheAgainstMap(t *testing.T) {
	for _, budget := range []int{MinCacheBytes, 1 << 20} {
		var c rowCache
		c.init(budget)
		rng := rand.New(rand.NewPCG(3, uint64(budget)))
		want := map[string]*version{}
		hits := 0
		for i := range 200_000 {
			name, key := fmt.Sprintf("map%d", rng.IntN(3)),
				fmt.Appendf(nil, "key %d", rng.IntN(3000))
			h := keyHash(mapSalt(name), key)
			if rng.IntN(4) == 0 {
				h &= 7<<59 | 3 // many keys with one hash
			}
			id := fmt.Sprint(h, name, string(key))
			switch rng.IntN(5) {
			case 0, 1:
				v := &version{seqno: uint64(i), value: bytes.Repeat([]byte{byte(i)}, rng.IntN(300))}
				v.remove = rng.IntN(5) == 0
				c.writeThrough(h, name, key, v)
				want[id] = v
			case 2:
				if v := want[id]; v != nil && !v.remove {
					c.fillFromBase(h, name, key, v.value, v.seqno)
				}
			default:
				value, seqno, ok := c.get(h, name, key, []byte("x"), true)
				if !ok {
					continue
				}
				hits++
				v := want[id]
				if v == nil || v.remove || seqno != v.seqno ||
					string(value) != "x"+string(v.value) {
					t.Fatalf("step %d: %s %s: got version %d, %d bytes, which is not the newest", i,
						name, key, seqno, len(value)-1)
				}
			}
		}
		_, _, size := c.stats()
		if hits < 1000 || size > uint64(budget) {
			t.Errorf("budget %d: %d hits, %d bytes", budget, hits, size)
		}
	}
}

func TestCacheLimits(t *testing.T) {
	var c rowCache
	c.init(64 << 20)
	key := []byte("key")
	fits := MaxCachedEntry - entryHeader - len("m") - len(key)
	for _, n := range []int{0, fits, fits + 1} {
		h := keyHash(uint64(n), key)
		c.writeThrough(h, "m", key, &version{seqno: 1, value: []byte("small")})
		c.writeThrough(h, "m", key, &version{seqno: 2, value: make([]byte, n)})
		value, seqno, ok := c.get(h, "m", key, nil, true)
		if want := n <= fits; ok != want || want && (seqno != 2 || len(value) != n) {
			t.Errorf("value of %d bytes: version %d, %d bytes, %v", n, seqno, len(value), ok)
		}
	}
}

// The newest entries survive, whatever the size of the ring and of its padding.
func TestCacheKeepsTheNewest(t *testing.T) {
	var s cacheShard
	s.init(8 << 10)
	for i := range 10_000 {
		key := fmt.Append(nil, i)
		s.put(uint64(i)+1, "m", key, make([]byte, i*37%500), uint64(i))
		for back := range min(i, 8) {
			if _, _, ok := s.findEntry(uint64(i-back)+1, "m", fmt.Append(nil, i-back)); !ok {
				t.Fatalf("after %d, %d is gone", i, i-back)
			}
		}
	}
	fixture.Equal(t, len(s.slab), s.maxSlab, "the ring", "bytes")
}

// Entries of any size fill most of the budget or of the index, and never more than the budget.
func TestCacheUsesItsBudget(t *testing.T) {
	const budget, keys = 8 << 20, 200_000
	for size, least := range map[int]int{0: 98_000, 32: 98_000, 256: 27_000, 4000: 1900} {
		var c rowCache
		c.init(budget)
		v := &version{value: make([]byte, size)}
		for i := range keys {
			key := fmt.Append(nil, i)
			c.writeThrough(keyHash(0, key), "table", key, v)
		}
		kept := 0
		for i := range keys {
			key := fmt.Append(nil, i)
			if _, _, ok := c.get(keyHash(0, key), "table", key, nil, false); ok {
				kept++
			}
		}
		if _, _, used := c.stats(); kept < least || used > budget {
			t.Errorf("values of %d bytes: %d are kept in %d bytes", size, kept, used)
		}
	}
}

func TestFilter(t *testing.T) {
	var f keyFilter
	f.init()
	hash := func(i int) uint64 { return keyHash(0, fmt.Append(nil, i)) }
	if !f.definitelyLacks(hash(1)) {
		t.Error("an empty filter has a key")
	}
	const n = 300_000
	for i := range n {
		f.add(hash(i))
		if f.definitelyLacks(hash(i)) {
			t.Fatalf("key %d is not in at once", i)
		}
	}
	wrong := 0
	for i := range n {
		if f.definitelyLacks(hash(i)) {
			t.Fatalf("key %d got lost", i)
		}
		if !f.definitelyLacks(hash(n + i)) {
			wrong++
		}
	}
	if wrong > n/100 {
		t.Errorf("%d of %d other keys look present", wrong, n)
	}
	if per := float64(f.memoryBytes()) / n; per > 12 {
		t.Errorf("%.1f bytes a key", per)
	}
}

// Keys that come and go must not make the filter grow without end. Rebuilding it must not lose the
// keys that stay.
func TestFilterIsRebuilt(t *testing.T) {
	d := newDriver(t)
	const worth, keys = 20_000, 1000
	d.filter.rebuildThreshold = worth
	d.put("m", "stays", "v")
	round := 0
	churn := func() {
		for _, remove := range []bool{false, true} {
			w := ledger.MapWrites{Name: "m"}
			for i := range keys {
				key := fmt.Appendf(nil, "%09d", round*keys+i)
				if remove {
					w.Removes = append(w.Removes, key)
				} else {
					w.Writes = append(w.Writes, ledger.Write{Key: key})
				}
			}
			d.Apply(ledger.TxID{View: 2, Seqno: d.Head().Seqno + 1}, ledger.WriteSet{w})
			d.settle()
		}
		round++
	}
	for before := uint64(0); d.filter.added >= before; {
		before = d.filter.added
		if churn(); round > 2*worth/keys {
			t.Fatalf("%d keys came and went, the filter holds %d", round*keys, d.filter.added)
		}
	}
	if round*keys < worth {
		t.Errorf("made again after %d keys", round*keys)
	}
	d.cache = rowCache{} // so that the filter is asked
	d.cache.init(MinCacheBytes)
	tx := d.Begin()
	defer tx.Release()
	if got := get(tx, "m", "stays"); got != "v" || tx.Map("m").Size() != 1 {
		t.Errorf("the key that stays reads %q, size %d", got, tx.Map("m").Size())
	}
	if st := d.Stats(); st.Keys != 1 || st.FilterBytes > 1<<20 {
		t.Errorf("afterwards: %+v", st)
	}
}

func TestCacheOverwritesInPlaceAndKeepsWhatIsWritten(t *testing.T) {
	var s cacheShard
	s.init(MinCacheBytes / cacheShards)
	hot, inPlace := []byte("hot"), 0
	s.put(0, "m", hot, []byte{0}, 0)
	const writes = 2000 // several laps of the ring
	for i := uint64(1); i <= writes; i++ {
		s.put(i, "m", []byte{byte(i), byte(i >> 8)}, make([]byte, 200), i)
		_, off, ok := s.findEntry(0, "m", hot)
		e := s.slab[off:]
		if !ok || entryVersion(e) != i-1 || e[entryHeader+len("m")+len(hot)] != byte(i-1) {
			t.Fatalf("write %d is not cached", i-1)
		}
		head := s.head
		s.put(0, "m", hot, []byte{byte(i)}, i)
		if s.head == head {
			inPlace++
		}
	}
	if inPlace < writes*9/10 {
		t.Errorf("%d of %d writes took no new space", inPlace, writes)
	}
}
