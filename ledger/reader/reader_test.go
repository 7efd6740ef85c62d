package reader_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/reader"
	"concordat/tests/fixture"
)

func recordedDir(t *testing.T) *chunk.Dir {
	t.Helper()
	return fixture.Must(chunk.OpenDir(fixture.Dir(t, "ccf-services", "solo_js", "ledger")))(t)
}

// repeatedSource passes the entries of a folder again and again, so that there are many blocks.
func repeatedSource(d *chunk.Dir, times int, end error) reader.Source {
	return func(ctx context.Context, f func(chunk.Item) error) error {
		for range times {
			if err := reader.DirSource(d, 1)(ctx, f); err != nil {
				return err
			}
		}
		return end
	}
}

func TestEntriesComeInOrderAndParsed(t *testing.T) {
	d := recordedDir(t)
	var got []ledger.Seqno
	err := reader.Read(t.Context(), reader.DirSource(d, 3), nil, func(e *reader.Entry) error {
		parsed, err := e.Parsed()
		if err != nil || parsed.Seqno != e.Seqno {
			t.Errorf("entry %d is parsed as %+v, %v", e.Seqno, parsed, err)
		}
		got = append(got, e.Seqno)
		return nil
	})
	var want []ledger.Seqno
	for s := ledger.Seqno(3); s <= d.Last(); s++ {
		want = append(want, s)
	}
	if err != nil || len(want) < 50 || !slices.Equal(got, want) {
		t.Errorf("%v: got %v, want %v", err, got, want)
	}
}

// A caller gets all good entries before the place that is damaged.
func TestTheSourcesErrorComesLast(t *testing.T) {
	d, damage, n := recordedDir(t), errors.New("damaged"), 0
	err := reader.Read(t.Context(), repeatedSource(d, 30, damage), nil,
		func(*reader.Entry) error { n++; return nil })
	if want := 30 * int(d.Last()); !errors.Is(err, damage) || n != want {
		t.Errorf("%d entries of %d, then %v", n, want, err)
	}
}

func TestCallerErrorStopsTheSource(t *testing.T) {
	d, enough, n := recordedDir(t), errors.New("enough"), 0
	endless := repeatedSource(d, 1<<40, nil)
	err := reader.Read(t.Context(), endless, nil, func(*reader.Entry) error {
		if n++; n == 1000 {
			return enough
		}
		return nil
	})
	if !errors.Is(err, enough) || n != 1000 {
		t.Errorf("%d entries, %v", n, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	err = reader.Read(ctx, endless, nil, func(*reader.Entry) error { cancel(); return nil })
	fixture.Fails(t, err, context.Canceled, "cancelled")
}

// The source may have ended long before the caller has had all.
func TestCancelIsNoticedAfterTheSourceEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := func(_ context.Context, f func(chunk.Item) error) error {
			return errors.Join(f(chunk.Item{Raw: make([]byte, 64<<10)}), f(chunk.Item{}))
		}
		ctx, cancel := context.WithCancel(t.Context())
		n := 0
		err := reader.Read(ctx, source, nil, func(*reader.Entry) error {
			n++
			synctest.Wait() // until the source has ended
			cancel()
			return nil
		})
		if !errors.Is(err, context.Canceled) || n != 1 {
			t.Errorf("%d entries, %v", n, err)
		}
	})
}

// Otherwise a ledger of large entries would need much memory.
func TestLargeEntriesAreReadOneByOne(t *testing.T) {
	var given atomic.Int64
	source := func(_ context.Context, f func(chunk.Item) error) error {
		for range 20 {
			given.Add(1)
			if err := f(chunk.Item{Raw: make([]byte, 2<<20)}); err != nil {
				return err
			}
		}
		return nil
	}
	had := int64(0)
	err := reader.Read(t.Context(), source, nil, func(*reader.Entry) error {
		if had++; given.Load() != had {
			t.Errorf("%d entries were read when the caller had %d", given.Load(), had)
		}
		return nil
	})
	if err != nil || had != 20 {
		t.Errorf("%d entries, %v", had, err)
	}
}
