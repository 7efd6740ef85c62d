//go:build integration

package revision

import (
	"os/exec"
	"testing"

	"concordat/tests/fixture"
)

// These are the programs that the stages e2e and slow run, which then find them built.
func TestReleasesBuild(t *testing.T) {
	for release, version := range map[string]string{
		First: "0.1.0", Third: "0.1.0", Fourth: "0.4.0", Fifth: "0.5.0", Sixth: "0.6.0", // 0.3.0 has the first's name
	} {
		program := fixture.Must(Build(fixture.Root(t), release, "./node/cmd/concordat"))(t)
		printed := fixture.Must(exec.CommandContext(t.Context(), program, "--version").Output())(t)
		fixture.Contains(t, printed, version)
	}
}
