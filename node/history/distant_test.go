package history

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

func entry(seqno ledger.Seqno) []byte {
	const size = 64
	b := make([]byte, ledger.HeaderSize+size)
	binary.LittleEndian.PutUint64(b, 1|uint64(size)<<16)
	binary.LittleEndian.PutUint64(b[ledger.HeaderSize:], seqno)
	return b
}

type shelf struct {
	from ledger.Seqno
	err  error
}

func (s shelf) ReadEntry(seqno ledger.Seqno) ([]byte, error) {
	raw, _, err := s.ReadRange(seqno, seqno, 1)
	return raw, err
}

func (s shelf) ReadRange(first, last ledger.Seqno, maxBytes int) (raw []byte,
	next ledger.Seqno, err error) {
	if s.err != nil {
		return nil, 0, s.err
	}
	if first < s.from {
		return nil, 0, fmt.Errorf("%w: seqno %d", chunk.ErrNotFound, first)
	}
	for next = first; next <= last && (len(raw) == 0 || len(raw) < maxBytes); next++ {
		raw = append(raw, entry(next)...)
	}
	return raw, next, nil
}

// world has shelves in place of other nodes.
type world struct {
	others []shelf
	asked  []int
	spoil  func([]byte) []byte
}

func (w *world) reader() *Distant {
	return &Distant{
		Others: func() int { return len(w.others) },
		Ask: func(_ context.Context, other int, first, last ledger.Seqno, enough int,
			f func([]byte) error) error {
			w.asked = append(w.asked, other)
			for sent := 0; first <= last && sent < enough; {
				piece, next, err := w.others[other].ReadRange(first, last, 100)
				if err != nil {
					return err
				}
				if w.spoil != nil {
					piece = w.spoil(piece)
				}
				if err := f(piece); err != nil {
					return err
				}
				first, sent = next, sent+len(piece)
			}
			return nil
		},
	}
}

func TestWhatIsHereIsReadHere(t *testing.T) {
	w := &world{others: []shelf{{from: 1}}}
	r := w.reader()
	raw, err := r.ReadEntry(shelf{from: 10}, 12)
	if err != nil || !bytes.Equal(raw, entry(12)) {
		t.Errorf("%x %v", raw, err)
	}
	if _, to, err := r.ReadRun(shelf{from: 10}, 12, 100, 100); err != nil || to != 13 {
		t.Errorf("up to %d, %v", to, err)
	}
	fixture.Fails(t, fixture.Err(r.ReadEntry(shelf{err: io.ErrClosedPipe}, 1)), io.ErrClosedPipe)
	if len(w.asked) != 0 {
		t.Errorf("others were asked: %v", w.asked)
	}
}

func TestWhatIsMissingIsAskedOfWhoHasIt(t *testing.T) {
	w := &world{others: []shelf{{from: 50}, {from: 1}, {from: 1}}}
	r := w.reader()
	for _, here := range []shelf{
		{from: 10}, {err: &chunk.Error{File: "ledger_1-9.committed", Err: chunk.ErrCorrupt}},
	} {
		raw, err := r.ReadEntry(here, 5)
		if err != nil || !bytes.Equal(raw, entry(5)) {
			t.Errorf("%x %v", raw, err)
		}
	}
	if fmt.Sprint(w.asked) != "[0 1 1]" {
		t.Errorf("asked: %v; who answered is to be asked again", w.asked)
	}
	raw, to, err := r.ReadRun(shelf{from: 10}, 2, 9, 200)
	if err != nil || to < 4 || to > 9 || len(raw) != int(to-1)*len(entry(1)) {
		t.Errorf("up to %d: %d bytes, %v", to, len(raw), err)
	}
	if _, to, err := r.ReadRun(shelf{from: 10}, 2, 3, 1<<20); err != nil || to != 3 {
		t.Errorf("up to %d: %v", to, err)
	}
}

func TestNobodyHasIt(t *testing.T) {
	w := &world{others: []shelf{{from: 50}, {from: 60}}}
	if _, err := w.reader().ReadEntry(shelf{from: 10}, 5); !errors.Is(err, chunk.ErrNotFound) ||
		len(w.asked) != 2 {
		t.Errorf("%v, asked %v", err, w.asked)
	}
	w = &world{}
	fixture.Fails(t, fixture.Err(w.reader().ReadEntry(shelf{from: 10}, 5)), chunk.ErrNotFound)
}

// Another node may send anything.
func TestNonsenseIsNoEntry(t *testing.T) {
	for name, spoil := range map[string]func([]byte) []byte{
		"cut":      func(b []byte) []byte { return b[:len(b)-1] },
		"too many": func(b []byte) []byte { return bytes.Repeat(b, 3) },
		"nothing":  func([]byte) []byte { return nil },
		"junk":     func([]byte) []byte { return bytes.Repeat([]byte{255}, 64) },
	} {
		w := &world{others: []shelf{{from: 1}}, spoil: spoil}
		r := w.reader()
		if name == "nothing" {
			ask := r.Ask
			r.Ask = func(ctx context.Context, other int, first, _ ledger.Seqno, enough int,
				f func([]byte) error) error {
				return ask(ctx, other, first, first-1, enough, f)
			}
		}
		fixture.Fails(t, fixture.Err(r.ReadEntry(shelf{from: 10}, 5)), errNothing, name)
	}
}

// A node that sent wrong entries is asked last.
func TestDoubt(t *testing.T) {
	w := &world{others: []shelf{{from: 1}, {from: 1}, {from: 1}}}
	r, here := w.reader(), shelf{from: 10}
	for range 2 {
		if _, _, err := r.ReadRun(here, 1, 3, 100); err != nil {
			t.Fatal(err)
		}
	}
	r.Doubt()
	if _, _, err := r.ReadRun(here, 1, 3, 100); err != nil {
		t.Fatal(err)
	}
	fixture.Same(t, w.asked, []int{0, 0, 1}, "asked")
}
