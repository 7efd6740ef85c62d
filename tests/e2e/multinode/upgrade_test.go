package multinode

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

// TestTheOnlyNodeIsReplaced: it runs until its retirement is complete, so the service never stops.
func TestTheOnlyNodeIsReplaced(t *testing.T) {
	w := startService(t, service.Options{Nodes: 1})
	old := w.Leader()
	w.Write(old, 5)
	n := w.addPendingNode()
	out := w.runShell("concordat node replace --old " + old.ID[:8] + " --vote" + memberFlags)
	if !strings.Contains(out, "is accepted") {
		t.Errorf("the member reads %q", out)
	}
	fixture.Check(w, w.WaitPartOfNetwork(w.Context(), n))
	service.Wait(w, "the old node may be stopped", func() bool {
		var removable struct {
			Nodes []struct {
				ID string `json:"node_id"`
			}
		}
		w.Get(n, "/node/network/removable_nodes", &removable)
		return len(removable.Nodes) == 1 && removable.Nodes[0].ID == old.ID
	})
	w.Kill(old)
	w.Write(n, 5)
	w.ReadAll()
}

// planStep is one of the plan.
type planStep struct {
	Text     string
	Done     bool
	Commands []string
	Node     string `json:"node_id"`
}

// nextPlanStep returns the first step that is not done.
func (w *testService) nextPlanStep() planStep {
	w.Helper()
	var plan struct{ Steps []planStep }
	fixture.Decode(w, []byte(w.runShell("concordat upgrade plan --output json")), &plan)
	i := slices.IndexFunc(plan.Steps, func(s planStep) bool { return !s.Done })
	if i < 0 {
		w.Fatalf("nothing is left to do: %+v", plan)
	}
	return plan.Steps[i]
}

// memberFlags are the flags with which the only member signs.
const memberFlags = " --member-cert member0_cert.pem --member-key member0_privk.pem"

// passPlanStep does the next step, which must be this one: it writes a proposal that the member
// accepts.
func (w *testService) passPlanStep(text, file string) {
	w.Helper()
	next := w.nextPlanStep()
	if !strings.HasPrefix(next.Text, text) {
		w.Fatalf("the next step is %+v, want %q", next, text)
	}
	w.runShell(append(next.Commands, "concordat gov propose "+file+
		" --vote --accept NodesWithoutVote"+memberFlags)...)
}

// runShell runs lines as a person would, in the folder with the consortium's files.
func (w *testService) runShell(lines ...string) string {
	w.Helper()
	bin := filepath.Join(w.TempDir(), "concordat")
	fixture.Check(w, os.Symlink(service.Binary(w), bin))
	cmd := exec.CommandContext(w.Context(), "bash", "-c", "set -e\n"+strings.Join(lines, "\n"))
	cmd.Dir = filepath.Dir(w.File("service_cert.pem"))
	cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(bin)+":"+os.Getenv("PATH"),
		"CONCORDAT_URL="+w.Leader().URL)
	var complaints strings.Builder
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		w.Fatalf("%s: %v: %s", lines, err, complaints.String())
	}
	return string(out)
}
