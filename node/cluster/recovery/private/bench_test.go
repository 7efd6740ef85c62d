package private

import (
	"context"
	"crypto/sha256"
	"fmt"
	"testing"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/ledger/prefix"
	"concordat/ledger/secret"
	"concordat/ledger/store"
	"concordat/tests/fixture"
)

const (
	benchCount = 200_000
	benchValue = 256
	// perSignature is the number of transactions for each signature on a busy service.
	perSignature = 500
)

// benchLedger is a ledger in one piece of memory. Each transaction has one write.
type benchLedger struct {
	raw   []byte
	ends  []int // where each entry ends
	chain *secret.Chain
	root  ledger.Digest
}

func makeLedger(b *testing.B, keys int) *benchLedger {
	l := &benchLedger{chain: &secret.Chain{}}
	fixture.Check(b, l.chain.Add(1, newSecret(b, 1), nil))
	key, _ := l.chain.At(1)
	tree := merkle.Frontier{}
	tree.Append(ledger.Digest{})
	value := make([]byte, benchValue)
	for i := range benchCount {
		n := ledger.Seqno(i + 1)
		ws := ledger.WriteSet{{
			Name: "records", Writes: []ledger.Write{{Key: fmt.Appendf(nil, "record %d",
				i*7919%keys), Value: value}},
		}}
		if n%perSignature == 0 || n == benchCount {
			row := fmt.Appendf(nil, `{"root":"%s","seqno":%d,"view":2}`, tree.Root().Hex(), n)
			ws = ledger.WriteSet{{
				Name: prefix.SignaturesTable, Writes: []ledger.Write{{
					Key: prefix.SingletonKey, Value: row,
				}},
			}}
		}
		var leaf ledger.Digest
		var err error
		if l.raw, _, leaf, err = ledger.AppendEntry(l.raw, ledger.TxID{View: 2, Seqno: n}, 0,
			ledger.Digest{}, ws, key); err != nil {
			b.Fatal(err)
		}
		tree.Append(leaf)
		l.ends = append(l.ends, len(l.raw))
	}
	l.root = tree.Root()
	return l
}

// read implements Replay.Entries.
func (l *benchLedger) read(first, last ledger.Seqno, maxBytes int) ([]byte, ledger.Seqno, error) {
	from, n := l.start(first), first
	for n < last && l.ends[n]-from <= maxBytes {
		n++
	}
	return append([]byte(nil), l.raw[from:l.ends[n-1]]...), n + 1, nil
}

func (l *benchLedger) start(s ledger.Seqno) int {
	if s == 1 {
		return 0
	}
	return l.ends[s-2]
}

func (l *benchLedger) replay(dir string) *Replay {
	return &Replay{
		Dir: dir, Entries: l.read, Secrets: prefix.ChainSecrets{Chain: l.chain},
		ViewAt: func(ledger.Seqno) ledger.View { return 2 },
		Last:   ledger.TxID{View: 2, Seqno: benchCount}, Root: l.root,
	}
}

// bare only decrypts and hashes the same bytes, for comparison.
func (l *benchLedger) bare(b *testing.B) {
	key, _ := l.chain.At(1)
	from := 0
	for _, end := range l.ends {
		raw := l.raw[from:end]
		from = end
		e, err := ledger.ParseEntry(raw)
		if err == nil {
			_, err = key.OpenBytes(e)
		}
		fixture.Check(b, err)
		sink = sha256.Sum256(raw)
	}
}

var sink ledger.Digest

// report reports the costs of one transaction.
func report(b *testing.B, run func()) {
	before := fixture.CPU()
	for b.Loop() {
		run()
	}
	per := float64(b.N) * benchCount
	b.ReportMetric(float64((fixture.CPU()-before).Nanoseconds())/per, "cpu-ns/tx")
	b.ReportMetric(per/b.Elapsed().Seconds(), "tx/s")
	b.ReportMetric(0, "ns/op")
}

func BenchmarkReplay(b *testing.B) {
	for _, keys := range []int{1000, benchCount} {
		l := makeLedger(b, keys)
		b.Run(fmt.Sprintf("keys=%d/bare", keys), func(b *testing.B) {
			report(b, func() { l.bare(b) })
		})
		b.Run(fmt.Sprintf("keys=%d/replay", keys), func(b *testing.B) {
			report(b, func() {
				shadow := fixture.Must(l.replay(b.TempDir()).Run(context.Background()))(b)
				_ = shadow.Close()
			})
		})
		b.Run(fmt.Sprintf("keys=%d/graft", keys), func(b *testing.B) {
			report(b, func() { benchGraft(b, l) })
		})
	}
}

func benchGraft(b *testing.B, l *benchLedger) {
	b.StopTimer()
	shadow := fixture.Must(l.replay(b.TempDir()).Run(context.Background()))(b)
	defer shadow.Close()
	base := fixture.Must(store.Open(store.Options{Dir: b.TempDir()}))(b)
	live := kv.New(base, kv.Options{})
	defer live.Close()
	held := live.Begin()
	defer held.Release()
	b.StartTimer()
	fixture.Check(b, shadow.Graft(live))
}
