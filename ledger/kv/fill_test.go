package kv

import (
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

func one(name, key, value string) ledger.WriteSet {
	return ledger.WriteSet{{Name: name, Writes: []ledger.Write{{
		Key: []byte(key), Value: []byte(value),
	}}}}
}

func TestFilledTransactionKeepsItsPlace(t *testing.T) {
	s := NewMemory()
	var hooked []ledger.TxID
	s.OnCommit("signatures", func(id ledger.TxID, w ledger.MapWrites) {
		hooked = append(hooked, id)
	})
	s.Apply(ledger.TxID{View: 2, Seqno: 1}, one("m", "k", "1"))
	s.Apply(ledger.TxID{View: 2, Seqno: 2}, nil)
	s.Apply(ledger.TxID{View: 2, Seqno: 3}, one("m", "k", "3"))
	s.Fill(ledger.TxID{View: 2, Seqno: 2}, one("signatures", "z", "signed"))
	behind := s.Begin()
	if v, ok := behind.Map("signatures").Version([]byte("z")); !ok || v != 2 {
		t.Errorf("the signature has version %d, %v", v, ok)
	}
	behind.Release()
	s.Commit(3)
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	tx := s.Begin()
	defer tx.Release()
	if b, ok := tx.Map("signatures").Get([]byte("z")); !ok || string(b) != "signed" {
		t.Errorf("read %q, %v from the base", b, ok)
	}
	if len(hooked) != 1 || hooked[0].Seqno != 2 {
		t.Errorf("commit hooks saw %v", hooked)
	}
}

// A transaction that began before the fill keeps the state without the signature. It conflicts if
// it has read a key that the signature writes.
func TestFillDuringATransaction(t *testing.T) {
	for name, c := range map[string]struct {
		read func(*Tx)
		want bool
	}{
		"nothing":         {func(*Tx) {}, false},
		"another map":     {func(tx *Tx) { tx.Map("m").Get([]byte("k")) }, false},
		"the signature":   {func(tx *Tx) { tx.Map("signatures").Get([]byte("z")) }, true},
		"the whole map":   {func(tx *Tx) { tx.Map("signatures").Size() }, true},
		"the last change": {func(tx *Tx) { tx.Map("signatures").Modified() }, true},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t)
			d.put("signatures", "z", "first")
			d.settle()
			id := ledger.TxID{View: 2, Seqno: 2}
			d.Apply(id, nil)
			d.put("m", "k", "3")
			tx := d.Begin()
			defer tx.Release()
			c.read(tx)
			d.Fill(id, one("signatures", "z", "second"))
			c.read(tx)
			fixture.Equal(t, d.Conflicts(tx), c.want, "conflicts")
			d.settle()
			fixture.Equal(t, get(tx, "signatures", "z"),
				"first", "a running transaction sees the", "signature")
			if at, known := tx.Map("signatures").Modified(); known {
				t.Errorf("what the transaction sees is said to be as of %d", at)
			}
		})
	}
}

// The writes of a signature are part of the state on which the next transaction is sequenced, also
// before they are known.
func TestSequencedBehindASignature(t *testing.T) {
	look := func(tx *Tx) { tx.Map("signatures").Get([]byte("z")) }
	next := ledger.TxID{View: 2, Seqno: 2}
	for name, c := range map[string]struct {
		read       func(*Tx)
		then       func(*driver)
		now, later bool // whether it conflicts before and after that
	}{
		"filled in":         {look, func(d *driver) { d.Fill(next, one("signatures", "z", "second")) }, true, true},
		"rolled back":       {look, func(d *driver) { d.Rollback(1) }, true, false},
		"committed without": {look, func(d *driver) { d.Commit(2) }, true, false},
		"never looked at":   {func(tx *Tx) { tx.Map("m").Get([]byte("k")) }, func(*driver) {}, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t)
			first := ledger.TxID{View: 2, Seqno: 1}
			d.Apply(first, nil)
			d.Fill(first, one("signatures", "z", "first"))
			tx := d.Begin()
			defer tx.Release()
			c.read(tx)
			if d.Conflicts(tx) {
				t.Error("conflicts with nothing")
			}
			d.Apply(next, nil)
			fixture.Equal(t, d.Conflicts(tx), c.now, "behind the signature: conflicts")
			c.then(d)
			fixture.Equal(t, d.Conflicts(tx), c.later, "later: conflicts")
		})
	}
}

func TestFilledTransactionRollsBack(t *testing.T) {
	s := NewMemory()
	s.Apply(ledger.TxID{View: 2, Seqno: 1}, one("signatures", "z", "first"))
	s.Apply(ledger.TxID{View: 2, Seqno: 2}, nil)
	s.Fill(ledger.TxID{View: 2, Seqno: 2}, one("signatures", "z", "second"))
	s.Rollback(1)
	tx := s.Begin()
	defer tx.Release()
	if b, _ := tx.Map("signatures").Get([]byte("z")); string(b) != "first" {
		t.Errorf("after rollback the signature reads %q", b)
	}
}

// Each commit is reported once and in order, filled ones in their place, and nothing that was
// rolled back.
func TestEveryCommitIsReported(t *testing.T) {
	s := NewMemory()
	var told []string
	s.OnEveryCommit(func(id ledger.TxID, ws ledger.WriteSet) {
		told = append(told, id.String()+" "+ws[0].Name)
	})
	s.Apply(ledger.TxID{View: 2, Seqno: 1}, one("m", "k", "1"))
	s.Apply(ledger.TxID{View: 2, Seqno: 2}, nil)
	s.Apply(ledger.TxID{View: 2, Seqno: 3}, one("gone", "k", "3"))
	s.Fill(ledger.TxID{View: 2, Seqno: 2}, one("signatures", "z", "signed"))
	s.Commit(2)
	s.Rollback(2)
	s.Apply(ledger.TxID{View: 3, Seqno: 3}, one("n", "k", "3"))
	s.Commit(3)
	fixture.Equal(t, strings.Join(told, ", "), "2.1 m, 2.2 signatures, 3.3 n", "told")
}
