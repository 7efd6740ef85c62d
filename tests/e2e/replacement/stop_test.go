//go:build integration

package replacement

import (
	"strings"
	"syscall"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

// Members of an earlier release voted for the silence, and its auditors demand it.
func TestANodeWithJoinKeepsItsSeatWhenItStops(t *testing.T) {
	w := startService(t, service.Options{})
	w.Pass(service.Action{Name: "set_node_replacement", Args: service.Args{"silent_seconds": 3}})
	old := w.Backups()[0]
	fixture.Check(t, syscall.Kill(old.PID(), syscall.SIGTERM))
	<-old.Exited()
	next := w.startSuccessor()
	w.Write(next, 1)
	w.Stop()
	out := mustOutput(w, "ledger", "show", testcluster.LedgerDir(next), "--governance", "--replay")
	if !strings.Contains(out, "which was silent for") || strings.Contains(out, "DISCREPANCY") {
		t.Errorf("an auditor reads:\n%s", out)
	}
}
