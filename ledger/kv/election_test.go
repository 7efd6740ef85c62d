package kv

import (
	"runtime"
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// beginIn does the same as Begin, with a txState of a chosen shard.
func beginIn(s *Store, shard int) *Tx {
	c := &txState{s: s, shard: &s.pins.shards[shard]}
	c.shard.add(c)
	return &Tx{c: c, id: c.id}
}

// TestBeginDuringARollback: one transaction sees writes that an election rolls back. Another one
// begins when the rollback has published the new head and is not yet done.
func TestBeginDuringARollback(t *testing.T) {
	d := newDriver(t)
	both := func(value string) {
		d.write(func(tx *Tx) {
			tx.Map("m").Put([]byte("a"), []byte(value))
			tx.Map("m").Put([]byte("b"), []byte(value))
		})
	}
	both("old")
	d.settle()
	both("rolled back")
	before := beginIn(d.Store, 1)
	defer before.Release()
	a := get(before, "m", "a")

	d.pins.shards[0].mu.Lock() // as a Begin there does, which delays a look at all shards
	done := make(chan struct{})
	go func() { defer close(done); d.Rollback(1) }()
	for d.Head().Seqno != 1 {
		runtime.Gosched()
	}
	during := beginIn(d.Store, 1)
	defer during.Release()
	d.pins.shards[0].mu.Unlock()
	<-done

	before.Map("m").Put([]byte("copy"), []byte(a))
	if !d.Conflicts(before) {
		t.Errorf("a transaction that read %q, which an election took back, may be sequenced", a)
	}
	during.Release()
	d.view++
	both("new")
	d.settle()
	if b := get(before, "m", "b"); a != "rolled back" || b != a {
		t.Errorf("one transaction reads a = %q and b = %q, which were always written together",
			a, b)
	}
}

// slowBase stops in one read of a map, after it has the answer.
type slowBase struct {
	*MemBase
	slow          string
	reached, goOn chan struct{}
}

func (b *slowBase) Get(dst []byte, name string, key []byte) ([]byte, ledger.Seqno, bool, error) {
	v, at, ok, err := b.MemBase.Get(dst, name, key)
	if name == b.slow {
		b.slow = ""
		b.reached <- struct{}{}
		<-b.goOn
	}
	return v, at, ok, err
}

// TestReadDuringAFill: a signature took its seqno before the reader began. It is filled in,
// committed and flushed while the reader waits for the base.
func TestReadDuringAFill(t *testing.T) {
	for name, evicted := range map[string]bool{
		"the new row is in the cache": false, "the new row was evicted": true,
	} {
		t.Run(name, func(t *testing.T) {
			base := &slowBase{
				MemBase: NewMemBase(), reached: make(chan struct{}), goOn: make(chan struct{}),
			}
			d := &driver{Store: New(base, Options{}), t: t, view: 2}
			id := func(n ledger.Seqno) ledger.TxID { return ledger.TxID{View: 2, Seqno: n} }
			forget := func() { d.cache = rowCache{}; d.cache.init(MinCacheBytes) }
			d.Apply(id(1), nil)
			d.Fill(id(1), one("signatures", "k", "first"))
			d.settle()
			forget()
			d.Apply(id(2), nil)
			reader := d.Begin()
			base.slow = "signatures"
			done := make(chan any)
			go func() {
				defer func() { done <- recover() }()
				get(reader, "signatures", "k")
			}()
			<-base.reached
			d.Fill(id(2), one("signatures", "k", "second"))
			d.settle()
			if evicted {
				forget()
			}
			base.goOn <- struct{}{}
			if p := <-done; p != nil {
				t.Fatalf("the reader stops the node: %v", p)
			}
			fixture.Equal(t, get(reader, "signatures", "k"),
				"first", "the transaction read the first signature, and now reads the")
			reader.Release()
			d.settle()
			later := d.Begin()
			defer later.Release()
			fixture.Equal(t, get(later, "signatures", "k"),
				"second", "a later transaction reads the", "signature")
		})
	}
}
