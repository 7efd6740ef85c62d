//go:build integration

package revision

import (
	"os/exec"
	"testing"

	"concordat/tests/fixture"
)

// This is the program that the stages e2e and slow run, which then find it built.
func TestThePreviousReleaseBuilds(t *testing.T) {
	program := fixture.Must(Build(fixture.Root(t), Newest().Commit, "./node/cmd/concordat"))(t)
	printed := fixture.Must(exec.CommandContext(t.Context(), program, "--version").Output())(t)
	fixture.Contains(t, printed, Newest().Version)
}
