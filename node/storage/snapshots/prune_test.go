package snapshots

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
)

// prunerFixture has a node's folders with a recorded ledger and its snapshots, and an archive.
type prunerFixture struct {
	*Pruner
	t       *testing.T
	log     bytes.Buffer
	archive string
	suspect string
}

func newPrunerFixture(t *testing.T) *prunerFixture {
	service, dir := fixture.Dir(t, "ccf-services", "trio_log"), t.TempDir()
	k := &prunerFixture{t: t, archive: filepath.Join(dir, "archive")}
	for _, name := range []string{"ledger", "snapshots"} {
		fixture.Check(t,
			os.CopyFS(filepath.Join(dir, name), os.DirFS(filepath.Join(service, name))))
	}
	fixture.Check(t, os.CopyFS(k.archive, os.DirFS(filepath.Join(service, "ledger"))))
	cert := fixture.Must(keys.ParseCertPEM(fixture.File(t, service, "common/service_cert.pem")))(t)
	k.Pruner = &Pruner{
		ServiceKeys: func() ([][]byte, error) {
			return [][]byte{cert.RawSubjectPublicKeyInfo}, nil
		},
		Snapshots: filepath.Join(dir, "snapshots"), Ledger: filepath.Join(dir, "ledger"),
		Archives:      []string{filepath.Join(dir, "nosuch"), k.archive},
		Verify:        func(string) error { return nil },
		VerifyChunk:   func(chunk.Name) error { return nil },
		OnBadSnapshot: func(name string) { k.suspect = name },
		Log:           slog.New(slog.NewTextHandler(&k.log, nil)),
		Release: func(files []chunk.Name, _ ...string) (err error) {
			for _, n := range files {
				err = errors.Join(err, os.Remove(filepath.Join(dir, "ledger", n.String())))
			}
			return err
		},
	}
	return k
}

func (k *prunerFixture) count(dir string) int { return len(fixture.Find(k.t, dir, "*.committed")) }

func TestTheSnapshotsOfAnotherServiceStay(t *testing.T) {
	k := newPrunerFixture(t)
	all := k.count(k.Snapshots)
	k.MaxSnaps, k.ServiceKeys = new(uint64(1)), func() ([][]byte, error) { return nil, nil }
	k.Prune(t.Context())
	fixture.Equal(t, k.count(k.Snapshots), all)
	fixture.Contains(t, k.log.String(), "another service")
}

func TestAnOldSnapshotThatNamesNoServiceGoesToTheScrubber(t *testing.T) {
	k := newPrunerFixture(t)
	fixture.Write(t, filepath.Join(k.Snapshots, "snapshot_1_2.committed"), "torn")
	k.MaxSnaps = new(uint64(1))
	k.Prune(t.Context())
	fixture.Equal(t, k.suspect, "snapshot_1_2.committed")
}

// TestOldSnapshotsArePruned: old snapshots are removed, but none while the newest is not good.
func TestOldSnapshotsArePruned(t *testing.T) {
	k := newPrunerFixture(t)
	all := k.count(k.Snapshots)
	k.Prune(t.Context())
	k.MaxSnaps = new(uint64(2))
	bad := errors.New("damaged")
	k.Verify = func(string) error { return bad }
	k.Prune(t.Context())
	k.Prune(t.Context())
	if n := k.count(k.Snapshots); n != all ||
		strings.Count(k.log.String(), "because=damaged") != 1 {
		t.Errorf("%d of %d are left behind a damaged one\n%s", n, all, &k.log)
	}
	k.Verify = func(string) error { return nil }
	k.Prune(t.Context())
	if _, err := os.Stat(filepath.Join(k.Snapshots, "snapshot_115_116.committed")); err != nil ||
		k.count(k.Snapshots) != 2 {
		t.Errorf("%d are left, the newest: %v\n%s", k.count(k.Snapshots), err, &k.log)
	}
}

// Only files from before the newest snapshot are removed.
func TestArchivedLedgerFilesArePruned(t *testing.T) {
	k := newPrunerFixture(t)
	before := k.committedChunks()
	k.MaxChunks, k.MaxSnaps = new(uint64(0)), new(uint64(1))
	k.Prune(t.Context())
	after := k.committedChunks()
	if len(after) == 0 || len(after) == len(before) || after[0].First > 115 || after[0].Last < 115 {
		t.Errorf("left: %v of %v\n%s", after, before, &k.log)
	}
	if k.count(k.archive) != len(before) {
		t.Error("the archive changed")
	}
}

