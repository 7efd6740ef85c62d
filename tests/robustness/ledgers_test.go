//go:build integration

package robustness

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/node/client"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/robustness/oplog"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

// fenceTimeout bounds the time in which all nodes must commit one last write.
const fenceTimeout = 30 * time.Second

// commitFence writes once more, and waits until every node reports that write as committed. A node
// that started from a snapshot must also have the files before it. Then all nodes have everything
// that was committed before.
func commitFence(ctx context.Context, t *testing.T, c *testcluster.Cluster,
	entries bool) ledger.TxID {
	t.Helper()
	method, path := http.MethodPut, "/app/fence"
	if entries {
		method, path = http.MethodPost, "/app/transactions?collectionId=fence"
	}
	header := http.Header{"Content-Type": {"application/json"}}
	ctx, cancel := context.WithTimeout(ctx, fenceTimeout)
	defer cancel()
	var id ledger.TxID
	for id.IsZero() {
		leader := fixture.Must(c.WaitHealthy(ctx))(t)
		k := fixture.Must(c.Client(leader))(t)
		// An endpoint for users that writes no register, because the history knows all writes to
		// those.
		a, err := k.Do(ctx, method, path, header, []byte(`{"contents":"x"}`))
		if err == nil && a.Err() == nil {
			id = a.TxID()
		} else if ctx.Err() != nil {
			t.Fatalf("the last write: %v %+v", err, a)
		}
		k.Close()
	}
	for _, n := range c.Nodes() {
		k := fixture.Must(c.Client(n))(t)
		waitCommitPoint(ctx, t, k, id)
		fixture.Check(t, k.WaitCommitted(ctx, id), "node", n.Index, "last write")
		k.Close()
		waitWholeLedger(t, n)
	}
	return id
}

// waitCommitPoint waits until a node has committed as far as id. What it says of a transaction
// before that is under test: the history judges it, and the harness must not depend on it.
func waitCommitPoint(ctx context.Context, t *testing.T, k *client.Client, id ledger.TxID) {
	t.Helper()
	service.Wait(t, "a node commits the last write", func() bool {
		var commit struct {
			ID string `json:"transaction_id"`
		}
		fixture.Check(t, k.GetJSON(ctx, "/node/commit", &commit))
		return fixture.Must(ledger.ParseTxID(commit.ID))(t).Seqno >= id.Seqno
	})
}

func waitWholeLedger(t *testing.T, n *sandbox.Node) {
	t.Helper()
	service.Wait(t, fmt.Sprintf("node %d gets the ledger before its snapshot", n.Index),
		func() bool { return hasFirstChunk(n) })
}

// hasFirstChunk reports whether a node has the first file of the ledger. One that started from a
// snapshot gets it together with all others.
func hasFirstChunk(n *sandbox.Node) bool {
	first, _ := filepath.Glob(filepath.Join(testcluster.LedgerDir(n), "ledger_1-*"))
	return len(first) > 0
}

// compareLedgers checks that all nodes have the same bytes up to a transaction that all of them
// committed, and returns these.
func compareLedgers(t *testing.T, c *testcluster.Cluster, nodes []*sandbox.Node,
	fence ledger.TxID) *oplog.Ledger {
	t.Helper()
	var first *oplog.Ledger
	for _, n := range nodes {
		l := fixture.Must(oplog.ReadLedger(testcluster.LedgerDir(n)))(t, "node", n.Index)
		if !l.Has(fence) {
			t.Fatalf("node %d reported %s committed; its ledger ends at seqno %d without it",
				n.Index, fence, l.Last())
		}
		l.Truncate(fence.Seqno)
		if first == nil {
			first = l
		} else if err := oplog.SamePrefix(first, l); err != nil {
			t.Errorf("nodes %d and %d: %v", nodes[0].Index, n.Index, err)
		}
	}
	service.CompareLedgerFiles(t, c.All())
	return first
}

// verifyLedgers runs the auditor's command on ledger directories.
func verifyLedgers(t *testing.T, c *testcluster.Cluster, nodes []*sandbox.Node) {
	t.Helper()
	for _, n := range nodes {
		if entries, err := os.ReadDir(testcluster.LedgerDir(n)); err != nil || len(entries) == 0 {
			continue // it did not get that far
		}
		out, err := exec.Command(binary, "ledger", "verify", testcluster.LedgerDir(n),
			"--service-cert", c.File("service_cert.pem")).CombinedOutput()
		if err != nil {
			t.Errorf("node %d: %v\n%s", n.Index, err, strings.TrimSpace(string(out)))
		}
	}
}
