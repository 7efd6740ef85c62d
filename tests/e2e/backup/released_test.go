//go:build integration

package backup

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/revision"
	"concordat/tests/service"
)

// 0.4.0 verifies and continues a backup with a tail, and reads all of it once it is restored.
func TestTheFourthReleaseReadsABackup(t *testing.T) {
	released := fixture.Must(revision.Build(fixture.Root(t), revision.Fourth, "./node/cmd/concordat"))(t)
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
	fixture.Contains(t, runReleased("backup", "verify", to.name).Last, fmt.Sprint(".", run.ChunksEnd))
	runReleased("recover", "plan", to.name)
	runReleased(append([]string{"backup", "run", to.name}, from...)...)

	to.mustRun(t, "restore", cert, restored, "--at-least", run.Last)
	runReleased("recover", "plan", restored, "--at-least", run.Last)
	_, out := service.Run(t, "ledger", "verify", filepath.Join(to.name, "ledger"))
	fixture.Contains(t, out, "lacks the newest transactions of its backup")
}

// The backup lists only the program of 0.5.0, which obeys no instruction in its folder.
func TestRecoverStartRunsTheFifthReleasesNode(t *testing.T) {
	alice := orgs.New(t, "alice")[0]
	fifth := fixture.Must(revision.Build(fixture.Root(t), revision.Fifth, "./node/cmd/concordat"))(t)
	alice.Program = fifth
	orgs.Found(t, orgs.By(alice), orgs.WithUp())
	alice.Run("concordat backup run ../backup").Exits(0)
	orgs.CutPower([]*orgs.Org{alice})

	alice.Program = ""
	node := " -- " + fifth + " node --config node/config.json"
	alice.Run("concordat recover start ../backup --no-start" + node).Fails().PrintsStderr("0.5.0")
	alice.Start("concordat recover start ../backup" + node).WaitOutput("the public ledger is read")
	alice.Run("concordat recover approve").Exits(0).Prints("the service is open")
}
