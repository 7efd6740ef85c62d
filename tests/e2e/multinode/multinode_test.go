// Package multinode runs a service of three nodes as processes on loopback. It tests what clients
// see when nodes die, and how a new node uses an old directory.
package multinode

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

type testService struct {
	*service.Service
	// prepare fills the folder of the next node before it starts.
	prepare func(dir string)
}

// startService starts a service whose ledger files are small.
func startService(t *testing.T, o service.Options) *testService {
	t.Helper()
	w := &testService{}
	o.Dir, o.App, o.ChunkSize = filepath.Join(t.TempDir(), "workspace"), service.Register, "20KB"
	adjust := o.Adjust
	o.Adjust = func(node int, config map[string]any) {
		if adjust != nil {
			adjust(node, config)
		}
		if w.prepare != nil {
			w.prepare(filepath.Join(o.Dir, fmt.Sprintf("sandbox_%d", node)))
		}
	}
	w.Service = service.Start(t, o)
	return w
}

// replace replaces a dead node by a new one. prepare fills the folder of the new one.
func (w *testService) replace(old *sandbox.Node, prepare func(dir string)) *sandbox.Node {
	w.Helper()
	w.prepare = prepare
	defer func() { w.prepare = nil }()
	return w.Replace(old)
}

// auditLedgers runs the offline audit on the ledgers of all nodes.
func (w *testService) auditLedgers() {
	w.Helper()
	for _, n := range w.Nodes() {
		service.Verify(w, w.File("service_cert.pem"), testcluster.LedgerDir(n))
	}
}

func (w *testService) copyLedger(from *sandbox.Node, dir string) {
	w.Helper()
	fixture.Check(w, testcluster.CopyLedger(from, dir))
}

func TestNodesDieAndAreReplaced(t *testing.T) {
	w := startService(t, service.Options{Nodes: 3})
	leader := w.Leader()
	w.Write(leader, 40)
	w.ReadAll()

	// The primary dies, and another node becomes primary.
	w.Kill(leader)
	next := w.Leader()
	if next.ID == leader.ID {
		t.Fatal("the dead node still leads")
	}
	w.Write(next, 5)
	w.ReadAll()

	// A new node starts in the dead one's directory and fetches only new entries.
	reborn := w.replace(leader, func(dir string) { w.copyLedger(leader, dir) })
	w.WaitLogLine(reborn, "files of the ledger directory are used as they are")
	w.WaitLogLine(reborn, "this node is part of the service")
	w.Write(w.Leader(), 5)
	w.ReadAll()
	service.CompareLedgerFiles(w, w.Nodes())

	// A backup dies. Its replacement finds a directory full of wrong files.
	backup := w.Backups()[0]
	w.Kill(backup)
	troubled := w.replace(backup, func(dir string) { w.plantDamagedFiles(backup, dir) })
	w.Write(w.Leader(), 5)
	w.ReadAll()
	service.CompareLedgerFiles(w, w.Nodes())
	for _, words := range [][]string{
		{"set aside", "notes.txt", "no ledger file"}, {"set aside", "folder", "no ledger file"},
		{"set aside", "ledger_900-901.committed"},
		{"set aside", ".committed", "does not fit the service's ledger"},
		{"this node is part of the service"},
	} {
		w.WaitLogLine(troubled, words...)
	}
	w.auditLedgers()
}

// plantDamagedFiles fills a directory with a ledger that was changed in the middle, and with files
// that do not belong there.
func (w *testService) plantDamagedFiles(from *sandbox.Node, dir string) {
	w.copyLedger(from, dir)
	dir = filepath.Join(dir, "ledger")
	chunks, err := filepath.Glob(filepath.Join(dir, "*.committed"))
	if err != nil || len(chunks) < 2 {
		w.Fatalf("%d chunks, %v: want two to spoil one", len(chunks), err)
	}
	for i, path := range chunks {
		if filepath.Base(path) == "ledger_1-14.committed" || i == len(chunks)/2 {
			flipByte(w, path)
			break
		}
	}
	fixture.Check(w, syscall.Mkfifo(filepath.Join(dir, "ledger_902-903.committed"), 0o644))
	for name, content := range map[string]string{
		"notes.txt": "mine", "set-aside": "a file, and no folder",
		"ledger_900-901.committed": "no chunk", "folder/inside": "too",
	} {
		path := filepath.Join(dir, name)
		fixture.Check(w, os.MkdirAll(filepath.Dir(path), 0o755))
		fixture.Check(w, os.WriteFile(path, []byte(content), 0o644))
	}
}

// flipByte changes one byte in the middle of a file.
func flipByte(t testing.TB, path string) {
	t.Helper()
	b := fixture.File(t, path)
	b[len(b)/2] ^= 1
	fixture.Check(t, os.WriteFile(path, b, 0o644))
}

// addPendingNode adds a node that members do not trust yet, and returns when the primary knows that
// it has the ledger.
func (w *testService) addPendingNode() *sandbox.Node {
	w.Helper()
	n := w.AddPending()
	service.Wait(w, "the node that joins has the ledger", func() bool {
		var lag struct {
			Nodes []struct {
				NodeID string `json:"node_id"`
				Behind *int
			}
		}
		w.Get(w.Leader(), "/node/network/lag", &lag)
		for _, l := range lag.Nodes {
			if l.NodeID == n.ID && l.Behind != nil && *l.Behind == 0 {
				return true
			}
		}
		return false
	})
	return n
}

// TestDeadNodeIsNotTrusted: with two voting nodes, both would have to run.
func TestDeadNodeIsNotTrusted(t *testing.T) {
	w := startService(t, service.Options{Nodes: 1})
	w.Write(w.Leader(), 3)
	n := w.addPendingNode()
	w.Kill(n)
	fixture.Fails(t, w.Cluster.Pass(t.Context(),
		sandbox.ReplacementActions(n.ID, "", time.Now())...),
		"ReconfigurationRefused", "members trust a node that just died")
	w.Write(w.Leader(), 3)
	w.ReadAll()
}

