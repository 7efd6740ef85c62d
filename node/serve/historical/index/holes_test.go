package index

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// pastLedger has transactions that no index has seen. Each writes its seqno modulo 100 as a key.
func pastLedger(count int, bad ...span) *memLedger {
	w := &memLedger{bad: bad}
	for s := 1; s <= count; s++ {
		w.commit(nil, put("m", fmt.Sprint(s%100)))
	}
	return w
}

func (w *memLedger) setBad(bad ...span) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.bad = slices.Clone(bad)
}

// awaitHoles waits until the index has read all but these spans.
func awaitHoles(t *testing.T, x *Index, want ...span) {
	t.Helper()
	fixture.Eventually(t, fmt.Sprint("the holes are ", want), func() bool {
		x.Retry()
		s := x.Status()
		return s.Lag == 0 && slices.EqualFunc(s.Holes, want, func(h Hole, s span) bool {
			return h == Hole{s.first, s.last}
		})
	})
}

func expectHole(t *testing.T, err error, want HoleError) {
	t.Helper()
	if got, ok := errors.AsType[*HoleError](err); !ok || *got != want {
		t.Errorf("got %v, want %+v", err, want)
	}
}

func TestOnlyQueriesThatNeedAHoleFail(t *testing.T) {
	w, hole := pastLedger(3000, span{1010, 1990}), HoleError{Hole: Hole{1010, 1990}}
	x := startIndex(t, w, "")
	fixture.Check(t, x.Watch("app", "m"))
	awaitHoles(t, x, span{1010, 1990})
	w.checkComplete(t, x, "m", "9", 1, 1009)
	w.checkComplete(t, x, "m", "91", 1991, 3000)
	for _, s := range []span{{1, 3000}, {1, 1010}, {1990, 3000}, {1500, 1500}} {
		expectHole(t, fixture.Err(x.Find("m", []byte("7"), s.first, s.last)), hole)
	}
	fixture.DeepEqual(t, fixture.Must(x.FindSome("m", []byte("7"), 1, 3000, 2))(t),
		Answer{[]ledger.Seqno{7, 107}, 107}, "a page that is full before the hole")
	latest := map[ledger.Seqno]ledger.Seqno{1009: 1007, 1010: 0, 2006: 0, 2007: 2007}
	for last, want := range latest {
		seqno, complete, err := x.FindLast("m", []byte("7"), last)
		fixture.Equal(t, seqno, want, last)
		fixture.Equal(t, complete, want != 0, last)
		if want == 0 {
			expectHole(t, err, hole)
		}
	}
	_, _, err := x.FindLast("m", []byte("unseen"), 3000)
	expectHole(t, err, hole)

	w.setBad()
	fixture.Eventually(t, "it retries by itself", func() bool { return len(x.Status().Holes) == 0 })
	w.checkComplete(t, x, "m", "7", 1, 3000)
}

// Holes close in any order while commits come, and postings move to the store.
func TestRandomHoles(t *testing.T) {
	for seed := range uint64(12) {
		r := rand.New(rand.NewPCG(seed, 2))
		var bad spanSet
		for range 6 {
			first := 1 + 100*r.Uint64N(20)
			bad.add(span{first, first + []uint64{0, 9, 99}[r.IntN(3)]})
		}
		w := pastLedger(2000, slices.Clone(bad)...)
		x := startSmall(t, w, "", 1<<(13+r.IntN(6)), maxLogBytes)
		fixture.Check(t, x.Watch("app", "m"))
		for {
			awaitHoles(t, x, bad...)
			for range 200 {
				key := fmt.Sprint(r.IntN(100))
				w.commit(x, put("m", key))
				first := 1 + r.Uint64N(w.committed().Seqno)
				w.checkAroundHoles(t, x, key, span{first, min(first+300, w.committed().Seqno)}, bad)
			}
			if len(bad) == 0 {
				break
			}
			i := r.IntN(len(bad))
			bad = slices.Delete(bad, i, i+1)
			w.setBad(bad...)
		}
	}
}

// checkAroundHoles checks that answers are right, and fail just if they depend on a bad entry.
func (w *memLedger) checkAroundHoles(t *testing.T, x *Index, key string, s span, bad spanSet) {
	t.Helper()
	isReadable := func(s span) bool { return slices.Equal(bad.gaps(s), []span{s}) }
	if isReadable(s) {
		w.checkComplete(t, x, "m", key, s.first, s.last)
	} else {
		fixture.Fails(t, fixture.Err(x.Find("m", []byte(key), s.first, s.last)), "cannot be read")
	}
	want := slices.Max(append(w.wantSeqnos("m", key, 1, s.first), 0))
	seqno, complete, err := x.FindLast("m", []byte(key), s.first)
	fixture.Equal(t, err == nil, isReadable(span{max(want, 1), s.first}), key, s, bad)
	if complete {
		fixture.Equal(t, seqno, want, key, s, bad)
	}
}

