package operator

import (
	"bytes"
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/node/storage/snapshots"
	"concordat/tests/fixture"
)

// withFiles returns a world with twelve entries in an open chunk; a signature covers ten of them.
func withFiles(t *testing.T, status tables.ServiceStatus) *world {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "ledger")
	files := fixture.Must(chunk.Open(dir, chunk.Options{}))(t)
	key := fixture.Must(secret.FromBytes(bytes.Repeat([]byte{3}, secret.Size)))(t)
	for s := ledger.Seqno(1); s <= 12; s++ {
		raw, _, _, err := ledger.AppendEntry(nil, ledger.TxID{View: 2, Seqno: s},
			0, ledger.Digest{},
			ledger.WriteSet{{Name: "public:t", Writes: []ledger.Write{{
				Key: []byte("k"), Value: []byte("v"),
			}}}}, key)
		fixture.Check(t, err)
		fixture.Check(t, files.Append(raw))
	}
	store := &FileStore{Snapshots: &snapshots.Files{Dir: t.TempDir()},
		Ledger: snapshots.NewChunks(dir), Published: func(string) string {
			return "here:1"
		}}
	store.Entries = func(first, last ledger.Seqno, maxBytes int) ([][]byte, error) {
		if first == 9 {
			return [][]byte{make([]byte, maxBytes+1)}, nil
		}
		run, _, err := files.ReadRun(first, last, maxBytes)
		return [][]byte{run[:len(run)/2], run[len(run)/2:]}, err
	}
	w := newWorldOf(t, status, store, map[string]*frontend.InterfaceRules{
		"main": {Features: []string{featureChunks, featureCreateSnapshot, featureCreateChunk}}, "closed": {Features: []string{}}, "old": {},
	})
	w.node.signed = 10
	return w
}

// Clients can read the committed part of an open chunk.
func TestCommittedPrefixOfOpenChunk(t *testing.T) {
	w := withFiles(t, tables.ServiceOpen)
	const path = "/node/ledger_chunk"
	w.expectGet(path+"?since=5", 404, "ResourceNotFound")
	w.expectGet(path+"?since=11&include_committed_prefix=true", 404, "ResourceNotFound")
	r := w.get(path + "?since=5&include_committed_prefix=true")
	to, local := strings.CutPrefix(r.Get("location"), "https://here:1")
	if r.Status != 307 || !local || to != path+"/committed_prefix/ledger_1-10.committed" ||
		r.Get("cache-control") != "no-store" {
		t.Fatalf("%d %v", r.Status, r.Fields)
	}
	r = w.get(to)
	if r.Status != 200 || r.Stream == nil ||
		r.Get("x-ms-ccf-ledger-chunk-kind") != "committed-prefix" ||
		r.Get("cache-control") != "no-store" {
		t.Fatalf("%d %s %v", r.Status, r.Body, r.Fields)
	}
	var body bytes.Buffer
	fixture.Check(t, r.Stream(&body))
	if table := 4 * 10; body.Len() < table || len(r.Get("etag")) == 0 {
		t.Errorf("%d bytes, %v", body.Len(), r.Fields)
	}
	w.expectGet(path+"/committed_prefix/ledger_1-11.committed", 404, "ResourceNotFound")
	w.expect(w.on("closed", "GET", to, nil, nil), 404, "")
}

// Followers get committed entries, and no others.
func TestEntriesFromASeqnoOn(t *testing.T) {
	w := withFiles(t, tables.ServiceOpen)
	const path = "/node/ledger_entries?since="
	r := w.get(path + "4")
	var body bytes.Buffer
	fixture.Check(t, r.Stream(&body))
	fixture.Equal(t, r.Length(), int64(body.Len()))
	fixture.Equal(t, fixture.Must(chunk.CountEntries(body.Bytes()))(t), 7)
	fixture.Equal(t, w.get(path+"11").Status, 204)
	w.expectGet(path+"9", 404, "ResourceNotFound") // too large
	w.expectGet(path+"0", 404, "ResourceNotFound")
	fixture.Equal(t, w.get(path+"x").Status, 400)
	w.expect(w.on("closed", "GET", path+"4", nil, nil), 404, "")
	fixture.Equal(t, w.on("old", "GET", path+"4", nil, nil).Status, 404)
}

