package historical

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

// memLedger is a ledger in memory: entries from seqno 1 on, with a signature transaction after each
// three.
type memLedger struct {
	mu      sync.Mutex
	entries [][]byte
	secrets secret.Chain
	every   uint64 // entries under one signature
}

func (b *memLedger) ReadEntry(s ledger.Seqno) ([]byte, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s == 0 || s > uint64(len(b.entries)) {
		return nil, errors.New("no such entry")
	}
	return bytes.Clone(b.entries[s-1]), nil
}

var z8 = make([]byte, 8)

const view = 2

// newLedger writes count application entries and the signature transactions over them.
func newLedger(t *testing.T, count int) *memLedger { return buildLedger(t, count, 0, 3) }

// newRekeyedLedger changes the ledger secret after each so many entries.
func newRekeyedLedger(t *testing.T, count, every int) *memLedger {
	return buildLedger(t, count, every, 3)
}

// newLedgerSignedEvery writes a signature transaction after each so many entries.
func newLedgerSignedEvery(t *testing.T, count, signed int) *memLedger {
	return buildLedger(t, count, 0, signed)
}

func buildLedger(t testing.TB, count, every, signed int) *memLedger {
	return buildLedgerOf(t, count, every, signed, oneRow)
}

func oneRow(i int) ledger.WriteSet {
	row := ledger.Write{Key: []byte("k"), Value: fmt.Appendf(nil, "v%d", i)}
	return ledger.WriteSet{{Name: "records", Writes: []ledger.Write{row}}}
}

func buildLedgerOf(t testing.TB, count, every, signed int,
	writes func(i int) ledger.WriteSet) *memLedger {
	t.Helper()
	b := &memLedger{every: uint64(signed)}
	rekey := func() {
		start := uint64(len(b.entries) + 1)
		key := fixture.Must(secret.FromBytes(bytes.Repeat([]byte{byte(start)}, secret.Size)))(t)
		fixture.Check(t, b.secrets.Add(start, key, nil))
	}
	rekey()
	tree := merkle.New()
	peaks, leaves := merkle.Frontier{}, []ledger.Digest{{}}
	from := uint64(0)
	add := func(ws ledger.WriteSet) ledger.Digest {
		id := ledger.TxID{View: view, Seqno: uint64(len(b.entries) + 1)}
		key, _ := b.secrets.At(id.Seqno)
		raw, _, leaf, err := ledger.AppendEntry(nil, id, 0, ledger.Digest{}, ws, key)
		fixture.Check(t, err)
		b.entries = append(b.entries, raw)
		if every > 0 && len(b.entries)%every == 0 {
			rekey()
		}
		return leaf
	}
	for i := range count {
		leaf := add(writes(i))
		tree.Append(leaf)
		leaves = append(leaves, leaf)
		if i%signed != signed-1 {
			continue
		}
		id := ledger.TxID{View: view, Seqno: uint64(len(b.entries) + 1)}
		row := (&receipt.NodeSignature{
			Cert: "cert", NodeID: "node", Root: tree.Root(), TxID: id, Signature: []byte{1},
		}).Marshal()
		before := tree
		leaf = add(ledger.WriteSet{
			{Name: receipt.SignaturesTable, Writes: []ledger.Write{{Key: z8, Value: row}}},
			{Name: receipt.TreeTable, Writes: []ledger.Write{{Key: z8, Value: merkle.MarshalTable(from, peaks, leaves)}}},
		})
		tree.Append(leaf)
		from, peaks, leaves = id.Seqno, before, []ledger.Digest{leaf}
	}
	return b
}

func (b *memLedger) ViewAt(s ledger.Seqno) (ledger.View, bool) {
	return view, s <= uint64(len(b.entries))
}

type clock struct {
	mu  sync.Mutex
	now time.Time
}

