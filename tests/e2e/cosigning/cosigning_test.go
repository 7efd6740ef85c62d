//go:build integration

// Package cosigning runs a service of three nodes as processes on loopback. Its roots are
// co-signed, and the tests check its receipts offline.
package cosigning

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/cosign"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

type testService struct {
	*service.Service
	dir string // for files that are checked offline
}

// pollAndSave repeats a request to a node until the response is ready, and saves it in a file.
func (w *testService) pollAndSave(n *sandbox.Node, path, file string,
	ready func([]byte) bool) string {
	w.Helper()
	c, name := w.Client(n), filepath.Join(w.dir, file)
	defer c.Close()
	service.RetryUntil(w, fmt.Sprintf("GET %s at node %d", path, n.Index), func() error {
		a, err := c.Do(w.Context(), http.MethodGet, path, nil, nil)
		if err != nil {
			return err
		}
		if a.Status != http.StatusOK || ready != nil && !ready(a.Body) {
			return fmt.Errorf("%d %.300s", a.Status, a.Body)
		}
		return os.WriteFile(name, a.Body, 0o600)
	})
	return name
}

// runCommand runs a command of the product and checks its exit code.
func (w *testService) runCommand(want int, args ...string) string {
	w.Helper()
	code, out := service.Run(w, args...)
	if code != want {
		w.Fatalf("concordat %s: exit code %d, want %d\n%s",
			strings.Join(args, " "), code, want, out)
	}
	return out
}

// endsWithGroupSize returns a function that reports whether anchors end with a group of this many
// nodes.
func endsWithGroupSize(size int) func([]byte) bool {
	return func(b []byte) bool {
		a, err := cosign.ParseAnchors(b)
		return err == nil && len(a.Handovers[len(a.Handovers)-1].Nodes) == size
	}
}

func (w *testService) saveReceipt(n *sandbox.Node, id ledger.TxID, file string) string {
	w.Helper()
	return w.pollAndSave(n, "/node/receipt?cosigned=true&transaction_id="+id.String(), file, nil)
}

func TestReceiptsAreCosigned(t *testing.T) {
	w := &testService{dir: t.TempDir(), Service: service.Start(t, service.Options{
		App: service.Register, Nodes: 3, Adjust: func(_ int, config map[string]any) {
			config["ledger_signatures"] = map[string]any{"majority": true, "mldsa": true}
		},
	})}
	leader := w.Leader()
	w.Put(leader, "first", "value")
	anchors := w.pollAndSave(leader, "/node/service/anchors", "anchors.json", endsWithGroupSize(3))
	cert := w.File("service_cert.pem")
	require := func(receipt, anchors string) []string {
		return []string{
			"receipt", "verify", receipt, "--service-cert", cert,
			"--require", "majority,mldsa", "--anchors", anchors,
		}
	}

	// Any node gives a receipt with both. A verifier that knows neither accepts it too.
	id := w.Put(leader, "second", "value")
	for _, n := range w.Nodes() {
		receipt := w.saveReceipt(n, id, fmt.Sprintf("receipt%d.json", n.Index))
		if out := w.runCommand(0, require(receipt, anchors)...); !strings.Contains(out,
			"majority") ||
			!strings.Contains(out, "ML-DSA") {
			t.Errorf("what was required is not in\n%s", out)
		}
		w.runCommand(0, "receipt", "verify", receipt, "--service-cert", cert)
	}
	plain := w.pollAndSave(leader, "/node/receipt?transaction_id="+id.String(), "plain.json", nil)
	if out := w.runCommand(4, require(plain, anchors)...); !strings.Contains(out,
		"carries no co-signatures") {
		t.Errorf("a plain receipt: %s", out)
	}
	w.expectQuiescence(leader)

	// The primary dies. The next one has the same key, and the anchors follow a change of the
	// nodes.
	w.Kill(leader)
	next := w.Leader()
	w.runCommand(0, require(w.saveReceipt(next, w.Put(next, "third", "value"), "third.json"),
		anchors)...)
	w.Replace(leader)
	next = w.Leader()
	later := w.Put(next, "fourth", "value")
	receipt := w.saveReceipt(next, later, "fourth.json")
	newer := w.pollAndSave(next, "/node/service/anchors", "newer.json", func(b []byte) bool {
		return endsWithGroupSize(3)(b) && w.hasCurrentGroup(b, later)
	})
	fixture.Contains(t, w.runCommand(0, "receipt", "anchors", newer, "--known", anchors),
		"follows from")
	w.runCommand(0, require(receipt, newer)...)
	w.runCommand(4, "receipt", "anchors", anchors, "--known", newer)
	w.verifyOffline(receipt)
}

// hasCurrentGroup reports whether anchors were taken after the last change of the nodes: their last
// group is the current one.
func (w *testService) hasCurrentGroup(b []byte, at ledger.TxID) bool {
	a := fixture.Must(cosign.ParseAnchors(b))(w)
	group := a.Handovers[len(a.Handovers)-1]
	for _, n := range w.Nodes() {
		if !strings.Contains(strings.Join(group.Nodes, " "), n.ID) {
			return false
		}
	}
	return group.First().Seqno <= at.Seqno
}

// expectQuiescence checks that an idle service becomes quiet. Co-signatures are transactions, and
// must not cause further co-signatures.
func (w *testService) expectQuiescence(n *sandbox.Node) {
	w.Helper()
	commit := func() string {
		var at struct {
			ID string `json:"transaction_id"`
		}
		w.Get(n, "/node/commit", &at)
		return at.ID
	}
	service.Wait(w, "the ledger of an idle service stops growing", func() bool {
		before := commit()
		time.Sleep(1500 * time.Millisecond) // several rounds of co-signatures
		return commit() == before
	})
}

// verifyOffline checks the ledger and a receipt with the product and, if it is installed, with the
// public Python package of CCF.
func (w *testService) verifyOffline(receipt string) {
	w.Helper()
	nodes, cert := w.Nodes(), w.File("service_cert.pem")
	w.Stop()
	var dirs []string
	for _, n := range nodes {
		dirs = append(dirs, testcluster.LedgerDir(n))
		service.Verify(w, cert, testcluster.LedgerDir(n))
	}
	if python := drill.FindCCFPython(fixture.Root(w)); python != "" {
		drill.ValidateLedgersWithCCF(w, python, dirs...)
		folder := w.TempDir()
		fixture.Check(w, os.Rename(receipt, filepath.Join(folder, "receipt.json")))
		drill.VerifyReceiptsWithCCF(w, python, cert, folder)
	}
}
