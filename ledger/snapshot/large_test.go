package snapshot

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"testing"

	"concordat/ledger"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

// manyKeys is enough for some keys to have the same hash.
const manyKeys = 200_000

// largeMap adds a map of many random keys, between two small ones.
func largeMap(b *Builder, seed uint64) {
	small := func(name string) {
		b.BeginMap(name, 2)
		b.Add([]byte("k"), []byte("v"), 2)
	}
	small("a")
	b.BeginMap("b", 7)
	for again := true; again; again = b.BeginSecondPass() {
		rng := rand.New(rand.NewPCG(seed, 0))
		for range manyKeys {
			key := binary.BigEndian.AppendUint64(nil, rng.Uint64())
			b.Add(key, key[:rng.IntN(8)], ledger.Seqno(rng.IntN(7)+1))
		}
	}
	small("c")
}

// The bytes are the same whether the map was held beside the entry or added twice.
func TestALargeMapIsWrittenAsASmallOneIs(t *testing.T) {
	key, err := secret.FromBytes(make([]byte, secret.Size))
	fixture.Check(t, err)
	var entries [2][]byte
	for i, part := range []int{defaultMaxBufferedBytes, 1 << 10} {
		b := NewBuilder(9, ledger.Digest{}, []ledger.Seqno{1})
		b.maxBufferedBytes = part
		b.BeginMap("public:x", 1)
		largeMap(b, 1)
		if entries[i], err = b.Seal(key); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(entries[0], entries[1]) {
		t.Error("the entries differ")
	}
	s := fixture.Must(Parse(entries[1]))(t)
	maps, err := s.PrivateMaps(key)
	if err != nil || len(maps) != 3 || len(maps[1].Items) != manyKeys {
		t.Fatalf("%d maps, %v", len(maps), err)
	}
	ties, items := 0, maps[1].Items
	for i := range items[1:] {
		if uint32(siphash(items[i].Key)) == uint32(siphash(items[i+1].Key)) {
			ties++
		}
	}
	if ties == 0 {
		t.Error("no two keys have one hash: the test shows nothing about them")
	}
}

func TestALargeMapNeedsTwoPasses(t *testing.T) {
	key := fixture.Must(secret.FromBytes(make([]byte, secret.Size)))(t)
	row := func(b *Builder, n byte, size int) { b.Add([]byte{n}, make([]byte, size), 1) }
	for name, second := range map[string]func(b *Builder){
		"not at all":   func(*Builder) {},
		"one row less": func(b *Builder) { b.BeginSecondPass(); row(b, 1, 64) },
		"one row more": func(b *Builder) {
			b.BeginSecondPass()
			row(b, 1, 64)
			row(b, 2, 64)
			row(b, 3, 64)
		},
		"another order":    func(b *Builder) { b.BeginSecondPass(); row(b, 2, 64); row(b, 1, 64) },
		"a longer value":   func(b *Builder) { b.BeginSecondPass(); row(b, 1, 64); row(b, 2, 80) },
		"as it came first": func(b *Builder) { b.BeginSecondPass(); row(b, 1, 64); row(b, 2, 64) },
	} {
		b := NewBuilder(1, ledger.Digest{}, nil)
		b.maxBufferedBytes = 100
		b.BeginMap("m", 1)
		row(b, 1, 64)
		row(b, 2, 64)
		second(b)
		if _, err := b.Seal(key); errors.Is(err, errMapChanged) != (name != "as it came first") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestPublicMapsComeFirst(t *testing.T) {
	key := fixture.Must(secret.FromBytes(make([]byte, secret.Size)))(t)
	b := NewBuilder(1, ledger.Digest{}, nil)
	b.BeginMap("m", 1)
	b.BeginMap("public:m", 1)
	if entry, err := b.Seal(key); err == nil {
		t.Errorf("an entry of %d bytes, with a public map among the private ones", len(entry))
	}
}
