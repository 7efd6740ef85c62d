package catchup

import (
	"bytes"
	"context"
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/ledger/prefix"
	"concordat/ledger/reader"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/node/storage/snapshots"
	"concordat/tests/fixture"
	"concordat/tests/fixture/notary"
)

// forge changes the first public value that it finds. It knows values by their repeated bytes.
func forge(b []byte) bool {
	i := bytes.Index(b, bytes.Repeat([]byte{3}, 50))
	if i >= 0 {
		copy(b[i:], "FORGED")
	}
	return i >= 0
}

// During a recovery, the node cannot check the tags of old entries. So an attacker who can write to
// the disk may also sign roots over forged values.
func TestForgedValuesWhileRecovering(t *testing.T) {
	for name, put := range map[string]func(t *testing.T, m *member, j *joiner){
		"in a file": func(t *testing.T, m *member, j *joiner) {
			j.copyFrom(t, m)
			j.forgeFiles(t, j.dir, 0)
		},
		"in a file, with some roots over it": func(t *testing.T, m *member, j *joiner) {
			j.copyFrom(t, m)
			j.forgeFiles(t, j.dir, 60)
		},
		"in all files, with their roots": func(t *testing.T, m *member, j *joiner) {
			j.copyFrom(t, m)
			j.forgeFiles(t, j.dir, j.cfg.PublicTo)
		},
		"in an archive, with its roots": func(t *testing.T, m *member, j *joiner) {
			archive := t.TempDir()
			fixture.Check(t, os.CopyFS(archive, os.DirFS(m.dir)))
			j.forgeFiles(t, archive, j.cfg.PublicTo)
			j.cfg.Archives = []string{archive}
		},
		"by a peer, once": func(t *testing.T, m *member, _ *joiner) {
			done := false
			m.spoil = func(piece []byte) ([]byte, error) {
				done = done || forge(piece)
				return piece, nil
			}
			t.Cleanup(func() {
				if !done {
					t.Error("nothing was changed")
				}
			})
		},
		"by a peer, with roots over it": func(t *testing.T, m *member, j *joiner) {
			tree, done := merkle.New(), false
			m.spoil = func(piece []byte) ([]byte, error) {
				if len(m.asked) > 1 { // the next node is honest
					return piece, nil
				}
				_, err := reader.SplitEntries(piece, 1, func(it chunk.Item) error {
					done = done || forge(it.Raw)
					tree.Append(resigned(t, it.Raw, tree.Root(), j.cfg.PublicTo))
					return nil
				})
				return piece, err
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMember(t, 1, 200)
			j := newJoiner(t, m).recovering(t, m, 150)
			put(t, m, j)
			j.run(t, m)
		})
	}
}

// forgeFiles changes a value in ledger files, and all signed roots over it up to a seqno.
func (j *joiner) forgeFiles(t *testing.T, dir string, to ledger.Seqno) {
	t.Helper()
	d := fixture.Must(chunk.OpenDir(dir))(t)
	tree, done := merkle.New(), false
	for _, info := range d.Chunks() {
		text := fixture.File(t, info.Path)
		for _, at := range entryOffsets(text) {
			h := fixture.Must(ledger.ParseHeader(text[at:]))(t)
			raw := text[at : at+int(h.Total())]
			done = done || forge(raw)
			tree.Append(resigned(t, raw, tree.Root(), to))
		}
		fixture.Write(t, info.Path, text)
	}
	if !done {
		t.Fatal("nothing was changed")
	}
}

// resigned puts another root into an entry, if that is a signature up to a seqno. It returns the
// entry's leaf.
func resigned(t *testing.T, raw []byte, root ledger.Digest, to ledger.Seqno) ledger.Digest {
	t.Helper()
	e, err := ledger.ParseEntry(raw)
	if err == nil && prefix.IsSignature(e) && e.Seqno <= to {
		row, _ := e.Public.Writes.Single(prefix.SignaturesTable)
		var was *receipt.NodeSignature
		if was, err = receipt.ParseNodeSignature(row); err == nil {
			copy(raw[bytes.Index(raw, []byte(was.Root.Hex())):], root.Hex())
			e, err = ledger.ParseEntry(raw)
		}
	}
	fixture.Check(t, err)
	return e.Leaf()
}

