//go:build integration

package replacement

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

// The only node with the beginning of the ledger is dead. Node 1 has the middle, and never copies.
// The operator gives the old files to one of the later nodes while it runs, as docs/RECOVER.md
// says. Both later nodes complete their copies from these two parts.
func TestTheLedgerOfADeadNode(t *testing.T) {
	for name, files := range map[string]func(w *testService, dead *sandbox.Node) string{
		"as it lies there": func(_ *testService, dead *sandbox.Node) string {
			return testcluster.LedgerDir(dead)
		},
		"from a backup": func(w *testService, dead *sandbox.Node) string {
			backup := filepath.Join(w.TempDir(), "backup")
			mustOutput(w, "backup", "run", backup, "--ledger", testcluster.LedgerDir(dead),
				"--service-cert", w.File("service_cert.pem"))
			return filepath.Join(backup, "ledger")
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := withOldFolders(t)
			dead := w.Leader()
			old := w.Put(dead, "old", "value")
			w.waitWholeLedger(dead, true)
			w.waitSnapshot(dead)
			middle := w.Replace(dead)
			w.waitRemovable(middle, dead)
			w.Kill(dead)
			w.waitSnapshot(w.Leader())
			given, other := w.Join(), w.Join()
			for _, n := range w.Nodes() {
				w.waitWholeLedger(n, false)
			}

			fixture.Check(t, os.CopyFS(filepath.Join(given.Dir, "old"), os.DirFS(files(w, dead))))
			for _, n := range []*sandbox.Node{given, other} {
				w.WaitLogLine(n, "the ledger before the snapshot is complete")
				w.waitWholeLedger(n, true)
			}
			w.waitWholeLedger(middle, false)
			for _, n := range w.Nodes() {
				w.verifyReceipt(n, old)
			}
			service.CompareLedgerFiles(t, w.All())
		})
	}
}

// The files that the operator gives to a node have a damaged one among them. The node must not say
// that it has the whole ledger, or the operator would throw the good ones away.
func TestADamagedFileOfADeadNode(t *testing.T) {
	w := withOldFolders(t)
	dead := w.Leader()
	old := w.Put(dead, "old", "value")
	w.waitSnapshot(dead)
	w.waitRemovable(w.Replace(dead), dead)
	w.Kill(dead)
	given, files := w.Join(), w.TempDir()
	fixture.Check(t, os.CopyFS(files, os.DirFS(testcluster.LedgerDir(dead))))
	first := fixture.Must(filepath.Glob(filepath.Join(files, "ledger_1-*")))(t)[0]
	good, bad := fixture.File(t, first), fixture.File(t, first)
	bad[ledger.HeaderSize+8] ^= 1 // in the tag of the first entry
	fixture.Write(t, first, bad)
	fixture.Check(t, os.Rename(files, filepath.Join(given.Dir, "old")))

	w.WaitLogLine(given, "seems damaged")
	w.waitWholeLedger(given, false)
	fixture.Write(t, filepath.Join(given.Dir, "old", filepath.Base(first)), good)
	w.waitWholeLedger(given, true)
	w.verifyReceipt(given, old)
}

// A node starts again on the files of the dead one, as a pod does on its volume. It keeps the whole
// ledger, although no other node has it.
func TestAVolumeKeepsTheWholeLedger(t *testing.T) {
	volume := filepath.Join(t.TempDir(), "ledger")
	w := startService(t, service.Options{Adjust: func(node int, config map[string]any) {
		switch node {
		case 0, 5:
			service.ConfigObject(config, "ledger")["directory"] = volume
		case 3, 4:
			service.ConfigObject(config, "command", "join")["fetch_ledger"] = false
		}
	}})
	first := w.Nodes()
	old := w.Put(w.Leader(), "old", "value")
	w.waitSnapshot(w.Leader())
	for _, n := range first[1:] {
		w.Kill(n)
		w.waitWholeLedger(w.Replace(n), false)
	}
	w.Kill(first[0])
	w.waitSnapshot(w.Leader()) // the volume lacks the entries just before this one
	again := w.Replace(first[0])
	w.WaitLogLine(again, "the ledger before the snapshot is complete")
	w.waitWholeLedger(again, true)
	w.verifyReceipt(again, old)
}

// withOldFolders starts one node. All have the read-only folder "old", and node 1 never copies.
func withOldFolders(t *testing.T) *testService {
	return &testService{service.Start(t, service.Options{
		Nodes: 1, App: service.Register, Adjust: func(node int, config map[string]any) {
			service.ConfigObject(config, "ledger")["read_only_directories"] = []string{"old"}
			if node == 1 {
				service.ConfigObject(config, "command", "join")["fetch_ledger"] = false
			}
		},
	})}
}

// waitSnapshot writes, and waits until the primary has a snapshot after that.
func (w *testService) waitSnapshot(primary *sandbox.Node) {
	w.Helper()
	after := w.Put(primary, "before", "a snapshot")
	w.Pass(service.Action{Name: "trigger_snapshot"})
	service.Wait(w, "there is a new snapshot", func() bool {
		files, _ := os.ReadDir(filepath.Join(primary.Dir, "snapshots"))
		for _, f := range files {
			name, ok := snapshot.ParseName(f.Name())
			if ok && name.Seqno > after.Seqno && strings.HasSuffix(f.Name(), ".committed") {
				return true
			}
		}
		return false
	})
}

// waitResponse waits until a node answers with some text, and returns the whole response.
func (w *testService) waitResponse(n *sandbox.Node, path, accept, want string) (body []byte) {
	w.Helper()
	c := w.Client(n)
	defer c.Close()
	service.RetryUntil(w, fmt.Sprintf("node %d answers %s with %q", n.Index, path, want),
		func() error {
			a, err := c.Do(w.Context(), http.MethodGet, path, http.Header{"Accept": {accept}}, nil)
			if err != nil {
				return err
			}
			if body = a.Body; a.Status != http.StatusOK || !strings.Contains(string(body), want) {
				return fmt.Errorf("%d %.200s", a.Status, body)
			}
			return nil
		})
	return body
}

func (w *testService) waitRemovable(at, n *sandbox.Node) {
	w.Helper()
	w.waitResponse(at, "/node/network/removable_nodes", "application/json", n.ID)
}

// waitWholeLedger waits until a node tells monitors whether it has the whole ledger.
func (w *testService) waitWholeLedger(n *sandbox.Node, whole bool) {
	w.Helper()
	w.waitResponse(n, "/node/metrics", "text/plain",
		"\nconcordat_ledger_whole "+map[bool]string{false: "0", true: "1"}[whole])
}

// verifyReceipt checks a node's receipt of a transaction.
func (w *testService) verifyReceipt(n *sandbox.Node, id ledger.TxID) {
	w.Helper()
	text := w.waitResponse(n, "/node/receipt?transaction_id="+id.String(), "application/json",
		"proof")
	proven := fixture.Must(receipt.Verify(text, w.Cert(), receipt.Options{}))(w)
	fixture.Equal(w, proven.TxID, id, "the receipt of node", n.Index)
}
