package index

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// memLedger is a ledger in memory whose commits an index follows.
type memLedger struct {
	mu    sync.Mutex
	sets  []ledger.WriteSet // from seqno 1 on
	reads int
	bad   spanSet // a read that has one of these fails as a whole
}

func (w *memLedger) committed() ledger.TxID {
	w.mu.Lock()
	defer w.mu.Unlock()
	return ledger.TxID{View: 2, Seqno: uint64(len(w.sets))}
}

func (w *memLedger) read(first, last ledger.Seqno, _ int, f func(ledger.Seqno,
	ledger.WriteSet)) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reads++
	if i := w.bad.search(first); i < len(w.bad) && w.bad[i].first <= last {
		return errors.New("the file is gone")
	}
	if first == 0 || last > uint64(len(w.sets)) {
		return errors.New("no such entry")
	}
	for s := first; s <= last; s++ {
		f(s, w.sets[s-1])
	}
	return nil
}

// commit adds a transaction. It tells the index as the store does: before other readers see the
// commit.
func (w *memLedger) commit(x *Index, ws ledger.WriteSet) {
	s := w.committed().Seqno + 1
	if x != nil {
		x.Committed(ledger.TxID{View: 2, Seqno: s}, ws)
	}
	w.mu.Lock()
	w.sets = append(w.sets, ws)
	w.mu.Unlock()
}

// wantSeqnos returns the correct answer of an index.
func (w *memLedger) wantSeqnos(mapName, key string,
	first, last ledger.Seqno) (list []ledger.Seqno) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for s := max(first, 1); s <= min(last, uint64(len(w.sets))); s++ {
		m, ok := w.sets[s-1].Map(mapName)
		if !ok {
			continue
		}
		wrote := slices.ContainsFunc(m.Writes, func(x ledger.Write) bool {
			return string(x.Key) == key
		})
		if wrote || slices.ContainsFunc(m.Removes, func(k []byte) bool {
			return string(k) == key
		}) {
			list = append(list, s)
		}
	}
	return list
}

func put(mapName string, keys ...string) ledger.WriteSet {
	m := ledger.MapWrites{Name: mapName}
	for _, k := range keys {
		m.Writes = append(m.Writes, ledger.Write{
			Key: []byte(k), Value: []byte("a value that nobody indexes"),
		})
	}
	return ledger.WriteSet{m}
}

func startIndex(t *testing.T, w *memLedger, dir string) *Index {
	return startSmall(t, w, dir, spillBytes, maxLogBytes)
}

// startSmall starts an index with less memory.
func startSmall(t *testing.T, w *memLedger, dir string, spillAt, logBytes int) *Index {
	t.Helper()
	x := New(Config{
		Dir: dir, Committed: w.committed, Read: w.read,
		Log: fixture.Quiet, CPUPercent: 100,
	})
	x.spillAt, x.commitLog.limit, x.retryStep = spillAt, logBytes, time.Millisecond
	t.Cleanup(func() { fixture.NoError(t, x.Close()) })
	fixture.Background(t, x.Run)
	return x
}

// awaitComplete polls until the answer is complete.
func awaitComplete(t *testing.T, x *Index, mapName, key string,
	first, last ledger.Seqno) []ledger.Seqno {
	t.Helper()
	var list []ledger.Seqno
	fixture.Eventually(t, fmt.Sprint(mapName, " reaches ", last), func() (complete bool) {
		var err error
		list, complete, err = x.Seqnos(mapName, []byte(key), first, last)
		fixture.Check(t, err)
		return complete
	})
	return list
}

func (w *memLedger) checkComplete(t *testing.T, x *Index, mapName, key string,
	first, last ledger.Seqno) {
	t.Helper()
	got, want := awaitComplete(t, x, mapName, key, first, last), w.wantSeqnos(mapName, key, first,
		last)
	fixture.DeepEqual(t, got, want, mapName, key, first, "to", last)
}

