package follow

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/receipt"
	"concordat/node/tools/follow/feed"
	"concordat/node/tools/follow/macstore"
	"concordat/tests/fixture"
)

// recording is a ledger that CCF wrote.
type recording struct {
	dir     string
	entries [][]byte      // the one with seqno 1 first
	signs   []ledger.TxID // of its signatures
}

func loadRecording(t testing.TB, name string) *recording {
	t.Helper()
	return loadRecordingDir(t, fixture.Dir(t, "ccf-services", name))
}

func loadRecordingDir(t testing.TB, dir string) *recording {
	t.Helper()
	r := &recording{dir: dir}
	r.load(t, fixture.Must(chunk.OpenDir(filepath.Join(dir, "ledger")))(t), 1)
	return r
}

func (r *recording) load(t testing.TB, d *chunk.Dir, from ledger.Seqno) {
	t.Helper()
	fixture.Check(t, d.WalkParsed(from, func(e *ledger.Entry, it chunk.Item) error {
		if r.entries = append(r.entries, it.Raw); receipt.IsSignature(e.Public.Writes) {
			r.signs = append(r.signs, e.ID())
		}
		return nil
	}))
}

func (r *recording) file(t testing.TB, name string) []byte {
	t.Helper()
	return fixture.File(t, filepath.Join(r.dir, "common", name))
}

func (r *recording) end() ledger.TxID { return r.signs[len(r.signs)-1] }

// mockNode is a node that has a recording up to some signature.
type mockNode struct {
	*recording
	name       string
	signatures atomic.Int64 // signatures
	// entriesPerResponse is the number of entries in a response; 0 means all.
	entriesPerResponse int
	// respond, unless nil, replaces Entries.
	respond func(ctx context.Context, from ledger.Seqno) ([]byte, error)
}

func (r *recording) node(name string) *mockNode {
	m := &mockNode{recording: r, name: name}
	m.signatures.Store(int64(len(r.signs)))
	return m
}

// altered returns a node that has changed one bit of an entry.
func (r *recording) altered(seqno ledger.Seqno, at int, bit byte) *mockNode {
	other := *r
	other.entries = slices.Clone(r.entries)
	other.entries[seqno-1] = bytes.Clone(r.entries[seqno-1])
	other.entries[seqno-1][at] ^= bit
	return other.node("liar")
}

// upTo lets the node have so many signatures.
func (m *mockNode) upTo(signatures int) *mockNode {
	m.signatures.Store(int64(signatures))
	return m
}

func (m *mockNode) String() string { return m.name }

func (m *mockNode) Claim(context.Context) (Claim, error) {
	return Claim{Commit: m.signs[m.signatures.Load()-1]}, nil
}

func (m *mockNode) Entries(ctx context.Context, from ledger.Seqno, _ int) ([]byte, error) {
	if m.respond != nil {
		return m.respond(ctx, from)
	}
	last := m.signs[m.signatures.Load()-1].Seqno
	if m.entriesPerResponse > 0 {
		last = min(last, from+uint64(m.entriesPerResponse)-1)
	}
	return bytes.Join(m.entries[min(from-1, last):last], nil), nil
}

// options follows sources into a new folder, with the last certificate of a recording.
func (r *recording) options(t testing.TB, sources ...Source) Options {
	return Options{
		Dir: filepath.Join(t.TempDir(), "copy"), ServiceCert: r.file(t, "service_cert.pem"),
		MACKey: bytes.Repeat([]byte("k"), macstore.MinKeyBytes), Sources: sources, FS: &faultyDisk{
			FS: chunk.OS,
		},
	}
}

// openFollower returns a follower that ends with the test, as a killed one does.
func openFollower(t testing.TB, o Options) *Follower {
	t.Helper()
	f := fixture.Must(Open(t.Context(), o))(t)
	t.Cleanup(f.crash)
	return f
}

// crash gives up the folder without saving anything.
func (f *Follower) crash() {
	_, _, _ = f.verifier.awaitSave(), f.verifier.store.Close(), f.lock.Close()
}

// caughtUp returns a follower that has read its sources without a fault.
func caughtUp(t testing.TB, o Options) *Follower {
	t.Helper()
	f := openFollower(t, o)
	fixture.Check(t, f.CatchUp(t.Context()))
	return f
}