// Files change after a signature has proven them, and before their entries are applied. The node
// begins again without these files.
func TestFilesThatChangeWhileTheyAreRead(t *testing.T) {
	m := newMember(t, 1, 200)
	j := newJoiner(t, m)
	j.copyFrom(t, m)
	j.recovering(t, m, m.Committed().Seqno)
	m.write(t, 20)
	changed := false
	m.spoil = func(piece []byte) ([]byte, error) { // the files were checked before the first call
		if !changed {
			changed = true
			j.forgeFiles(t, j.dir, 0)
		}
		return piece, nil
	}
	j.run(t, m)
	if !changed {
		t.Error("nobody was asked")
	}
}

// notaryNode has the ledger of a notary's service.
type notaryNode struct {
	*notary.Service
	files *chunk.Dir
}

func (n notaryNode) Descriptor(context.Context) (prefix.Descriptor, error) {
	return prefix.Descriptor{
		Index: 1, Term: n.Last.View, Last: n.Last, Root: n.Root, Views: []ledger.Seqno{1, 1},
		Group: prefix.Group{Voters: []uint64{self}},
	}, nil
}

func (n notaryNode) Entries(_ context.Context, first, last ledger.Seqno,
	f func([]byte) error) error {
	for ; first <= last; first++ {
		raw, err := n.files.ReadEntry(first)
		if err == nil {
			err = f(raw)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// While the service is being recovered, no secret can prove a snapshot. So the ledger must prove
// it, even if its receipt is accepted.
func TestASnapshotThatTheLedgerDoesNotKnow(t *testing.T) {
	s := notary.New(t)
	files := fixture.Must(chunk.OpenDir(filepath.Join(s.Dir, "ledger")))(t)
	for _, c := range []struct {
		name  string
		file  *notary.File
		start ledger.Seqno
	}{{"true", &s.True, s.True.Name.Seqno}, {"forged", &s.Forged, 0}} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			c.file.Put(t, dir)
			state, log, late := kv.NewMemory(), fixture.Quiet, &secret.Chain{}
			defer state.Close()
			fixture.Check(t, late.Add(s.Last.Seqno, s.Secret, nil))
			r := fixture.Must(Run(t.Context(), Config{
				Dir: t.TempDir(), NoSync: true, Self: self,
				Secrets: prefix.ChainSecrets{Chain: late}, State: state,
				Source: notaryNode{s, files}, Now: time.Now, Log: log,
				PublicOnly: true, PublicTo: s.Last.Seqno - 1,
				Snapshots: &snapshots.Chooser{
					Dirs: []string{dir}, Services: []*x509.Certificate{s.Cert}, Log: log,
				},
			}))(t)
			defer r.Files.Close()
			tx := state.Begin()
			defer tx.Release()
			got, _ := tx.Map(notary.Table).Get([]byte(notary.Key))
			if r.Startup != c.start || r.Origin.Last != s.Last || string(got) != notary.True {
				t.Errorf("it began with %d, is at %v, and %s says %q", r.Startup,
					r.Origin.Last, notary.Key, got)
			}
		})
	}
}

// Uses a ledger so long that only a part of it is in memory at a time.
func TestReplayByCheckpoints(t *testing.T) {
	m := newMemberWith(t, 7, 30_000, 1<<20, 500)
	d := fixture.Must(chunk.OpenDir(m.dir))(t)
	size := int64(0)
	for _, i := range d.Chunks() {
		size += i.Size
	}
	if size < 2*checkpointBytes {
		t.Fatalf("the ledger has %d bytes only", size)
	}
	newJoiner(t, m).recovering(t, m, m.Committed().Seqno-600).run(t, m)
}
