package public_test

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/ledger/prefix"
	"concordat/ledger/secret"
	"concordat/ledger/store"
	"concordat/node/cluster/recovery/public"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

const (
	benchCount   = 200_000
	benchValue   = 256
	perSignature = 500
	perChunk     = 20 * perSignature
)

type anySignature struct{}

func (anySignature) VerifyPast(ledger.TxID, ledger.Digest, ledger.WriteSet) error { return nil }

// benchLedger writes a ledger in which each transaction writes 256 bytes to one key.
func benchLedger(b *testing.B, table string, keys int) string {
	dir := b.TempDir()
	key, err := secret.FromBytes(bytes.Repeat([]byte{1}, secret.Size))
	fixture.Check(b, err)
	files, err := chunk.Open(dir, chunk.Options{NoSync: true})
	fixture.Check(b, err)
	tree := merkle.Frontier{}
	tree.Append(ledger.Digest{})
	var segment []byte
	for n := ledger.Seqno(1); n <= benchCount; n++ {
		ws := ledger.WriteSet{{Name: table, Writes: []ledger.Write{{Key: fmt.Appendf(nil,
			"record %d", n*7919%uint64(keys)), Value: make([]byte, benchValue)}}}}
		flags := ledger.Flags(0)
		if n%perSignature == 0 {
			row := fmt.Appendf(nil, `{"root":"%s","seqno":%d,"view":2}`, tree.Root().Hex(), n)
			ws = ledger.WriteSet{{
				Name: prefix.SignaturesTable, Writes: []ledger.Write{{
					Key: prefix.SingletonKey, Value: row,
				}},
			}}
			if n%perChunk == 0 {
				flags = ledger.FlagChunkAfter
			}
		}
		var leaf ledger.Digest
		if segment, _, leaf, err = ledger.AppendEntry(segment, ledger.TxID{View: 2, Seqno: n},
			flags, ledger.Digest{}, ws, key); err != nil {
			b.Fatal(err)
		}
		tree.Append(leaf)
		if n%perSignature > 0 {
			continue
		}
		fixture.Check(b, files.Append(segment))
		fixture.Check(b, files.Commit(n))
		segment = segment[:0]
	}
	fixture.Check(b, files.Close())
	return dir
}

// Measures a public recovery, with ledgers of only private and of only public writes.
func BenchmarkPublic(b *testing.B) {
	cert := pki.Service(b, keys.ValidForDays(time.Now(), 1)).PEM
	for _, c := range []struct {
		table string
		keys  int
	}{{"private", benchCount}, {"public:records", 1000}, {"public:records", benchCount}} {
		dir := benchLedger(b, c.table, c.keys)
		b.Run(fmt.Sprintf("%s/keys=%d", c.table, c.keys), func(b *testing.B) {
			before := fixture.CPU()
			for b.Loop() {
				base, err := store.Open(store.Options{Dir: b.TempDir()})
				fixture.Check(b, err)
				state := kv.New(base, kv.Options{})
				state.Start()
				_, err = public.Check(context.Background(), public.Config{
					Dir: dir, State: state, Verifier: anySignature{},
					ServiceCert: func() string { return string(cert) },
					Log:         fixture.Quiet, Now: time.Now,
				})
				fixture.Check(b, err)
				_ = state.Close()
			}
			per := float64(b.N) * benchCount
			b.ReportMetric(float64((fixture.CPU()-before).Nanoseconds())/per, "cpu-ns/tx")
			b.ReportMetric(per/b.Elapsed().Seconds(), "tx/s")
			b.ReportMetric(0, "ns/op")
		})
	}
}
