package snapshot

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

// secretAt returns the ledger secret of a recorded service at a seqno.
func secretAt(t testing.TB, service string, seqno ledger.Seqno) *secret.Secret {
	t.Helper()
	var facts struct {
		Verified struct{ Secrets map[ledger.Seqno]string }
	}
	fixture.Decode(t, fixture.File(t, filepath.Join(service, "facts.json")), &facts)
	var chain secret.Chain
	for start, text := range facts.Verified.Secrets {
		b := fixture.Must(hex.DecodeString(text))(t)
		s := fixture.Must(secret.FromBytes(b))(t)
		fixture.Check(t, chain.Add(start, s, nil))
	}
	found, _ := chain.At(seqno)
	return found
}

func recordedSnapshots(t testing.TB) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(fixture.Dir(t, "ccf-services"),
		"*", "snapshots", "*.committed"))
	if err != nil || len(names) < 10 {
		t.Fatalf("%d snapshots: %v", len(names), err)
	}
	return names
}

func TestRecordedSnapshotsVerifyAndAreRebuilt(t *testing.T) {
	other := fixture.Must(secret.FromBytes(make([]byte, secret.Size)))(t)
	for _, file := range recordedSnapshots(t) {
		b, service := fixture.File(t, file), filepath.Dir(filepath.Dir(file))
		s, err := Parse(b)
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		name, ok := ParseName(filepath.Base(file))
		if !ok || name.String() != filepath.Base(file) || name.Seqno != s.Seqno {
			t.Errorf("%s: name %+v", file, name)
		}
		if err := verifyWithAny(t, service, s, name); err != nil {
			t.Errorf("%s: %v", file, err)
		}
		key := secretAt(t, service, s.Seqno)
		private, err := s.PrivateMaps(key)
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		if inPlace, err := openInPlace(t, file, key); err != nil ||
			!reflect.DeepEqual(inPlace, private) {
			t.Errorf("%s: opened in place it has other maps, %v", file, err)
		}
		if _, err := openInPlace(t, file, other); !errors.Is(err, secret.ErrOpen) {
			t.Errorf("%s with another secret: %v", file, err)
		}
		for _, m := range append(slices.Clone(s.Maps), private...) {
			Sort(m.Items)
		}
		again, err := Seal(&s.State, private, key)
		if err != nil || !bytes.Equal(again, s.Entry) {
			t.Errorf("%s: rebuilt differently: %v", file, err)
		}
	}
}

func openInPlace(t *testing.T, file string, key *secret.Secret) ([]Map, error) {
	t.Helper()
	s := fixture.Must(Parse(fixture.File(t, file)))(t)
	opened, err := s.Open(key)
	if err != nil {
		return nil, err
	}
	return collectMaps(opened), nil
}

// collectMaps puts together maps that come a few items at a time.
func collectMaps(o *PrivateMapReader) (maps []Map) {
	into := make([]Item, 0, 3)
	for {
		part, ok := o.Next(into, 100)
		if !ok {
			return maps
		}
		if n := len(maps); n > 0 && maps[n-1].Name == part.Name {
			maps[n-1].Items = append(maps[n-1].Items, part.Items...)
			continue
		}
		part.Items = append([]Item(nil), part.Items...)
		maps = append(maps, part)
	}
}

func verifyWithAny(t *testing.T, service string, s *Snapshot, name Name) error {
	certs, err := filepath.Glob(filepath.Join(service, "common", "service_cert*.pem"))
	fixture.Check(t, err)
	for _, cert := range certs {
		if _, err = s.Verify(fixture.File(t, cert), name, receipt.Options{}); err == nil {
			return nil
		}
	}
	return err
}

func TestOlderSnapshotVerifies(t *testing.T) {
	dir := fixture.Dir(t, "ccf-ledgers", "expired_service")
	s := fixture.Must(Parse(fixture.File(t,
		filepath.Join(dir, "snapshots", "snapshot_61_62.committed"))))(t)
	cert := fixture.File(t, filepath.Join(dir, "common", "service_cert.pem"))
	fixture.Must(s.Verify(cert, Name{Seqno: 61, Evidence: 62, Committed: true},
		receipt.Options{}))(t)
}

func TestEveryFlippedByteOfASnapshotShows(t *testing.T) {
	file := fixture.Dir(t, "ccf-services", "owner_p256", "snapshots", "snapshot_31_32.committed")
	cert := fixture.File(t, filepath.Join(filepath.Dir(file), "..", "common", "service_cert.pem"))
	b := fixture.File(t, file)
	good := fixture.Must(Parse(b))(t)
	fixture.Must(good.Verify(cert, Name{}, receipt.Options{}))(t)
	for i := 0; i < len(good.Entry); i += 211 {
		b[i] ^= 1
		s, err := Parse(b)
		if err == nil {
			_, err = s.Verify(cert, Name{}, receipt.Options{})
		}
		if err == nil {
			t.Errorf("byte %d is not covered", i)
		}
		b[i] ^= 1
	}
}