func TestCommitsAreFoundAtOnce(t *testing.T) {
	var w memLedger
	x := startIndex(t, &w, "")
	fixture.Check(t, x.Watch("app", "m"))
	for i := range 10 {
		w.commit(x, put([]string{"m", "n"}[i%2], "k", "l"))
	}
	w.commit(x, ledger.WriteSet{{Name: "m", Removes: [][]byte{[]byte("k")}}})
	list, complete, err := x.Seqnos("m", []byte("k"), 1, 11)
	if err != nil || !complete || !slices.Equal(list, []ledger.Seqno{1, 3, 5, 7, 9, 11}) {
		t.Errorf("%v, %v, %v", list, complete, err)
	}
	if w.reads > 0 {
		t.Errorf("the ledger was read %d times for what was seen", w.reads)
	}
	if _, complete, _ = x.Seqnos("m", []byte("k"), 1, 12); complete {
		t.Error("an answer about what is not committed says that it is complete")
	}
	if _, _, err = x.Seqnos("n", []byte("k"), 1, 11); !errors.Is(err, ErrNotWatched) {
		t.Errorf("a map that nobody watches: %v", err)
	}
}

// At first the index sees only the public part of each transaction.
func TestAnewAfterARecovery(t *testing.T) {
	var w memLedger
	x := startIndex(t, &w, "")
	fixture.Check(t, errors.Join(x.Watch("app", "m", "public:n"), x.Install("late", "m")))
	for range 20 {
		x.Committed(ledger.TxID{View: 2, Seqno: w.committed().Seqno + 1}, put("public:n", "k"))
		w.commit(nil, append(put("m", "k"), put("public:n", "k")...))
	}
	if list := awaitComplete(t, x, "m", "k", 1, 20); len(list) > 0 {
		t.Fatalf("private writes were seen: %v", list)
	}
	x.Anew()
	w.commit(x, put("m", "k"))
	w.checkComplete(t, x, "m", "k", 1, 21)
	w.checkComplete(t, x, "public:n", "k", 1, 21)
	if list := x.Watermarks(); len(list) != 3 {
		t.Errorf("watched: %v", list)
	}
}

// Maps that are watched late, one after another, are complete in the end.
func TestEarlierWritesAreBackfilled(t *testing.T) {
	var w memLedger
	x := startIndex(t, &w, "")
	for i := range 3000 {
		w.commit(x, put("m", fmt.Sprint(i%7)))
	}
	fixture.Check(t, x.Watch("app", "m"))
	w.checkComplete(t, x, "m", "3", 1, 3000)
	w.commit(x, put("m", "3"))
	w.checkComplete(t, x, "m", "3", 2900, 3001)
	fixture.Check(t, x.Watch("app", "m", "public:n"))
	w.commit(x, put("public:n", "3"))
	w.checkComplete(t, x, "public:n", "3", 0, 3002)
	fixture.Check(t, x.Watch("other", "o"))
	fixture.Check(t, x.Watch("app"))
	fixture.Fails(t, fixture.Err(x.Find("m", []byte("3"), 1, 1)), ErrNotWatched,
		"a map that nobody wants any more")
	w.checkComplete(t, x, "o", "3", 0, 3002)
	fixture.Check(t, x.Watch("app", "m"))
	w.checkComplete(t, x, "m", "3", 0, 3002)
}

// Compares the index with the correct answers. Memory is so small that the index writes to the
// store, lags and catches up all the time.
func TestRandomHistories(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 1))
			var w memLedger
			x := startSmall(t, &w, filepath.Join(t.TempDir(), "index"),
				1<<(8+r.IntN(8)), 1<<(6+r.IntN(10)))
			names := []string{"a", "b", "public:c"}
			key := func() string {
				if r.IntN(10) == 0 {
					return strings.Repeat("long", 20+r.IntN(3))
				}
				return fmt.Sprint(r.IntN(20))
			}
			for range 4000 {
				var ws ledger.WriteSet
				for _, name := range names {
					if r.IntN(2) == 0 {
						continue
					}
					m := ledger.MapWrites{Name: name}
					if r.IntN(4) == 0 {
						m.Removes = [][]byte{[]byte(key())}
					} else {
						m.Writes = []ledger.Write{{Key: []byte(key()), Value: []byte("v")}}
					}
					ws = append(ws, m)
				}
				w.commit(x, ws)
				if r.IntN(500) == 0 {
					fixture.Check(t, x.Watch("app", names[r.IntN(3)], names[r.IntN(3)]))
				}
				if r.IntN(50) == 0 {
					first := 1 + r.Uint64N(w.committed().Seqno)
					w.checkPartial(t, x, names[r.IntN(3)], key(), first, first+r.Uint64N(500))
				}
			}
			fixture.Check(t, x.Watch("app", names...))
			for _, name := range names {
				for k := range 20 {
					first := 1 + r.Uint64N(3999)
					w.checkComplete(t, x, name, fmt.Sprint(k), first, first+r.Uint64N(4000-first))
				}
				w.checkComplete(t, x, name, strings.Repeat("long", 21), 1, 4000)
			}
		})
	}
}

