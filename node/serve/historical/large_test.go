//go:build unix

package historical

import (
	"bytes"
	"crypto/sha256"
	"runtime"
	"syscall"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/secret"
	"concordat/node/serve/historical/index"
	"concordat/tests/fixture"
)

const largeLedger = 1_000_000

// newLargeCache writes ledger files of 10,000 entries each. An entry puts 300 bytes under the one
// key of "entries", and removes a key of its own from "digests".
func newLargeCache(b *testing.B) *Cache {
	var secrets secret.Chain
	key := fixture.Must(secret.FromBytes(make([]byte, secret.Size)))(b)
	fixture.Check(b, secrets.Add(1, key, nil))
	files := fixture.Must(chunk.Open(b.TempDir(), chunk.Options{NoSync: true}))(b)
	b.Cleanup(func() { fixture.NoError(b, files.Close()) })
	entries := ledger.MapWrites{Name: "entries", Writes: []ledger.Write{{
		Key: []byte("collection"), Value: bytes.Repeat([]byte("x"), 300),
	}}}
	var file []byte
	for id := (ledger.TxID{View: view, Seqno: 1}); id.Seqno <= largeLedger; id.Seqno++ {
		digest := sha256.Sum256(id.AppendTo(nil))
		ws := ledger.WriteSet{{Name: "digests", Removes: [][]byte{digest[:]}}, entries}
		var flags ledger.Flags
		if id.Seqno%10_000 == 0 {
			flags = ledger.FlagChunkAfter
		}
		var err error
		file, _, _, err = ledger.AppendEntry(file, id, flags, digest, ws, key)
		fixture.Check(b, err)
		if flags != 0 {
			fixture.Check(b, files.AppendCommitted(file))
			file = file[:0]
		}
	}
	return New(Config{
		Reader: Reader{Source: files, Secrets: &secrets,
			ViewAt: func(ledger.Seqno) (ledger.View, bool) { return view, true }},
		Committed: func() ledger.TxID { return ledger.TxID{View: view, Seqno: largeLedger} },
	})
}

// usage returns the CPU time of the process and its live heap.
func usage(b *testing.B) (cpu time.Duration, heap float64) {
	var u syscall.Rusage
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	fixture.Check(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()), float64(m.HeapAlloc)
}

// buildIndex indexes the whole ledger, as a node that has joined does.
func buildIndex(b *testing.B, c *Cache, mapName string) *index.Index {
	x := index.New(index.Config{
		Dir: b.TempDir(), Committed: c.cfg.Committed, Read: c.Writes, Log: fixture.Quiet,
		CPUPercent: 100,
	})
	b.Cleanup(func() { fixture.NoError(b, x.Close()) })
	fixture.Background(b, x.Run)
	fixture.Check(b, x.Watch("app", mapName))
	for fixture.Must(x.Through(mapName))(b) < largeLedger {
		time.Sleep(10 * time.Millisecond)
	}
	return x
}

// BenchmarkAMillion reports the CPU time of an index over a million entries, and of listing them
// all in pages of 1,000. Run it with -benchtime 1x.
func BenchmarkAMillion(b *testing.B) {
	c := newLargeCache(b)
	for _, mapName := range []string{"entries", "digests"} {
		b.Run(mapName, func(b *testing.B) {
			start, before := usage(b)
			x := buildIndex(b, c, mapName)
			built, after := usage(b)
			b.ReportMetric((built - start).Seconds(), "index-CPU-s")
			b.ReportMetric((after-before)/1e6, "index-heap-MB")
			if mapName == "entries" {
				listAll(b, c, x)
				listed, _ := usage(b)
				b.ReportMetric(float64(listed-built)/largeLedger, "list-CPU-ns/entry")
			}
		})
	}
}

func listAll(b *testing.B, c *Cache, x *index.Index) {
	size := 0
	for page := (index.Answer{}); page.Through < largeLedger; {
		page = fixture.Must(x.FindSome("entries", []byte("collection"), page.Through+1, largeLedger,
			1000))(b)
		fixture.Check(b, c.WritesAt(b.Context(), page.Seqnos,
			func(_ ledger.TxID, ws ledger.WriteSet) bool {
				size += len(ws.Only("entries"))
				return true
			}))
	}
	fixture.Equal(b, size, 300*largeLedger)
}
