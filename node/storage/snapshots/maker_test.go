package snapshots

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
)

// service is a ledger in memory that commits at once.
type service struct {
	*testing.T
	state *kv.Store
	key   *secret.Secret
	files *Files
	log   bytes.Buffer // guarded by the handler

	mu       sync.Mutex
	backup   bool
	claims   ledger.Digest
	evidence snapshot.Evidence
	commit   error // WaitCommitted returns it
	refuse   error // SubmitEvidence returns it
	began    chan ledger.Seqno
	gate     chan struct{} // Leaf waits for it
}

func newService(t *testing.T) *service {
	key := fixture.Must(secret.FromBytes(bytes.Repeat([]byte{3}, secret.Size)))(t)
	s := &service{
		T: t, key: key, state: kv.NewMemory(),
		began: make(chan ledger.Seqno, 100), gate: make(chan struct{}, 100),
	}
	s.files = &Files{Dir: filepath.Join(t.TempDir(), "snapshots")}
	for range 8 {
		s.state.Apply(ledger.TxID{View: 2, Seqno: s.state.Head().Seqno + 1},
			ledger.WriteSet{{Name: "public:t", Writes: []ledger.Write{{
				Key: []byte("k"), Value: []byte("v"),
			}}}})
	}
	s.state.Commit(1)
	return s
}

func (s *service) Begin() *kv.Tx { return s.state.Begin() }

func (s *service) SubmitEvidence(tx *kv.Tx, digest ledger.Digest) (ledger.TxID, error) {
	defer tx.Release()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refuse != nil {
		return ledger.TxID{}, s.refuse
	}
	s.claims = digest
	row, _ := tx.WriteSet().Single(snapshot.EvidenceTable)
	var err error
	if s.evidence, err = snapshot.ParseEvidence(row); err != nil {
		s.Error(err)
	}
	id := ledger.TxID{View: 2, Seqno: s.state.Head().Seqno + 1}
	s.state.Apply(id, tx.WriteSet())
	return id, nil
}

func (s *service) WaitCommitted(context.Context, ledger.TxID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.commit
}

func (s *service) Leads(view ledger.View) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.backup && view == 2
}

func (s *service) ViewHistory() []ledger.Seqno { return []ledger.Seqno{1, 1, 900} }

func (s *service) At(ledger.Seqno) (*secret.Secret, bool) { return s.key, true }

func (s *service) Leaf(ctx context.Context, seqno ledger.Seqno) (ledger.Digest, error) {
	s.began <- seqno
	select {
	case <-s.gate:
		return ledger.Digest{1}, nil
	case <-ctx.Done():
		return ledger.Digest{}, ctx.Err()
	}
}

func (s *service) Receipt(context.Context, ledger.TxID) ([]byte, error) {
	return []byte(`{"receipt":1}`), nil
}

func (s *service) due(at ledger.Seqno, forced bool) Due {
	id := ledger.TxID{View: 2, Seqno: at}
	return Due{id, s.state.BeginAt(id), forced}
}

func (s *service) maker() *Maker {
	return NewMaker(Config{
		Files: s.files, Ledger: s, Secrets: s, Log: slog.New(slog.NewTextHandler(&s.log, nil)),
	})
}

// unpinned fails the test if a state was not released.
func (s *service) unpinned() {
	s.Helper()
	fixture.Equal(s, s.state.Stats().ActiveTransactions, 0, "states are still held")
}

func (s *service) listed() []string {
	names, err := chunk.OS.List(s.files.Dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		s.Fatal(err)
	}
	slices.Sort(names)
	return names
}

func TestASnapshotAboveTheLimitIsNotMade(t *testing.T) {
	s := newService(t)
	m := s.maker()
	m.maxSize = 10
	d := s.due(5, false)
	s.gate <- struct{}{}
	_, _, err := m.makeSnapshot(context.Background(), &d)
	fixture.Fails(t, err, snapshot.ErrTooLarge)
	fixture.Fails(t, err, "at most 64 GiB")
	fixture.Equal(t, len(s.listed()), 0, "files")
	s.unpinned()
}

