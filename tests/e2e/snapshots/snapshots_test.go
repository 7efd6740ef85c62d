//go:build integration

// Package snapshots runs services as processes, makes them take snapshots, and fetches and checks
// those as an operator would.
package snapshots

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
	"concordat/ledger/snapshot"
	"concordat/node/storage/snapshots"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/fixture/notary"
	"concordat/tests/fixture/snapshotfile"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

type testService struct {
	*service.Service
	node *sandbox.Node // the primary
	http *http.Client
}

func startService(t *testing.T, nodes int, features []string) *testService {
	t.Helper()
	return startWithOptions(t, service.Options{
		// any application will do
		App: "tests/e2e/jwt/testdata/app", Nodes: nodes,
		Adjust: func(_ int, config map[string]any) {
			config["snapshots"] = map[string]any{"tx_count": 6}
			for _, i := range service.Interfaces(config) {
				if features != nil {
					i.(map[string]any)["enabled_operator_features"] = features
				}
			}
		},
	})
}

func startWithOptions(t *testing.T, o service.Options) *testService {
	t.Helper()
	s := service.Start(t, o)
	return &testService{Service: s, node: s.Leader(), http: s.HTTP("")}
}

// send sends one request. header is name, value, name, value.
func (w *testService) send(method, url string, header ...string) *service.Reply {
	w.Helper()
	h := http.Header{}
	for i := 0; i < len(header); i += 2 {
		h.Set(header[i], header[i+1])
	}
	return service.Send(w, w.http, method, url, h, "")
}

func (w *testService) waitNewestSnapshot(after ledger.Seqno) (url string, name snapshot.Name) {
	w.Helper()
	service.Wait(w, fmt.Sprintf("a snapshot after %d", after), func() bool {
		r := w.send("GET", fmt.Sprintf("%s/node/snapshot?since=%d", w.node.URL, after+1))
		if r.Status == http.StatusNotFound {
			r.Contains("This node has no committed snapshots since")
			return false
		}
		url = r.Must(http.StatusPermanentRedirect).Header.Get("location")
		return true
	})
	name, ok := snapshot.ParseName(path.Base(url))
	if !ok || name.Seqno <= after {
		w.Fatalf("after %d: %s", after, url)
	}
	return url, name
}

// verifySnapshot checks a snapshot as anybody with the service certificate can, and compares its
// public maps with the ledger.
func (w *testService) verifySnapshot(file string, name snapshot.Name) {
	w.Helper()
	s := fixture.Must(snapshot.Parse([]byte(file)))(w)
	fixture.Must(s.Verify(w.Cert(), name, receipt.Options{}))(w)
	var entries []*ledger.Entry
	service.Wait(w, "the ledger has the evidence of "+name.String(), func() bool {
		entries = service.Ledger(w, testcluster.LedgerDir(w.node))
		return len(entries) >= int(name.Evidence)
	})
	evidence, _ := entries[name.Evidence-1].Public.Writes.Single(snapshot.EvidenceTable)
	if row, err := snapshot.ParseEvidence(evidence); err != nil || row.Version != name.Seqno ||
		row.Hash != s.Digest() {
		w.Errorf("evidence %s: %v", evidence, err)
	}
	state := kv.NewMemory()
	want := snapshot.State{Seqno: name.Seqno, Leaf: entries[name.Seqno-1].Leaf()}
	for _, e := range entries[:name.Seqno] {
		state.Apply(e.ID(), e.Public.Writes)
		for uint64(len(want.Views)) < e.View {
			want.Views = append(want.Views, e.Seqno)
		}
	}
	want.Maps = notary.Maps(state)
	key := fixture.Must(secret.FromBytes(make([]byte, secret.Size)))(w)
	fixture.SlicesEqual(w, fixture.Must(snapshotfile.Seal(&want, nil, key))(w),
		fixture.Must(snapshotfile.Seal(&s.State, nil, key))(w), name, "is not what the ledger says")
}

// Snapshots are made when the service opens, by count and by vote. They are read as released
// versions of CCF serve them.
func TestSnapshotsOfAService(t *testing.T) {
	w := startService(t, 2, []string{
		"SnapshotRead", "LedgerChunkRead", "SnapshotCreate", "LedgerChunkCreate",
	})
	url, name := w.waitNewestSnapshot(0)
	whole := w.send("GET", url).Must(http.StatusOK).HasHeader("content-range", "").
		HasHeader("x-ms-ccf-snapshot-name", name.String()).Body
	w.verifySnapshot(whole, name)
	w.checkRanges(url, whole)

	for range 3 { // by count; this takes a few of them
		before := name
		w.Pass(service.Action{Name: "trigger_ledger_chunk"})
		w.Pass(service.Action{Name: "trigger_snapshot"})
		url, name = w.waitNewestSnapshot(before.Seqno)
		w.verifySnapshot(w.send("GET", url).Body, name)
	}
	for _, n := range w.Nodes() { // a backup forwards it
		before := name
		w.send("POST", n.URL+"/node/snapshot:create").Must(http.StatusNoContent)
		url, name = w.waitNewestSnapshot(before.Seqno)
		w.verifySnapshot(w.send("GET", url).Body, name)
		w.checkCommittedPrefix(n)
	}
	w.Pass(service.Action{Name: "trigger_snapshot"}) // a new transaction
	for _, n := range w.Backups() {
		w.send("POST", n.URL+"/node/ledger_chunk:create").Must(http.StatusNoContent)
		w.send("GET", n.URL+"/node/snapshot?since=1").Must(308).
			HasHeader("location", w.node.URL+"/node/snapshot?since=1").
			Contains("NodeCannotHandleRequest")
		w.checkChunkDownload(n)
	}
	kept, err := filepath.Glob(filepath.Join(w.node.Dir, "snapshots", "*"))
	if err != nil || len(kept) < 4 {
		t.Errorf("snapshots that are kept: %v %v", kept, err)
	}
}

