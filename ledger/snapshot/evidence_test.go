package snapshot_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
	"concordat/tests/fixture/notary"
	"concordat/tests/fixture/recovered"
)

// TestAClaimIsNoEvidence: both files have a receipt of the service. A node made only one of them,
// and the ledger tells which.
func TestAClaimIsNoEvidence(t *testing.T) {
	s := notary.New(t)
	files := fixture.Must(chunk.OpenDir(filepath.Join(s.Dir, "ledger")))(t)
	entry := func(at ledger.Seqno) []byte {
		return fixture.Must(files.ReadEntry(at))(t)
	}
	for name, c := range map[string]struct {
		file  notary.File
		entry []byte
		want  string // "" for a proof
	}{
		"true":              {s.True, entry(s.True.Name.Evidence), ""},
		"forged":            {s.Forged, entry(s.Forged.Name.Evidence), "is about no snapshot"},
		"another entry":     {s.Forged, entry(s.True.Name.Evidence), "another transaction"},
		"the one before":    {s.True, entry(s.True.Name.Evidence - 1), "another transaction"},
		"something else":    {s.True, []byte("no entry"), "which should prove it"},
		"a changed entry":   {s.True, withOtherFlag(entry(s.True.Name.Evidence)), "another transaction"},
		"its own as a fake": {s.Forged, withOtherFlag(entry(s.Forged.Name.Evidence)), "another transaction"},
	} {
		p := fixture.Must(snapshot.Parse(c.file.Bytes))(t)
		if _, err := p.Verify(s.PEM, c.file.Name, receipt.Options{}); err != nil {
			t.Fatalf("%s: the receipt is not that of the service: %v", name, err)
		}
		err := p.VerifyEvidenceEntry(c.file.Name, c.entry)
		if c.want == "" && err != nil || c.want != "" &&
			(!errors.Is(err, snapshot.ErrInvalid) || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

// Evidence with another digest, state or place proves nothing.
func TestEvidenceIsOfOneSnapshot(t *testing.T) {
	s := notary.New(t)
	files := fixture.Must(chunk.OpenDir(filepath.Join(s.Dir, "ledger")))(t)
	raw := fixture.Must(files.ReadEntry(s.True.Name.Evidence))(t)
	e := fixture.Must(ledger.ParseEntry(raw))(t)
	p := fixture.Must(snapshot.Parse(s.True.Bytes))(t)
	w := p.ExpectedEvidence(s.True.Name)
	fixture.Check(t, w.CheckEntry(e))
	for name, change := range map[string]func(w *snapshot.ExpectedEvidence){
		"digest": func(w *snapshot.ExpectedEvidence) { w.Hash[0] ^= 1 },
		"state":  func(w *snapshot.ExpectedEvidence) { w.Version++ },
		"place":  func(w *snapshot.ExpectedEvidence) { w.At++ },
	} {
		other := w
		if change(&other); other.CheckEntry(e) == nil {
			t.Errorf("it proves a snapshot with another %s", name)
		}
	}
}

// withOtherFlag returns the entry with another flag, which no tag covers.
func withOtherFlag(b []byte) []byte {
	b[1] ^= 1
	return b
}

// TestTheEvidenceOfRecordedSnapshots: CCF's ledgers have it where the names of the snapshots say.
func TestTheEvidenceOfRecordedSnapshots(t *testing.T) {
	paths, err := filepath.Glob(filepath.Join(fixture.Dir(t, "ccf-services"),
		"*", "snapshots", "*.committed"))
	if err != nil || len(paths) < 10 {
		t.Fatalf("%d snapshots: %v", len(paths), err)
	}
	old := fixture.Dir(t, "ccf-ledgers", "expired_service", "snapshots")
	for _, path := range append(paths, filepath.Join(old, "snapshot_61_62.committed")) {
		files := fixture.Must(chunk.OpenDir(filepath.Join(filepath.Dir(path), "..", "ledger")))(t)
		name, _ := snapshot.ParseName(filepath.Base(path))
		raw, err := files.ReadEntry(name.Evidence)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		s, err := snapshot.Parse(fixture.File(t, path))
		if err == nil {
			err = s.VerifyEvidenceEntry(name, raw)
		}
		if err != nil {
			t.Errorf("%s: %v", path, err)
		}
	}
}

// A ledger secret proves only a snapshot that a node made. A forger knows the secret that opens the
// forged snapshot, and has a receipt of its digest.
func TestASecretProvesWithoutTheLedger(t *testing.T) {
	s := notary.New(t)
	other := fixture.Must(secret.Generate(rand.Reader))(t)
	for name, c := range map[string]struct {
		file notary.File
		key  *secret.Secret
		good bool
	}{
		"true":                        {s.True, s.Secret, true},
		"another secret":              {s.True, other, false},
		"forged":                      {s.Forged, s.Secret, false},
		"forged, with its own secret": {s.Forged, s.ForgedSecret, false},
	} {
		p := fixture.Must(snapshot.Parse(c.file.Bytes))(t)
		if err := p.VerifyWithSecret(c.file.Name, c.key); (err == nil) != c.good ||
			err != nil && !errors.Is(err, snapshot.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
		if c.key == s.ForgedSecret && p.VerifyTag(c.key) != nil {
			t.Errorf("%s: the snapshot does not open, so nothing is shown", name)
		}
		moved := c.file.Name
		moved.Evidence++
		if p.VerifyWithSecret(moved, c.key) == nil {
			t.Errorf("%s: it is proven at another place", name)
		}
	}
}

// TestRecordedSnapshotsAreProvenByTheirSecrets: this code computes the commit evidence as CCF's
// nodes do.
func TestRecordedSnapshotsAreProvenByTheirSecrets(t *testing.T) {
	for _, path := range fixture.Glob(t, "ccf-services/*/snapshots/*.committed") {
		service := filepath.Join(filepath.Dir(path), "..")
		secrets := recovered.Open(t, service, readEntries(t, filepath.Join(service, "ledger")))
		name, _ := snapshot.ParseName(filepath.Base(path))
		key, ok := secrets.At(name.Seqno)
		if !ok {
			t.Fatalf("%s: no secret", path)
		}
		s, err := snapshot.Parse(fixture.File(t, path))
		if err == nil {
			err = s.VerifyWithSecret(name, key)
		}
		if err != nil {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func readEntries(t *testing.T, dir string) (list []*ledger.Entry) {
	t.Helper()
	d := fixture.Must(chunk.OpenDir(dir))(t)
	fixture.Check(t, d.Entries(func(_ ledger.Seqno, raw []byte) error {
		e, err := ledger.ParseEntry(bytes.Clone(raw))
		list = append(list, e)
		return err
	}))
	return list
}
