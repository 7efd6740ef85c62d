package multinode

import (
	"os"
	"path/filepath"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

// The audit at the end of every test finds the ledgers of nodes, and can fail.
func TestADamagedLedgerFailsTheAudit(t *testing.T) {
	w := startService(t, service.Options{Nodes: 1})
	n := w.Leader()
	w.Write(n, 3)
	w.Stop()
	root := filepath.Dir(n.Dir)
	fixture.Check(t, service.AuditLedgers(root))

	first := fixture.Find(t, testcluster.LedgerDir(n), "ledger_1-*")[0]
	fixture.Check(t, os.Chmod(first, 0o644))
	flipByte(t, first)
	fixture.Fails(t, service.AuditLedgers(root), "the audit of")
	service.SkipAudit(t, n.Dir, "a byte is flipped")
}