// checkPartial compares an answer, complete or not, with the truth up to the end of the answer.
func (w *memLedger) checkPartial(t *testing.T, x *Index, mapName, key string,
	first, last ledger.Seqno) {
	t.Helper()
	a, err := x.Find(mapName, []byte(key), first, last)
	if errors.Is(err, ErrNotWatched) {
		return
	}
	fixture.Check(t, err)
	fixture.DeepEqual(t, a.Seqnos, w.wantSeqnos(mapName, key, first, min(last, a.Through)), mapName,
		key,
		first, "to", last, "through", a.Through)
	seqno, complete, err := x.FindLast(mapName, []byte(key), first)
	fixture.Check(t, err)
	if want := append([]ledger.Seqno{0}, w.wantSeqnos(mapName, key, 1, first)...); complete {
		fixture.Equal(t, seqno, want[len(want)-1], "the last write of", mapName, key, "up to", first)
	}
}

func TestLongAnswersComeInParts(t *testing.T) {
	var w memLedger
	x := startSmall(t, &w, t.TempDir(), 1<<10, maxLogBytes)
	fixture.Check(t, x.Watch("app", "m"))
	last := uint64(MaxSeqnos*2 + 5)
	for range last {
		w.commit(x, put("m", "hot"))
	}
	next, total := uint64(1), 0
	for parts := 0; next <= last; parts++ {
		a, err := x.Find("m", []byte("hot"), next, last)
		if err != nil || len(a.Seqnos) > MaxSeqnos || parts > 10_000 {
			t.Fatalf("part %d: %d seqnos, %v", parts, len(a.Seqnos), err)
		}
		for _, s := range a.Seqnos {
			if s != next {
				t.Fatalf("%d where %d was due", s, next)
			}
			next, total = s+1, total+1
		}
		if len(a.Seqnos) == 0 {
			time.Sleep(time.Millisecond) // until it lags
		}
	}
	fixture.Equal(t, total, int(last))
}

// The files show no key, and a change of them costs only time.
func TestFilesAreSealed(t *testing.T) {
	var w memLedger
	dir := t.TempDir()
	x := startSmall(t, &w, dir, 1<<10, maxLogBytes)
	fixture.Check(t, x.Watch("app", "m"))
	const last = 200_000
	for i := range last {
		w.commit(x, put("m", fmt.Sprintf("a private key %d", i%50_000)))
	}
	w.checkComplete(t, x, "m", "a private key 77", 1, last)
	read := 0
	for _, f := range fixture.Find(t, dir, "*.sst") {
		b, err := os.ReadFile(f)
		if errors.Is(err, os.ErrNotExist) {
			continue // part of a larger one by now
		}
		if read += len(b); err != nil || bytes.Contains(b, []byte("private key")) {
			t.Errorf("%s holds a key as it is, or cannot be read: %v", f, err)
		}
	}
	if read == 0 {
		t.Error("nothing was spilled")
	}
	key := 0
	fixture.Eventually(t, "the damage is noticed", func() bool {
		for _, f := range fixture.Must(filepath.Glob(filepath.Join(dir, "*.sst")))(t) {
			_ = os.Truncate(f, 0) // it may be gone
		}
		key += 997
		w.checkComplete(t, x, "m", fmt.Sprint("a private key ", key%50_000), 1, last)
		x.mu.RLock()
		defer x.mu.RUnlock()
		return x.mu.resets > 0
	})
}

// The index reads the lost part from the ledger again, and no answer in between leaves anything
// out.
func TestFailedStoreIsRebuilt(t *testing.T) {
	var w memLedger
	x := startSmall(t, &w, t.TempDir(), 1<<10, maxLogBytes)
	fixture.Check(t, x.Watch("app", "m"))
	for i := range 5000 {
		w.commit(x, put("m", fmt.Sprint(i%10)))
	}
	w.checkComplete(t, x, "m", "7", 1, 5000)
	x.storeMu.RLock()
	failed := x.base
	x.storeMu.RUnlock()
	fixture.Check(t, failed.Close())
	var list []ledger.Seqno
	fixture.Eventually(t, "it is made again", func() bool {
		got, complete, err := x.Seqnos("m", []byte("7"), 1, 5000)
		list = got
		return err == nil && complete
	})
	fixture.DeepEqual(t, list, w.wantSeqnos("m", "7", 1, 5000))
}