func TestRefusals(t *testing.T) {
	file := fixture.Dir(t, "ccf-services", "owner_p256", "snapshots", "snapshot_31_32.committed")
	common := filepath.Join(filepath.Dir(file), "..", "common")
	cert, b := fixture.File(t, filepath.Join(common, "service_cert.pem")), fixture.File(t, file)
	s := fixture.Must(Parse(b))(t)
	other := fixture.Must(Parse(fixture.File(t,
		filepath.Join(filepath.Dir(file), "snapshot_21_22.committed"))))(t)
	swapped := *s
	swapped.Proof = other.Proof
	bare := *s
	bare.Proof = nil
	for name, c := range map[string]struct {
		s    *Snapshot
		cert []byte
		name Name
		want string
	}{
		"no receipt":      {&bare, cert, Name{}, "has no receipt"},
		"foreign receipt": {&swapped, cert, Name{}, "is not about a snapshot with digest"},
		"other service":   {s, fixture.File(t, filepath.Join(common, "service_cert_0.pem")), Name{}, "not signed by the service certificate"},
		"renamed":         {s, cert, Name{Seqno: 31, Evidence: 33}, "its name says"},
	} {
		if _, err := c.s.Verify(c.cert, c.name, receipt.Options{}); !errors.Is(err, ErrInvalid) ||
			!strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
	if _, err := Parse(b[:len(s.Entry)-1]); !errors.Is(err, ErrMalformed) {
		t.Errorf("cut short: %v", err)
	}
}

func TestNames(t *testing.T) {
	for _, bad := range []string{
		"", "snapshot_", "snapshot_1", "snapshot_2_1", "snapshot_0_1", "snapshot_1_2.committed_3",
		"snapshot_01_2", "snapshot_1_2.x", "ledger_1_2",
	} {
		if n, ok := ParseName(bad); ok {
			t.Errorf("%q is read as %+v", bad, n)
		}
	}
}

func TestEvidenceRows(t *testing.T) {
	e := Evidence{Hash: ledger.Digest{0xab}, Version: 61}
	want := `{"hash":"ab` + strings.Repeat("0", 62) + `","version":61}`
	if got := string(e.Marshal()); got != want {
		t.Fatalf("got %s", got)
	}
	if back, err := ParseEvidence([]byte(want)); err != nil || back != e {
		t.Fatalf("%+v %v", back, err)
	}
}

func TestEmptyMapsAndTombstones(t *testing.T) {
	m := Map{
		Name: "public:m", Version: 7, Items: []Item{{
			Key: []byte("k"), Value: []byte("v"), Version: 5,
		}},
	}
	dead := m
	dead.Items = []Item{{Key: []byte("gone"), Version: 1 << 63}, m.Items[0]}
	got, err := parseMaps(AppendMaps(nil, []Map{{Name: "public:a"}, dead}))
	if err != nil || len(got) != 2 || len(got[0].Items) != 0 || len(got[1].Items) != 1 ||
		string(got[1].Items[0].Value) != "v" {
		t.Fatalf("%+v %v", got, err)
	}
}

func FuzzParse(f *testing.F) {
	key := fixture.Must(secret.FromBytes(make([]byte, 32)))(f)
	s := State{
		Seqno: 3, Views: []ledger.Seqno{1, 1},
		Maps: []Map{{
			Name: "public:m", Version: 2, Items: []Item{{
				Key: []byte("k"), Value: []byte("v"), Version: 2,
			}},
		}},
	}
	b := fixture.Must(Seal(&s, nil, key))(f)
	f.Add(b)
	f.Add(append(b, "{}"...))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := Parse(b)
		if err != nil {
			return
		}
		again, err := parsePublic(AppendPublic(nil, &s.State))
		if err != nil || !bytes.Equal(AppendPublic(nil, &again), AppendPublic(nil, &s.State)) {
			t.Fatalf("does not survive re-encoding: %v", err)
		}
	})
}

// Adds a recorded state in reverse order, through one buffer.
func TestBuilderTakesItemsInAnyOrder(t *testing.T) {
	file := fixture.Dir(t, "ccf-services", "trio_log", "snapshots", "snapshot_52_53.committed")
	s := fixture.Must(Parse(fixture.File(t, file)))(t)
	key := secretAt(t, filepath.Dir(filepath.Dir(file)), s.Seqno)
	private := fixture.Must(s.PrivateMaps(key))(t)
	b := NewBuilder(s.Seqno, s.Leaf, s.Views)
	var k, v []byte
	for _, m := range append(slices.Clone(s.Maps), private...) {
		b.BeginMap(m.Name, m.Version)
		for _, item := range slices.Backward(m.Items) {
			k, v = append(k[:0], item.Key...), append(v[:0], item.Value...)
			b.Add(k, v, item.Version)
		}
	}
	again, err := b.Seal(key)
	if err != nil || !bytes.Equal(again, s.Entry) {
		t.Errorf("built differently: %v", err)
	}
}

