//go:build integration

package multinode

import (
	"crypto/sha256"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/governance/constitution"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/revision"
	"concordat/tests/service"
)

// Upgrades a service of the previous release as `concordat upgrade plan` says. Meanwhile nodes of
// both versions are primary, write and read in one service.
func TestAnUpgradeNodeByNode(t *testing.T) {
	released := fixture.Must(revision.Build(fixture.Root(t), revision.Newest().Commit,
		"./node/cmd/concordat"))(t)
	rules := fixture.Must(exec.Command(released, "gov", "constitution").Output())(t)
	w := startService(t, service.Options{
		Nodes: 3, Binary: released, JoinerBinary: service.Binary(t),
		Constitution: []string{string(rules), constitution.Virtual().Text},
	})
	w.Write(w.Leader(), 20)
	w.passPlanStep("Vote for the upgrade", "upgrade.json")
	w.Pass(service.Action{Name: "set_certificate_renewal", Args: service.Args{}},
		service.Action{Name: "set_node_replacement", Args: service.Args{}})
	led := map[bool]bool{}
	for range 3 {
		next := w.nextPlanStep()
		i := slices.IndexFunc(w.Nodes(), func(n *sandbox.Node) bool {
			return strings.HasSuffix(next.Commands[0], n.ID)
		})
		old, n := w.Nodes()[i], w.addPendingNode()
		w.runShell(next.Commands[0] + " --vote" + memberFlags)
		fixture.Check(w, w.WaitPartOfNetwork(w.Context(), n))
		w.Write(n, 5) // the old one still runs, but has no part in the service
		w.Kill(old)
		w.Write(w.Leader(), 5)
		led[w.Leader().Index >= 3] = true
		w.ReadAll()
	}
	if !led[false] || !led[true] {
		t.Errorf("both versions should have led: %v", led)
	}
	service.Wait(w, "the trial begins", func() bool {
		return strings.Contains(w.runShell("concordat upgrade plan"), "The upgrade is complete.")
	})
	fixture.Contains(t, w.runShell("concordat gov upgrade --end-trial --vote"+memberFlags,
		"concordat upgrade plan"), "No other code may join.")
	service.CompareLedgerFiles(w, w.Nodes())
	w.auditLedgers()
}

func TestANodeOfThePreviousReleaseJoins(t *testing.T) {
	released := fixture.Must(revision.Build(fixture.Root(t), revision.Newest().Commit,
		"./node/cmd/concordat"))(t)
	w := startService(t, service.Options{Nodes: 1, JoinerBinary: released})
	w.Pass(service.Action{Name: "add_virtual_host_data", Args: service.Args{
		"host_data": fmt.Sprintf("%x", sha256.Sum256(fixture.File(t, released))),
	}})
	n := w.addPendingNode()
	w.Pass(sandbox.ReplacementActions(n.ID, "", time.Now())...)
	fixture.Check(t, w.WaitPartOfNetwork(t.Context(), n))
	w.Write(n, 5) // their commit needs both nodes
}
