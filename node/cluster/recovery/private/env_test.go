package private

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"testing"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/ledger/prefix"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

// testEnv has a ledger, and a store with all its transactions.
type testEnv struct {
	t       testing.TB
	rng     *rand.Rand
	chain   *secret.Chain
	entries [][]byte // from seqno 1 on
	views   []ledger.View
	tree    merkle.Frontier
	view    ledger.View
	store   *kv.Store
	marks   []prefix.Origin // after each signature
	p       *prefix.Prefix
}

func newSecret(t testing.TB, b byte) *secret.Secret {
	return fixture.Must(secret.FromBytes(bytes.Repeat([]byte{b}, secret.Size)))(t)
}

func newTestEnv(t testing.TB, seed uint64) *testEnv {
	w := &testEnv{
		t: t, rng: rand.New(rand.NewPCG(seed, 3)), chain: &secret.Chain{}, view: 2,
		store: kv.NewMemory(),
	}
	w.tree.Append(ledger.Digest{}) // every tree has this leaf before the first transaction
	w.addSecret(1)
	w.p = prefix.New(prefix.Origin{}, prefix.ChainSecrets{Chain: w.chain}, 0, w.viewAt)
	return w
}

func (w *testEnv) addSecret(from ledger.Seqno) {
	fixture.Check(w.t, w.chain.Add(from, newSecret(w.t, byte(from)), nil))
}

func (w *testEnv) last() ledger.Seqno { return ledger.Seqno(len(w.entries)) }

func (w *testEnv) id(s ledger.Seqno) ledger.TxID { return ledger.TxID{View: w.viewAt(s), Seqno: s} }

func (w *testEnv) viewAt(s ledger.Seqno) ledger.View {
	if s == 0 || s > ledger.Seqno(len(w.views)) {
		return 0
	}
	return w.views[s-1]
}

// add seals one transaction.
func (w *testEnv) add(ws ledger.WriteSet) {
	id := ledger.TxID{View: w.view, Seqno: w.last() + 1}
	key, _ := w.chain.At(id.Seqno)
	raw, _, leaf, err := ledger.AppendEntry(nil, id, 0, ledger.Digest{}, ws, key)
	fixture.Check(w.t, err)
	w.entries, w.views = append(w.entries, raw), append(w.views, w.view)
	w.tree.Append(leaf)
	w.store.Apply(id, ws)
	fixture.Must(w.p.VerifyNext(raw))(w.t)
}

func (w *testEnv) sign() {
	row, _ := json.Marshal(map[string]any{
		"root": w.tree.Root().Hex(), "seqno": w.last() + 1, "view": w.view,
	})
	w.add(ledger.WriteSet{{
		Name: prefix.SignaturesTable, Writes: []ledger.Write{{
			Key: prefix.SingletonKey, Value: row,
		}},
	}})
	w.store.Commit(w.last())
	w.marks = append(w.marks, w.p.Origin())
}

// random makes writes to few keys of few maps, so that the same keys change often.
func (w *testEnv) random() ledger.WriteSet {
	var ws ledger.WriteSet
	for i, name := range []string{"a", "b", "only removed", "public:c"} {
		m := ledger.MapWrites{Name: name}
		for k := range 12 {
			key := fmt.Append(nil, "key ", string(rune('a'+k)))
			switch n := w.rng.IntN(24); {
			case n < 3 && i != 2:
				m.Writes = append(m.Writes, ledger.Write{
					Key: key, Value: fmt.Append(nil, w.rng.Uint64()),
				})
			case n == 3:
				m.Removes = append(m.Removes, key)
			}
		}
		if len(m.Writes)+len(m.Removes) > 0 {
			ws = append(ws, m)
		}
	}
	if len(ws) == 0 {
		return ledger.WriteSet{{Name: "public:c", Removes: [][]byte{[]byte("nothing")}}}
	}
	return ws
}

// grow adds n transactions, with a signature at the end and some in between. Now and then the view
// or the secret changes.
func (w *testEnv) grow(n int) {
	for range n {
		w.add(w.random())
		if w.rng.IntN(6) > 0 {
			continue
		}
		w.sign()
		switch w.rng.IntN(8) {
		case 0:
			w.view += 1 + ledger.View(w.rng.IntN(3))
		case 1:
			w.addSecret(w.last() + 1)
		}
	}
	w.sign()
}

// read implements Replay.Entries. It returns a random number of entries.
func (w *testEnv) read(first, last ledger.Seqno, maxBytes int) (raw []byte,
	next ledger.Seqno, err error) {
	limit := 1 + w.rng.IntN(maxBytes/256)
	for next = first; next <= last && (len(raw) == 0 ||
		len(raw)+len(w.entries[next-1]) <= limit); next++ {
		raw = append(raw, w.entries[next-1]...)
	}
	return raw, next, nil
}

// replay returns a Replay of the whole ledger.
func (w *testEnv) replay() *Replay {
	return &Replay{
		Entries: w.read, Secrets: prefix.ChainSecrets{Chain: w.chain}, ViewAt: w.viewAt,
		Last: w.id(w.last()), Root: w.tree.Root(),
	}
}

// from returns a snapshot of the store in its present state, directly after a signature.
func (w *testEnv) from() *From {
	tx := w.store.Begin()
	defer tx.Release()
	var parts []kv.MapBatch
	for _, info := range tx.Maps() {
		if ledger.IsPublic(info.Name) {
			continue
		}
		m := kv.MapBatch{Name: info.Name, Row: kv.MapRow{Version: info.Version}}
		tx.Map(info.Name).ForEachVersion(func(r kv.Row) bool {
			m.Puts = append(m.Puts, kv.Row{
				Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Version: r.Version,
			})
			return true
		})
		parts = append(parts, m)
	}
	next := 0
	return &From{Origin: w.p.Origin(), NextPart: func() (kv.MapBatch, bool, error) {
		if next == len(parts) {
			next = 0 // for another replay
			return kv.MapBatch{}, false, nil
		}
		next++
		return parts[next-1], true, nil
	}}
}

// late returns the state of a node that knows only the public part up to r, and everything after
// it.
func (w *testEnv) late(r ledger.Seqno) *kv.Store {
	s := kv.NewMemory()
	for i, raw := range w.entries {
		e := fixture.Must(ledger.ParseEntry(raw))(w.t)
		ws := e.Public.Writes
		if e.Seqno > r {
			key, _ := w.chain.At(e.Seqno)
			private := fixture.Must(key.Open(e))(w.t)
			ws = append(private[:len(private):len(private)], ws...) // "a" < "public:"
		}
		s.Apply(w.id(ledger.Seqno(i)+1), ws)
	}
	return s
}

func dump(tx *kv.Tx) string {
	var b bytes.Buffer
	for _, m := range tx.Maps() {
		fmt.Fprintf(&b, "%s@%d, %d keys\n", m.Name, m.Version, tx.Map(m.Name).Size())
		tx.Map(m.Name).ForEachVersion(func(r kv.Row) bool {
			fmt.Fprintf(&b, "  %s=%s@%d\n", r.Key, r.Value, r.Version)
			return true
		})
	}
	return b.String()
}
