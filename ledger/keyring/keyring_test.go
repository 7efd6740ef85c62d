package keyring

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/tests/fixture"
)

// seedFromRoot follows the specification, and shares no code with Ring.
func seedFromRoot(seed Secret, leaf Leaf) Secret {
	for bit := 62; bit >= 0; bit-- {
		seed = sha256.Sum256(append(seed[:], byte(leaf>>bit&1)))
	}
	return seed
}

func (s Spans) has(leaf Leaf) bool {
	return slices.ContainsFunc(s, func(s Span) bool { return s.From <= leaf && leaf < s.To })
}

func TestPuncturesTakeExactlyTheirLeaves(t *testing.T) {
	const width = 100
	for seed := range uint64(60) {
		random, root := rand.New(rand.NewPCG(seed, 0)), Secret{byte(seed)}
		base := []Leaf{0, Leaves/2 - width/2, Leaves - width}[seed%3]
		ring, raw := NewRing(root), Spans{}
		for range 10 {
			from := base + random.Uint64N(width)
			raw = append(raw, Span{from, min(from+random.Uint64N(9), Leaves)})
			ring = ring.Puncture(Spans{}.Union(raw[len(raw)-1]))
		}
		all, some := Spans{}.Union(raw...), Spans{}.Union(raw[:4]...)
		fixture.SlicesEqual(t, ring.Punctured(), all)
		fixture.SlicesEqual(t, ring.subtrees, NewRing(root).Puncture(all).subtrees, "all at once")
		for leaf := base; leaf < base+width; leaf++ {
			got, ok := ring.Seed(leaf)
			fixture.Equal(t, ok, !raw.has(leaf), seed, leaf)
			fixture.Equal(t, got == seedFromRoot(root, leaf), ok, seed, leaf)
			fixture.Equal(t, all.Without(some).has(leaf), raw.has(leaf) && !raw[:4].has(leaf))
		}
	}
}

var testKey = Secret{2}

func testFile() *File {
	return &File{
		Name: Name{IDOf(testKey), 7, 3, 1_800_000_000, 60}, Service: ServiceDigest("service"),
		Ring: NewRing(Secret{1}).Puncture(Spans{{0, 1}, {4, Leaves}}),
	}
}

func TestTheFormatOfTheFileStays(t *testing.T) {
	text := strings.Join(strings.Fields(string(fixture.File(t, "testdata/file.hex"))), "")
	fixture.Equal(t, hex.EncodeToString(testFile().Seal(testKey)), text)
	opened := fixture.Must(Open(fixture.Must(hex.DecodeString(text))(t), testKey))(t)
	fixture.DeepEqual(t, opened, testFile())
}

func TestNoChangedFileVerifies(t *testing.T) {
	file := testFile().Seal(testKey)
	fixture.Returns(Verify(file))(t, testFile().Name)
	for i := range file {
		changed := bytes.Clone(file)
		changed[i] ^= 1
		fixture.Fails(t, fixture.Err(Verify(changed)), ErrDamaged, "byte", i)
		fixture.Fails(t, fixture.Err(Verify(file[:i])), ErrDamaged, "cut at", i)
	}
	fixture.Fails(t, fixture.Err(Verify(testFile().Seal(Secret{3}))), ErrDamaged, "another signer")
	fixture.Fails(t, fixture.Err(Open(file, Secret{3})), ErrForeign)
}

func TestNoSeedIsPrinted(t *testing.T) {
	fixture.Equal(t, fmt.Sprintf("%v %x %#v", testKey, testKey, testFile().Ring),
		"[redacted] [redacted] [redacted]")
}

func FuzzParsers(f *testing.F) {
	f.Add(testFile().Seal(testKey))
	f.Add(make([]byte, subtreeSize))
	f.Add(Report{Current: testFile().Name, Files: []Name{testFile().Name}}.Marshal())
	f.Fuzz(func(t *testing.T, input []byte) {
		if file, err := Open(input, testKey); err == nil {
			fixture.SlicesEqual(t, file.Seal(testKey), input)
		}
		if ring, err := parseRing(input); err == nil {
			fixture.SlicesEqual(t, ring.Puncture(ring.Punctured()).subtrees, ring.subtrees)
		}
		if report, err := ParseReport(input); err == nil {
			fixture.SlicesEqual(t, fixture.Must(ParseReport(report.Marshal()))(t).Files,
				report.Files)
		}
	})
}

func TestBadReportsAreRefused(t *testing.T) {
	name := `"` + testFile().Name.String() + `"`
	for _, payload := range []string{
		``, `{}`, `{"current":null}`, `{"current":"../x"}`, `{"current":` + name + `,"files":[null]}`,
		`{"current":` + strings.Replace(name, "_7_", "_07_", 1) + `}`,
		`{"current":` + name + `,"files":[` + strings.Repeat(name+",", MaxListed) + name + `]}`,
	} {
		fixture.Fails(t, fixture.Err(ParseReport([]byte(payload))), "want", payload)
	}
}

func TestAKeyIsRetainedForItsGracePeriodAndLittleLonger(t *testing.T) {
	const grace = 80
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 0))
		all := []Name{{Grace: grace}}
		retained := slices.Clone(all)
		for now := uint64(1); now < 6*grace; now++ {
			if random.Uint64N(1+seed*3) == 0 {
				all = append(all, Name{Generation: uint64(len(all)), Time: now, Grace: grace})
				retained = append(retained, all[len(all)-1])
			}
			expired := Expired(retained, time.Unix(int64(now), 0))
			retained = slices.DeleteFunc(retained,
				func(n Name) bool { return slices.Contains(expired, n) })
			fixture.Equal(t, retained[len(retained)-1], all[len(all)-1], "the newest")
			fixture.Equal(t, len(retained) <= filesPerGrace+2, true, len(retained), "files")
			for _, erasure := range all[1:] {
				age, hasKey := now-erasure.Time, retained[0].Generation < erasure.Generation
				if age < grace && !hasKey || age >= grace+grace/filesPerGrace && hasKey {
					t.Fatalf("seed %d: %d s after an erasure, its key is retained: %t", seed, age, hasKey)
				}
			}
		}
	}
}

func TestTheEndOfAnEraIsARowOfAnUnusedLeaf(t *testing.T) {
	f := File{
		Name: Name{ID: IDOf(Secret{})}, Ring: NewRing(Secret{}).Puncture(Spans{{0, 9}}),
		EraEnds: []EraEnd{{1, 2}, {3, 4}},
	}
	fixture.DeepEqual(t, fixture.Must(Open(f.Seal(Secret{}), Secret{}))(t), &f)
	const seven = "\x00\x00\x00\x00\x00\x00\x00"
	fixture.Equal(t, string(f.EraEnds[1].asSubtree(1).appendRow(nil)),
		seven+"\x01\x00the end of era: "+seven+"\x03"+seven+"\x04")
}
