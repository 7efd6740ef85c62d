//go:build integration

package recovery

import (
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func removeNodeAction(n *drill.Node) drill.Action {
	return drill.Action{Name: "remove_node", Args: map[string]any{"node_id": n.ID}}
}

var rekey = drill.Action{Name: "trigger_ledger_rekey"}

// TestANodeIsLockedOut: one proposal removes the primary and asks for a new secret. The primary
// makes that secret, but cannot open any entry written after it is out. The service goes on, grows
// again, and can be recovered with its members' shares.
func TestANodeIsLockedOut(t *testing.T) {
	s := newConsortium(t, 2, "", "", "")
	openService(s, 3)
	broken := s.Leader()
	rest := slices.DeleteFunc(s.Live(), func(n *drill.Node) bool { return n == broken })
	// The primary may leave while the test waits for the commit. The next steps show whether the
	// proposal took effect.
	if err := s.TryPass(rest[0], removeNodeAction(broken), rekey); err != nil {
		t.Logf("the answer was lost with the primary: %v", err)
	}
	waitRekeyed(s, rest...)
	broken.Kill()
	s.WriteValues(s.Leader(), 5)
	late := s.Add(rest[0], drill.NodeFiles{})
	s.CheckLatestValues(late)
	s.Leader() // the new node follows it too
	s.WriteValues(late, 5)
	late.WaitWholeLedger()
	s.KillAll()
	expectLockedOut(t, late, s.Written()[0].ID, broken)

	n := s.Recover(late.Files())
	s.Reopen(n, s.Members[0], s.Members[1])
	s.CheckLatestValues(n)
	verifyReceiptsAndAudit(s, t, n)
	if _, told := service.Run(t, "ledger", "show", n.Files().Ledger,
		"--governance"); !strings.Contains(told, "discrepancies: 0") {
		t.Errorf("auditors see something wrong:\n%s", told)
	}
}

// Two of three nodes are removed, one of them dead, and the ledger gets a new secret. The other
// removed node must read and acknowledge its own removal, or nothing would ever be committed again.
func TestTheLastVoteOfARemovedNode(t *testing.T) {
	s := newConsortium(t, 1, "")
	founder := openService(s, 3)
	for s.Leader() == founder {
		founder.Pause(2 * time.Second) // the others elect one of them
	}
	rest := s.Leader()
	dead := slices.DeleteFunc(s.Live(), func(n *drill.Node) bool {
		return n == rest || n == founder
	})[0]
	dead.Kill()
	s.Pass(rest, removeNodeAction(founder), removeNodeAction(dead), rekey)
	waitRekeyed(s, rest)
	founder.Kill()
	s.WriteValues(rest, 3)
	rest.Stop()
	expectLockedOut(t, rest, s.Written()[0].ID, founder, dead)
}

// waitRekeyed waits until one of the nodes has made a new secret by itself.
func waitRekeyed(s *drill.Service, nodes ...*drill.Node) {
	s.Helper()
	service.Wait(s, "a node makes a new secret after the removal", func() bool {
		return slices.ContainsFunc(nodes, func(n *drill.Node) bool {
			return strings.Contains(n.Log(), "a node that was removed knows the secret")
		})
	})
}

// expectLockedOut reads in a node's ledger for which nodes the secrets are sealed, from the one in
// force at an entry on.
func expectLockedOut(t *testing.T, n *drill.Node, from ledger.TxID, removed ...*drill.Node) {
	t.Helper()
	rekeys, inForce := 0, map[string][]tables.NodeSecret{}
	for _, e := range readEntries(t, n) {
		for _, r := range removed {
			if _, knows := inForce[r.ID]; knows && e.Seqno >= from.Seqno {
				t.Errorf("node %s was removed, and the secret of entry %d is sealed for it",
					r.ID, e.Seqno)
			}
		}
		if row, ok := e.Public.Writes.Single(tables.EncryptedSecretsTable); ok {
			rekeys++
			inForce = nil
			fixture.Decode(t, row, &inForce)
		}
	}
	if rekeys < 2 || len(inForce) == 0 {
		t.Errorf("%d rekeys, the last one for %d nodes", rekeys, len(inForce))
	}
}
