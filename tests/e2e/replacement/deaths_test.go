//go:build integration

package replacement

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/robustness/oplog"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/robustness/workload"
	"concordat/tests/service"
)

// Kills each of three nodes under load, the primary among them, and then each of those that took
// their seats. No member votes. What clients were told is committed is on all three nodes at the
// end.
func TestEachPlaceDiesTwice(t *testing.T) {
	w := startService(t, service.Options{})
	w.Pass(service.Action{Name: "set_node_replacement", Args: service.Args{
		"silent_seconds": 3, "settle_seconds": 1, "uses": 6,
	}})
	rec := oplog.NewRecorder()
	l := &workload.Clients{
		Cluster: w.Cluster, Recorder: rec, Seed: 1, Count: 4, Keys: 5, Delay: 20 * time.Millisecond,
	}
	fixture.Check(t, l.Start(t.Context()))
	places := append(w.Nodes()[:0:0], w.Nodes()...)
	for death := range 2 * len(places) {
		place := &places[death%len(places)]
		old, died := *place, time.Now()
		w.Kill(old)
		*place = w.startSuccessor()
		t.Logf("node %d took the seat of node %d %.1f s after its death",
			(*place).Index, old.Index,
			time.Since(died).Seconds())
		if r := w.fetchReplacements(); r.Used != uint64(death+1) ||
			r.Newest.NodeID != (*place).ID ||
			r.Newest.Replaces != old.ID {
			t.Fatalf("after %d deaths: %+v", death+1, r)
		}
	}
	l.Stop()
	stopped := rec.Now()
	w.checkFinalState(places, l, rec)
	t.Logf("%d writes and swaps; no write was committed for at most %.1f s; elections take %v and more",
		len(rec.Committed()), rec.History().LongestCommitGap(stopped).Seconds(),
		w.ElectionTimeout())
}

// checkFinalState checks what is left after the load: three nodes that vote, each with everything
// that a client was told is committed, and a history that auditors accept.
func (w *testService) checkFinalState(nodes []*sandbox.Node, l *workload.Clients,
	rec *oplog.Recorder) {
	w.Helper()
	leader := w.Leader()
	w.expectVoters(leader, nodes)
	ctx, cancel := context.WithTimeout(w.Context(), service.Timeout)
	defer cancel()
	if open := fixture.Must(l.Resolve(ctx, leader))(w); open > 0 {
		w.Errorf("the outcome of %d transactions stays open", open)
	}
	told := rec.Committed()
	last := slices.MaxFunc(told, func(a, b ledger.TxID) int {
		return cmp.Compare(a.Seqno, b.Seqno)
	})
	for _, n := range nodes {
		fixture.Check(w, w.Client(n).WaitCommitted(ctx, last))
		service.Wait(w, "a node that started from a snapshot gets what is before it", func() bool {
			first, _ := filepath.Glob(filepath.Join(testcluster.LedgerDir(n), "ledger_1-*"))
			return len(first) > 0
		})
	}
	w.Stop()
	for _, n := range nodes {
		final := fixture.Must(oplog.ReadLedger(testcluster.LedgerDir(n)))(w)
		fixture.NoError(w, oplog.Check(rec.History(), final, service.Timeout),
			"the ledger of node",
			n.Index)
	}
	out := mustOutput(w, "ledger", "show", testcluster.LedgerDir(nodes[0]), "--governance", "--replay")
	if strings.Count(out, "took the seat of") != 6 || strings.Contains(out, "DISCREPANCY") {
		w.Errorf("an auditor reads:\n%s", out)
	}
}

// expectVoters checks that exactly these nodes vote.
func (w *testService) expectVoters(leader *sandbox.Node, nodes []*sandbox.Node) {
	w.Helper()
	vote := map[string]bool{}
	for _, m := range fixture.Must(sandbox.FetchNodes(w.Context(), w.Client(leader)))(w) {
		if m.Status == "Trusted" {
			vote[m.ID] = true
		}
	}
	for _, n := range nodes {
		if !vote[n.ID] || len(vote) != len(nodes) {
			w.Errorf("these nodes vote: %v, and node %d is %s", vote, n.Index, n.ID)
		}
	}
}
