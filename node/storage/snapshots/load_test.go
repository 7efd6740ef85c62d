package snapshots

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/prefix"
	"concordat/ledger/secret"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
	"concordat/tests/fixture/snapshotfile"
)

// recorded is a recorded snapshot of CCF, with all certificates that its service ever had.
type recorded struct {
	path, service string
	certs         []*x509.Certificate
}

func allRecorded(t *testing.T) (list []recorded) {
	paths, err := filepath.Glob(filepath.Join(fixture.Dir(t, "ccf-services"),
		"*", "snapshots", "*.committed"))
	if err != nil || len(paths) < 18 {
		t.Fatalf("%d snapshots: %v", len(paths), err)
	}
	for _, path := range paths {
		r := recorded{path: path, service: filepath.Dir(filepath.Dir(path))}
		certs := fixture.Must(filepath.Glob(filepath.Join(r.service,
			"common", "service_cert*.pem")))(t)
		for _, c := range certs {
			r.certs = append(r.certs, certAt(t, c))
		}
		list = append(list, r)
	}
	return list
}

func certAt(t *testing.T, path string) *x509.Certificate {
	return fixture.Must(keys.ParseCertPEM(fixture.File(t, path)))(t)
}

// Loads each snapshot into a state. A new snapshot of that state has the same bytes, and the ledger
// goes on at the same place as after a replay.
func TestRecordedSnapshotsAreLoaded(t *testing.T) {
	for _, r := range allRecorded(t) {
		l := fixture.Must(Load(r.path, 0))(t)
		verified := 0
		for _, cert := range r.certs {
			if l.Verify(cert) == nil {
				verified++
			}
		}
		if verified != 1 && (verified == 0 || len(r.certs) < 2) {
			t.Errorf("%s: %d of %d certificates verify it", r.path, verified, len(r.certs))
		}
		if got, want := l.Origin, originByReplay(t, r.service,
			l.Name.Seqno); !reflect.DeepEqual(got.Peaks, want.Peaks) || got.Last != want.Last ||
			got.LastLeaf != want.LastLeaf || !slices.Equal(got.Views, want.Views) {
			t.Errorf("%s: the ledger goes on behind %v %v, want %v %v", r.path, got.Last, got.Views,
				want.Last, want.Views)
		}
		key, ok := secrets(t, r.service).At(l.Name.Seqno)
		if !ok {
			t.Fatal("no secret")
		}
		entry := fixture.Must(snapshot.Parse(fixture.File(t, r.path)))(t).Entry
		private := fixture.Must(l.Snapshot.Open(key))(t)
		state := kv.NewMemory()
		fixture.Check(t, l.Fill(state, private))
		if state.Head() != l.Origin.Last || state.Committed() != l.Origin.Last.Seqno {
			t.Errorf("%s: the state is at %v", r.path, state.Head())
		}
		if !bytes.Equal(sealed(t, state, l, key), entry) {
			t.Errorf("%s: the state that was loaded has another snapshot", r.path)
		}
	}
}

func sealed(t *testing.T, state *kv.Store, l *Loaded, key *secret.Secret) []byte {
	tx := state.Begin()
	defer tx.Release()
	b := snapshot.NewBuilder(l.Origin.Last.Seqno, l.Origin.LastLeaf, l.Origin.Views)
	fixture.Check(t, Collect(context.Background(), tx, b))
	return fixture.Must(snapshotfile.Finish(b, key))(t)
}

type chainSecrets struct{ *secret.Chain }

func (c chainSecrets) At(s ledger.Seqno) (prefix.Secret, bool) { return c.Chain.At(s) }

func (chainSecrets) Announced(ledger.TxID, ledger.WriteSet) (prefix.Secret, bool) {
	return nil, false
}

var errThere = errors.New("that far")

func originByReplay(t *testing.T, service string, at ledger.Seqno) prefix.Origin {
	dir := fixture.Must(chunk.OpenDir(filepath.Join(service, "ledger")))(t)
	var view ledger.View
	p := prefix.New(prefix.Origin{}, chainSecrets{secrets(t, service)}, 0,
		func(ledger.Seqno) ledger.View {
			return view
		})
	err := dir.Entries(func(seqno ledger.Seqno, raw []byte) error {
		e, err := ledger.ParseEntry(raw)
		if err != nil {
			return err
		}
		view = e.View
		if _, err := p.VerifyNext(raw); err != nil {
			return err
		}
		if seqno == at {
			return errThere
		}
		return nil
	})
	if !errors.Is(err, errThere) {
		t.Fatalf("%s up to %d: %v", service, at, err)
	}
	return p.Origin()
}

