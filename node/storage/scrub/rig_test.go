package scrub

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/node/serve/historical"
	"concordat/tests/fixture"
)

const view = 2

// The files of a rig.
const (
	oldest = "ledger_1-4.committed"
	middle = "ledger_5-8.committed"
	newest = "ledger_9-12.committed"
)

// rig is a node's folder with three ledger files, and a scrubber that never rests.
type rig struct {
	*Scrubber
	t         *testing.T
	dir, good string   // good has the files as they were written
	peers     []string // their folders
	reader    *historical.Reader
	adopted   int
	log       fixture.Log
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, good: t.TempDir()}
	secrets := writeLedger(t, r.good, 1)
	r.dir = r.copyGood()
	cache := historical.New(historical.Config{
		Reader: historical.Reader{
			Source: r, Secrets: secrets, OnFailure: func(s ledger.Seqno) { r.Suspect(s) },
			ViewAt: func(ledger.Seqno) (ledger.View, bool) { return view, true },
		},
		Committed: func() ledger.TxID { return ledger.TxID{View: view, Seqno: 12} }, Now: time.Now,
	})
	r.reader = cache.Reader()
	r.Scrubber = New(Config{Percent: 100, Log: r.log.Logger(), Ledger: Ledger{
		Dirs: []string{r.dir}, FS: chunk.OS, Verify: cache.VerifyFile, Peers: r.listPeers,
		IsDiskLow: func() bool { return false },
		First:     func() ledger.Seqno { return 1 },
		Adopt:     func(ledger.Seqno) error { r.adopted++; return nil },
	}})
	return r
}

// writeLedger writes twelve entries. Every second one is a signature.
func writeLedger(t *testing.T, dir string, seed byte) *secret.Chain {
	key := fixture.Must(secret.FromBytes(bytes.Repeat([]byte{seed}, secret.Size)))(t)
	w := fixture.Must(chunk.Open(dir, chunk.Options{NoSync: true}))(t)
	defer w.Close()
	row := func(table string, value []byte) ledger.MapWrites {
		writes := []ledger.Write{{Key: make([]byte, 8), Value: value}}
		return ledger.MapWrites{Name: table, Writes: writes}
	}
	tree, peaks, leaves := merkle.New(), merkle.Frontier{}, []ledger.Digest{{}}
	for seqno := uint64(1); seqno <= 12; seqno++ {
		id, flags := ledger.TxID{View: view, Seqno: seqno}, ledger.Flags(0)
		writes := ledger.WriteSet{row("records", []byte("value"))}
		if seqno%2 == 0 {
			signature := receipt.NodeSignature{
				Cert: "cert", NodeID: "node", Root: tree.Root(), TxID: id, Signature: []byte{1},
			}
			writes = ledger.WriteSet{
				row(receipt.SignaturesTable, signature.Marshal()),
				row(receipt.TreeTable, merkle.MarshalTable(seqno-2, peaks, leaves)),
			}
			peaks, leaves = tree, nil
		}
		if seqno%4 == 0 {
			flags = ledger.FlagChunkAfter
		}
		raw, _, leaf, err := ledger.AppendEntry(nil, id, flags, ledger.Digest{}, writes, key)
		fixture.Check(t, err)
		fixture.Check(t, w.AppendCommitted(raw))
		tree.Append(leaf)
		leaves = append(leaves, leaf)
	}
	secrets := &secret.Chain{}
	fixture.Check(t, secrets.Add(1, key, nil))
	return secrets
}

func (r *rig) copyGood() string {
	dir := r.t.TempDir()
	fixture.Check(r.t, os.CopyFS(dir, os.DirFS(r.good)))
	return dir
}

func (r *rig) readFrom(dir string, seqno ledger.Seqno) ([]byte, error) {
	return fixture.Must(chunk.OpenDir(dir))(r.t).ReadEntry(seqno)
}

// ReadEntry implements history.Source.
func (r *rig) ReadEntry(seqno ledger.Seqno) ([]byte, error) { return r.readFrom(r.dir, seqno) }

// Copies lets history find good entries elsewhere, which must not hide a bad file.
func (r *rig) Copies(seqno ledger.Seqno) []func() []byte {
	return []func() []byte{func() []byte { return fixture.Must(r.readFrom(r.good, seqno))(r.t) }}
}

func (r *rig) listPeers() (list []historical.ReadFunc) {
	for _, dir := range r.peers {
		list = append(list, func(first, _ ledger.Seqno, _ int) ([]byte, ledger.Seqno, error) {
			raw, err := r.readFrom(dir, first)
			return raw, first, err
		})
	}
	return list
}

func (r *rig) flip(dir, name string, offset int, bits byte) {
	b := fixture.File(r.t, dir, name)
	b[offset] ^= bits
	path := filepath.Join(dir, name)
	before := fixture.Must(os.Stat(path))(r.t)
	fixture.Write(r.t, path, b)
	fixture.Check(r.t, os.Chtimes(path, time.Time{}, before.ModTime())) // as after a disk's fault
}

func (r *rig) remove(names ...string) {
	for _, name := range names {
		fixture.Check(r.t, os.Remove(filepath.Join(r.dir, name)))
	}
}

// expectDamaged runs the two rounds that a gap needs, and compares the report.
func (r *rig) expectDamaged(want ...File) {
	r.t.Helper()
	r.runRound(r.t.Context())
	r.runRound(r.t.Context())
	fixture.SlicesEqual(r.t, r.Damaged(), want, &r.log)
}

func (r *rig) expectMended() {
	r.t.Helper()
	r.expectDamaged()
	for _, name := range []string{oldest, middle, newest} {
		fixture.SlicesEqual(r.t, fixture.File(r.t, r.dir, name), fixture.File(r.t, r.good, name))
	}
	fixture.Equal(r.t, r.adopted > 0, true, "the node uses the files")
	fixture.Equal(r.t, len(fixture.Find(r.t, r.dir, stagingDir)), 0)
}
