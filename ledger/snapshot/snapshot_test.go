package snapshot

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"reflect"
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
		if inParts, err := openInParts(t, file, key); err != nil ||
			!reflect.DeepEqual(inParts, private) {
			t.Errorf("%s: read in parts it has other maps, %v", file, err)
		}
		if _, err := openInParts(t, file, other); !errors.Is(err, secret.ErrOpen) {
			t.Errorf("%s with another secret: %v", file, err)
		}
		again, err := sealState(&s.State, private, key)
		if err != nil || !bytes.Equal(again, s.Entry) {
			t.Errorf("%s: rebuilt differently: %v", file, err)
		}
	}
}

func openInParts(t *testing.T, file string, key *secret.Secret) ([]Map, error) {
	t.Helper()
	s := fixture.Must(Parse(fixture.File(t, file)))(t)
	opened, err := s.Open(key)
	if err != nil {
		return nil, err
	}
	return collectMaps(opened)
}

// collectMaps puts the parts of maps together. With an error it returns those before it.
func collectMaps(r *MapReader) (maps []Map, err error) {
	for {
		part, ok, err := r.Next()
		if !ok {
			return maps, err
		}
		if n := len(maps); n == 0 || maps[n-1].Name != part.Name {
			maps = append(maps, Map{Name: part.Name, Version: part.Version})
		}
		m := &maps[len(maps)-1]
		for _, i := range part.Items {
			m.Items = append(m.Items,
				Item{append([]byte{}, i.Key...), append([]byte{}, i.Value...), i.Version})
		}
	}
}

func parseMaps(b []byte) ([]Map, error) {
	return newMapCursor(int64(len(b)), func() ([]byte, error) { return b, nil }).
		readMaps(allMaps, maxRetained)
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

func TestEveryFlippedByteOfASnapshotShows(t *testing.T) { forEachSmallSnapshot(t, flipEntry) }

func flipEntry(t *testing.T, b, cert []byte, _ Name) {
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
	got, err := parseMaps(appendMaps(nil, []Map{{Name: "public:a"}, dead}))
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
	b := fixture.Must(sealState(&s, nil, key))(f)
	f.Add(b)
	f.Add(append(b, "{}"...))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := Parse(b)
		if err != nil {
			return
		}
		again, err := parseMaps(appendMaps(nil, s.Maps))
		if err != nil || !reflect.DeepEqual(again, s.Maps) {
			t.Fatalf("does not survive re-encoding: %v", err)
		}
		if s.Digest() != sha256.Sum256(s.Entry) {
			t.Fatal("the digest is not that of the entry")
		}
		if e, err := ledger.ParseEntry(s.Entry); err != nil || !e.IsSnapshot {
			t.Fatalf("it is no entry: %v", err)
		}
		inParts, err := collectMaps(s.PublicMaps(allMaps))
		if err != nil || !reflect.DeepEqual(inParts, s.Maps) {
			t.Fatalf("read in parts it has other maps: %v", err)
		}
	})
}

// Uses a state with one map for each of many users.
func TestManyMapsRoundTrip(t *testing.T) {
	key := fixture.Must(secret.FromBytes(make([]byte, secret.Size)))(t)
	b := NewBuilder(5, ledger.Digest{}, []ledger.Seqno{1})
	const users = 1<<20 + 1
	for i := range users {
		b.BeginMap(fmt.Sprintf("records of %08d", i), 3)
	}
	raw := fixture.Must(b.seal(key))(t)
	s := fixture.Must(Parse(raw))(t)
	if maps, err := s.PrivateMaps(key); err != nil || len(maps) != users {
		t.Errorf("%d maps, %v", len(maps), err)
	}
}

// Flips bits anywhere in a file. A flip in the receipt's text may leave its meaning the same. Then
// nothing that it proves has changed.
func TestFlippedBitsAreNeverSilent(t *testing.T) { forEachSmallSnapshot(t, flipAnyBits) }

func flipAnyBits(t *testing.T, b, cert []byte, name Name) {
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

// forEachSmallSnapshot runs a test on a snapshot of our own, and on a recorded one.
func forEachSmallSnapshot(t *testing.T, test func(t *testing.T, b, cert []byte, name Name)) {
	run := func(label, service, cert string, seqno ledger.Seqno) {
		t.Run(label, func(t *testing.T) {
			name := Name{Seqno: seqno, Evidence: seqno + 1, Committed: true}
			b := fixture.File(t, service, "snapshots", name.String())
			test(t, b, fixture.File(t, service, cert), name)
		})
	}
	run("own", fixture.StoredBackup(t), "service_cert.pem", 34)
	for _, service := range fixture.Optional(t, "ccf-services/owner_p256") {
		run("recorded", service, "common/service_cert.pem", 31)
	}
}
