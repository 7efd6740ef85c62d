package public_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/merkle"
	"concordat/ledger/prefix"
	"concordat/ledger/secret"
	"concordat/ledger/snapshot"
	"concordat/node/cluster/recovery/public"
	"concordat/node/storage/snapshots"
	"concordat/tests/fixture"
	"concordat/tests/fixture/notary"
)

// beginning prepares a recovery of the notary's ledger that starts from a snapshot, genuine or not.
func beginning(t *testing.T, s *notary.Service, f *notary.File) (*testEnv, *snapshots.Loaded) {
	t.Helper()
	l, err := snapshots.Load(f.Put(t, t.TempDir()), 0)
	if err == nil {
		err = l.Verify(s.Cert)
	}
	fixture.Check(t, err)
	w := open(t, filepath.Join(s.Dir, "ledger"))
	w.previous(s.Cert)
	fixture.Check(t, l.Fill(w.state, nil))
	w.config.Start, w.config.Witness = l.Origin, l.Snapshot.ExpectedEvidence(l.Name)
	return w, l
}

// TestASnapshotThatTheLedgerDoesNotKnow: such a snapshot is refused before the recovery starts from
// it, and again while the ledger is read, because files may change between the two.
func TestASnapshotThatTheLedgerDoesNotKnow(t *testing.T) {
	s := notary.New(t)
	for _, c := range []struct {
		name string
		file *notary.File
		good bool
	}{{"true", &s.True, true}, {"forged", &s.Forged, false}} {
		t.Run(c.name, func(t *testing.T) {
			w, l := beginning(t, s, c.file)
			dir := fixture.Must(chunk.OpenDir(w.dir))(t)
			if err := public.VerifySnapshotEvidence(dir, l.Name, l.Snapshot); (err == nil) !=
				c.good {
				t.Errorf("beforehand: %v", err)
			}
			before := files(t, w.dir)
			r, err := w.recover()
			if c.good {
				if err != nil || r.Origin.Last != s.Last {
					t.Errorf("%+v, %v", r, err)
				}
				return
			}
			if !errors.Is(err, public.ErrUnusable) || !errors.Is(err, snapshot.ErrInvalid) {
				t.Errorf("while it is read: %v", err)
			}
			for name, b := range files(t, w.dir) {
				fixture.Equal(t, before[name], b, name, "has changed")
			}
		})
	}
}

// TestALedgerThatEndsBeforeTheProof: such a ledger does not prove that the snapshot is genuine.
func TestALedgerThatEndsBeforeTheProof(t *testing.T) {
	s := notary.New(t)
	w, l := beginning(t, s, &s.Forged)
	for _, path := range chunks(t, w.dir) {
		if n, _ := chunk.ParseName(filepath.Base(path)); n.Last >= l.Name.Evidence {
			fixture.Check(t, os.Remove(path))
		}
	}
	dir, err := chunk.OpenDir(w.dir)
	if err != nil || dir.Last() <= l.Name.Seqno {
		t.Fatal(dir.Last(), err)
	}
	fixture.Fails(t, public.VerifySnapshotEvidence(dir, l.Name, l.Snapshot),
		"bring the files up to there", "beforehand")
	if _, err := w.recover(); !errors.Is(err, public.ErrUnusable) ||
		!strings.Contains(err.Error(), "bring the files up to there") {
		t.Errorf("while it is read: %v", err)
	}
}

func chunks(t *testing.T, dir string) []string {
	t.Helper()
	list, err := filepath.Glob(filepath.Join(dir, "*.committed"))
	if err != nil || len(list) < 3 {
		t.Fatal(list, err)
	}
	return list
}

// Only the next signature shows the damage, and it is in another file.
func TestDamageInASignature(t *testing.T) {
	s := notary.New(t)
	w := open(t, filepath.Join(s.Dir, "ledger"))
	w.previous(s.Cert)
	damaged := filepath.Join(w.dir, "ledger_5-7.committed")
	b := fixture.File(t, damaged)
	last := binary.LittleEndian.Uint32(b[len(b)-4:]) // the table has where each entry begins
	b[last+ledger.HeaderSize] ^= 1                   // its tag, which only the secret checks
	fixture.Write(t, damaged, b)
	if _, err := w.recover(); !errors.Is(err, public.ErrUnusable) ||
		!strings.Contains(err.Error(), "and "+damaged+", whose last entry") {
		t.Error(err)
	}
}

// The disk has only a part of the entries after the proof of the snapshot, and that part may just
// be the end of the ledger. Then an older snapshot or the whole ledger can be used.
func TestPowerFailedBehindTheProof(t *testing.T) {
	s := notary.New(t)
	dir := t.TempDir()
	for _, path := range chunks(t, filepath.Join(s.Dir, "ledger")) {
		name, _ := chunk.ParseName(filepath.Base(path))
		b := fixture.File(t, path)
		if at := s.True.Name.Evidence; name.First == at {
			end := binary.LittleEndian.Uint64(b) // end of the entries: an open file has no table
			b, name.Last, name.Committed = b[:end], 0, false
			clear(b[:8])
			first := fixture.Must(ledger.ParseHeader(b[8:]))(t)
			second := b[8+first.Total():]
			// its length and place were written
			clear(second[ledger.HeaderSize+ledger.TagSize+ledger.IVSize:])
		} else if name.First > at {
			continue
		}
		fixture.Write(t, filepath.Join(dir, name.String()), b)
	}
	files, err := chunk.OpenDir(dir)
	if err != nil || files.Last() <= s.True.Name.Evidence {
		t.Fatalf("the ledger ends at %d, %v", files.Last(), err)
	}
	l := fixture.Must(snapshots.Load(s.True.Put(t, t.TempDir()), 0))(t)
	fixture.Fails(t, public.VerifySnapshotEvidence(files, l.Name, l.Snapshot), "no signature after")
	w := open(t, dir)
	w.previous(s.Cert)
	if r, err := w.recover(); err != nil || r.Origin.Last.Seqno != s.True.Name.Seqno {
		t.Errorf("without the snapshot: %+v, %v", r, err)
	}
}