// TestLoadingHasBounds gives Load files that it must not read, or must refuse.
func TestLoadingHasBounds(t *testing.T) {
	file := fixture.Dir(t, "ccf-services", "owner_p256", "snapshots", "snapshot_31_32.committed")
	b := fixture.File(t, file)
	dir := t.TempDir()
	put := func(name string, b []byte) string {
		path := filepath.Join(dir, name)
		fixture.Write(t, path, b)
		return path
	}
	fifo := filepath.Join(dir, "snapshot_1_2.committed")
	fixture.Check(t, syscall.Mkfifo(fifo, 0o600))
	for path, want := range map[string]string{
		fifo:                                   "no regular file",
		dir:                                    "no regular file",
		filepath.Join(dir, "none"):             "no such file",
		put("snapshot_31_32", b):               "not the name of a complete snapshot",
		put("snapshot_30_32.committed", b):     "it is of 31",
		put("snapshot_40_41.committed", nil):   "malformed",
		put("snapshot_42_43.committed", b[8:]): "malformed",
	} {
		if _, err := Load(path, 0); !fixture.ErrorContains(err, want) ||
			!strings.Contains(err.Error(), path) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
	if _, err := Load(file, int64(len(b))-1); !fixture.ErrorContains(err, "more than the limit") {
		t.Errorf("too long: %v", err)
	}
	l := fixture.Must(Load(put("snapshot_31_33.committed", b), int64(len(b))))(t)
	common := filepath.Join(filepath.Dir(file), "..", "common")
	if err := l.Verify(certAt(t, filepath.Join(common, "service_cert.pem"))); !errors.Is(err,
		snapshot.ErrInvalid) || !strings.Contains(err.Error(), "its name says 31 and 33") {
		t.Errorf("renamed: %v", err)
	}
	fixture.Fails(t, l.Verify(certAt(t, filepath.Join(common, "service_cert_0.pem"))),
		snapshot.ErrInvalid, "another service")
}

// Changes one part of a snapshot and seals it again, as only a faulty service could.
func TestPartsOfASnapshotMustFit(t *testing.T) {
	file := fixture.Dir(t, "ccf-services", "trio_log", "snapshots", "snapshot_70_71.committed")
	key := fixture.Must(secret.FromBytes(make([]byte, secret.Size)))(t)
	row := func(s *snapshot.State, table string) *snapshot.Item {
		for i := range s.Maps {
			if s.Maps[i].Name == table {
				return &s.Maps[i].Items[0]
			}
		}
		t.Fatal(table)
		return nil
	}
	for name, change := range map[string]func(s *snapshot.State){
		"":                         func(*snapshot.State) {},
		"its views":                func(s *snapshot.State) { s.Views[0] = 2 },
		"are not those":            func(s *snapshot.State) { s.Views = append(s.Views, 71) },
		"its last signature is no": func(s *snapshot.State) { s.Views = append(s.Views, 70) },
		"its tree": func(s *snapshot.State) {
			row(s, prefix.TreeTable).Value = nil
		},
		"its tree ends at": func(s *snapshot.State) {
			older := fixture.Must(Load(filepath.Join(filepath.Dir(file),
				"snapshot_52_53.committed"), 0))(t)
			row(s, prefix.TreeTable).Value = row(&older.Snapshot.State, prefix.TreeTable).Value
		},
		"over another tree": func(s *snapshot.State) {
			item := row(s, prefix.SignaturesTable)
			item.Value = bytes.Replace(item.Value, []byte(`"root":"`), []byte(`"root":"0`), 1)
		},
		"its last signature": func(s *snapshot.State) {
			row(s, prefix.SignaturesTable).Value = nil
		},
	} {
		l := fixture.Must(Load(file, 0))(t)
		change(&l.Snapshot.State)
		b, err := snapshotfile.Seal(&l.Snapshot.State, nil, key)
		fixture.Check(t, err)
		_, err = Load(fixture.Save(t, filepath.Base(file), b), 0)
		if name == "" && err == nil {
			continue
		}
		if err == nil || !errors.Is(err, snapshot.ErrMalformed) ||
			!strings.Contains(err.Error(), name) {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestFindListsTheNewestFirst(t *testing.T) {
	one, two := t.TempDir(), t.TempDir()
	put := func(dir, name, content string) string {
		path := filepath.Join(dir, name)
		fixture.Write(t, path, content)
		return path
	}
	a, b := put(one, "snapshot_90_91.committed", "x"), put(two, "snapshot_90_91.committed", "x")
	c, d := put(two, "snapshot_90_95.committed", "x"), put(one, "snapshot_9_10.committed", "x")
	e := put(two, "snapshot_100_101.committed", "x")
	for _, name := range []string{
		"snapshot_200_201.committed", "snapshot_300_301", "snapshot_0400_401.committed", "other",
	} {
		put(one, name, map[bool]string{true: "", false: "x"}[name == "snapshot_200_201.committed"])
	}
	fixture.Check(t, os.Mkdir(filepath.Join(one, "snapshot_500_501.committed"), 0o700))
	dirs := []string{one, filepath.Join(one, "none"), two}
	for notAfter, want := range map[ledger.Seqno][]string{
		0: {e, c, a, b, d}, 100: {e, c, a, b, d}, 99: {c, a, b, d}, 89: {d}, 8: {},
	} {
		got, err := Find(dirs, notAfter)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("up to %d: %v, %v", notAfter, got, err)
		}
	}
	got, err := Find([]string{d, two}, 0)
	if err == nil || !slices.Equal(got, []string{e, c, b}) {
		t.Errorf("a file as directory: %v, %v", got, err)
	}
}

func TestAFileThatChangesAfterItsVerificationFillsNothing(t *testing.T) {
	r := allRecorded(t)[0]
	b := fixture.File(t, r.path)
	l := fixture.Must(Load(fixture.Save(t, filepath.Base(r.path), b), 0))(t)
	defer l.Close()
	b[200] ^= 1
	fixture.Write(t, l.Path, b)
	state := kv.NewMemory()
	fixture.Fails(t, l.Fill(state, nil), snapshot.ErrChanged)
	fixture.Equal(t, state.Stats().Keys, 0, "keys")
}
