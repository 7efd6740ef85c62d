//go:build integration

// Package recovery tests the disaster of a service: all nodes are gone, and it is recovered from
// one node's files and its members' shares.
package recovery

import (
	"os"
	"testing"

	"concordat/node/app"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) {
	service.Main(m, func() {
		if os.Getenv(withIndexEnv) != "" {
			app.Main("concordat", buildIndexedApp)
		}
	})
}

// newConsortium returns a service without nodes, and with one member for each role.
func newConsortium(t *testing.T, threshold int, roles ...string) *drill.Service {
	t.Helper()
	s := drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, roles...))
	s.Threshold = threshold
	return s
}

// openService founds a service, adds nodes, deploys the app and opens it.
func openService(s *drill.Service, nodes int) *drill.Node {
	s.Helper()
	first := s.Found()
	for range nodes - 1 {
		s.Add(first, drill.NodeFiles{})
	}
	s.Pass(first, drill.App(), s.OpenAction())
	s.WaitOpen()
	return first
}

// killedService founds a service of one node, writes to it and kills it.
func killedService(s *drill.Service, writes int) *drill.Node {
	s.Helper()
	n := openService(s, 1)
	s.WriteValues(n, writes)
	s.KillAll()
	return n
}

// frequentSnapshots makes a node take snapshots so often that a short test has some.
func frequentSnapshots(config map[string]any) {
	config["snapshots"] = map[string]any{"tx_count": 20}
}

// auditLedgers runs both auditors on the ledgers of nodes that do not run any more. A node that
// started from a snapshot has only the files after it. Those before it come from the first node.
func auditLedgers(s *drill.Service, t *testing.T, nodes ...*drill.Node) {
	s.Helper()
	whole := nodes[0].Files().Ledger
	var public []*drill.Node
	for _, n := range nodes {
		dirs := []string{n.Files().Ledger}
		if hasFirstChunk(t, dirs[0]) {
			public = append(public, n)
		} else {
			dirs = append(dirs, whole)
		}
		s.Verify(dirs...)
	}
	if p := findPython(t); p != "" {
		s.Validate(p, public...)
	}
}

// hasFirstChunk reports whether a folder has the first file of a ledger.
func hasFirstChunk(t *testing.T, dir string) bool {
	t.Helper()
	first := fixture.Find(t, dir, "ledger_1-*")
	return len(first) > 0
}

// findPython returns a Python with the public package ccf, "" if there is none.
func findPython(t *testing.T) string {
	t.Helper()
	p := drill.FindCCFPython(fixture.Root(t))
	if p == "" {
		t.Log("the public package ccf is not installed: tests/run/ccf-python installs it")
	}
	return p
}

// verifyReceiptsAndAudit checks the receipts of all writes at a node, stops it, and audits its
// ledger.
func verifyReceiptsAndAudit(s *drill.Service, t *testing.T, n *drill.Node) {
	s.Helper()
	s.VerifyWrites(n, s.Written(), findPython(t))
	n.Stop()
	auditLedgers(s, t, n)
}

// readEverywhere checks the state and the files of each running node.
func readEverywhere(s *drill.Service) {
	s.Helper()
	for _, n := range s.Live() {
		s.CheckLatestValues(n)
		s.WaitNoRecoveryFiles(n)
	}
}

func stopAll(s *drill.Service) []*drill.Node {
	live := s.Live()
	for _, n := range live {
		n.Stop()
	}
	return live
}