// Uses a state with one map for each of many users.
func TestManyMapsRoundTrip(t *testing.T) {
	key := fixture.Must(secret.FromBytes(make([]byte, secret.Size)))(t)
	b := NewBuilder(5, ledger.Digest{}, []ledger.Seqno{1})
	const users = 1<<20 + 1
	for i := range users {
		b.BeginMap(fmt.Sprintf("records of %08d", i), 3)
	}
	raw := fixture.Must(b.Seal(key))(t)
	s := fixture.Must(Parse(raw))(t)
	if maps, err := s.PrivateMaps(key); err != nil || len(maps) != users {
		t.Errorf("%d maps, %v", len(maps), err)
	}
}

func TestBuilderRefusesWhatFitsNoEntry(t *testing.T) {
	key := fixture.Must(secret.FromBytes(make([]byte, secret.Size)))(t)
	b := NewBuilder(1, ledger.Digest{}, nil)
	b.BeginMap("m", 1)
	b.maxEntrySize = 1 << 10
	b.Add(make([]byte, 1<<10), nil, 1)
	if b.arena.size != 0 {
		t.Error("what does not fit was kept")
	}
	if _, err := b.Seal(key); !errors.Is(err, ErrTooLarge) {
		t.Errorf("%v", err)
	}
}

// Flips bits anywhere in a file. A flip in the receipt's text may leave its meaning the same. Then
// nothing that it proves has changed.
func TestFlippedBitsAreNeverSilent(t *testing.T) {
	file := fixture.Dir(t, "ccf-services", "owner_p256", "snapshots", "snapshot_31_32.committed")
	cert := fixture.File(t, filepath.Join(filepath.Dir(file), "..", "common", "service_cert.pem"))
	b := fixture.File(t, file)
	name := Name{Seqno: 31, Evidence: 32, Committed: true}
	good := fixture.Must(Parse(b))(t)
	want := fixture.Must(good.Verify(cert, name, receipt.Options{}))(t)
	rng := rand.New(rand.NewPCG(1, 2))
	accepted := 0
	for n := range 600 {
		at := rng.IntN(len(b))
		if n%2 == 0 { // the receipt is short
			at = len(good.Entry) + rng.IntN(len(good.Proof))
		}
		mask := byte(1) << rng.IntN(8)
		b[at] ^= mask
		s, err := Parse(b)
		var got *receipt.Verdict
		if err == nil {
			got, err = s.Verify(cert, name, receipt.Options{})
		}
		if err == nil {
			accepted++
			if at < len(good.Entry) || got.TxID != want.TxID || got.Claims != want.Claims ||
				got.Root != want.Root {
				t.Errorf("bit %#x of byte %d is accepted: %+v", mask, at, got)
			}
		}
		b[at] ^= mask
	}
	if accepted > 30 {
		t.Errorf("%d changed receipts were accepted", accepted)
	}
}

// Overwrites what ConsumedBytes returns after each part. That must not change later parts, and in
// the end ConsumedBytes has returned all bytes.
func TestUsedReturnsConsumedBytes(t *testing.T) {
	var plain []byte
	for m := range 5 {
		one := Map{Name: fmt.Sprint("map ", m), Version: 3}
		for i := range m * 7 { // the first one is empty
			one.Items = append(one.Items, Item{
				Key: fmt.Appendf(nil, "%d", i), Value: bytes.Repeat([]byte{byte(i)}, i), Version: 2,
			})
		}
		plain = AppendMap(plain, &one)
	}
	want := fixture.Must(parseMaps(bytes.Clone(plain)))(t)
	o := fixture.Must(newOpened(plain))(t)
	items, given := 0, 0
	for into := make([]Item, 0, 4); ; {
		part, ok := o.Next(into, 30)
		if !ok {
			break
		}
		for _, i := range part.Items {
			if string(i.Key) != fmt.Sprint(len(i.Value)) {
				t.Errorf("%s: key %q has a value of %d bytes", part.Name, i.Key, len(i.Value))
			}
			items++
		}
		used := o.ConsumedBytes()
		given += len(used)
		clear(used)
	}
	all := 0
	for _, m := range want {
		all += len(m.Items)
	}
	if items != all || given != len(plain) {
		t.Errorf("%d of %d items, %d of %d bytes", items, all, given, len(plain))
	}
}

func TestOpenedIsCheckedBeforeItIsRead(t *testing.T) {
	good := AppendMap(AppendMap(nil, &Map{Name: "a", Items: []Item{{Key: []byte("k")}}}),
		&Map{Name: "b", Items: []Item{{Key: []byte("k")}}})
	for name, bad := range map[string][]byte{
		"cut short":    good[:len(good)-1],
		"out of order": append(bytes.Clone(good), good...),
	} {
		if _, err := newOpened(bad); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