// The ledger goes on after the snapshot, in a new folder or in one with the files of an earlier
// attempt.
func TestNothingButASnapshot(t *testing.T) {
	s := notary.New(t)
	w, l := beginning(t, s, &s.True)
	w.dir = filepath.Join(t.TempDir(), "new")
	w.config.Dir = w.dir
	for range 2 {
		r := fixture.Must(public.RecoverFromSnapshot(w.config, w.state, "this node"))(t)
		if r.Origin.Last != l.Origin.Last || r.Origin.View != l.Origin.Last.View+2 ||
			r.Root != l.Origin.Peaks.Root() || r.Files.Next() != l.Name.Seqno+1 {
			t.Errorf("%+v", r)
		}
		fixture.Check(t, r.Files.Close())
		fixture.Write(t, filepath.Join(w.dir, "ledger_5.recovery"), "given up")
	}
	fixture.Equal(t, files(t, w.dir)["ledger_5.recovery.ignored"], "given up", files(t, w.dir))
	fixture.Check(t, os.CopyFS(w.dir, os.DirFS(filepath.Join(s.Dir, "ledger"))))
	fixture.Fails(t, fixture.Err(public.RecoverFromSnapshot(w.config, w.state, "this node")),
		chunk.ErrNotEmpty,
		"beside a ledger")
}

// TestWhatASnapshotAloneMayNotSay: a state that names this node, one of another service, and one
// whose root was not signed are refused.
func TestWhatASnapshotAloneMayNotSay(t *testing.T) {
	s := notary.New(t)
	w, l := beginning(t, s, &s.True)
	w.config.Dir = t.TempDir()
	fixture.Fails(t, fixture.Err(public.RecoverFromSnapshot(w.config, w.state, trusted(t, l))),
		public.ErrForged,
		"it knows this node")
	w.previous(notary.New(t).Cert)
	fixture.Fails(t, fixture.Err(public.RecoverFromSnapshot(w.config, w.state, "this node")),
		public.ErrUnusable,
		"it is of another service")
	w.previous(s.Cert)
	w.config.Start.Peaks.Append(ledger.Digest{1})
	fixture.Fails(t, fixture.Err(public.RecoverFromSnapshot(w.config, w.state, "this node")),
		public.ErrUnusable,
		"its tree is not what was signed")
	if left := files(t, w.config.Dir); len(left) > 0 {
		t.Errorf("%d files were made", len(left))
	}
}

// trusted returns the id of a trusted node in the state of a snapshot.
func trusted(t *testing.T, l *snapshots.Loaded) string {
	t.Helper()
	for _, m := range fixture.Must(snapshot.Parse(fixture.File(t, l.Path)))(t).Maps {
		if m.Name == tables.NodesInfo {
			return string(m.Items[0].Key)
		}
	}
	t.Fatal("it names no node")
	return ""
}

// fullDiskState is a state that cannot write any more.
type fullDiskState struct{ public.State }

var errFull = errors.New("no room for the state")

func (fullDiskState) Flush() error { return errFull }

// The operator must not look for another copy of a good ledger.
func TestAFailingStateIsNoDamage(t *testing.T) {
	w := open(t, large(t))
	w.config.State = fullDiskState{w.state}
	if _, err := w.recover(); !errors.Is(err, errFull) || errors.Is(err, public.ErrUnusable) {
		t.Errorf("%v", err)
	}
}

// large writes a signed ledger with more bytes than there are between two flushes of the state.
func large(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	files := fixture.Must(chunk.Open(dir, chunk.Options{NoSync: true}))(t)
	key := fixture.Must(secret.FromBytes(make([]byte, secret.Size)))(t)
	tree := merkle.New()
	add := func(id ledger.TxID, flags ledger.Flags, table string, value []byte) {
		raw, _, leaf, err := ledger.AppendEntry(nil, id, flags, ledger.Digest{}, ledger.WriteSet{{
			Name: table, Writes: []ledger.Write{{Key: prefix.SingletonKey, Value: value}},
		}}, key)
		if err == nil {
			err = files.AppendCommitted(raw)
		}
		fixture.Check(t, err)
		tree.Append(leaf)
	}
	add(ledger.TxID{View: 2, Seqno: 1}, 0, "public:large", make([]byte, 33<<20))
	root := tree.Root()
	add(ledger.TxID{View: 2, Seqno: 2}, ledger.FlagChunkAfter, prefix.SignaturesTable,
		fmt.Appendf(nil, `{"root":%q,"seqno":2,"view":2}`, root.Hex()))
	fixture.Check(t, files.Close())
	return dir
}
