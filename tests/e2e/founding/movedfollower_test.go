//go:build integration

package founding

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"concordat/node/tools/follow/memdir"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/manual"
	"concordat/tests/service"
)

// withMemory returns the organisation as it is in a shell that has set CONCORDAT_MEMORY.
func withMemory(o *orgs.Org, path string) *orgs.Org {
	shell := *o
	shell.Launch = func(cmd *exec.Cmd) error {
		cmd.Env = append(cmd.Env, "CONCORDAT_MEMORY="+path)
		return cmd.Start()
	}
	return &shell
}

// Under systemd the follower runs in a copy of the member's folder, and commands in the original.
func TestCommandsFindAFollowerThatHasMoved(t *testing.T) {
	t.Parallel()
	list := orgs.Found(t)
	alice, bob := list[0], list[1]
	alice.Follower.Kill()
	unit := *alice
	unit.Dir = filepath.Join(t.TempDir(), "alice")
	fixture.Check(t, exec.Command("cp", "-a", alice.Dir, unit.Dir).Run())
	shell := withMemory(alice, unit.Path("follower"))

	// A copy that knows no more than the original is no reason to refuse.
	shell.Run("concordat follow --once").Exits(0)

	unit.StartFollower()
	orgs.RunPage(t, list, manual.Read(t, "KEYRING.md").Section(t, "## Switch erasure on"))
	proposed := alice.Run("concordat gov new trigger_snapshot --vote").Exits(0).Out
	commit := regexp.MustCompile(`transaction ([\d.]+)`).FindStringSubmatch(proposed)[1]
	shell.Run("concordat follow status --wait --reached " + commit).Exits(0)
	shell.Run("concordat follow --once").Exits(4).PrintsStderr("is ahead of", unit.Path("follower"))

	service.Wait(t, "the node has the keyring", func() bool {
		return shell.Run("concordat gov report-keyring --none").Code == 0
	})
	fixture.Must(os.Stat(unit.Path("follower/memory/declared-keyrings.json")))(t)

	// Neither a root alone nor another member's follower takes the place of the profile's.
	unit.Follower.Kill()
	bob.Run("concordat follow status --wait --reached " + commit).Prints("verified up to")
	root := memdir.In(unit.Path("follower")).File()
	withMemory(bob, root).Run("concordat follow status").Prints("verified up to")
	withMemory(alice, bob.Path("follower")).Run("concordat follow --once").Exits(0)
}
