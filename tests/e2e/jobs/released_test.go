//go:build integration

package jobs

import (
	"crypto/sha256"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/ledger/txtime"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/revision"
	"concordat/tests/service"
)

func TestAReleasedNodeAndAuditorTakeTimesAndJobs(t *testing.T) {
	released := fixture.Must(revision.Build(fixture.Root(t), revision.Third, "./node/cmd/concordat"))(t)
	t.Parallel()
	s := service.Start(t, service.Options{Nodes: 1, JoinerBinary: released})
	commitOnce(s, "", "/schedule/a/3/0", "")
	waitForRuns(s, "a", 3)
	s.Pass(service.Action{Name: "add_virtual_host_data", Args: service.Args{
		"host_data": fmt.Sprintf("%x", sha256.Sum256(fixture.File(t, released))),
	}})
	first, joiner := s.Leader(), s.AddPending()
	s.Pass(sandbox.ReplacementActions(joiner.ID, "", time.Now())...)
	fixture.Check(t, s.WaitPartOfNetwork(t.Context(), joiner))
	var report struct{ Nodes []struct{} }
	s.Get(first, "/node/time", &report)
	fixture.Equal(t, len(report.Nodes), 1, "nodes that tell their clocks")
	s.Kill(joiner)
	s.Kill(first)

	dir := filepath.Join(first.Dir, "ledger")
	for _, args := range [][]string{
		{"ledger", "verify", dir, "--service-cert", s.File("service_cert.pem")},
		{"ledger", "show", dir, "--governance"},
	} {
		out, err := exec.Command(released, args...).CombinedOutput()
		if err != nil || strings.Contains(string(out), txtime.Table) {
			t.Errorf("%v: %v\n%s", args, err, out)
		}
	}
}