func TestOneSnapshot(t *testing.T) {
	s := newService(t)
	m := s.maker()
	d := s.due(5, false)
	s.gate <- struct{}{}
	name, size, err := m.makeSnapshot(context.Background(), &d)
	fixture.Check(t, err)
	if got := s.listed(); !slices.Equal(got, []string{"snapshot_5_9.committed"}) ||
		name.String() != got[0] {
		t.Errorf("%v %v", got, name)
	}
	b := fixture.File(t, s.files.filePath(name.String()))
	p, err := snapshot.Parse(b)
	if err != nil || int64(len(b)) != size || string(p.Proof) != `{"receipt":1}` ||
		p.Digest() != s.claims || s.claims != sha256.Sum256(p.Entry) {
		t.Errorf("%d bytes, %s: %v", size, p.Proof, err)
	}
	if s.evidence != (snapshot.Evidence{Hash: s.claims, Version: 5}) || p.Seqno != 5 ||
		p.Leaf != (ledger.Digest{1}) || !slices.Equal(p.Views, []ledger.Seqno{1, 1}) {
		t.Errorf("%+v %+v", s.evidence, p.State)
	}
	if len(p.Maps) != 1 || p.Maps[0].Version != 5 || p.Maps[0].Items[0].Version != 5 {
		t.Errorf("%+v", p.Maps)
	}
	s.unpinned()
}

func TestAFailedSnapshotLeavesNothing(t *testing.T) {
	broken := errors.New("broken")
	for name, spoil := range map[string]func(*service){
		"rolled back":       func(s *service) { s.commit = broken },
		"no longer primary": func(s *service) { s.refuse = broken },
		"mkdir":             func(s *service) { s.files.FS = &faulty{chunk.OS, "MkdirAll"} },
		"create":            func(s *service) { s.files.FS = &faulty{chunk.OS, "Create"} },
		"write":             func(s *service) { s.files.FS = &faulty{chunk.OS, "WriteAt"} },
		"sync":              func(s *service) { s.files.FS = &faulty{chunk.OS, "Sync"} },
		"rename":            func(s *service) { s.files.FS = &faulty{chunk.OS, "Rename"} },
	} {
		s := newService(t)
		spoil(s)
		d := s.due(5, false)
		s.gate <- struct{}{}
		if _, _, err := s.maker().makeSnapshot(context.Background(), &d); !errors.Is(err, broken) &&
			!errors.Is(err, errFault) {
			t.Errorf("%s: %v", name, err)
		}
		if got := s.listed(); len(got) != 0 {
			t.Errorf("%s: left behind: %v", name, got)
		}
		if _, ok, err := s.files.Newest(0); ok || err != nil {
			t.Errorf("%s: a snapshot is found: %v", name, err)
		}
		s.unpinned()
	}
}

func TestNoCommittedFileIsOverwritten(t *testing.T) {
	const there = "snapshot_5_9.committed"
	s := newService(t)
	fixture.Check(t, errors.Join(os.MkdirAll(s.files.Dir, 0o755),
		os.WriteFile(s.files.filePath(there), []byte("mine"), 0o644)))
	d := s.due(5, false)
	s.gate <- struct{}{}
	_, _, err := s.maker().makeSnapshot(context.Background(), &d)
	fixture.Fails(t, err, "is there already")
	if b, err := os.ReadFile(s.files.filePath(there)); err != nil || string(b) != "mine" ||
		len(s.listed()) != 1 {
		t.Errorf("%q %v %v", b, s.listed(), err)
	}
}

// Delays the first snapshot while more become due.
func TestTheNewestIsNext(t *testing.T) {
	s := newService(t)
	m := s.maker()
	all := []Due{s.due(2, false), s.due(3, false), s.due(4, true), s.due(5, true)}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { m.Run(ctx) })
	m.Due(all[0])
	fixture.Equal(t, <-s.began, 2, "is made first")
	for _, d := range all[1:] {
		m.Due(d)
	}
	s.gate <- struct{}{}
	fixture.Equal(t, <-s.began, 5, "is made next")
	cancel()
	running.Wait()
	m.Due(s.due(6, true)) // it is released, because Run has ended
	s.unpinned()
	if !strings.Contains(s.log.String(), "a snapshot is left out") {
		t.Errorf("log: %s", s.log.String())
	}
}

