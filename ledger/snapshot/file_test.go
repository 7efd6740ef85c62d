package snapshot

import (
	"bytes"
	"encoding/binary"
	"errors"
	"reflect"
	"slices"
	"testing"

	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

// changingFile has other bytes from one of its reads on.
type changingFile struct {
	Bytes
	later           Bytes
	reads, changeAt int
}

func (f *changingFile) ReadAt(p []byte, at int64) (int, error) {
	if f.reads++; f.reads > f.changeAt {
		return f.later.ReadAt(p, at)
	}
	return f.Bytes.ReadAt(p, at)
}

// The host changes the file before each read after the first pass, so also between any two passes.
// One of its replacements is a whole snapshot with a true tag. No row of it may come out.
func TestAFileThatChangesIsNoticed(t *testing.T) {
	key := zeroSecret(t)
	public, private := inHashOrder(randomMap("public:m", 600, 4000)),
		inHashOrder(randomMap("m", 601, 4000))
	good := sealWhole(key, public, appendMaps(nil, private))
	other := appendMaps(nil, private)
	other[len(other)-100] ^= 1
	flipped := bytes.Clone(good)
	flipped[len(flipped)-1] ^= 1
	for name, later := range map[string][]byte{
		"a flipped bit": flipped, "cut short": good[:len(good)-1],
		"another snapshot": sealWhole(key, public, other),
	} {
		for round := range fixture.Rounds(t) {
			reads := round - 1
			f := &changingFile{Bytes: good, later: later, changeAt: 1 << 30}
			s := fixture.Must(Read(f))(t)
			f.changeAt = f.reads + reads
			var got []Map
			r, err := s.Open(key)
			if err == nil {
				got, err = collectMaps(r)
			}
			if len(got) > 0 && !reflect.DeepEqual(got[0].Items,
				private[0].Items[:len(got[0].Items)]) {
				t.Fatalf("%s after %d reads: a changed row came out", name, reads)
			}
			if f.reads <= f.changeAt {
				fixture.Check(t, err)
				fixture.Equal(t, len(got[0].Items), 601, "rows")
				fixture.Equal(t, reads, 4+2+2, "reads for the tag, the validation and the rows")
				break
			}
			fixture.Fails(t, err, ErrChanged, name, reads)
		}
	}
	for _, at := range []int{frameSize + 30, markInterval + frameSize} {
		b := bytes.Clone(good)
		s := fixture.Must(Read(Bytes(b)))(t)
		b[at] ^= 1
		fixture.Fails(t, fixture.Err(collectMaps(s.PublicMaps(allMaps))), ErrChanged, "public", at)
		fixture.Fails(t, s.VerifyTag(key), ErrChanged, "public", at)
	}
}

// Garbage under a wrong tag is never parsed: the error is that of the tag.
func TestTheTagComesBeforeThePlaintext(t *testing.T) {
	key := zeroSecret(t)
	other := fixture.Must(secret.FromBytes(bytes.Repeat([]byte{1}, secret.Size)))(t)
	good := appendMaps(nil, []Map{randomMap("a", 1, 9), randomMap("b", 1, 9)})
	for name, plain := range map[string][]byte{
		"cut short": good[:len(good)-1], "out of order": slices.Concat(good, good),
	} {
		s := fixture.Must(Read(Bytes(sealWhole(key, nil, plain))))(t)
		fixture.Fails(t, fixture.Err(s.Open(key)), ErrMalformed, name)
		for _, err := range []error{
			fixture.Err(s.Open(other)), fixture.Err(s.CountPrivate(other)),
			fixture.Err(s.PrivateMaps(other)),
		} {
			if !errors.Is(err, secret.ErrOpen) || errors.Is(err, ErrMalformed) {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

func TestReadRetainsOnlyWhatIsNamed(t *testing.T) {
	maps := inHashOrder(randomMap("public:a", 3, 9), randomMap("public:b", 4, 9))
	s := fixture.Must(Read(Bytes(sealWhole(zeroSecret(t), maps, nil)), "public:b"))(t)
	fixture.Equal(t, reflect.DeepEqual(s.Maps, maps[1:]), true, s.Maps)
	fixture.Equal(t, s.Public, Counts{Maps: 2, Keys: 7})
	got := fixture.Must(collectMaps(s.PublicMaps(func(n string) bool { return n == "public:b" })))(
		t)
	fixture.Equal(t, reflect.DeepEqual(got, maps[1:]), true, got)
}

// paddedFile goes on with zeros.
type paddedFile struct {
	head []byte
	size int64
}

func (f paddedFile) Size() (int64, error) { return f.size, nil }

func (f paddedFile) ReadAt(p []byte, at int64) (int, error) {
	clear(p)
	copy(p, f.head[min(at, int64(len(f.head))):])
	return len(p), nil
}

// A file claims sizes, and has that many bytes.
func TestSizesInAFileHaveBounds(t *testing.T) {
	const gigabytes = 5 << 30
	word := func(n uint64) []byte { return binary.LittleEndian.AppendUint64(nil, n) }
	begin := func(size int64, maps ...[]byte) []byte {
		f := frame{seqno: 9, publicSize: size - frameSize}
		return slices.Concat(f.encode(), appendHead(nil, &State{Seqno: 9}), slices.Concat(maps...))
	}
	retained := appendMapHead(nil, receipt.AuthorityTable, 1, 1<<30)
	for want, f := range map[string]paddedFile{
		"more than any snapshot has": {begin(1<<36 + 1), 1<<36 + 1},
		"maps are out of order":      {begin(1 << 36), 1 << 36},
		"are no receipt":             {begin(1000), gigabytes},
		"name of a map is too long":  {begin(gigabytes, word(maxRetained+1)), gigabytes},
		"too large to be held":       {begin(gigabytes, retained, word(maxRetained+1)), gigabytes},
	} {
		_, err := Read(f)
		fixture.Fails(t, err, ErrMalformed)
		fixture.Fails(t, err, want)
	}
}
