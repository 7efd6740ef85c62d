package historical

import (
	"bytes"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/merkle"
	"concordat/ledger/prefix"
	"concordat/node/serve/http/frontend"
	"concordat/node/storage/archive"
	"concordat/tests/fixture"
	"concordat/tests/fixture/httparchive"
)

// archivedLedger is a node without peers whose files begin after the archive's.
type archivedLedger struct {
	*memLedger
	server  *httparchive.Server
	remote  RemoteSource
	through ledger.Seqno // the archive's last entry
	perFile int
}

// newArchivedLedger puts all but the last of some files into the archive. Each has two segments.
func newArchivedLedger(t *testing.T, files, segment int) *archivedLedger {
	l := &archivedLedger{
		memLedger: newLedgerSignedEvery(t, files*2*segment, segment),
		server:    httparchive.Start(t), perFile: 2 * (segment + 1),
	}
	l.through = uint64((files - 1) * l.perFile)
	l.store(l.entries)
	return l
}

func (l *archivedLedger) store(entries [][]byte) {
	for at := 0; at < int(l.through); at += l.perFile {
		l.server.Put(httparchive.Encode(uint64(at+1), entries[at:at+l.perFile]))
	}
}

// storeFlipped changes bits of an entry in the archive.
func (l *archivedLedger) storeFlipped(seqno ledger.Seqno, offset int, bits byte) {
	entries := slices.Clone(l.entries)
	entries[seqno-1] = bytes.Clone(entries[seqno-1])
	entries[seqno-1][offset] ^= bits
	l.store(entries)
}

func (l *archivedLedger) ReadEntry(s ledger.Seqno) ([]byte, error) {
	raw, _, err := l.ReadRun(s, s, 1)
	return raw, err
}

func (l *archivedLedger) ReadRun(first, last ledger.Seqno, maxBytes int) ([]byte, ledger.Seqno,
	error) {
	if first <= l.through {
		return l.remote.fetchMissing(first, last, maxBytes, chunk.ErrNotFound)
	}
	raw, err := l.memLedger.ReadEntry(first)
	return raw, first, err
}

// newCache returns the cache of a node that has just joined, and knows no signature transaction.
func (l *archivedLedger) newCache(t *testing.T) *Cache {
	c, _ := newTestCache(t, l.memLedger, 0)
	l.remote.PeerCount = func() int { return 0 }
	l.remote.Archive = archive.New(t.Context(), archive.Config{
		URL: l.server.URL, MaxEntry: 1 << 20, Now: time.Now, Log: slog.New(slog.DiscardHandler),
	})
	c.cfg.Source, c.cfg.Archive = l, l.remote.Archive
	c.cfg.Lacks = func(s ledger.Seqno) bool { return s <= l.through }
	return c
}

func expectUnavailable(t *testing.T, err error, about ...any) {
	t.Helper()
	if e, ok := errors.AsType[*frontend.Error](err); !ok ||
		e.Status != http.StatusServiceUnavailable {
		t.Errorf("%v: want 503, got %v", about, err)
	}
}

// A receipt takes the positions and one window, or a second window if its signature is far away.
func TestAColdReceiptTakesTwoOrThreeRequests(t *testing.T) {
	l := newArchivedLedger(t, 2, 10_000)
	for seqno, want := range map[ledger.Seqno]int{9000: 2, 10_001: 2, 20_001: 2, 1: 3} {
		for _, knowsSignatures := range []bool{false, true} {
			c := l.newCache(t)
			for s := ledger.Seqno(10_001); knowsSignatures && s <= l.through; s += 10_001 {
				c.Signed(s)
			}
			fixture.Check(t, c.cfg.Archive.Refresh(t.Context()))
			l.server.TakeCount()
			tx := fixture.Must(awaitTx(t, c, seqno))(t)
			fixture.Equal(t, fixture.Must(tx.Receipt())(t).Root(), tx.Cover.Node.Root)
			fixture.Equal(t, l.server.TakeCount(), want, seqno, knowsSignatures)
		}
	}
}

