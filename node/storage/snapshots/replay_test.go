package snapshots

import (
	"bytes"
	"context"
	"encoding/hex"
	"path/filepath"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
	"concordat/tests/fixture/snapshotfile"
)

// Replays each recorded ledger, and makes a snapshot wherever CCF made one. The entries must have
// the same bytes.
func TestSnapshotsOfReplayedLedgersAreCCFs(t *testing.T) {
	services := fixture.Must(filepath.Glob(filepath.Join(fixture.Dir(t, "ccf-services"),
		"*", "ledger")))(t)
	compared := 0
	for _, dir := range services {
		service := filepath.Dir(dir)
		files := fixture.Must(filepath.Glob(filepath.Join(service, "snapshots", "*.committed")))(t)
		want := map[ledger.Seqno][]byte{}
		for _, file := range files {
			s := fixture.Must(snapshot.Parse(fixture.File(t, file)))(t)
			want[s.Seqno] = s.Entry
		}
		if len(want) == 0 {
			continue
		}
		for seqno, got := range replay(t, service, want) {
			if compared++; !bytes.Equal(got, want[seqno]) {
				t.Errorf("%s: the snapshot at %d differs", filepath.Base(service), seqno)
			}
		}
	}
	if compared < 18 {
		t.Errorf("only %d snapshots were compared", compared)
	}
}

// replay builds the state of a service, and makes snapshot entries at the given signatures.
func replay(t *testing.T, service string, at map[ledger.Seqno][]byte) map[ledger.Seqno][]byte {
	chain := secrets(t, service)
	files := fixture.Must(chunk.OpenDir(filepath.Join(service, "ledger")))(t)
	state := kv.NewMemory()
	got := map[ledger.Seqno][]byte{}
	var views []ledger.Seqno
	pinned := map[ledger.Seqno]*kv.Tx{}
	builders := map[ledger.Seqno]*snapshot.Builder{}
	err := files.Entries(func(seqno ledger.Seqno, raw []byte) error {
		e, err := ledger.ParseEntry(bytes.Clone(raw))
		if err != nil {
			return err
		}
		key, _ := chain.At(seqno)
		private, err := key.Open(e)
		if err != nil {
			return err
		}
		for uint64(len(views)) < e.View {
			views = append(views, seqno)
		}
		state.Apply(e.ID(), append(e.Public.Writes[:len(e.Public.Writes):len(e.Public.Writes)],
			private...))
		if at[seqno] != nil {
			builders[seqno] = snapshot.NewBuilder(seqno, e.Leaf(), viewsAt(views, seqno))
			pinned[seqno] = state.BeginAt(e.ID())
		}
		if seqno%7 == 0 {
			state.Commit(seqno)
			return state.Flush()
		}
		return nil
	})
	fixture.Check(t, err)
	state.Commit(state.Head().Seqno)
	for seqno, tx := range pinned {
		fixture.Check(t, Collect(context.Background(), tx, builders[seqno]))
		tx.Release()
		key, _ := chain.At(seqno)
		if got[seqno], err = snapshotfile.Finish(builders[seqno], key); err != nil {
			t.Fatal(err)
		}
	}
	return got
}

func secrets(t *testing.T, service string) *secret.Chain {
	var facts struct {
		Verified struct{ Secrets map[ledger.Seqno]string }
	}
	fixture.Decode(t, fixture.File(t, filepath.Join(service, "facts.json")), &facts)
	var chain secret.Chain
	for start, text := range facts.Verified.Secrets {
		b := fixture.Must(hex.DecodeString(text))(t)
		s, err := secret.FromBytes(b)
		if err == nil {
			err = chain.Add(start, s, nil)
		}
		fixture.Check(t, err)
	}
	return &chain
}
