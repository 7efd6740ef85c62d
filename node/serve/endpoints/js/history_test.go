package js

import (
	"bytes"
	"fmt"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/node/serve/historical"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// pastLedger is a ledger in memory. Each thousandth entry is a signature transaction, and each
// other one writes 100 bytes to the table "log".
type pastLedger struct {
	entries [][]byte // from seqno 1 on
	secrets secret.Chain
}

const signedEvery = 1000

func newPastLedger(t testing.TB, count int) *pastLedger {
	l := &pastLedger{}
	key := fixture.Must(secret.FromBytes(make([]byte, secret.Size)))(t)
	fixture.Check(t, l.secrets.Add(1, key, nil))
	tree := merkle.New()
	from, peaks, leaves := uint64(0), merkle.Frontier{}, []ledger.Digest{{}}
	row := func(table string, key, value []byte) ledger.MapWrites {
		return ledger.MapWrites{Name: table, Writes: []ledger.Write{{Key: key, Value: value}}}
	}
	for id := (ledger.TxID{View: 2, Seqno: 1}); len(l.entries) < count; id.Seqno++ {
		ws := ledger.WriteSet{row("log", id.AppendTo(nil), make([]byte, 100))}
		if id.Seqno%signedEvery == 0 {
			signature := receipt.NodeSignature{
				Cert: string(bytes.Repeat([]byte("c"), 700)), NodeID: "node", Root: tree.Root(),
				TxID: id, Signature: make([]byte, 103),
			}
			single := []byte(ledger.SingleKey)
			ws = ledger.WriteSet{
				row(receipt.SignaturesTable, single, signature.Marshal()),
				row(receipt.TreeTable, single, merkle.MarshalTable(from, peaks, leaves)),
			}
			from, peaks, leaves = id.Seqno, tree, nil
		}
		raw, _, leaf, err := ledger.AppendEntry(nil, id, 0, ledger.Digest{}, ws, key)
		fixture.Check(t, err)
		tree.Append(leaf)
		l.entries, leaves = append(l.entries, raw), append(leaves, leaf)
	}
	return l
}

func (l *pastLedger) ReadEntry(s ledger.Seqno) ([]byte, error) {
	return bytes.Clone(l.entries[s-1]), nil
}

func (l *pastLedger) ReadRun(first, last ledger.Seqno, _ int) ([]byte, ledger.Seqno, error) {
	return bytes.Join(l.entries[first-1:last], nil), last, nil
}

func (l *pastLedger) newCache(softLimit int) *historical.Cache {
	last := ledger.TxID{View: 2, Seqno: uint64(len(l.entries))}
	cache := historical.New(historical.Config{
		Reader: historical.Reader{Source: l, Secrets: &l.secrets,
			ViewAt: func(ledger.Seqno) (ledger.View, bool) { return last.View, true }},
		Committed: func() ledger.TxID { return last }, Now: time.Now, SoftLimit: softLimit,
	})
	for s := ledger.Seqno(signedEvery); s <= last.Seqno; s += signedEvery {
		cache.Signed(s)
	}
	return cache
}

// oneModule is an application with the same source under every name.
type oneModule string

func (m oneModule) Version() string              { return string(m) }
func (m oneModule) Module(string) ([]byte, bool) { return []byte(m), true }

// awaitRange polls for the first transactions, as a client does.
func awaitRange(t testing.TB, cache *historical.Cache, handle uint64, count int) {
	for fixture.Must(cache.Range(handle, 1, uint64(count), time.Hour))(t) == nil {
		time.Sleep(5 * time.Millisecond)
	}
}

// readRange fetches the first transactions, and returns what a script makes of their states. The
// script has the default heap.
func readRange(t testing.TB, apps *api.Apps, cache *historical.Cache, count int,
	use string) string {
	awaitRange(t, cache, 1, count)
	defer cache.Drop(1)
	source := fmt.Sprintf(`export function f() {
		const states = ccf.historical.getStateRange(1, 1, %d, 3600);
		let n = 0;
		%s
		return { body: states.length + " " + n };
	}`, count, use)
	tx, options := memory.Store(t).Begin(), api.DefaultOptions()
	defer tx.Release()
	options.Time = time.Minute
	out, err := apps.Call(t.Context(), api.Endpoint{Module: "/m.js", Function: "f"},
		oneModule(source), options, &api.Request{},
		&api.Host{Tx: tx, Access: api.AppRO, Historical: rangeView{cache: cache}})
	fixture.Check(t, err)
	if out.Error != nil {
		t.Fatal(out.Error.HTTPMessage, out.Error.Details)
	}
	return string(out.Body)
}

const (
	countRows  = `for (const s of states) s.kv.log.forEach(() => n++);`
	countSteps = `for (const s of states) n += s.receipt.proof?.length ?? 0;`
)

func TestTheLongestRangeFitsTheDefaultLimits(t *testing.T) {
	apps := api.NewApps()
	defer apps.Close()
	cache := newPastLedger(t, 100_000).newCache(0)
	got := readRange(t, apps, cache, 100_000, countRows+`
		n += " " + states[99998].receipt.leaf_components.commit_evidence.split(":")[1];`)
	fixture.Equal(t, got, "100000 99900 2.99999")
}

func liveBytes() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// A state that was read is garbage at once. Otherwise a script that goes through a range leaves
// hundreds of megabytes that count as live, and the next collection comes that much later.
func TestStatesThatWereReadAreNotRetained(t *testing.T) {
	const count = 5000
	past := fixture.Must(newPastLedger(t, signedEvery).newCache(0).Fetch(t.Context(), 1))(t)
	before := liveBytes()
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	for range count {
		fixture.Must(past.Begin())(t)
	}
	if each := (liveBytes() - before) / count; each > 500 {
		t.Errorf("%d bytes of each state survive a collection", each)
	}
}

// The soft limit holds for the memory that small transactions really take.
func TestRangesStayWithinTheSoftLimit(t *testing.T) {
	const limit = 8 << 20
	cache := newPastLedger(t, signedEvery).newCache(limit)
	before := liveBytes()
	for handle := range uint64(20) {
		awaitRange(t, cache, handle, signedEvery)
	}
	if held := liveBytes() - before; held > limit*5/4 {
		t.Errorf("the cache holds %d bytes", held)
	}
	runtime.KeepAlive(cache)
}

// Measures a range from the ledger's bytes to the script's response.
func BenchmarkStateRange(b *testing.B) {
	for _, bb := range []struct {
		name, use string
		count     int
	}{{"rows", countRows, 10_000}, {"receipts", countSteps, 10_000}, {"rows", countRows, 100_000}} {
		b.Run(fmt.Sprint(bb.name, " of ", bb.count), func(b *testing.B) {
			apps := api.NewApps()
			defer apps.Close()
			cache := newPastLedger(b, bb.count).newCache(0)
			b.ReportAllocs()
			for b.Loop() {
				readRange(b, apps, cache, bb.count, bb.use)
			}
		})
	}
}
