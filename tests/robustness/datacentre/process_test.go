//go:build integration

package datacentre

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"concordat/js-apps/runtime/region"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// restartNode starts a node again, after a line of the shell.
func restartNode(o *orgs.Org, line string) {
	o.Node.Signal(syscall.SIGTERM)
	o.Node.WaitExit()
	o.Launch = launchAfter(line)
	o.StartNode()
}

func TestAClientsPoolLeavesTheNodeItsDescriptors(t *testing.T) {
	t.Parallel()
	c := found(t)
	carol := c.all[2]
	restartNode(carol, "ulimit -n 300")
	carol.Node.WaitOutput("so it admits 150 clients in place of 1010")
	c.write(carol)
	for range 400 {
		conn, err := tls.Dial("tcp", carol.Address, &tls.Config{InsecureSkipVerify: true})
		if err == nil { // the node may refuse some
			defer conn.Close()
		}
	}
	c.pass("new trigger_ledger_chunk")
	c.checkValues(carol)
	fixture.Equal(t, strings.Contains(carol.Node.Output(), "too many open files"), false)
}

func TestANodeKnowsItsAddressSpace(t *testing.T) {
	t.Parallel()
	if region.LinkedForm() == region.Masked {
		fixture.Missing(t, "the default engine, which reserves addresses")
	}
	c := found(t)
	carol := c.all[2]
	restartNode(carol, "ulimit -v 4000000")
	fixture.Equal(t, carol.Node.WaitExit(), 1)
	fixture.Contains(t, carol.Node.Output(), "can serve no app", "LimitAS")
	carol.Run("concordat doctor --config node/config.json").Fails().Prints("can serve no app")

	carol.Launch = launchAfter("ulimit -v 24000000")
	carol.StartNode()
	carol.Node.WaitOutput("the app has only 2 at once")
	c.write(carol)
	node := carol.Client()
	var callers sync.WaitGroup
	for range 32 {
		callers.Go(func() {
			a, err := node.At("https://"+carol.Address).
				Do(t.Context(), http.MethodGet, "/app/values", nil, nil)
			expected := []int{http.StatusOK, http.StatusServiceUnavailable}
			if err != nil || !slices.Contains(expected, a.Status) {
				t.Errorf("a call has got %+v, %v", a, err)
			}
		})
	}
	callers.Wait()

	// The limit falls to little above what the node has, and another app needs a new interpreter.
	pid := strconv.Itoa(carol.Node.PID())
	var pages int64
	fixture.Must(fmt.Sscan(string(fixture.File(t, "/proc", pid, "statm")), &pages))(t)
	limit := fmt.Sprint("--as=", pages*int64(os.Getpagesize())+2<<30, ":")
	fixture.Check(t, exec.Command("prlimit", "--pid", pid, limit).Run())
	c.pass("new set_js_app --app " + fixture.Tree(t, t.TempDir(), map[string]string{
		"app.json": app["app.json"], "src/m.js": app["src/m.js"] + "// again",
	}))
	service.RetryUntil(t, "the node is not ready", func() error {
		_ = node.GetJSON(t.Context(), "/app/values", new([]string)) // this shows it the limit
		if a, err := node.At("https://"+carol.Address).Do(t.Context(), http.MethodGet,
			"/node/ready/app", nil, nil); err != nil || a.Status != http.StatusServiceUnavailable {
			return fmt.Errorf("it answers %+v, %v", a, err)
		}
		return nil
	})
	awaitStatus(t, c.all[0], "cannot make a JavaScript interpreter")
	fixture.Check(t, exec.Command("prlimit", "--pid", pid, "--as=24000000000:").Run())
	c.checkValues(carol)
}

func TestAHomeThatCannotBeWrittenIsNoAlert(t *testing.T) {
	t.Parallel()
	list := orgs.New(t, "alice")
	list[0].Launch = launchAfter(
		"unset XDG_CONFIG_HOME XDG_STATE_HOME XDG_CACHE_HOME; export HOME=/proc/nonexistent")
	alice := orgs.Found(t, orgs.By(list...))[0] // which waits for a follower without alerts
	alice.Follower.WaitOutput("set HOME or XDG_STATE_HOME")
	awaitStatus(t, alice, "all is well")
	alice.Run("concordat backup run backup").Exits(0)
}

func TestANodeThatUpRestartsMeasuresTheProgramThatRuns(t *testing.T) {
	t.Parallel()
	list, program := orgs.New(t, "alice", "bob", "carol"), t.TempDir()+"/concordat"
	install := func(extra string) {
		fixture.Check(t, exec.Command("bash", "-c", `cp "$0" "$1.new" && printf "$2" >> "$1.new" &&
			mv "$1.new" "$1"`, service.Binary(t), program, extra).Run())
	}
	install("")
	carol := list[2]
	carol.Program = program
	c := found(t, orgs.By(list...), orgs.WithUp())
	install("another build")
	pid := strings.TrimSpace(string(fixture.File(t, carol.Path("node/node.pid"))))
	fixture.Check(t, syscall.Kill(fixture.Must(strconv.Atoi(pid))(t), syscall.SIGTERM))
	service.Wait(t, "the node ends", func() bool {
		_, err := os.Stat("/proc/" + pid)
		return err != nil
	})
	c.checkValues(carol)
}
