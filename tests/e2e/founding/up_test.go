//go:build integration

package founding

import (
	"os"
	"regexp"
	"strconv"
	"syscall"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// childPIDs returns the processes that `up` has started as its node or follower.
func childPIDs(up *orgs.Process, name string) (pids []int) {
	started := regexp.MustCompile(`the ` + name + ` runs as process (\d+)\n`)
	for _, m := range started.FindAllStringSubmatch(up.Output(), -1) {
		pid, _ := strconv.Atoi(m[1])
		pids = append(pids, pid)
	}
	return pids
}

func TestUpFromAnotherFolder(t *testing.T) {
	t.Parallel()
	alice := initMembers(t, "alice")[0]
	elsewhere := *alice
	elsewhere.Dir = t.TempDir()
	line := "concordat up " + alice.Dir
	elsewhere.Run(line).Exits(exitUsage).PrintsStderr("no node and no follower")
	alice.Run(foundLine(alice)).Exits(0).Prints("concordat up")
	elsewhere.Run("concordat node --config "+alice.Path("node/config.json")).Exits(exitError).
		PrintsStderr("working folder", alice.Dir)
	elsewhere.Run(line + " -- sh -c 'exit 7'").Exits(7).PrintsStderr("the node failed")

	up := elsewhere.Start(line)
	alice.WaitFollowing()
	alice.Run("concordat up").Exits(exitError).PrintsStderr("is up already")
	kill := func(name string) {
		fixture.Check(t, syscall.Kill(childPIDs(up, name)[0], syscall.SIGKILL))
		service.Wait(t, "another "+name, func() bool { return len(childPIDs(up, name)) == 2 })
	}
	kill("follower")
	fixture.Equal(t, len(childPIDs(up, "node")), 1)
	kill("node")
	up.WaitOutput("the service was recovered at")
	fixture.Equal(t, len(childPIDs(up, "follower")), 2)

	up.Signal(syscall.SIGTERM)
	fixture.Equal(t, up.WaitExit(), 0)
	fixture.Contains(t, up.Output(), "node stopping")
	for _, name := range []string{"node", "follower"} {
		fixture.Equal(t, syscall.Kill(childPIDs(up, name)[1], 0), error(syscall.ESRCH), name)
	}
	fixture.Equal(t, len(fixture.Must(os.ReadDir(elsewhere.Dir))(t)), 0)
}
