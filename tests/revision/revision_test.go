//go:build integration

package revision

import (
	"os/exec"
	"testing"

	"concordat/tests/fixture"
)

// These are the programs that the stages e2e and slow run, which then find them built.
func TestReleasesBuild(t *testing.T) {
	for _, r := range append(Since("0.3.0"), Releases()[0]) {
		release, version := r.Commit, r.Version
		if release == Third {
			version = "0.1.0" // it has the first one's name
		}
		program := fixture.Must(Build(fixture.Root(t), release, "./node/cmd/concordat"))(t)
		printed := fixture.Must(exec.CommandContext(t.Context(), program, "--version").Output())(t)
		fixture.Contains(t, printed, version)
	}
}