func TestOnlyThePrimaryMakesSnapshotsWithCooldown(t *testing.T) {
	s := newService(t)
	m := s.maker()
	s.backup = true
	m.Due(s.due(2, true))
	s.unpinned()
	s.backup = false
	m.cooldownUntil.Store(1 << 62)
	m.Due(s.due(2, false))
	s.unpinned()
	m.Due(s.due(2, true))
	if m.next.Load() == nil {
		t.Error("what somebody asks for is left out")
	}
	m.dropQueued()
}

func TestNewest(t *testing.T) {
	f := &Files{Dir: filepath.Join(t.TempDir(), "none")}
	if _, ok, err := f.Newest(0); ok || err != nil {
		t.Errorf("%v %v", ok, err)
	}
	f.Dir = t.TempDir()
	for name, content := range map[string]string{
		"snapshot_9_10.committed": "x", "snapshot_90_91.committed": "x",
		"snapshot_500_501.committed": "", "snapshot_600_601": "x",
		"snapshot_0700_701.committed":    "x",
		"snapshot_800_801.committed_803": "x", "ledger_1-1000.committed": "x", "other": "x",
	} {
		fixture.Write(t, f.filePath(name), content)
	}
	for after, want := range map[ledger.Seqno]string{
		0: "snapshot_90_91.committed", 89: "snapshot_90_91.committed", 90: "",
	} {
		n, ok, err := f.Newest(after)
		if err != nil || ok != (want != "") || ok && n.String() != want {
			t.Errorf("after %d: %v %v", after, n, err)
		}
	}
	for _, name := range []string{
		"..", "../other", "other", "snapshot_600_601", "snapshot_500_501.committed",
		"snapshot_1_2.committed", "snapshot_0700_701.committed", "",
	} {
		if _, err := f.Open(name); !errors.Is(err, ErrNotFound) {
			t.Errorf("%q: %v", name, err)
		}
	}
	if got, err := NewChunks(filepath.Join(f.Dir, "none"), f.Dir).ChunkOf(1000); err != nil ||
		got != "ledger_1-1000.committed" {
		t.Errorf("%q %v", got, err)
	}
	if _, err := NewChunks(f.Dir).ChunkOf(1001); !errors.Is(err, ErrNotFound) {
		t.Error(err)
	}
}

var errFault = errors.New("fault")

// faulty fails one kind of operation.
type faulty struct {
	chunk.FS
	what string
}

func (f *faulty) fail(what string) error {
	if f.what == what {
		return errFault
	}
	return nil
}

func (f *faulty) MkdirAll(dir string) error {
	return errors.Join(f.fail("MkdirAll"), f.FS.MkdirAll(dir))
}

func (f *faulty) Create(name string) (chunk.File, error) {
	if err := f.fail("Create"); err != nil {
		return nil, err
	}
	file, err := f.FS.Create(name)
	return &faultyFile{file, f}, err
}

func (f *faulty) Rename(from, to string) error {
	if err := f.fail("Rename"); err != nil {
		return err
	}
	return f.FS.Rename(from, to)
}

type faultyFile struct {
	chunk.File
	fs *faulty
}

func (f *faultyFile) WriteAt(b []byte, at int64) (int, error) {
	if err := f.fs.fail("WriteAt"); err != nil {
		return 0, err
	}
	return f.File.WriteAt(b, at)
}

func (f *faultyFile) Sync() error { return errors.Join(f.fs.fail("Sync"), f.File.Sync()) }

// TestNothingIsReadForASnapshotThatCannotBe: after an error, such as for a state that is too large,
// Collect stops at once, because the rest may be much larger.
func TestNothingIsReadForASnapshotThatCannotBe(t *testing.T) {
	store := kv.NewMemory()
	defer store.Close()
	tx := store.Begin()
	for i := range 1000 {
		tx.Map("public:m").Put([]byte{byte(i >> 8), byte(i)}, nil)
	}
	store.Apply(ledger.TxID{View: 1, Seqno: 1}, tx.WriteSet())
	tx.Release()
	state := store.Begin()
	defer state.Release()
	b, pauses := snapshot.NewBuilder(1, ledger.Digest{}, nil), 0
	b.Pause = func() error { pauses++; return nil }
	b.BeginMap("private", 1) // no public map may follow
	if err := Collect(t.Context(), state, b); err == nil || pauses > 0 {
		t.Errorf("%v, after %d pauses", err, pauses)
	}
}