// TestLedgerFilesWithoutACopyStay tries files that only look like copies.
func TestLedgerFilesWithoutACopyStay(t *testing.T) {
	first := func(k *prunerFixture) string { return k.committedChunks()[0].String() }
	for name, spoil := range map[string]func(k *prunerFixture) error{
		"no archive": func(k *prunerFixture) error { k.Archives = nil; return nil },
		"the same folder": func(k *prunerFixture) error {
			k.Archives = []string{k.Ledger + "/."}
			return nil
		},
		"a link to the folder": func(k *prunerFixture) error {
			k.Archives = []string{k.Ledger + "-link"}
			return os.Symlink(k.Ledger, k.Ledger+"-link")
		},
		"a link to the file": func(k *prunerFixture) error {
			path := filepath.Join(k.archive, first(k))
			return errors.Join(os.Remove(path), os.Symlink(filepath.Join(k.Ledger, first(k)), path))
		},
		"shorter": func(k *prunerFixture) error {
			return os.Truncate(filepath.Join(k.archive, first(k)), 100)
		},
		"longer": func(k *prunerFixture) error {
			b, err := os.ReadFile(filepath.Join(k.archive, first(k)))
			return errors.Join(err, os.WriteFile(filepath.Join(k.archive, first(k)),
				append(b, 0), 0o600))
		},
		"another byte": func(k *prunerFixture) error {
			b, err := os.ReadFile(filepath.Join(k.archive, first(k)))
			b[len(b)/2] ^= 1
			return errors.Join(err, os.WriteFile(filepath.Join(k.archive, first(k)), b, 0o600))
		},
		"a copy of the damage": func(k *prunerFixture) error {
			k.VerifyChunk = func(chunk.Name) error { return chunk.ErrCorrupt }
			return nil
		},
		"no snapshot": func(k *prunerFixture) error { return os.RemoveAll(k.Snapshots) },
	} {
		k := newPrunerFixture(t)
		k.MaxChunks = new(uint64(1))
		want := first(k)
		fixture.Check(t, spoil(k))
		k.Prune(t.Context())
		if _, err := os.Stat(filepath.Join(k.Ledger, want)); err != nil {
			t.Errorf("%s: %v\n%s", name, err, &k.log)
		}
	}
}

func TestLedgerFilesStayForTheOldestKeptSnapshot(t *testing.T) {
	for kept, limit := range map[int]*uint64{2: nil, 3: new(uint64(3))} {
		k := newPrunerFixture(t)
		paths := fixture.Must(Find([]string{k.Snapshots}, 0))(t)
		oldest, _ := snapshot.ParseName(filepath.Base(paths[kept-1]))
		k.MaxChunks, k.MaxSnaps = new(uint64(0)), limit
		k.Prune(t.Context())
		fixture.Equal(t, k.committedChunks()[0].First, oldest.Seqno+1, &k.log)
	}
}

// The copies of ledger files may come long after a snapshot was verified, and rot changes no date.
func TestSnapshotsAreVerifiedAgainBeforeEachRemoval(t *testing.T) {
	for rotten := range 2 {
		k := newPrunerFixture(t)
		before, archives, checks := k.count(k.Ledger), k.Archives, 0
		k.MaxChunks, k.MaxSnaps, k.Archives = new(uint64(0)), new(uint64(2)), nil
		k.Verify = func(path string) error {
			checks++
			return CheckIntact(chunk.OS, path)
		}
		k.Prune(t.Context())
		k.Prune(t.Context())
		fixture.Equal(t, k.count(k.Snapshots), 2)
		fixture.Equal(t, checks, 1, "while there is nothing more to remove")

		path := fixture.Must(Find([]string{k.Snapshots}, 0))(t)[rotten]
		date, b := fixture.Must(os.Stat(path))(t).ModTime(), fixture.File(t, path)
		b[len(b)/2] ^= 1
		fixture.Write(t, path, b)
		fixture.Check(t, os.Chtimes(path, date, date))
		k.Archives = archives
		k.Prune(t.Context())
		fixture.Equal(t, k.count(k.Ledger), before)
		fixture.Equal(t, k.suspect, filepath.Base(path))
	}
}
