package snapshot

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"concordat/ledger"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

func zeroSecret(t testing.TB) *secret.Secret {
	return fixture.Must(secret.FromBytes(make([]byte, secret.Size)))(t)
}

// randomMap returns a map with its keys in byte order.
func randomMap(name string, keys, maxValue int) Map {
	rng := rand.New(rand.NewPCG(1, uint64(keys)))
	m := Map{Name: name, Version: 7}
	for i := range keys {
		key := binary.BigEndian.AppendUint32(nil, uint32(i))
		m.Items = append(m.Items, Item{
			Key:   append(key, make([]byte, rng.IntN(9))...),
			Value: bytes.Repeat([]byte{byte(i)}, rng.IntN(maxValue)), Version: 1 + rng.Uint64N(7),
		})
	}
	return m
}

func builderOf(runSize int, maps ...Map) *Builder {
	b := NewBuilder(9, ledger.Digest{1}, []ledger.Seqno{1})
	b.sorter.runSize = runSize
	for _, m := range maps {
		b.BeginMap(m.Name, m.Version)
		for _, i := range m.Items {
			b.Add(i.Key, i.Value, i.Version)
		}
	}
	return b
}

// sealWhole makes the entry for builderOf in one piece, with the standard library's AES-GCM.
func sealWhole(key *secret.Secret, public []Map, private []byte) []byte {
	domain := appendPublic(nil,
		&State{Seqno: 9, Leaf: ledger.Digest{1}, Views: []ledger.Seqno{1}, Maps: public})
	iv := []byte{9, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x80}
	sealed := key.Seal(nil, iv, private, domain)
	body := slices.Concat(sealed[len(private):], iv, appendSized(nil, domain),
		sealed[:len(private)])
	return append(binary.LittleEndian.AppendUint64(nil, 1|uint64(len(body))<<16), body...)
}

func inHashOrder(maps ...Map) []Map {
	for i := range maps {
		maps[i].Items = slices.Clone(maps[i].Items)
		Sort(maps[i].Items)
	}
	return maps
}

func TestTheEntryDoesNotDependOnTheNumberOfRuns(t *testing.T) {
	key := zeroSecret(t)
	maps := []Map{
		randomMap("public:a", 3000, 200), {Name: "public:empty"}, randomMap("a", 1, 9),
		randomMap("b", 200_000, 9), randomMap("c", 5, 300_000), {Name: "empty"},
	}
	sorted := inHashOrder(slices.Clone(maps)...)
	ties, items := 0, sorted[3].Items
	for i := range items[1:] {
		if uint32(siphash(items[i].Key)) == uint32(siphash(items[i+1].Key)) {
			ties++
		}
	}
	if ties == 0 {
		t.Error("no two keys have one hash: the test shows nothing about them")
	}
	want := sealWhole(key, sorted[:2], appendMaps(nil, sorted[2:]))
	for _, runSize := range []int{defaultRunSize, 1 << 20, 10_000} {
		var got bytes.Buffer
		digest, err := builderOf(runSize, maps...).Finish(&got, key)
		if err != nil || !bytes.Equal(got.Bytes(), want) || digest != sha256.Sum256(want) {
			t.Errorf("runs of %d bytes give another entry: %v", runSize, err)
		}
	}
}

func TestABuilderRefusesAWrongOrder(t *testing.T) {
	for want, maps := range map[string][]Map{
		"came after a private one": {{Name: "m"}, {Name: "public:m"}},
		"out of order":             {{Name: "m", Items: []Item{{Key: []byte{2}}, {Key: []byte{1}}}}},
	} {
		fixture.Fails(t, fixture.Err(builderOf(100, maps...).seal(zeroSecret(t))), want)
	}
}

func TestNothingIsWrittenOfAnEntryAboveTheLimit(t *testing.T) {
	for excess, want := range []error{nil, ErrTooLarge} {
		b := builderOf(100)
		b.BeginMap("m", 1)
		b.size = 1<<36 - 32 - 25 + uint64(excess) // before an item and the head of its map
		b.Add([]byte("k"), nil, 1)
		b.endMap()
		if fixture.Equal(t, b.Err(), want); want == nil {
			continue
		}
		var out bytes.Buffer
		fixture.Fails(t, fixture.Err(b.Finish(&out, zeroSecret(t))), ErrTooLarge)
		fixture.Equal(t, out.Len(), 0, "bytes written")
	}
}

func TestAPauseCanEndEachStep(t *testing.T) {
	m, stop := randomMap("m", 500, 1000), errors.New("stop")
	for at := range fixture.Rounds(t) {
		b, pauses := builderOf(100_000), 0
		b.Pause = func() error {
			if pauses++; pauses == at {
				return stop
			}
			return nil
		}
		b.BeginMap(m.Name, m.Version)
		for _, i := range m.Items {
			b.Add(i.Key, i.Value, i.Version)
		}
		_, err := b.Finish(io.Discard, zeroSecret(t))
		if pauses < at {
			fixture.Check(t, err)
			fixture.Equal(t, pauses > 8, true, pauses, "pauses")
			return
		}
		fixture.Fails(t, err, stop, "pause", at)
	}
}
