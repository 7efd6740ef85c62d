package backup

import (
	"bytes"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

// olderNode serves ledger files as CCF does, at most so many bytes in an answer.
func olderNode(t *testing.T, d *chunk.Dir, most int64, name func(chunk.Info) string) *Remote {
	return fakeRemote(t, func(w http.ResponseWriter, q *http.Request) {
		since, _ := strconv.ParseUint(q.URL.Query().Get("since"), 10, 64)
		if q.URL.Path == "/node/commit" {
			fmt.Fprintf(w, `{"transaction_id":"2.%d"}`, d.Last())
			return
		}
		for _, c := range d.Chunks() {
			if q.URL.Path == "/node/ledger_chunk" && c.First <= since && since <= c.Last {
				var start int64
				fixture.Must(fmt.Sscanf(q.Header.Get("Range"), "bytes=%d-", &start))(t)
				q.Header.Set("Range", fmt.Sprintf("bytes=%d-%d", start, start+most-1))
				w.Header().Set(chunkRoute.header, name(c))
				http.ServeFile(w, q, c.Path)
				return
			}
		}
		w.WriteHeader(http.StatusNotFound)
	})
}

func ownName(c chunk.Info) string { return c.Name.String() }

func TestEntriesByTheRoutesOfCCF(t *testing.T) {
	d := fixture.Must(chunk.DirOptions{
		CommittedOnly: true,
	}.Open(serviceNamed(t, "trio_log").ledger))(t)
	var entries [][]byte
	fixture.Check(t, d.Entries(func(_ ledger.Seqno, raw []byte) error {
		entries = append(entries, raw)
		return nil
	}))
	for _, most := range []int64{5000, entryRangeSize} {
		r := olderNode(t, d, most, ownName)
		for _, first := range []ledger.Seqno{1, 50, 7, d.Last()} {
			var got []byte
			for next := first; next <= d.Last(); {
				run := fixture.Must(r.Entries(t.Context(), next, 1<<20))(t)
				got, next = append(got, run...), next+max(1,
					fixture.Must(chunk.CountEntries(run))(t))
			}
			want := bytes.Join(entries[first-1:], nil)
			fixture.Equal(t, bytes.Equal(got, want), true, most, first)
		}
		fixture.Equal(t, len(fixture.Must(r.Entries(t.Context(), d.Last()+1, 1<<20))(t)), 0)
		_, err := r.Entries(t.Context(), 1, 100)
		fixture.Fails(t, err, "entry 1: it is larger than allowed")
	}
	_, err := olderNode(t, d, entryRangeSize, func(chunk.Info) string { return "ledger_9-3" }).
		Entries(t.Context(), 5, 1<<20)
	fixture.Fails(t, err, "asked for a part of the file with entry 5")
}

func TestEntriesOfAnInterfaceWithoutThem(t *testing.T) {
	r := fakeRemote(t, func(w http.ResponseWriter, q *http.Request) {
		if strings.HasSuffix(q.URL.Path, "commit") {
			fmt.Fprint(w, `{"transaction_id":"2.9"}`)
		} else {
			w.WriteHeader(http.StatusNotFound)
		}
	})
	_, err := r.Entries(t.Context(), 1, 1<<20)
	fixture.Fails(t, err, "add LedgerChunkRead")
}

// archivingNode has one large entry, whose file is only in its archive.
func archivingNode(t *testing.T, entry []byte) *Remote {
	return fakeRemote(t, func(w http.ResponseWriter, q *http.Request) {
		offset, err := strconv.Atoi(q.URL.Query().Get("offset"))
		switch {
		case q.URL.Path == "/node/commit":
			fmt.Fprint(w, `{"transaction_id":"2.9"}`)
		case q.URL.Path == "/node/ledger_chunk":
			http.Error(w, `{"error":{"code":"ResourceNotFound"}}`, http.StatusGone)
		case err != nil || entry == nil:
			http.Error(w, `{"error":{"code":"ResourceNotFound"}}`, http.StatusNotFound)
		default:
			w.Write(entry[offset:min(offset+entryRangeSize, len(entry))])
		}
	})
}

func TestALargeArchivedEntry(t *testing.T) {
	key := fixture.Must(secret.FromBytes(bytes.Repeat([]byte{3}, secret.Size)))(t)
	entry, _, _, err := ledger.AppendEntry(nil, ledger.TxID{View: 2, Seqno: 5}, 0, ledger.Digest{},
		ledger.WriteSet{{Name: "t", Writes: []ledger.Write{{Value: make([]byte, 5<<20)}}}}, key)
	fixture.Check(t, err)
	fetch := func(sent []byte, limit int) ([]byte, error) {
		return archivingNode(t, sent).Entries(t.Context(), 5, limit)
	}
	fixture.Equal(t, bytes.Equal(fixture.Must(fetch(entry, len(entry)))(t), entry), true)
	fixture.Fails(t, fixture.Err(fetch(entry, len(entry)-1)), "larger than allowed")
	fixture.Fails(t, fixture.Err(fetch(entry[:2<<20], len(entry))), "the node sent")
	fixture.Fails(t, fixture.Err(fetch(append(entry, 0), len(entry))), "the node sent")
	fixture.Fails(t, fixture.Err(fetch(nil, len(entry))), "name another node")
}

func TestAnErrorIsNoEntry(t *testing.T) {
	r := fakeRemote(t, func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error":{"code":"SessionConsistencyLost"}}`, http.StatusInternalServerError)
	})
	run, err := r.Entries(t.Context(), 1, 1<<20)
	fixture.Fails(t, err, "SessionConsistencyLost")
	fixture.Equal(t, string(run), "")
}

// A follower counts the bytes of the entries that wait, so these must not hold on to more.
func TestEntriesHoldNoOtherBytes(t *testing.T) {
	d := fixture.Must(chunk.DirOptions{
		CommittedOnly: true,
	}.Open(serviceNamed(t, "trio_log").ledger))(t)
	signed := d.Chunks()[0].Last
	r := fakeRemote(t, func(w http.ResponseWriter, q *http.Request) {
		switch q.URL.Path {
		case "/node/commit":
			fmt.Fprintf(w, `{"transaction_id":"2.%d"}`, signed)
		case "/node/ledger_chunk":
			w.Header().Set(chunkRoute.header, d.Chunks()[0].Name.String())
			w.WriteHeader(http.StatusPartialContent)
			_, _ = w.Write(fixture.File(t, d.Chunks()[0].Path)[chunkHeaderSize:])
			_, _ = w.Write(make([]byte, entryRangeSize))
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	})
	run := fixture.Must(r.Entries(t.Context(), signed, 1<<20))(t)
	if len(run) == 0 || cap(run) > 2*len(run) {
		t.Errorf("%d bytes hold on to %d", len(run), cap(run))
	}
}
