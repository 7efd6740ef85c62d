//go:build integration

// Package powercut kills all nodes of a founded service under load. It must come back by itself
// with every commit, and never from an older copy.
package powercut

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"concordat/node/tools/follow/alert"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

const (
	exitNotReady, exitRefused = 3, 4
	waitsForFollowers         = "The service waits for the followers of"
)

func TestPowerCuts(t *testing.T) {
	t.Parallel()
	c := found(t)
	earlierService := ""
	steps := []struct {
		name string
		run  func()
	}{
		{"all nodes", func() {
			c.cut()
			earlierService = c.copyNodes()
			c.start(c.orgs...)
		}},
		{"the followers too", c.cutWithFollowers},
		{"a node comes late", c.cutWithLateNode},
		{"again during the recovery", c.cutDuringRecovery},
		{"all nodes once more", func() {
			c.cut()
			c.start(c.orgs...)
		}},
		{"older copies", func() { c.presentOlderCopies(earlierService) }},
	}
	for _, step := range steps {
		t.Log("power cut:", step.name)
		step.run()
		if c.checkWell(); t.Failed() {
			return
		}
	}
	info := fixture.Must(c.clients[0].ServiceInfo(t.Context()))(t)
	fixture.Equal(t, int(info.RecoveryCount), len(steps))
	fixture.Equal(t, strings.Count(c.audit(), `"kind":"approved_opening"`), len(steps))
}

func (c *consortium) cutWithFollowers() {
	c.cutAll(c.orgs...)
	c.start(c.orgs...)
}

func (c *consortium) cutWithLateNode() {
	c.cut()
	c.start(c.orgs[:2]...)
	c.waitOpen(2)
	c.orgs[0].Run("concordat status").Exits(exitNotReady).Prints("1 seat is vacant")
	c.start(c.orgs[2])
}

// cutDuringRecovery ends one successor without an approval, and one with too few. The followers
// stand still meanwhile, so that the moments are certain.
func (c *consortium) cutDuringRecovery() {
	alice := c.orgs[0]
	c.signalFollowers(syscall.SIGSTOP)
	c.cut()
	c.start(c.orgs...)
	c.waitReady(0)
	c.cut()
	alice.Follower.Signal(syscall.SIGCONT)
	c.start(c.orgs...)
	c.waitReady(1)
	c.cut()
	c.signalFollowers(syscall.SIGCONT)
	c.start(c.orgs...)
}

// presentOlderCopies starts all nodes from a copy that lacks the last commits, then from one that
// lacks whole services, and then from their true folders.
func (c *consortium) presentOlderCopies(earlierService string) {
	sameService := c.copyRunningNodes()
	lost := c.load.waitCommits(c.T)
	for _, o := range c.orgs {
		c.waitRemembered(o, lost)
	}
	c.cut()
	whole := c.copyNodes()
	for _, older := range []string{sameService, earlierService} {
		c.restoreNodes(older)
		c.start(c.orgs...)
		c.checkRefused()
		c.cut()
	}
	c.restoreNodes(whole)
	c.start(c.orgs...)
}

// checkRefused demands that each follower refuses the successor, and that all say why it waits.
func (c *consortium) checkRefused() {
	const why = "was recovered from a ledger that lacks the transactions"
	successor := c.waitReady(0).Approval.Service
	refusal := refusalOf(successor)
	for _, o := range c.orgs {
		o.Follower.WaitOutput(refusal + ": its service " + successor + " " + why)
		service.Wait(c, "the follower of "+o.Name+" alerts", func() bool {
			return refuses(o, successor, alert.TurnedBack)
		})
		o.Run("concordat follow status").Exits(exitRefused).Prints("turned_back", refusal, why)
		o.Run("concordat status").Exits(exitRefused).Prints("0 of 2 approvals", waitsForFollowers,
			"alice (", "bob (", "carol (", why, "bring a whole copy")
	}
	c.waitReady(0)
	for _, node := range c.clients {
		fixture.Fails(c, fixture.Err(node.ServiceInfo(c.Context())), "certificate")
	}
}

func (c *consortium) signalFollowers(s syscall.Signal) {
	for _, o := range c.orgs {
		o.Follower.Signal(s)
	}
}

// copyNodes copies the folders of all nodes, which must not write meanwhile.
func (c *consortium) copyNodes() (dir string) {
	dir = c.TempDir()
	service.SkipAudit(c, dir, "these are copies")
	for _, o := range c.orgs {
		fixture.Check(c, exec.Command("cp", "-a", o.Path("node"), filepath.Join(dir, o.Name)).Run())
	}
	return dir
}

func (c *consortium) copyRunningNodes() (dir string) {
	c.signalNodes(syscall.SIGSTOP)
	defer c.signalNodes(syscall.SIGCONT)
	return c.copyNodes()
}

// restoreNodes replaces the folders of all nodes by copies.
func (c *consortium) restoreNodes(dir string) {
	for _, o := range c.orgs {
		fixture.Check(c, os.RemoveAll(o.Path("node")))
		fixture.Check(c, os.Rename(filepath.Join(dir, o.Name), o.Path("node")))
	}
}