// checkRanges fetches a file in parts.
func (w *testService) checkRanges(url, whole string) {
	w.Helper()
	got := ""
	for at := 0; at < len(whole); at += 50_000 {
		got += w.send("GET", url, "Range", fmt.Sprintf("bytes=%d-%d", at, at+49_999)).
			Must(http.StatusPartialContent).HasHeader("content-range",
			fmt.Sprintf("bytes %d-%d/%d", at,
				min(at+50_000, len(whole))-1, len(whole))).Body
	}
	if got != whole {
		w.Error("the parts are not the whole")
	}
	sum := sha256.Sum256([]byte(whole))
	tag := "sha-256=:" + base64.StdEncoding.EncodeToString(sum[:]) + ":"
	head := w.send("HEAD", url, "Want-Repr-Digest", "sha-256=1").
		HasHeader("content-length", fmt.Sprint(len(whole))).HasHeader("repr-digest", tag).
		HasHeader("etag", `"`+tag+`"`)
	w.send("GET", url, "If-None-Match",
		head.Header.Get("etag")).Must(http.StatusNotModified).Text("")
	w.send("GET", url, "Range", fmt.Sprintf("bytes=%d-", len(whole))).Must(http.StatusBadRequest)
}

// checkChunkDownload fetches the first ledger chunk of a node.
func (w *testService) checkChunkDownload(n *sandbox.Node) {
	w.Helper()
	url := w.send("GET", n.URL+"/node/ledger_chunk?since=1").
		Must(http.StatusPermanentRedirect).Header.Get("location")
	if !strings.HasPrefix(url, n.URL+"/node/ledger_chunk/ledger_1-") {
		w.Fatalf("the first chunk is at %s", url)
	}
	want := fixture.File(w, testcluster.LedgerDir(n), path.Base(url))
	if r := w.send("GET", url).HasHeader("x-ms-ccf-ledger-chunk-name",
		path.Base(url)); r.Body != string(want) {
		w.Errorf("%s: %d bytes of %d", url, len(r.Body), len(want))
	}
	for target, status := range map[string]int{
		"?since=999999999": map[bool]int{true: 404, false: 308}[n.URL == w.node.URL],
		"":                 400, "?since=x": 400,
		"/ledger_1": 404, "/..%2Fconcordat.json": 404, "/ledger_1-999.committed": 404,
	} {
		w.send("GET", n.URL+"/node/ledger_chunk"+target).Must(status)
	}
}

// checkCommittedPrefix fetches the committed part of the open chunk, in two parts, and reads it as
// a ledger of its own.
func (w *testService) checkCommittedPrefix(n *sandbox.Node) {
	w.Helper()
	var state struct {
		Signed uint64 `json:"last_signed_seqno"`
	}
	w.Get(n, "/node/state", &state)
	r := w.send("GET", fmt.Sprintf("%s/node/ledger_chunk?since=%d&include_committed_prefix=true",
		n.URL, state.Signed))
	if r.Status == http.StatusPermanentRedirect { // the chunk is complete by now
		return
	}
	url := r.Must(http.StatusTemporaryRedirect).HasHeader("cache-control", "no-store").
		Header.Get("location")
	if !strings.HasPrefix(url, n.URL+"/node/ledger_chunk/committed_prefix/") {
		w.Fatalf("the open chunk is at %s", url)
	}
	whole := w.send("GET", url).Must(http.StatusOK).
		HasHeader("x-ms-ccf-ledger-chunk-kind", "committed-prefix").Body
	if whole != w.send("GET", url, "Range", "bytes=0-99").Body+
		w.send("GET", url, "Range", "bytes=100-").Body {
		w.Error("the parts are not the whole")
	}
	dir := w.TempDir()
	fixture.Write(w, filepath.Join(dir, path.Base(url)), whole)
	d := fixture.Must(chunk.OpenDir(dir))(w)
	if len(d.Damaged()) > 0 || d.Last() < state.Signed {
		w.Errorf("%s reaches up to %d, signed was %d: %v", url, d.Last(), state.Signed, d.Damaged())
	}
}

// An interface that allows nothing serves no files. One without the setting serves what dev5 does.
func TestInterfacesWithoutFeatures(t *testing.T) {
	w := startService(t, 1, []string{})
	for _, target := range []string{
		"/node/snapshot", "/node/snapshot/snapshot_1_2.committed", "/node/ledger_chunk?since=1",
		"/node/ledger-chunk/x",
	} {
		w.send("GET", w.node.URL+target).Must(http.StatusNotFound).Text("")
	}
	w = startService(t, 1, nil)
	url, name := w.waitNewestSnapshot(0)
	r := w.send("GET", url).Must(http.StatusPartialContent)
	r.HasHeader("content-range", fmt.Sprintf("bytes 0-%d/%d", len(r.Body), len(r.Body)))
	w.verifySnapshot(r.Body, name)
	if found, ok, err := (&snapshots.Files{Dir: filepath.Join(w.node.Dir,
		"snapshots")}).Newest(name.Seqno - 1); err != nil || !ok || found.Seqno < name.Seqno {
		t.Errorf("%v %v", found, err)
	}
}
