//go:build integration

package snapshots

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

const appJSON = `{"endpoints": {
"/r/{id}": {
  "put": {"js_module": "m.js", "js_function": "put", "mode": "readwrite", "authn_policies": ["no_auth"], "forwarding_required": "always"},
  "delete": {"js_module": "m.js", "js_function": "remove", "mode": "readwrite", "authn_policies": ["no_auth"], "forwarding_required": "always"},
  "get": {"js_module": "m.js", "js_function": "get", "mode": "readonly", "authn_policies": ["no_auth"], "forwarding_required": "never"}},
"/past/{id}": {
  "get": {"js_module": "m.js", "js_function": "get", "mode": "historical", "authn_policies": ["no_auth"], "forwarding_required": "never"}}
}}`

const appModule = `
const map = () => (ccf.historicalState ? ccf.historicalState.kv : ccf.kv)["records"];
export function put(r) { map().set(ccf.strToBuf(r.params.id), r.body.arrayBuffer()); return { statusCode: 204 } }
export function remove(r) { map().delete(ccf.strToBuf(r.params.id)); return { statusCode: 204 } }
export function get(r) {
	const v = map().get(ccf.strToBuf(r.params.id));
	return v === undefined ? { statusCode: 404 } : { body: ccf.bufToStr(v) };
}
`

// joinTest is a service with a long ledger, and nodes that join later.
type joinTest struct {
	*testService
	prepare func(dir string, config map[string]any) // of the next node
	first   map[string]ledger.TxID                  // of the first write of each key
	last    map[string]string                       // the newest value of each key
}

func startJoinTest(t *testing.T, every int) *joinTest {
	t.Helper()
	return startAdjusted(t, func(_ string, config map[string]any) {
		config["snapshots"] = map[string]any{"tx_count": every}
	})
}

// startAdjusted starts a service. adjust changes the configuration of each node.
func startAdjusted(t *testing.T, adjust func(dir string, config map[string]any)) *joinTest {
	t.Helper()
	j := &joinTest{first: map[string]ledger.TxID{}, last: map[string]string{}}
	root := filepath.Join(t.TempDir(), "workspace")
	j.testService = startWithOptions(t, service.Options{
		Dir: root, App: service.WriteApp(t, appJSON, appModule), Nodes: 2, ChunkSize: "50KB",
		Adjust: func(node int, config map[string]any) {
			dir := filepath.Join(root, fmt.Sprintf("sandbox_%d", node))
			if adjust(dir, config); j.prepare != nil {
				j.prepare(dir, config)
			}
		},
	})
	return j
}

// write makes transactions on the primary.
func (j *joinTest) write(count int) {
	j.Helper()
	for i := range count {
		key, value := fmt.Sprintf("k%d", i%97), fmt.Sprintf("value %d", i)
		r := service.Send(j, j.http, http.MethodPut, j.node.URL+"/app/r/"+key, nil, value)
		r.Must(http.StatusNoContent)
		if j.last[key] = value; j.first[key].IsZero() {
			j.first[key] = r.TxID()
		}
	}
}

// waitSnapshot waits for a snapshot after a seqno in the primary's folder.
func (j *joinTest) waitSnapshot(after ledger.Seqno) (path string, name snapshot.Name) {
	j.Helper()
	service.Wait(j, fmt.Sprintf("a snapshot after %d", after), func() bool {
		for _, path = range glob(j, filepath.Join(j.node.Dir, "snapshots")) {
			var ok bool
			if name, ok = snapshot.ParseName(filepath.Base(path)); ok && name.Seqno > after {
				return true
			}
		}
		return false
	})
	return path, name
}

type nodeState struct {
	State   string       `json:"state"`
	Startup ledger.Seqno `json:"startup_seqno"`
}

// join adds a node and checks its data.
func (j *joinTest) join(prepare func(dir string,
	config map[string]any)) (*sandbox.Node, nodeState) {
	j.Helper()
	j.prepare = prepare
	n := j.Join()
	var s nodeState
	j.send("GET", n.URL+"/node/state").DecodeJSON(&s)
	if s.State != "PartOfNetwork" {
		j.Errorf("node %d: %+v", n.Index, s)
	}
	j.expectSameState(n)
	return n, s
}

// expectSameState checks every key at a node, now and after its first write, and a receipt.
func (j *joinTest) expectSameState(n *sandbox.Node) {
	j.Helper()
	for key, want := range j.last {
		service.Wait(j, fmt.Sprintf("node %d has %s at %s", n.Index, want, key), func() bool {
			r := j.send("GET", n.URL+"/app/r/"+key)
			return r.Status == http.StatusOK && r.Body == want
		})
	}
	for _, key := range []string{"k0", "k50", "k96"} {
		if body := j.pollUntilReady(n.URL+"/app/past/"+key,
			j.first[key].String()); !strings.HasPrefix(body, "value ") {
			j.Errorf("node %d, %s at %s: %s", n.Index, key, j.first[key], body)
		}
	}
	id := j.first["k0"]
	r := j.pollUntilReady(n.URL+"/app/receipt?transaction_id="+id.String(), "")
	if v, err := receipt.Verify([]byte(r), j.Cert(), receipt.Options{}); err != nil ||
		v.TxID != id {
		j.Errorf("node %d, receipt of %s: %+v %v", n.Index, id, v, err)
	}
}

