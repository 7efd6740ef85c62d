package private

import (
	"bytes"
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/prefix"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

// graft runs the replay, and puts the result below a store that knows only the public part of the
// ledger up to r.
func (w *testEnv) graft(r *Replay, behind ledger.Seqno) *kv.Store {
	w.t.Helper()
	s := w.late(behind)
	held := s.BeginAt(r.Last)
	defer held.Release()
	s.Commit(w.last())
	shadow := fixture.Must(r.Run(context.Background()))(w.t)
	fixture.Equal(w.t, shadow.At(), r.Last, "the shadow is of")
	fixture.Check(w.t, errors.Join(s.Flush(), shadow.Graft(s), shadow.Close()))
	return s
}

func (w *testEnv) same(s *kv.Store, when string) {
	w.t.Helper()
	a, b := w.store.Begin(), s.Begin()
	defer a.Release()
	defer b.Release()
	if want, got := dump(a), dump(b); got != want {
		w.t.Fatalf("%s:\n got %s\nwant %s", when, got, want)
	}
}

func TestReplayedStateIsThatOfTheLedger(t *testing.T) {
	for seed := range uint64(60) {
		w := newTestEnv(t, seed)
		w.grow(40)
		behind := w.last()
		snapshot := w.from()
		w.view += 2
		w.addSecret(w.last() + 1)
		w.grow(w.rng.IntN(20))
		r := w.replay()
		r.maxBufferBytes = 1 << w.rng.IntN(16) // from one buffer for each block to a single one
		if w.rng.IntN(2) == 0 {
			r.Dir = t.TempDir()
		}
		if w.rng.IntN(3) == 0 {
			r.Snapshot = snapshot
		}
		w.grow(w.rng.IntN(20)) // the ledger goes on
		s := w.graft(r, behind)
		w.same(s, "grafted")
		fixture.Check(t, s.Flush())
		w.same(s, "flushed")
	}
}

// With a snapshot of the last transaction, there is nothing to read.
func TestReplayOfNothing(t *testing.T) {
	w := newTestEnv(t, 1)
	w.grow(20)
	r := w.replay()
	r.Snapshot = w.from()
	r.Entries = nil
	w.same(w.graft(r, w.last()), "grafted")
}

func TestProgressIsReported(t *testing.T) {
	w := newTestEnv(t, 1)
	w.grow(200)
	r := w.replay()
	var told []ledger.Seqno
	r.OnProgress = func(done, target ledger.Seqno) {
		fixture.Equal(t, target, w.last(), "the target")
		told = append(told, done)
	}
	shadow := fixture.Must(r.Run(t.Context()))(t)
	defer shadow.Close()
	if len(told) < 3 || told[len(told)-1] != w.last() {
		t.Errorf("told %v of %d", told, w.last())
	}
}

// refused runs a replay that cannot succeed, and returns why.
func refused(t *testing.T, r *Replay) error {
	t.Helper()
	r.Dir = t.TempDir()
	shadow, err := r.Run(context.Background())
	if err == nil {
		_ = shadow.Close()
		t.Fatal("accepted")
	}
	list, _ := os.ReadDir(r.Dir)
	for _, f := range list {
		if strings.HasSuffix(f.Name(), ".sst") {
			t.Errorf("%s is left behind", f.Name())
		}
	}
	return err
}

func TestEveryAlteredBitIsRefused(t *testing.T) {
	w := newTestEnv(t, 5)
	w.grow(60)
	for range 200 {
		at := w.rng.IntN(len(w.entries))
		entry := w.entries[at]
		bad := bytes.Clone(entry)
		bad[w.rng.IntN(len(bad))] ^= 1 << w.rng.IntN(8)
		w.entries[at] = bad
		refused(t, w.replay())
		w.entries[at] = entry
	}
}

func TestForeignLedgersAreRefused(t *testing.T) {
	broken := errors.New("ledger_1-20.committed: offset 77: input/output error")
	forged := func(err error) bool { return errors.As(err, new(*prefix.ForgedError)) }
	root := func(err error) bool { return errors.Is(err, ErrRoot) }
	for name, c := range map[string]struct {
		spoil func(w *testEnv, r *Replay)
		want  func(error) bool
		says  string
	}{
		"swapped": {
			spoil: func(w *testEnv, _ *Replay) {
				w.entries[7], w.entries[8] = w.entries[8], w.entries[7]
			},
			want: forged,
			says: "the entry at 8 says that it is",
		},
		"cut short": {
			spoil: func(w *testEnv, _ *Replay) { w.entries[9] = w.entries[9][:40] },
			want:  forged, says: "cannot be read",
		},
		"another root": {
			spoil: func(_ *testEnv, r *Replay) { r.Root[3]++ },
			want:  root, says: "another copy",
		},
		"another last view": {
			spoil: func(_ *testEnv, r *Replay) { r.Last.View++ },
			want:  root, says: "it ends with",
		},
		"a view that is not known": {
			spoil: func(w *testEnv, r *Replay) {
				r.ViewAt = func(s ledger.Seqno) ledger.View {
					return w.viewAt(s) + ledger.View(s/15)
				}
			},
			want: forged, says: "is known for it",
		},
		"another secret": {
			spoil: func(w *testEnv, r *Replay) {
				chain := &secret.Chain{}
				_ = chain.Add(1, newSecret(t, 99), nil)
				r.Secrets = prefix.ChainSecrets{Chain: chain}
			},
			want: forged, says: "not authentic",
		},
		"a disk that fails": {
			spoil: func(w *testEnv, r *Replay) {
				r.Entries = func(first, last ledger.Seqno, n int) ([]byte, ledger.Seqno, error) {
					if first > 20 {
						return nil, 0, broken
					}
					return w.read(first, 20, n)
				}
			},
			want: func(err error) bool { return errors.Is(err, broken) },
			says: "ledger_1-20.committed: offset 77",
		},
		"fewer entries than said": {
			spoil: func(w *testEnv, r *Replay) {
				r.Entries = func(first, last ledger.Seqno, _ int) ([]byte, ledger.Seqno, error) {
					return w.entries[first-1], last + 1, nil
				}
			},
			says: "where 4",
		},
		"nothing": {
			spoil: func(_ *testEnv, r *Replay) {
				r.Entries = func(first, _ ledger.Seqno, _ int) ([]byte, ledger.Seqno, error) {
					return nil, first, nil
				}
			},
			says: "the ledger gave entries",
		},
		"a snapshot of later": {
			spoil: func(_ *testEnv, r *Replay) {
				r.Snapshot = &From{Origin: prefix.Origin{Last: ledger.TxID{
					View: 2, Seqno: r.Last.Seqno + 1,
				}}}
			},
			says: "begin with an older one",
		},
	} {
		w := newTestEnv(t, 11)
		w.grow(40)
		r := w.replay()
		c.spoil(w, r)
		err := refused(t, r)
		if c.want != nil && !c.want(err) || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestSecretsThatDoNotReachBack(t *testing.T) {
	w := newTestEnv(t, 2)
	w.grow(30)
	older := w.from()
	w.addSecret(w.last() + 1)
	start := w.last() + 1
	w.grow(10)
	chain := &secret.Chain{}
	r := w.replay()
	r.Secrets = prefix.ChainSecrets{Chain: chain}
	r.Entries = nil // the error comes before anything is read
	if err := refused(t, r); !errors.Is(err, ErrSecrets) ||
		!strings.Contains(err.Error(), "submit the members' recovery shares") {
		t.Errorf("without any secret: %v", err)
	}
	key, _ := w.chain.At(start)
	fixture.Check(t, chain.Add(start, key, nil))
	if err := refused(t, r); !errors.Is(err, ErrSecrets) ||
		!strings.Contains(err.Error(), "stay sealed: recover from a snapshot of") {
		t.Errorf("without the oldest: %v", err)
	}
	r = w.replay()
	r.Secrets, r.Snapshot = prefix.ChainSecrets{Chain: chain}, older
	w.same(w.graft(r, w.last()), "from a snapshot behind which they reach")
}

func TestACancelledReplayEnds(t *testing.T) {
	w := newTestEnv(t, 2)
	w.grow(200)
	for _, when := range []ledger.Seqno{0, 1, 50, w.last()} {
		ctx, cancel := context.WithCancel(t.Context())
		r := w.replay()
		r.maxBufferBytes = 1
		r.OnProgress = func(done, _ ledger.Seqno) {
			if done >= when {
				cancel()
			}
		}
		if when == 0 {
			cancel()
		}
		if shadow, err := r.Run(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("cancelled at %d: %v, %v", when, shadow, err)
		}
		cancel()
	}
}
