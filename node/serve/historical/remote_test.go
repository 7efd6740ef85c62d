package historical

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"

	"concordat/ledger"
	"concordat/ledger/base/retry"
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

type fakeLedger struct {
	from ledger.Seqno
	err  error
}

func (s fakeLedger) ReadEntry(seqno ledger.Seqno) ([]byte, error) {
	raw, _, err := s.ReadRange(seqno, seqno, 1)
	return raw, err
}

func (s fakeLedger) ReadRange(first, last ledger.Seqno, maxBytes int) (raw []byte,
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

// fakePeers has fake ledgers in place of other nodes.
type fakePeers struct {
	peers     []fakeLedger
	requested []int
	corrupt   func([]byte) []byte
}

func (w *fakePeers) reader() *RemoteSource {
	return &RemoteSource{
		PeerCount: func() int { return len(w.peers) },
		Fetch: func(_ context.Context, peer int, first, last ledger.Seqno, targetBytes int,
			f func([]byte) error) error {
			w.requested = append(w.requested, peer)
			for sent := 0; first <= last && sent < targetBytes; {
				piece, next, err := w.peers[peer].ReadRange(first, last, 100)
				if err != nil {
					return err
				}
				if w.corrupt != nil {
					piece = w.corrupt(piece)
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

func TestLocalEntriesAreReadLocally(t *testing.T) {
	w := &fakePeers{peers: []fakeLedger{{from: 1}}}
	r := w.reader()
	raw, err := r.ReadEntry(fakeLedger{from: 10}, 12)
	if err != nil || !bytes.Equal(raw, entry(12)) {
		t.Errorf("%x %v", raw, err)
	}
	if _, to, err := r.ReadRun(fakeLedger{from: 10}, 12, 100, 100); err != nil || to != 13 {
		t.Errorf("up to %d, %v", to, err)
	}
	fixture.Fails(t, fixture.Err(r.ReadEntry(fakeLedger{err: io.ErrClosedPipe}, 1)),
		io.ErrClosedPipe)
	if len(w.requested) != 0 {
		t.Errorf("others were asked: %v", w.requested)
	}
}

func TestMissingEntriesAreFetchedFromPeers(t *testing.T) {
	w := &fakePeers{peers: []fakeLedger{{from: 50}, {from: 1}, {from: 1}}}
	r := w.reader()
	for _, local := range []fakeLedger{
		{from: 10}, {err: &chunk.Error{File: "ledger_1-9.committed", Err: chunk.ErrCorrupt}},
	} {
		raw, err := r.ReadEntry(local, 5)
		if err != nil || !bytes.Equal(raw, entry(5)) {
			t.Errorf("%x %v", raw, err)
		}
	}
	if fmt.Sprint(w.requested) != "[0 1 1]" {
		t.Errorf("asked: %v; who answered is to be asked again", w.requested)
	}
	raw, to, err := r.ReadRun(fakeLedger{from: 10}, 2, 9, 200)
	if err != nil || to < 4 || to > 9 || len(raw) != int(to-1)*len(entry(1)) {
		t.Errorf("up to %d: %d bytes, %v", to, len(raw), err)
	}
	if _, to, err := r.ReadRun(fakeLedger{from: 10}, 2, 3, 1<<20); err != nil || to != 3 {
		t.Errorf("up to %d: %v", to, err)
	}
}

func TestEntryMissingOnAllPeers(t *testing.T) {
	w := &fakePeers{peers: []fakeLedger{{from: 50}, {from: 60}}}
	if _, err := w.reader().ReadEntry(fakeLedger{from: 10}, 5); !errors.Is(err,
		chunk.ErrNotFound) ||
		len(w.requested) != 2 {
		t.Errorf("%v, asked %v", err, w.requested)
	}
	w = &fakePeers{}
	fixture.Fails(t, fixture.Err(w.reader().ReadEntry(fakeLedger{from: 10}, 5)), chunk.ErrNotFound)
}

// Another node may send anything.
func TestMalformedPeerResponsesAreRefused(t *testing.T) {
	for name, spoil := range map[string]func([]byte) []byte{
		"cut":      func(b []byte) []byte { return b[:len(b)-1] },
		"too many": func(b []byte) []byte { return bytes.Repeat(b, 3) },
		"nothing":  func([]byte) []byte { return nil },
		"junk":     func([]byte) []byte { return bytes.Repeat([]byte{255}, 64) },
	} {
		w := &fakePeers{peers: []fakeLedger{{from: 1}}, corrupt: spoil}
		r := w.reader()
		if name == "nothing" {
			ask := r.Fetch
			r.Fetch = func(ctx context.Context, peer int, first, _ ledger.Seqno, targetBytes int,
				f func([]byte) error) error {
				return ask(ctx, peer, first, first-1, targetBytes, f)
			}
		}
		fixture.Fails(t, fixture.Err(r.ReadEntry(fakeLedger{from: 10}, 5)), errWrongEntries, name)
	}
}

// A node that sent wrong entries is tried last.
func TestRotatePeer(t *testing.T) {
	w := &fakePeers{peers: []fakeLedger{{from: 1}, {from: 1}, {from: 1}}}
	r, local := w.reader(), fakeLedger{from: 10}
	for range 2 {
		if _, _, err := r.ReadRun(local, 1, 3, 100); err != nil {
			t.Fatal(err)
		}
	}
	r.RotatePeer()
	if _, _, err := r.ReadRun(local, 1, 3, 100); err != nil {
		t.Fatal(err)
	}
	fixture.DeepEqual(t, w.requested, []int{0, 0, 1}, "asked")
}

// The peer needs much longer than peerTimeout for five entries, and then falls silent.
func TestASlowPeersEntriesAreKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &RemoteSource{PeerCount: func() int { return 1 }}
		r.Fetch = func(ctx context.Context, _ int, first, _ ledger.Seqno, _ int,
			f func([]byte) error) error {
			for s := first; s < first+5 && retry.Sleep(ctx, peerTimeout*9/10) == nil; s++ {
				fixture.Check(t, f(entry(s)))
			}
			<-ctx.Done()
			return ctx.Err()
		}
		_, to, err := r.FetchRun(1, 100, 1<<20)
		fixture.Check(t, err)
		fixture.Equal(t, to, 5)
	})
}