func TestASilentArchiveDelaysNoNewCommit(t *testing.T) {
	w := pastLedger(100)
	x := New(Config{
		Committed: w.committed, Log: fixture.Quiet,
		Read: func(_, _ ledger.Seqno, _ int, _ func(ledger.Seqno, ledger.WriteSet)) error {
			<-t.Context().Done()
			return t.Context().Err()
		},
	})
	x.spillAt = 1 << 10
	t.Cleanup(func() { fixture.NoError(t, x.Close()) })
	fixture.Background(t, x.Run)
	fixture.Check(t, x.Watch("app", "m"))
	for i := range ledger.Seqno(50) {
		w.commit(x, put("m", fmt.Sprint(i)))
		w.checkComplete(t, x, "m", fmt.Sprint(i), 101, 101+i)
	}
	fixture.DeepEqual(t, x.Status(), Status{Lag: 100})
}

// steppedIndex returns an index without goroutines that has read all it can.
func steppedIndex(t *testing.T, w *memLedger, c Config) *Index {
	c.Committed, c.Read, c.Log = w.committed, w.read, fixture.Quiet
	x := New(c)
	x.retryStep = time.Hour
	t.Cleanup(func() { fixture.NoError(t, x.Close()) })
	fixture.Check(t, x.Watch("app", "m"))
	for x.backfillBatch(t.Context()) {
	}
	return x
}

func TestAShortFailureOrASealedLedgerIsNoHole(t *testing.T) {
	w, sealed := pastLedger(50_000, span{1, 40_000}), true
	x := steppedIndex(t, w, Config{IsSealed: func() bool { return sealed }})
	if w.reads > 100 {
		t.Errorf("%d reads to pass over one file", w.reads)
	}
	for i := range 5 + graceRetries {
		fixture.DeepEqual(t, x.Status(), Status{Lag: 40_000})
		fixture.Equal(t, x.retryUnreadable(t.Context()), false, "before its time")
		sealed = i < 5
		x.Retry()
		fixture.Equal(t, x.retryUnreadable(t.Context()), true)
	}
	fixture.DeepEqual(t, x.Status(), Status{Holes: []Hole{{1, 40_000}}})
}

func TestHolesAreBounded(t *testing.T) {
	w := pastLedger(4 * maxHoles)
	for s := ledger.Seqno(1); s < 4*maxHoles; s += 2 {
		w.bad.add(span{s, s})
	}
	fixture.Equal(t, len(steppedIndex(t, w, Config{}).mu.unreadable), maxHoles+1)
}

func TestHistoryBeginsAfterWhatARecoveryHasLost(t *testing.T) {
	w, lost := pastLedger(300, span{1, 150}), HoleError{Hole{1, 150}, true}
	x := steppedIndex(t, w, Config{LostThrough: func() ledger.Seqno { return 150 }})
	expectHole(t, fixture.Err(x.Find("m", []byte("7"), 2, 300)), lost)
	expectHole(t, fixture.Err(x.Find("m", []byte("7"), 1, 150)), lost)
	_, _, err := x.FindLast("m", []byte("7"), 150)
	expectHole(t, err, lost)
	fixture.DeepEqual(t, fixture.Must(x.Find("m", []byte("7"), 1, 300))(t),
		fixture.Must(x.Find("m", []byte("7"), 151, 300))(t))
	seqno, complete, err := x.FindLast("m", []byte("a new key"), 300)
	fixture.Check(t, err)
	fixture.Equal(t, complete && seqno == 0, true)
	w.checkComplete(t, x, "m", "7", 151, 300)
	fixture.Equal(t, fixture.Must(x.Through("m"))(t), 300)
	fixture.DeepEqual(t, x.Status(), Status{})
}

func TestAStoreThatCannotBeMadeAgainIsAnError(t *testing.T) {
	w, dir := pastLedger(300), filepath.Join(t.TempDir(), "index")
	x := startIndex(t, w, dir)
	fixture.Check(t, x.Watch("app", "m"))
	w.checkComplete(t, x, "m", "7", 1, 300)
	x.storeMu.Lock()
	err := errors.Join(x.base.Close(), os.RemoveAll(dir), os.WriteFile(dir, nil, 0o600))
	x.storeMu.Unlock()
	fixture.Check(t, err)
	fixture.Eventually(t, "queries name the cause", func() bool {
		return errors.Is(fixture.Err(x.Find("m", []byte("7"), 1, 300)), ErrStoreFails)
	})
	fixture.Check(t, os.Remove(dir))
	fixture.Eventually(t, "the index is whole again", func() bool {
		list, complete, _ := x.Seqnos("m", []byte("7"), 1, 300)
		return complete && slices.Equal(list, []ledger.Seqno{7, 107, 207})
	})
}
