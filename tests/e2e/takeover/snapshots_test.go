//go:build integration

// Package takeover continues ledgers that CCF wrote. It tests their snapshots, and the recovery of
// recorded services on running nodes.
package takeover

import (
	"bytes"
	"context"
	"path/filepath"
	"reflect"
	"testing"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
	"concordat/node/storage/snapshots"
	"concordat/tests/fixture"
	"concordat/tests/fixture/recovered"
	"concordat/tests/fixture/snapshotfile"
	"concordat/tests/service"
)

// Replays each recorded ledger, and makes every snapshot that CCF took of it with the same bytes,
// seal included. A state loaded from such a snapshot must give the same bytes again.
func TestSnapshotsOfRecordedServices(t *testing.T) {
	compared := 0
	for _, recording := range recordedServices(t) {
		files := fixture.Find(t, recording, "snapshots", "*.committed")
		if len(files) == 0 {
			continue
		}
		t.Run(filepath.Base(recording), func(t *testing.T) {
			entries := readLedger(t, recording)
			chain := recovered.Open(t, recording, entries)
			for _, file := range files {
				s := fixture.Must(snapshot.Parse(fixture.File(t, file)))(t)
				name, ok := snapshot.ParseName(filepath.Base(file))
				if !ok {
					t.Fatalf("%s is no name of a snapshot", file)
				}
				verifySnapshotReceipt(t, entries, s, name)
				key, _ := chain.At(s.Seqno)
				want := snapshot.State{Seqno: s.Seqno, Leaf: s.Leaf, Views: s.Views}
				private := fixture.Must(s.PrivateMaps(key))(t, name)
				for what, state := range map[string]*kv.Store{
					"replayed": replayedStore(t, entries, chain, s.Seqno),
					"loaded":   loadedStore(t, entries[s.Seqno-1].ID(), s.Maps, private),
				} {
					b := snapshot.NewBuilder(want.Seqno, entries[s.Seqno-1].Leaf(),
						viewsAt(entries, s.Seqno))
					tx := state.Begin()
					fixture.Check(t, snapshots.Collect(context.Background(), tx, b))
					tx.Release()
					got := fixture.Must(snapshotfile.Finish(b, key))(t)
					if !bytes.Equal(got, s.Entry) {
						t.Errorf("%s: the snapshot of the %s state differs: %s", name, what,
							firstDifferingMap(t, got, s))
					}
					compared++
				}
			}
		})
	}
	if compared < 38 {
		t.Errorf("only %d snapshots were compared", compared)
	}
}

// verifySnapshotReceipt checks the receipt of a snapshot up to the identity that the ledger names,
// and its evidence.
func verifySnapshotReceipt(t *testing.T, entries []*ledger.Entry, s *snapshot.Snapshot,
	name snapshot.Name) {
	t.Helper()
	if _, err := s.Verify(serviceAt(t, entries, name.Evidence), name,
		receipt.Options{}); err != nil {
		t.Errorf("%s: %v", name, err)
	}
	row, err := snapshot.ParseEvidence(recovered.Cell(entries[name.Evidence-1],
		snapshot.EvidenceTable))
	if err != nil || row.Version != s.Seqno || row.Hash != s.Digest() {
		t.Errorf("%s: its evidence is %+v, %v", name, row, err)
	}
}

// serviceAt returns the certificate that the ledger names at a seqno.
func serviceAt(t *testing.T, entries []*ledger.Entry, seqno ledger.Seqno) []byte {
	t.Helper()
	var info struct{ Cert string }
	for _, e := range entries[:seqno] {
		recovered.Row(t, e, "public:ccf.gov.service.info", &info)
	}
	return []byte(info.Cert)
}

// readLedger returns every entry of a service. entries[i] has seqno i+1.
func readLedger(t *testing.T, recording string) []*ledger.Entry {
	t.Helper()
	return service.Ledger(t, filepath.Join(recording, "ledger"))
}

func replayedStore(t *testing.T, entries []*ledger.Entry, chain *recovered.Secrets,
	upTo ledger.Seqno) *kv.Store {
	t.Helper()
	state := kv.NewMemory()
	for _, e := range entries[:upTo] {
		key, _ := chain.At(e.Seqno)
		private := fixture.Must(key.Open(e))(t)
		state.Apply(e.ID(), append(e.Public.Writes[:len(e.Public.Writes):len(e.Public.Writes)],
			private...))
		if e.Seqno%5 == 0 {
			state.Commit(e.Seqno)
			fixture.Check(t, state.Flush())
		}
	}
	return state
}

func loadedStore(t *testing.T, id ledger.TxID, domains ...[]snapshot.Map) *kv.Store {
	t.Helper()
	state := kv.NewMemory()
	var batches []kv.MapBatch
	for _, maps := range domains {
		for _, m := range maps {
			b := kv.MapBatch{Name: m.Name, Row: kv.MapRow{Version: m.Version}}
			for _, i := range m.Items {
				b.Puts = append(b.Puts, kv.Row{Key: i.Key, Value: i.Value, Version: i.Version})
			}
			batches = append(batches, b)
		}
	}
	fixture.Check(t, state.Load(id, func() (b kv.MapBatch, ok bool, err error) {
		if len(batches) == 0 {
			return b, false, nil
		}
		b, batches = batches[0], batches[1:]
		return b, true, nil
	}))
	return state
}

// viewsAt returns the first seqno of each view up to a seqno.
func viewsAt(entries []*ledger.Entry, seqno ledger.Seqno) (views []ledger.Seqno) {
	for _, e := range entries[:seqno] {
		for uint64(len(views)) < e.View {
			views = append(views, e.Seqno)
		}
	}
	return views
}

// firstDifferingMap returns the name of the first map that differs from the recorded one.
func firstDifferingMap(t *testing.T, got []byte, want *snapshot.Snapshot) string {
	t.Helper()
	s, err := snapshot.Parse(got)
	if err != nil {
		return err.Error()
	}
	have := map[string]snapshot.Map{}
	for _, m := range s.Maps {
		have[m.Name] = m
	}
	for _, m := range want.Maps {
		if !reflect.DeepEqual(have[m.Name], m) {
			return m.Name
		}
	}
	if len(s.Maps) != len(want.Maps) {
		return "other maps"
	}
	return "the head or the private maps"
}

// recordedServices returns the folders of all recorded services that have a ledger.
func recordedServices(t *testing.T) []string {
	t.Helper()
	var list []string
	for _, kind := range []string{"ccf-ledgers", "ccf-services"} {
		dirs := fixture.Find(t, fixture.Dir(t, kind), "*", "ledger")
		for _, d := range dirs {
			list = append(list, filepath.Dir(d))
		}
	}
	if len(list) < 10 {
		t.Errorf("only %d recorded services", len(list))
	}
	return list
}
