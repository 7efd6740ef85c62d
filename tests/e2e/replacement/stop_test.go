package replacement

import (
	"strings"
	"syscall"
	"testing"

	"concordat/node/tools/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/robustness/cluster"
	"concordat/tests/service"
)

// TestNodesRestartInTurn, the primary first. For dead nodes this rule would wait an hour.
func TestNodesRestartInTurn(t *testing.T) {
	w := startService(t, service.Options{})
	w.Pass(service.Action{Name: "set_node_replacement", Args: service.Args{
		"silent_seconds": 3600, "settle_seconds": 3600,
	}})
	nodes := append([]*sandbox.Node{w.Leader()}, w.Backups()...)
	for i, old := range nodes {
		fixture.Check(t, syscall.Kill(old.PID(), syscall.SIGTERM))
		<-old.Exited()
		nodes[i] = w.startSuccessor()
		w.Write(nodes[i], 1)
		fixture.Equal(t, w.fetchReplacements().Newest.Replaces, old.ID)
		service.Wait(w, "the group has changed", func() bool {
			var removable struct{ Nodes []any }
			w.Get(w.Leader(), "/node/network/removable_nodes", &removable)
			return len(removable.Nodes) == i+1
		})
	}
	w.expectVoters(w.Leader(), nodes)
	w.Stop()
	out := mustOutput(w, "ledger", "show", cluster.LedgerDir(nodes[0]), "--governance", "--replay")
	if strings.Count(out, "said that it had stopped") != 3 || strings.Contains(out, "DISCREPANCY") {
		t.Errorf("an auditor reads:\n%s", out)
	}
}