func TestRangesAndTheIndexReadTheArchive(t *testing.T) {
	l := newArchivedLedger(t, 4, 100)
	c, end := l.newCache(t), uint64(len(l.entries))
	txs := fixture.Must(pollUntilReady(t, func() ([]*Transaction, bool, error) {
		txs, err := c.Range(1, 1, end, time.Hour)
		return txs, txs != nil, err
	}))(t)
	fixture.Equal(t, len(txs), len(l.entries))
	for next := ledger.Seqno(1); next <= end; {
		fixture.Check(t, c.Writes(next, end, 4000, func(s ledger.Seqno, ws ledger.WriteSet) {
			fixture.Equal(t, s, next)
			fixture.Equal(t, bytes.Equal(txs[s-1].Entry.Raw, l.entries[s-1]), true, s)
			fixture.DeepEqual(t, ws, txs[s-1].Writes)
			next++
		}))
	}
	fixture.Equal(t, l.server.TakeCount(), 1+2*3, "the list, and two for each file")
}

// Whichever byte of an entry or its signature the archive changes, the response is 503. Once the
// archive is mended, it is the right one.
func TestALyingArchive(t *testing.T) {
	l := newArchivedLedger(t, 2, 1)
	c := l.newCache(t)
	for seqno := ledger.Seqno(3); seqno <= 4; seqno++ {
		for offset := range l.entries[seqno-1] {
			l.storeFlipped(seqno, offset, 1)
			c.cfg.Archive.DropCache()
			expectUnavailable(t, fixture.Err(c.Entries(t.Context(), 3, 4, 1<<20)), seqno, offset)
		}
	}
	for _, offset := range []int{1, 10, 60} { // flags, tag and content
		l.storeFlipped(1, offset, 1)
		c.cfg.Archive.DropCache()
		expectUnavailable(t, fixture.Err(awaitTx(t, c, 1)), offset)
	}
	l.storeFlipped(2, len(l.entries[1])-20, 1)
	expectUnavailable(t, fixture.Err(c.Edge(t.Context(), 1)), "the edge")
	l.store(l.entries)
	fixture.NoError(t, fixture.Err(awaitTx(t, c, 1)))
	fixture.DeepEqual(t, fixture.Must(c.Entries(t.Context(), 1, 100, 1<<20))(t), l.entries[:4])
}

func TestASilentArchiveDelaysNoOtherRequest(t *testing.T) {
	l := newArchivedLedger(t, 3, 100)
	c := l.newCache(t)
	fixture.Check(t, c.cfg.Archive.Refresh(t.Context()))
	answer := make(chan struct{})
	l.server.SetFault(func(w http.ResponseWriter, r *http.Request, honest http.HandlerFunc) {
		select {
		case <-answer:
			honest(w, r)
		case <-r.Context().Done():
		}
	})
	for s := range ledger.Seqno(maxDistant) {
		fixture.Equal(t, fixture.Must(c.Get(s+1))(t), nil)
	}
	fixture.Eventually(t, "all wait", func() bool { return c.distantCount.Load() == maxDistant })
	expectUnavailable(t, fixture.Err(awaitTx(t, c, maxDistant+1)), "one too many")
	fixture.NoError(t, fixture.Err(awaitTx(t, c, l.through+1)))
	fixture.NoError(t, fixture.Err(c.Fetch(t.Context(), l.through+2)))
	close(answer)
	for s := range ledger.Seqno(maxDistant) {
		fixture.NoError(t, fixture.Err(awaitTx(t, c, s+1)), s+1)
	}
}

func TestWhereTheArchiveEnds(t *testing.T) {
	l := newArchivedLedger(t, 3, 3)
	for snapshot, want := range map[ledger.Seqno]ledger.Seqno{8: 8, 16: 16, 20: 16} {
		end := fixture.Must(l.newCache(t).ArchiveEnd(t.Context(), prefix.Origin{}, snapshot))(t)
		peaks := merkle.New()
		for _, raw := range l.entries[:want-1] {
			peaks.Append(fixture.Must(ledger.ParseEntry(raw))(t).Leaf())
		}
		last := fixture.Must(ledger.ParseEntry(l.entries[want-1]))(t)
		fixture.DeepEqual(t, end, prefix.Origin{
			Last: last.ID(), Peaks: peaks, LastLeaf: last.Leaf(),
		})
	}
	l.storeFlipped(16, 1, 1)
	_, err := l.newCache(t).findArchiveEnd(t.Context(), prefix.Origin{}, 20)
	fixture.Fails(t, err, "entry 16 is not that of this ledger")
	l.server = httparchive.Start(t)
	end := fixture.Must(l.newCache(t).ArchiveEnd(t.Context(), prefix.Origin{}, 20))(t)
	fixture.Equal(t, end.Last.Seqno, 0, "an empty archive")
}
