package snapshots

import (
	"context"
	"fmt"
	"testing"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/ledger/snapshot"
	"concordat/ledger/store"
	"concordat/tests/fixture/snapshotfile"
)

// Writes the entry of a large state, from the sealed files that nodes use. Keys have 8 bytes and
// values 100.
func BenchmarkSnapshot(b *testing.B) {
	for _, keys := range []int{10_000, 100_000, 1_000_000} {
		b.Run(fmt.Sprint(keys), func(b *testing.B) {
			base, err := store.Open(store.Options{Dir: b.TempDir()})
			if err != nil {
				b.Fatal(err)
			}
			state := kv.New(base, kv.Options{})
			defer func() {
				if err := state.Close(); err != nil {
					b.Error(err)
				}
			}()
			value := make([]byte, 100)
			const batch = 1000
			for i := range keys / batch {
				var w []ledger.Write
				for k := range batch {
					w = append(w, ledger.Write{
						Key: fmt.Appendf(nil, "%08d", i*batch+k), Value: value,
					})
				}
				state.Apply(ledger.TxID{View: 2, Seqno: ledger.Seqno(i + 1)},
					ledger.WriteSet{{Name: "records", Writes: w}})
				state.Commit(ledger.Seqno(i + 1))
			}
			if err := state.Flush(); err != nil {
				b.Fatal(err)
			}
			key, err := secret.FromBytes(make([]byte, secret.Size))
			if err != nil {
				b.Fatal(err)
			}
			b.ReportAllocs()
			for b.Loop() {
				tx := state.Begin()
				out := snapshot.NewBuilder(tx.Snapshot(), ledger.Digest{}, []ledger.Seqno{1, 1})
				if err := Collect(context.Background(), tx, out); err != nil {
					b.Fatal(err)
				}
				tx.Release()
				if _, err := snapshotfile.Finish(out, key); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
