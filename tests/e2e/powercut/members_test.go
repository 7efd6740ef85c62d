//go:build integration

package powercut

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"concordat/node/tools/follow/alert"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// TestAFormerMajority: Alice and Bob are a majority of three members, and none of four.
func TestAFormerMajority(t *testing.T) {
	t.Parallel()
	c := &consortium{T: t}
	c.orgs = orgs.Found(t)
	alice, bob, carol := c.orgs[0], c.orgs[1], c.orgs[2]
	c.waitSummary(alice, "needs no person, if 2 of 3 nodes and 2 of 3 followers", "Members:")
	for _, o := range c.orgs[:2] {
		o.Follower.Signal(os.Interrupt)
		o.Follower.WaitExit()
	}
	c.waitSummary(carol, "no follower checks in as ready", "needs no person")
	c.signalNodes(syscall.SIGSTOP)
	older := c.copyNodes()
	c.signalNodes(syscall.SIGCONT)
	fixture.Check(t, exec.Command("cp", "-a", bob.Path("follower"), older).Run())

	t.Log("dead followers stop no change, and each command names them")
	alice.Run("concordat keygen --name dan").Exits(0)
	id := alice.Run("concordat gov new set_member --cert dan_cert.pem --vote --output id").Exits(0)
	vote := bob.Run("concordat gov vote " + strings.TrimSpace(id.Out)).Exits(0)
	fixture.Contains(t, vote.Errs, "too few followers keep up", "alice (", "bob (")
	ack := alice.Run("concordat gov activate --member-cert dan_cert.pem --member-key dan_privk.pem")
	fixture.Contains(t, ack.Exits(0).Errs, "has yet to be seen")
	c.waitSummary(carol, "has yet to be seen by the followers of 1 of these", "needs no person")
	bob.StartFollower()
	c.waitSummary(carol, "no follower checks in as ready", "Members:")

	t.Log("the change is seen: neither their followers nor they open the older copy")
	c.cut()
	for _, o := range c.orgs[:2] {
		replaceFolder(t, o.Path("node"), older+"/"+o.Name)
	}
	c.start(alice, bob)
	alice.StartFollower()
	successor := c.waitReady(1).Approval.Service
	service.Wait(t, "Bob's follower refuses", func() bool {
		return refuses(bob, successor, alert.TurnedBack)
	})
	byHand := bob.Run("concordat recover approve --yes").Exits(exitRefused)
	fixture.Contains(t, byHand.Errs, "--accept-loss")
	c.waitReady(1)

	t.Log("a restored follower has not seen it, and the node with the lost entries tells")
	bob.Follower.Kill()
	replaceFolder(t, bob.Path("follower"), older+"/follower")
	bob.StartFollower()
	c.waitSummary(alice, "open, but 1 seat is vacant", "Set aside:")
	for restart := range 2 {
		if restart > 0 {
			carol.Node.Signal(os.Interrupt)
			carol.Node.WaitExit()
		}
		c.start(carol)
		carol.Node.WaitOutput("has set aside signed entries")
		c.waitSummary(alice, "a node has signed entries that a recovery left out", "all is well")
	}
	fixture.Check(t, os.RemoveAll(carol.Path("node/ledger/set-aside")))
	c.waitSummary(alice, "needs no person", "that a recovery left out")
}

func replaceFolder(t *testing.T, dir, by string) {
	fixture.Check(t, os.RemoveAll(dir))
	fixture.Check(t, os.Rename(by, dir))
}

// waitSummary waits until `concordat status` prints one text, and not another.
func (c *consortium) waitSummary(o *orgs.Org, with, without string) {
	c.Helper()
	c.poll("status says: "+with, func() error {
		out := o.Run("concordat status").Out
		if !strings.Contains(out, with) || strings.Contains(out, without) {
			return errors.New(out)
		}
		return nil
	})
}
