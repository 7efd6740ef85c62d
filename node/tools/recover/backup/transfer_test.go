package backup

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"

	"concordat/ledger"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

// breakingNode has one ledger file, and ends each connection after so many bytes of a body.
type breakingNode struct {
	entries    [][]byte
	breakAfter int
	// filesOnly is a node of CCF.
	filesOnly bool
	sent      atomic.Int64
}

func newEntries(t *testing.T, sizes ...int) (entries [][]byte) {
	key := fixture.Must(secret.FromBytes(bytes.Repeat([]byte{3}, secret.Size)))(t)
	for i, size := range sizes {
		entry, _, _, err := ledger.AppendEntry(nil, ledger.TxID{View: 2, Seqno: uint64(i + 1)}, 0,
			ledger.Digest{}, ledger.WriteSet{
				{Name: "t", Writes: []ledger.Write{{Value: make([]byte, size)}}},
			}, key)
		fixture.Check(t, err)
		entries = append(entries, entry)
	}
	return entries
}

func (n *breakingNode) serve(w http.ResponseWriter, q *http.Request) {
	since, _ := strconv.Atoi(q.URL.Query().Get("since"))
	offset, errOffset := strconv.Atoi(q.URL.Query().Get("offset"))
	var body []byte
	status := http.StatusOK
	switch {
	case q.URL.Path == "/node/commit":
		fmt.Fprintf(w, `{"transaction_id":"2.%d"}`, len(n.entries))
		return
	case q.URL.Path == "/node/ledger_chunk":
		_, _ = fmt.Sscanf(q.Header.Get("Range"), "bytes=%d-", &offset)
		w.Header().Set(chunkRoute.header, fmt.Sprintf("ledger_1-%d.committed", len(n.entries)))
		body = bytes.Join(n.entries, nil)[offset-chunkHeaderSize:]
		status = http.StatusPartialContent
	case n.filesOnly:
		w.WriteHeader(http.StatusNotFound)
		return
	case errOffset == nil:
		body = n.entries[since-1][offset:]
	case len(n.entries[since-1]) > entryRangeSize:
		http.Error(w, `{"error":{"code":"ResourceNotFound"}}`, http.StatusNotFound)
		return
	default:
		for _, e := range n.entries[since-1:] {
			if len(body)+len(e) > entryRangeSize {
				break
			}
			body = append(body, e...)
		}
	}
	body = body[:min(len(body), entryRangeSize)]
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	written, _ := w.Write(body[:min(len(body), n.breakAfter)])
	n.sent.Add(int64(written))
}

func TestEntriesResumeWhereTheirConnectionBroke(t *testing.T) {
	entries := newEntries(t, 100, 900_000, 50_000, 3_000_000, 100)
	want := bytes.Join(entries, nil)
	for name, c := range map[string]struct {
		node    *breakingNode
		maxSent int
	}{
		"this release": {&breakingNode{}, len(want)},
		"files only":   {&breakingNode{filesOnly: true}, 2 * len(want)},
	} {
		c.node.entries, c.node.breakAfter = entries, 200_000
		r, got := fakeRemote(t, c.node.serve), []byte(nil)
		transfer := new(Transfer)
		for next := uint64(1); next <= uint64(len(entries)); {
			run := fixture.Must(r.Resume(t.Context(), transfer, next, 4<<20))(t)
			for got = append(got, run...); len(run) > 0; next++ {
				var err error
				_, run, err = ledger.Cut(run)
				fixture.Check(t, err, name)
			}
		}
		fixture.Equal(t, bytes.Equal(got, want), true, name)
		if sent := int(c.node.sent.Load()); sent > c.maxSent {
			t.Errorf("%s: the node sent %d bytes for %d", name, sent, len(want))
		}
	}
}

func TestATransferOutlastsItsContext(t *testing.T) {
	node := &breakingNode{entries: newEntries(t, 3_000_000), breakAfter: entryRangeSize}
	r, transfer, received := fakeRemote(t, node.serve), new(Transfer), 0
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	transfer.OnBytes = func(n int) {
		if received += n; received > 1_500_000 {
			cancel()
		}
	}
	fixture.Fails(t, fixture.Err(r.Resume(ctx, transfer, 1, 4<<20)), context.Canceled)
	fixture.Equal(t, transfer.Held(), received)
	entry := fixture.Must(r.Resume(t.Context(), transfer, 1, 4<<20))(t)
	fixture.Equal(t, bytes.Equal(entry, node.entries[0]), true)
	fixture.Equal(t, received, len(entry))
}

func TestConnectionsThatBringNothingAreAnError(t *testing.T) {
	for _, size := range []int{900_000, 3_000_000} {
		node := &breakingNode{entries: newEntries(t, size), breakAfter: 3}
		_, err := fakeRemote(t, node.serve).Entries(t.Context(), 1, 4<<20)
		fixture.Fails(t, err, "unexpected EOF")
	}
}

func TestTheFirstEntryComesAlone(t *testing.T) {
	node := &breakingNode{entries: newEntries(t, 100, 500_000), breakAfter: entryRangeSize}
	entry := fixture.Must(fakeRemote(t, node.serve).FirstEntry(t.Context(), 1, 1<<20))(t)
	fixture.Equal(t, string(entry), string(node.entries[0]))
}
