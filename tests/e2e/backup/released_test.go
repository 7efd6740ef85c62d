//go:build integration

package backup

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

// A service may go back to the previous release. That one verifies and continues a backup with a
// tail, and reads all of it once it is restored.
func TestThePreviousReleaseReadsABackup(t *testing.T) {
	released := service.ReleasedBinary(t)
	dir := fixture.Dir(t, "ccf-services", "trio_log")
	cert := filepath.Join(dir, "common", "service_cert.pem")
	from := []string{
		"--ledger", filepath.Join(dir, "ledger"), "--snapshots", filepath.Join(dir, "snapshots"),
	}
	runReleased := func(args ...string) (a commandOutput) {
		t.Helper()
		args = append(args, "--service-cert", cert, "--output", "json")
		out, err := exec.CommandContext(t.Context(), released, args...).Output()
		fixture.NoError(t, err, args, string(out))
		fixture.Check(t, json.Unmarshal(out, &a))
		return a
	}
	to, restored := backupTarget{name: t.TempDir()}, t.TempDir()
	run := to.mustRun(t, "run", cert, from...)
	fixture.Equal(t, len(fixture.File(t, to.name, "ledger.tail")) > 0, true, "it has a tail")
	fixture.Contains(t, runReleased("backup", "verify", to.name).Last, run.Last)
	runReleased("recover", "plan", to.name)
	runReleased(append([]string{"backup", "run", to.name}, from...)...)

	to.mustRun(t, "restore", cert, restored, "--at-least", run.Last)
	runReleased("recover", "plan", restored, "--at-least", run.Last)
	_, out := service.Run(t, "ledger", "verify", filepath.Join(to.name, "ledger"), "--untrusted")
	fixture.Contains(t, out, "lacks the newest transactions of its backup")
}
