//go:build integration

package reboot

import (
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

// TestNodesRestartInTurn, the primary first. For dead nodes the rule would wait an hour.
func TestNodesRestartInTurn(t *testing.T) {
	t.Parallel()
	s, all := found(t, 3)
	for _, m := range all {
		s.WriteValues(m.Node, 1)
		m.Stop()
		powerOn(m)
		m.awaitValues()
	}
	last := all[len(all)-1]
	s.WriteValues(last.Node, 1)
	powerOff(all...)
	out := string(fixture.Must(service.Command(t, "ledger", "show",
		filepath.Join(last.Dir, "ledger"), "--governance", "--replay").Output())(t))
	if strings.Count(out, "said that it had stopped") != 3 || strings.Contains(out, "DISCREPANCY") {
		t.Errorf("an auditor reads:\n%s", out)
	}
}