// runInBackground runs something until the test ends.
func runInBackground(t testing.TB, run func(context.Context) error) {
	ctx, stop := context.WithCancel(context.Background())
	var all sync.WaitGroup
	all.Go(func() {
		if err := run(ctx); err != nil && ctx.Err() == nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		stop()
		all.Wait()
	})
}

// printFeed returns the feed of a follower that has ended.
func printFeed(t testing.TB, f *Follower, feed feed.Request) string {
	t.Helper()
	var b bytes.Buffer
	fixture.Check(t, f.Feeds().Print(t.Context(), &b, feed))
	return b.String()
}

// wholeFeed returns the feed of a follower that nothing disturbs.
func (r *recording) wholeFeed(t testing.TB) string {
	t.Helper()
	return printFeed(t, caughtUp(t, r.options(t, r.node("honest"))), feed.Request{})
}

// checkCopy checks that a follower has all signed entries of a recording, and no others.
func (r *recording) checkCopy(t testing.TB, f *Follower) {
	t.Helper()
	got := &recording{}
	got.load(t, fixture.Must(chunk.OpenDir(f.Ledger()))(t), 1)
	if !slices.EqualFunc(got.entries, r.entries[:r.end().Seqno], bytes.Equal) {
		t.Errorf("the copy has %d entries, and they are not those up to %v", len(got.entries), r.end())
	}
	fixture.Equal(t, f.Progress().Head, r.end(), "the head")
}

// sourceFaultKind returns the kind of fault of a source, "" if it has none.
func sourceFaultKind(f *Follower, name string) FaultKind {
	for _, s := range f.Progress().Sources {
		if s.Name == name && s.Fault != nil {
			return s.Fault.Kind
		}
	}
	return ""
}

// awaitHead waits until the head is at a transaction. It is for tests with a clock of their own.
func awaitHead(t testing.TB, f *Follower, id ledger.TxID, within time.Duration) {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), within)
	defer stop()
	if head, err := f.Wait(ctx, id.Seqno-1); err != nil || head.ID != id {
		t.Fatalf("%v is not reached in %s: %+v", id, within, f.Progress())
	}
}

// faultyDisk is a file system without fsync that can be full, or stop for good.
type faultyDisk struct {
	chunk.FS
	full    atomic.Bool
	changes atomic.Int64
	// dies, unless 0, is the change at which the process is killed. Half of a write arrives.
	dies int64
}

var errKilled = errors.New("killed")

// change reports whether the process lives, and whether it dies just now.
func (d *faultyDisk) change() (lives, now bool) {
	n := d.changes.Add(1)
	return d.dies == 0 || n < d.dies, n == d.dies
}

func (d *faultyDisk) do(change func() error) error {
	if lives, _ := d.change(); !lives {
		return errKilled
	}
	return change()
}

func (d *faultyDisk) SyncDir(string) error { return nil }

func (d *faultyDisk) Rename(from, to string) error {
	return d.do(func() error { return d.FS.Rename(from, to) })
}

func (d *faultyDisk) Remove(name string) error {
	return d.do(func() error { return d.FS.Remove(name) })
}

func (d *faultyDisk) Create(name string) (f chunk.File, err error) {
	err = d.do(func() error {
		f, err = d.FS.Create(name)
		return err
	})
	return diskFile{f, d}, err
}

func (d *faultyDisk) OpenWrite(name string) (chunk.File, error) {
	f, err := d.FS.OpenWrite(name)
	return diskFile{f, d}, err
}

type diskFile struct {
	chunk.File
	disk *faultyDisk
}

func (diskFile) Sync() error { return nil }

func (f diskFile) Truncate(size int64) error {
	return f.disk.do(func() error { return f.File.Truncate(size) })
}

func (f diskFile) WriteAt(b []byte, at int64) (int, error) {
	lives, now := f.disk.change()
	var err error
	switch {
	case f.disk.full.Load():
		err = &fs.PathError{Op: "write", Path: "file", Err: syscall.ENOSPC}
	case lives:
		return f.File.WriteAt(b, at)
	case now && len(b) > 8: // the header of a file is written at once
		err = errKilled
	default:
		return 0, errKilled
	}
	n, _ := f.File.WriteAt(b[:len(b)/2], at)
	return n, err
}

// flipBit changes a bit in the middle of a file.
func flipBit(t testing.TB, name string) {
	t.Helper()
	b := fixture.File(t, name)
	b[len(b)/2] ^= 1
	fixture.Check(t, os.WriteFile(name, b, 0o600))
}