// A ledger secret and certificates change while nodes come and go.
func TestDecisionsReachEveryNode(t *testing.T) {
	w := startService(t, service.Options{Nodes: 3})
	w.Write(w.Leader(), 5)

	// A new ledger secret. A backup that becomes primary afterwards seals with it, and a node that
	// joins later reads both parts of the ledger.
	w.Pass(service.Action{Name: "trigger_ledger_rekey"})
	w.Write(w.Leader(), 5)
	w.ReadAll()
	leader := w.Leader()
	w.Kill(leader)
	w.Write(w.Leader(), 5)
	w.Replace(leader)
	w.Write(w.Leader(), 5)
	w.ReadAll()

	// New certificates: every node shows its own.
	before := map[string]time.Time{}
	for _, n := range w.Nodes() {
		before[n.ID] = service.ServedCert(t, n.URL).NotAfter
	}
	from := time.Now().Add(-time.Hour).UTC().Format("060102150405Z")
	fixture.Check(t, w.PassAt(t.Context(), w.Backups()[0], service.Action{
		Name: "set_all_nodes_certificate_validity",
		Args: service.Args{"valid_from": from, "validity_period_days": 300},
	}))
	for _, n := range w.Nodes() {
		service.Wait(t, fmt.Sprintf("node %d shows a new certificate", n.Index), func() bool {
			return !service.ServedCert(t, n.URL).NotAfter.Equal(before[n.ID])
		})
	}

	// The primary is removed while it runs, and another node takes over. Its operator may then stop
	// it.
	old := w.Leader()
	w.Replace(old)
	w.waitRemovable(old)
	w.expectCleanExit(old)
	w.Write(w.Leader(), 5)
	w.ReadAll()

	// A primary that is told to stop passes its role on first, so that no client waits for an
	// election.
	last := w.Leader()
	w.expectCleanExit(last)
	if log := w.NodeLog(last); strings.Contains(log, "no other took over") {
		t.Errorf("the primary stopped without a successor:\n%s", log)
	}
	w.Write(w.Leader(), 5)
	w.ReadAll()
	service.CompareLedgerFiles(w, w.Nodes())
	w.auditLedgers()
}

func (w *testService) expectCleanExit(n *sandbox.Node) {
	w.Helper()
	fixture.Check(w, syscall.Kill(n.PID(), syscall.SIGTERM))
	<-n.Exited()
	fixture.NoError(w, n.Err(), "node", n.Index, "ended badly")
}

// waitRemovable waits until a node is listed as one that may be stopped. It still runs, and knows
// less of the service than the others.
func (w *testService) waitRemovable(n *sandbox.Node) {
	w.Helper()
	service.RetryUntil(w, fmt.Sprintf("node %d becomes removable", n.Index), func() error {
		leader, err := w.Cluster.Leader(w.Context())
		if err != nil || leader.ID == n.ID {
			return fmt.Errorf("no other node leads: %w", err)
		}
		c := w.Client(leader)
		defer c.Close()
		a, err := c.Do(w.Context(), "GET", "/node/network/removable_nodes", nil, nil)
		if err == nil && !strings.Contains(string(a.Body), n.ID) {
			err = fmt.Errorf("it is not in %s", a.Body)
		}
		return err
	})
}

// A service whose interfaces only speak HTTP/2 grows like any other, also through a node that
// redirects to the primary.
func TestNodesJoinOverHTTP2(t *testing.T) {
	through := "" // the node that the next one asks
	w := startService(t, service.Options{Nodes: 2, Adjust: func(_ int, config map[string]any) {
		for _, i := range service.Interfaces(config) {
			i.(map[string]any)["app_protocol"] = "HTTP2"
		}
		if through != "" {
			service.ConfigObject(config, "command", "join")["target_rpc_address"] =
				strings.TrimPrefix(through, "https://")
		}
	}})
	w.Write(w.Leader(), 3)
	through = w.Backups()[0].URL
	w.WaitLogLine(w.Join(), "asking the primary")
	w.ReadAll()
}

// The nodes are replaced one after the other, and each old machine is wiped as soon as its node is
// removable. The new ones start from snapshots. Only the last one copies the ledger before its
// snapshot, and the only node that has that part has just left.
func TestAllNodesAreReplaced(t *testing.T) {
	w := startService(t, service.Options{Nodes: 3, Adjust: func(node int, config map[string]any) {
		config["snapshots"] = map[string]any{"tx_count": 20}
		config["ledger"] = map[string]any{"chunk_size": "100KB"}
		if node == 3 || node == 4 {
			service.ConfigObject(config, "command", "join")["fetch_ledger"] = false
		}
	}})
	// A long ledger with a small state: the same value again and again.
	for range 40 {
		w.Put(w.Leader(), "large", strings.Repeat("x", 900_000))
	}
	w.Write(w.Leader(), 25)
	for _, old := range w.Nodes() {
		w.Replace(old)
		w.waitRemovable(old)
		w.Kill(old)
		fixture.Check(t, os.RemoveAll(testcluster.LedgerDir(old)))
	}
	last := w.All()[5]
	if first, err := filepath.Glob(filepath.Join(testcluster.LedgerDir(last),
		"ledger_1-*")); err != nil || len(first) != 1 {
		t.Errorf("no node has the beginning of the ledger: %v, %v\n%s", first, err, w.NodeLog(last))
	}
	service.Verify(t, w.File("service_cert.pem"), testcluster.LedgerDir(last))
	w.ReadAll()
}