func (c *clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

func (c *clock) advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

func newTestCache(t testing.TB, b *memLedger, softLimit int) (*Cache, *clock) {
	t.Helper()
	c := &clock{now: time.Unix(1000, 0)}
	return New(Config{
		Reader:    Reader{Source: b, Secrets: &b.secrets, ViewAt: b.ViewAt},
		SoftLimit: softLimit, Now: c.Now,
		Committed: func() ledger.TxID {
			return ledger.TxID{View: view, Seqno: uint64(len(b.entries))}
		},
	}), c
}

// pollUntilReady polls until there is a result, as a client does.
func pollUntilReady[T any](t *testing.T, poll func() (T, bool, error)) (v T, err error) {
	t.Helper()
	fixture.Eventually(t, "the transaction is fetched", func() (ok bool) {
		v, ok, err = poll()
		return ok || err != nil
	})
	return v, err
}

// awaitRange polls for a range, which is cached for a minute, until it is there.
func awaitRange(t *testing.T, c *Cache, handle, first, last uint64) ([]*Transaction, error) {
	t.Helper()
	return pollUntilReady(t, func() ([]*Transaction, bool, error) {
		txs, err := c.Range(handle, first, last, time.Minute)
		return txs, txs != nil, err
	})
}

func awaitTx(t *testing.T, c *Cache, s ledger.Seqno) (*Transaction, error) {
	t.Helper()
	return pollUntilReady(t, func() (*Transaction, bool, error) {
		tx, err := c.Get(s)
		return tx, tx != nil, err
	})
}

func TestEveryTransactionHasItsWritesAndAReceipt(t *testing.T) {
	b := newLedger(t, 9)
	c, _ := newTestCache(t, b, 0)
	for s := uint64(1); s <= uint64(len(b.entries)); s++ {
		tx := fixture.Must(awaitTx(t, c, s))(t, s)
		if tx.ID != (ledger.TxID{View: view, Seqno: s}) || tx.IsSig != (s%4 == 0) {
			t.Errorf("%d is %s, signature: %v", s, tx.ID, tx.IsSig)
		}
		r := fixture.Must(tx.Receipt())(t, s)
		if r.Root() != tx.Cover.Node.Root {
			t.Errorf("the receipt of %d leads to another root", s)
		}
		if !tx.IsSig && string(tx.Writes[0].Writes[0].Value) != fmt.Sprintf("v%d", s-1-s/4) {
			t.Errorf("%d wrote %q", s, tx.Writes[0].Writes[0].Value)
		}
	}
}

func TestFirstGetStartsAFetch(t *testing.T) {
	c, _ := newTestCache(t, newLedger(t, 3), 0)
	if tx, err := c.Get(1); tx != nil || err != nil {
		t.Errorf("first answer: %v, %v", tx, err)
	}
}

// Flips each byte of an entry and of its signature transaction.
func TestNoChangedByteIsServed(t *testing.T) {
	b := newLedger(t, 3)
	for _, s := range []int{1, 4} {
		for i := range b.entries[s-1] {
			b.entries[s-1][i] ^= 0x20
			c, _ := newTestCache(t, b, 0)
			tx, err := c.Fetch(t.Context(), 1)
			if err == nil {
				t.Errorf("byte %d of entry %d changed, and %s is served", i, s, tx.ID)
			}
			b.entries[s-1][i] ^= 0x20
		}
	}
}

// Swaps whole entries.
func TestAnOldEntryInTheRightPlaceIsRefused(t *testing.T) {
	b := newLedger(t, 3)
	b.entries[0], b.entries[1] = b.entries[1], b.entries[0]
	c, _ := newTestCache(t, b, 0)
	fixture.Fails(t, fixture.Err(c.Fetch(t.Context(), 1)), ErrDamaged)
}

func TestAFailedFetchIsTriedAgain(t *testing.T) {
	b := newLedger(t, 3)
	good := b.entries[0]
	b.entries[0] = []byte("nonsense")
	c, _ := newTestCache(t, b, 0)
	if _, err := awaitTx(t, c, 1); !errors.Is(err, ErrDamaged) {
		t.Fatalf("got %v", err)
	}
	b.mu.Lock()
	b.entries[0] = good
	b.mu.Unlock()
	fixture.NoError(t, fixture.Err(awaitTx(t, c, 1)), "after the repair")
}

func TestRanges(t *testing.T) {
	b := newLedger(t, 9)
	c, now := newTestCache(t, b, 0)
	txs, err := awaitRange(t, c, 1, 2, 7)
	if err != nil || len(txs) != 6 || txs[0].ID.Seqno != 2 || txs[5].ID.Seqno != 7 {
		t.Fatalf("%d transactions, %v", len(txs), err)
	}
	if !c.Drop(1) || c.Drop(1) {
		t.Error("a handle is known until it is dropped, once")
	}
	now.advance(2 * time.Minute)
	if txs, err := c.Range(2, 1, 1, 0); txs != nil || err != nil {
		t.Errorf("an expiry of nothing: %v, %v", txs, err)
	}
	if txs, err := c.Range(2, 1, 1, 0); txs != nil || err != nil {
		t.Errorf("an expiry of nothing, asked again: %v, %v", txs, err)
	}
}

func TestInvalidRanges(t *testing.T) {
	c, _ := newTestCache(t, newLedger(t, 3), 0)
	for _, r := range [][2]uint64{{3, 2}, {0, 2}, {1, maxRange + 1}} {
		if _, err := c.Range(1, r[0], r[1], time.Minute); err == nil {
			t.Errorf("%d to %d is accepted", r[0], r[1])
		}
	}
	if txs, err := c.Range(1, 1, 1000, time.Minute); txs != nil || err != nil {
		t.Errorf("a range that is not committed yet: %v, %v", txs, err)
	}
}

// The newest requests stay, within the limit.
func TestTheSoftLimitHolds(t *testing.T) {
	b := newLedger(t, 30)
	limit := sizeOfRange(t, b) / 4
	c, now := newTestCache(t, b, limit)
	for s := uint64(1); s <= 30; s++ {
		now.advance(time.Second)
		fixture.Must(awaitTx(t, c, s))(t)
		c.mu.Lock()
		bytes := c.mu.bytes
		c.mu.Unlock()
		if bytes > limit {
			t.Fatalf("after %d: %d bytes are kept, the limit is %d", s, bytes, limit)
		}
	}
}

// A client that reads the whole ledger gets all of it. Finished requests are evicted for new ones.
func TestMoreTransactionsThanHandles(t *testing.T) {
	b := newLedger(t, 30)
	c, now := newTestCache(t, b, 0)
	c.maxHandles = 8
	for s := uint64(1); s <= uint64(len(b.entries)); s++ {
		now.advance(time.Second)
		fixture.Must(awaitTx(t, c, s))(t)
		c.mu.Lock()
		known := len(c.mu.handles)
		c.mu.Unlock()
		if known > c.maxHandles {
			t.Fatalf("after %d: %d requests are known, the limit is %d", s, known, c.maxHandles)
		}
	}
	last := uint64(len(b.entries))
	if tx, err := c.Get(last); tx == nil || err != nil {
		t.Errorf("the newest one is not kept: %v", err)
	}
	if tx, _ := c.Get(1); tx != nil {
		t.Error("the oldest one is still kept")
	}
}

// TestRecentlyUsedRequestIsNotEvicted: of two requests, the one that was used again stays cached.
func TestRecentlyUsedRequestIsNotEvicted(t *testing.T) {
	b := newLedger(t, 9)
	c, now := newTestCache(t, b, 0)
	c.maxHandles = 2
	for _, s := range []uint64{1, 2, 1, 3} {
		now.advance(time.Second)
		fixture.Must(awaitTx(t, c, s))(t)
	}
	if tx, _ := c.Get(1); tx == nil {
		t.Error("the one used last is gone")
	}
	if tx, _ := c.Get(2); tx != nil {
		t.Error("the one used least is kept")
	}
}

// Each entry opens with the secret of its time, alone and in a range, and is covered by a signature
// transaction under another secret.
func TestHistoryAcrossRekeys(t *testing.T) {
	b := newRekeyedLedger(t, 30, 2)
	last := uint64(len(b.entries))
	c, _ := newTestCache(t, b, 0)
	txs, err := awaitRange(t, c, 1, 1, last)
	if err != nil || len(txs) != int(last) || len(b.secrets.Links()) != len(b.entries)/2+1 {
		t.Fatalf("%d transactions, %d secrets, %v", len(txs), len(b.secrets.Links()), err)
	}
	for s := uint64(1); s <= last; s++ {
		alone := fixture.Must(awaitTx(t, c, s))(t, s)
		for _, tx := range []*Transaction{alone, txs[s-1]} {
			r, err := tx.Receipt()
			if err != nil || r.Root() != tx.Cover.Node.Root {
				t.Errorf("%d: its receipt: %v", s, err)
			}
			if !tx.IsSig && string(tx.Writes[0].Writes[0].Value) != fmt.Sprintf("v%d", s-1-s/4) {
				t.Errorf("%d wrote %q", s, tx.Writes[0].Writes[0].Value)
			}
		}
	}
	// A missing secret and a wrong one are errors, without a value.
	broken := newRekeyedLedger(t, 30, 2)
	broken.secrets.Rollback(9)
	c, _ = newTestCache(t, broken, 0)
	if tx, err := c.Fetch(t.Context(), 13); err == nil {
		t.Errorf("%s opens with the secret of another time", tx.ID)
	}
}
