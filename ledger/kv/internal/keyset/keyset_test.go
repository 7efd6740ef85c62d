package keyset

import (
	"math/rand/v2"
	"testing"
	"unsafe"

	_ "concordat/tests/fixture/watchdog"
)

// Compares a Set with a map. Few marks in few parts make long runs that wrap.
func TestSet(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var s Set
		model := map[Key]bool{}
		for range 20_000 {
			k := Key{ShardHash: rng.Uint64N(3) << 60, Fingerprint: 1 + rng.Uint64N(8)<<61 +
				rng.Uint64N(40)}
			switch rng.IntN(3) {
			case 0:
				s.Add(k)
				model[k] = true
			case 1:
				s.Remove(k)
				delete(model, k)
			default:
				if s.Has(k) != model[k] {
					t.Fatalf("seed %d: %x is in: %v", seed, k, s.Has(k))
				}
			}
		}
		if s.Len() != len(model) {
			t.Fatalf("seed %d: %d keys, want %d", seed, s.Len(), len(model))
		}
		for k := range model {
			if !s.Has(k) {
				t.Fatalf("seed %d: %x got lost", seed, k)
			}
		}
	}
}

// Checks the memory for each key, since being small is the purpose of a Set.
func TestBytesAKey(t *testing.T) {
	var s Set
	rng := rand.New(rand.NewPCG(1, 2))
	const n = 10_000_000
	for range n {
		s.Add(Key{rng.Uint64(), rng.Uint64()})
	}
	if per := float64(s.Bytes()) / n; s.Len() != n || per > 16 {
		t.Errorf("%d keys, %.1f bytes each", s.Len(), per)
	}
}

func BenchmarkAddHas(b *testing.B) {
	var s Set
	rng := rand.New(rand.NewPCG(1, 3))
	for range 10_000_000 {
		s.Add(Key{rng.Uint64(), rng.Uint64()})
	}
	for b.Loop() {
		k := Key{rng.Uint64(), rng.Uint64()}
		if s.Has(k) {
			b.Fatal("a new key is in")
		}
		s.Add(k)
		s.Remove(k)
	}
}

// A reader of past transactions gets a store, and so a set, for each.
func TestAnEmptySetIsSmall(t *testing.T) {
	var s Set
	s.Remove(Key{1, 1})
	if got := s.Bytes(); got != 0 || s.Has(Key{1, 1}) || unsafe.Sizeof(s) > 64 {
		t.Errorf("an empty set takes %d bytes and %d beside them", unsafe.Sizeof(s), got)
	}
}