func TestALargeEntryInParts(t *testing.T) {
	w := withFiles(t, tables.ServiceOpen)
	const path = "/node/ledger_entries?since="
	fixture.Equal(t, w.get(path+"9&offset=0").Length(), maxEntriesBytes)
	fixture.Equal(t, w.get(path+"9&offset=1048576").Length(), 1)
	for _, offset := range []string{"1048577", "-1", "x"} {
		fixture.Equal(t, w.get(path+"9&offset="+offset).Status, 400, offset)
	}
	var body bytes.Buffer
	fixture.Check(t, w.get(path+"4&offset=0").Stream(&body))
	fixture.Equal(t, fixture.Must(chunk.CountEntries(body.Bytes()))(t), 1)
	fixture.Equal(t, w.get(path+"11&offset=0").Status, 204, "not committed")
}

// TestEntriesOfBeforeASnapshot: a node without them names the next node.
func TestEntriesOfBeforeASnapshot(t *testing.T) {
	w := withFiles(t, tables.ServiceOpen)
	other := newMachine(t, joiner)
	w.put(func(tx *kv.Tx) {
		other.trust(t, tx)
	})
	w.node.startup = 100
	r := w.get("/node/ledger_chunk?since=50")
	if r.Status != 308 || r.Get("location") != "https://b:2/node/ledger_chunk?since=50" {
		t.Errorf("%d %v %s", r.Status, r.Fields, r.Body)
	}
	w.expectGet("/node/ledger_chunk?since=101", 404, "ResourceNotFound")
}

func TestSnapshotOnDemand(t *testing.T) {
	w := withFiles(t, tables.ServiceOpen)
	w.expect(w.call("POST", "/node/snapshot:create", nil, nil), 204, "")
	if !w.ledger.options.ForceSnapshot {
		t.Error("no snapshot is due")
	}
	w.expect(w.on("closed", "POST", "/node/snapshot:create", nil, nil), 404, "")
	w.expect(w.on("old", "POST", "/node/snapshot:create", nil, nil), 404, "")
	w = withFiles(t, tables.ServiceRecovering)
	w.expect(w.call("POST", "/node/snapshot:create", nil, nil), 503, "FrontendNotOpen")
}

// A chunk with entries ends, but not several times in a row.
func TestAChunkOnDemand(t *testing.T) {
	const path = "/node/ledger_chunk:create"
	w := withFiles(t, tables.ServiceOpen)
	w.expect(w.on("closed", "POST", path, nil, nil), 404, "")
	w.expect(w.on("old", "POST", path, nil, nil), 404, "ResourceNotFound")
	w.expect(w.call("POST", path, nil, nil), 204, "")
	if !w.ledger.options.ForceChunk || w.ledger.options.ForceSnapshot {
		t.Errorf("asked for %+v", w.ledger.options)
	}
	w.ledger.options = frontend.SubmitOptions{}
	r := w.call("POST", path, nil, nil)
	w.expect(r, 429, "TooManyLedgerChunks")
	if r.Get("retry-after") != "60" || w.ledger.options.ForceChunk {
		t.Errorf("%v, %+v", r.Fields, w.ledger.options)
	}
	for asked, status := range map[time.Time]int{
		now.Add(-time.Minute): 204, now.Add(-59 * time.Second): 429, now.Add(time.Hour): 204,
	} {
		w.put(func(tx *kv.Tx) { fixture.Check(t, tables.ChunkRequest.Put(tx, asked.Unix())) })
		fixture.Equal(t, w.call("POST", path, nil, nil).Status, status, "asked", now.Sub(asked),
			"before")
	}
}

