package app

import (
	"errors"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/node/serve/endpoints/native"
	"concordat/node/serve/historical/index"
	"concordat/node/serve/http/frontend"
	"concordat/tests/fixture"
)

// The ledger has 20 writes of a key. The index has read ten of them, and waits for the others.
func TestAnIndexThatLags(t *testing.T) {
	notes, proceed := NewMap("notes", String, String), make(chan struct{})
	write := ledger.WriteSet{{Name: "notes", Writes: []ledger.Write{{Key: []byte("k")}}}}
	x := index.New(index.Config{
		Log: fixture.Quiet, CPUPercent: 100,
		Committed: func() ledger.TxID { return ledger.TxID{View: 2, Seqno: 20} },
		Read: func(first, _ ledger.Seqno, _ int, f func(ledger.Seqno, ledger.WriteSet)) error {
			if first > 10 {
				select {
				case <-proceed:
				case <-t.Context().Done():
				}
			}
			f(first, write)
			return nil
		},
	})
	t.Cleanup(func() { fixture.NoError(t, x.Close()) })
	fixture.Background(t, x.Run)
	c := &Ctx{fc: &frontend.Context{Ctx: t.Context()}, host: &native.Host{Index: x}}
	if _, _, err := notes.LastWrite(c, "k", 1, time.Hour); !errors.Is(err, ErrNotIndexed) {
		t.Errorf("before the index starts: %v", err)
	}
	fixture.Check(t, c.Index("lists", "notes"))
	expect := func(s Span, through ledger.Seqno, want ...ledger.Seqno) {
		t.Helper()
		seqnos, got, err := notes.WritesIn(c, "k", s)
		fixture.Check(t, err)
		fixture.SlicesEqual(t, seqnos, want, s)
		fixture.Equal(t, got, through, s)
	}
	expect(Span{First: 10, Last: 20, Timeout: time.Hour}, 10, 10)
	expect(Span{Last: 20, Limit: 2}, 2, 1, 2)
	expect(Span{First: 15, Last: 20, Timeout: time.Millisecond}, 14)
	expect(Span{First: 21, Last: 20, Timeout: time.Hour}, 20)
	fixture.Equal(t, fixture.Must(notes.IndexedThrough(c))(t), 10)
	if _, ready, err := notes.LastWrite(c, "k", 15, time.Millisecond); ready || err != nil {
		t.Errorf("beyond the index: %v, %v", ready, err)
	}
	// The index is past First, and has nothing yet for this key.
	time.AfterFunc(20*time.Millisecond, func() { close(proceed) })
	_, through, err := notes.WritesIn(c, "other", Span{Last: 20, Timeout: time.Hour})
	fixture.Check(t, err)
	fixture.Equal(t, through, 20, "an empty page before the timeout")
	if s, ready, err := notes.LastWrite(c, "k", 15, time.Hour); s != 15 || !ready || err != nil {
		t.Errorf("after waiting: %d, %v, %v", s, ready, err)
	}
	if _, _, err := notes.WritesIn(c, "k", Span{Last: 20, Limit: -1}); err == nil {
		t.Error("a negative limit is accepted")
	}
	if NewMap("ccf.x", String, String).ValuesAt(c, "k", nil, nil) == nil {
		t.Error("the past of a private table of the service can be read")
	}
}