func TestTooManyMaps(t *testing.T) {
	x := New(Config{Committed: (&memLedger{}).committed, Log: fixture.Quiet})
	var names []string
	for i := range MaxMaps + 1 {
		names = append(names, fmt.Sprint(i))
	}
	fixture.Fails(t, x.Watch("app", names...), "declare fewer")
	fixture.NoError(t, x.Watch("app", names[1:]...))
	fixture.NoError(t, x.Close())
}

// TestWritersAndReadersAtOnce is for the race detector.
func TestWritersAndReadersAtOnce(t *testing.T) {
	var w memLedger
	x := startSmall(t, &w, t.TempDir(), 1<<12, 1<<10)
	var group sync.WaitGroup
	done := make(chan struct{})
	group.Go(func() {
		defer close(done)
		for i := range 5000 {
			w.commit(x, put("m", fmt.Sprint(i%100)))
			if i%1000 == 0 {
				fixture.NoError(t, x.Watch("app", []string{"m", "n"}[i/1000%2], "m"))
			}
		}
	})
	for range 2 {
		group.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
					w.checkPartial(t, x, "m", "7", 1, 5000)
				}
			}
		})
	}
	group.Wait()
	w.checkComplete(t, x, "m", "7", 1, 5000)
}

// Maps are declared again and again during writes to the store, without a deadlock.
func TestDeploymentsWhileItSpills(t *testing.T) {
	var w memLedger
	x := startSmall(t, &w, t.TempDir(), 1, maxLogBytes)
	// The timeout is that of one round, so a slow machine does not look like a deadlock.
	done, timeout := make(chan struct{}), time.NewTimer(time.Minute)
	go func() {
		defer close(done)
		for i := range 3000 {
			timeout.Reset(time.Minute)
			fixture.NoError(t, x.Watch("app", []string{"m", "n"}[i%2], "o"))
			w.commit(x, put("o", fmt.Sprint(i%5)))
			w.checkPartial(t, x, "o", "3", 1, uint64(i))
		}
	}()
	select {
	case <-done:
	case <-timeout.C:
		t.Fatal("a declaration never returned")
	}
	w.checkComplete(t, x, "o", "3", 1, 3000)
}

// Measures what the index adds to a commit.
func BenchmarkCommitted(b *testing.B) {
	for _, keys := range []int{1, 10_000, 1 << 30} {
		b.Run(fmt.Sprintf("of %d keys", keys), func(b *testing.B) {
			var w memLedger
			x := New(Config{
				Dir: b.TempDir(), Committed: w.committed, Read: w.read,
				Log: fixture.Quiet,
			})
			stop := fixture.Background(b, x.Run)
			fixture.Check(b, x.Watch("app", "m"))
			sets := make([]ledger.WriteSet, 1<<12)
			for i := range sets {
				sets[i] = put("m", fmt.Sprint(i%keys))
			}
			b.ReportAllocs()
			s := uint64(0)
			for b.Loop() {
				s++
				if ws := sets[s%uint64(len(sets))]; keys > len(sets) {
					ws[0].Writes[0].Key = fmt.Append(nil, s)
				}
				x.Committed(ledger.TxID{View: 2, Seqno: s}, sets[s%uint64(len(sets))])
			}
			x.drainLog()
			stop()
			_ = x.Close()
		})
	}
}

// TestIndexesWithNames: they come and go while the node runs, and share maps with those of
// applications.
func TestIndexesWithNames(t *testing.T) {
	var w memLedger
	x := startIndex(t, &w, "")
	listed := func() (names []string) {
		for _, m := range x.Watermarks() {
			names = append(names, m.Name+" of "+m.Map)
		}
		return names
	}
	for _, step := range []struct {
		do   func() error
		want []string
	}{
		{func() error { return x.Watch("app", "a") }, []string{"WritesByKey a of a"}},
		{func() error { return x.Install("Mine", "a", "b") }, []string{"Mine a of a", "WritesByKey a of a", "Mine b of b", "WritesByKey b of b"}},
		{func() error { return x.Install("Mine", "b") }, []string{"WritesByKey a of a", "Mine b of b", "WritesByKey b of b"}},
		{func() error { return x.Install("Mine") }, []string{"WritesByKey a of a"}},
		{func() error { return x.Install("Nobody's") }, []string{"WritesByKey a of a"}},
	} {
		fixture.Check(t, step.do())
		fixture.DeepEqual(t, listed(), step.want)
	}
}