// A chunk does not end when nothing was written since the last one.
func TestNoEmptyChunk(t *testing.T) {
	dir := t.TempDir()
	store := &FileStore{Snapshots: &snapshots.Files{Dir: dir}, Ledger: snapshots.NewChunks(dir),
		Published: func(string) string {
			return ""
		}}
	w := newWorldOf(t, tables.ServiceOpen, store,
		map[string]*frontend.InterfaceRules{"main": {Features: []string{featureCreateChunk}}})
	all := fmt.Sprintf("ledger_1-%d.committed", w.ledger.Last().Seqno)
	fixture.Write(t, filepath.Join(dir, all), "")
	w.expect(w.call("POST", "/node/ledger_chunk:create", nil, nil), 204, "")
	if w.ledger.options.ForceChunk {
		t.Error("an empty chunk is made")
	}
	w.put(func(tx *kv.Tx) { tx.Map("public:t").Put([]byte("k"), []byte("v")) })
	w.expect(w.call("POST", "/node/ledger_chunk:create", nil, nil), 204, "")
	if !w.ledger.options.ForceChunk {
		t.Error("no chunk ends")
	}
}

// countingFS is a file system that counts the bytes read, and the parallel readers.
type countingFS struct {
	chunk.FS
	bytes, now, most atomic.Int64
}

func (r *countingFS) Open(name string) (chunk.File, error) {
	f, err := r.FS.Open(name)
	return &countingFile{f, r}, err
}

type countingFile struct {
	chunk.File
	all *countingFS
}

func (f *countingFile) ReadAt(b []byte, at int64) (int, error) {
	if now := f.all.now.Add(1); now > f.all.most.Load() {
		f.all.most.Store(now)
	}
	defer f.all.now.Add(-1)
	runtime.Gosched()
	n, err := f.File.ReadAt(b, at)
	f.all.bytes.Add(int64(n))
	return n, err
}

// Repeated requests for the head of a large file read it only once, and one part is read at a time.
func TestDigestsOfLargeFiles(t *testing.T) {
	const name, size = "snapshot_10_11.committed", 2 * minCachedBytes
	fs := &countingFS{FS: chunk.OS}
	store := &FileStore{Snapshots: &snapshots.Files{Dir: t.TempDir(), FS: fs},
		Published: func(string) string {
			return "here:1"
		}}
	fixture.Write(t, filepath.Join(store.Snapshots.Dir, name), make([]byte, size))
	w := newWorldOf(t, tables.ServiceOpen, store,
		map[string]*frontend.InterfaceRules{"main": {Features: []string{featureSnapshots}}})
	head := func(fields ...server.Field) string {
		var resp server.Response
		resp.Reset()
		req := &server.Request{
			Method: "HEAD", Target: "/node/snapshot/" + name, Proto: "HTTP/1.1", Fields: fields,
		}
		w.front.Handle(t.Context(),
			server.NewSession(&server.Interface{Name: "main"}, "", nil), req, &resp)
		return resp.Get("etag") + resp.Get("repr-digest")
	}
	const many = 8
	first := head()
	for range many {
		if again := head(); again != first || first == "" {
			t.Errorf("etag %s, was %s", again, first)
		}
	}
	fixture.Equal(t, fs.bytes.Load(), size, "bytes read")
	var all sync.WaitGroup
	for i := range many {
		all.Go(func() { head(server.Field{Name: "range", Value: fmt.Sprintf("bytes=%d-", 1+i)}) })
	}
	all.Wait()
	fixture.Equal(t, fs.most.Load(), 1, "parts were read at once")
	if d := head(server.Field{Name: "range", Value: "bytes=0-0"},
		server.Field{
			Name: "want-repr-digest", Value: "md5=9, sha-384=3",
		}); !strings.Contains(d, "sha-384=:") {
		t.Errorf("digests %s", d)
	}
}
