package index

import (
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// A key with several runs of seqnos, between two other keys: in memory, and in the store.
func TestLastWritesAndPages(t *testing.T) {
	const last = 3*rowBytes*3 + 30 // each third transaction writes the key
	for _, stored := range []bool{false, true} {
		var w memLedger
		x := New(Config{Committed: w.committed, Read: w.read, Log: fixture.Quiet})
		defer x.Close()
		fixture.Check(t, x.Watch("app", "m"))
		for i := range last {
			w.commit(x, put("m", []string{"j", "l", "k"}[i%3]))
		}
		x.drainLog()
		if stored {
			x.spillAt = 0
			fixture.Check(t, x.spillPostings())
		}
		fixture.Equal(t, len(x.mu.maps["m"].fresh) == 0, stored)
		for run := range ledger.Seqno(4) {
			edge := run * 3 * (rowBytes + 1)
			for at := max(edge, 5) - 5; at < edge+8; at++ {
				seqno, complete, err := x.FindLast("m", []byte("k"), at)
				if seqno != at-at%3 || !complete || err != nil {
					t.Fatalf("stored %v, up to %d: %d, %v, %v", stored, at, seqno, complete, err)
				}
				next := seqno + 3
				fixture.DeepEqual(t, fixture.Must(x.FindSome("m", []byte("k"), at+1, last, 2))(t),
					Answer{[]ledger.Seqno{next, next + 3}, next + 3}, "stored", stored, "after", at)
			}
		}
		if seqno, complete, _ := x.FindLast("m", []byte("kk"), last); seqno != 0 || !complete {
			t.Errorf("a key that was never written: %d, %v", seqno, complete)
		}
		if _, complete, _ := x.FindLast("m", []byte("k"), last+1); complete {
			t.Error("an answer about what is not committed is complete")
		}
	}
}

func TestAnIndexSaysHowFarItIs(t *testing.T) {
	var w memLedger
	for range 2 * batchEntries {
		w.commit(nil, put("m", "k"))
	}
	x := New(Config{Committed: w.committed, Read: w.read, Log: fixture.Quiet})
	t.Cleanup(func() { fixture.NoError(t, x.Close()) })
	x.backfillBatch(t.Context())
	if _, err := x.Through("m"); err == nil || x.base != nil || w.reads > 0 {
		t.Errorf("before a map is watched: %v, store %v, %d reads", err, x.base, w.reads)
	}
	fixture.Check(t, x.Watch("app", "m"))
	x.backfillBatch(t.Context())
	fixture.Equal(t, fixture.Must(x.Through("m"))(t), batchEntries)
	if seqno, complete, _ := x.FindLast("m", []byte("k"), batchEntries+1); seqno != 0 || complete {
		t.Errorf("beyond the index: %d, %v", seqno, complete)
	}
	fixture.Background(t, x.Run)
	awaitComplete(t, x, "m", "k", 1, 2*batchEntries)
	fixture.Equal(t, fixture.Must(x.Through("m"))(t), 2*batchEntries)
}