// pollUntilReady repeats a request until the response is there.
func (j *joinTest) pollUntilReady(url, tx string) (body string) {
	j.Helper()
	service.Wait(j, url+" at "+tx, func() bool {
		r := j.send("GET", url, "x-ms-ccf-transaction-id", tx)
		if r.Status != http.StatusAccepted && r.Status != http.StatusNotFound {
			r.Must(http.StatusOK)
		}
		body = r.Body
		return r.Status == http.StatusOK
	})
	return body
}

func (j *joinTest) firstSeqno(n *sandbox.Node) ledger.Seqno {
	j.Helper()
	return fixture.Must(chunk.OpenDir(testcluster.LedgerDir(n)))(j).First()
}

// A node joins after thousands of transactions without fetching them, then one with folders full of
// invalid snapshots, and one without any snapshot.
func TestANodeJoinsFromASnapshot(t *testing.T) {
	j := startJoinTest(t, 1000)
	j.write(2500)
	good, name := j.waitSnapshot(1500)
	j.write(200)

	n, s := j.join(func(_ string, config map[string]any) {
		// otherwise the earlier entries would come soon
		service.ConfigObject(config, "command", "join")["fetch_ledger"] = false
	})
	if s.Startup < name.Seqno || j.firstSeqno(n) != s.Startup+1 {
		t.Errorf("the node starts at %d, its files with %d; there was a snapshot of %d", s.Startup,
			j.firstSeqno(n), name.Seqno)
	}
	// this one, or a newer one
	j.WaitLogLine(n, "starting from a snapshot", fmt.Sprintf("snapshot_%d_", s.Startup))

	b := fixture.File(t, good)
	flipped := bytes.Clone(b)
	flipped[len(b)/2] ^= 1
	n, s = j.join(func(dir string, _ map[string]any) {
		folder := filepath.Join(dir, "snapshots")
		fixture.Check(t, os.MkdirAll(folder, 0o755))
		put := func(name snapshot.Name, b []byte) {
			name.Committed = true
			fixture.Write(t, filepath.Join(folder, name.String()), b)
		}
		put(name, flipped) // damaged
		// its name has another seqno than the file
		put(snapshot.Name{Seqno: name.Seqno - 1, Evidence: name.Evidence}, b)
		// cut short
		put(snapshot.Name{Seqno: name.Seqno, Evidence: name.Evidence + 1}, b[:len(b)-5])
		// newer than the ledger
		put(snapshot.Name{Seqno: 900_000, Evidence: 900_001}, b)
		// a folder, not a file
		fixture.Check(t, os.Mkdir(filepath.Join(folder, "snapshot_1200_1300.committed"), 0o755))
		// from before and after the snapshot
		fixture.Check(t, testcluster.CopyLedger(j.node, dir))
	})
	if s.Startup < name.Seqno || j.firstSeqno(n) != 1 {
		t.Errorf("in spite of trouble the node starts at %d, its files with %d",
			s.Startup, j.firstSeqno(n))
	}
	j.WaitLogLine(n, "a snapshot cannot be used", name.String(),
		"is not about a snapshot with digest")
	j.WaitLogLine(n, "a snapshot cannot be used", fmt.Sprintf("snapshot_%d_", name.Seqno-1))
	j.WaitLogLine(n, "files of the ledger directory are used as they are")

	// A node that has a snapshot already fetches none from others.
	n, s = j.join(func(dir string, config map[string]any) {
		config["snapshots"].(map[string]any)["read_only_directory"] = filepath.Dir(good)
		config["ledger"].(map[string]any)["read_only_directories"] =
			[]any{testcluster.LedgerDir(j.node)}
		service.ConfigObject(config, "command", "join")["fetch_recent_snapshot"] = false
	})
	if s.Startup < name.Seqno || j.firstSeqno(n) != s.Startup+1 {
		t.Errorf("with read-only folders the node starts at %d, its files with %d",
			s.Startup, j.firstSeqno(n))
	}

	n, s = j.join(func(dir string, config map[string]any) {
		service.ConfigObject(config, "command", "join")["fetch_recent_snapshot"] = false
	})
	if s.Startup != 0 || j.firstSeqno(n) != 1 {
		t.Errorf("without snapshots the node starts at %d, its files with %d",
			s.Startup, j.firstSeqno(n))
	}
}
