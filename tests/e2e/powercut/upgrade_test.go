//go:build integration

package powercut

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/node/tools/govern/roster"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/revision"
	"concordat/tests/service"
)

func previousRelease(t *testing.T) string {
	return fixture.Must(revision.Build(fixture.Root(t), revision.Newest().Commit, "./node/cmd/concordat"))(t)
}

// foundWithRelease returns a service of the previous release, whose followers run this program.
func foundWithRelease(t *testing.T) (c *consortium, released string) {
	released = previousRelease(t)
	list := newOrgs(t)
	for _, o := range list {
		o.Program, o.NodeProgram = released, released
	}
	c = foundWith(t, list)
	for _, o := range list {
		o.WaitFollowing()
		o.Follower.Signal(os.Interrupt)
		o.Follower.WaitExit()
		o.Program = ""
		o.StartFollower()
	}
	return c, released
}

// The service is upgraded as docs/UPGRADE.md says. It loses power with one, two and three new
// nodes. Alice never votes, since the others are a majority.
func TestPowerCutsDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	c, _ := foundWithRelease(t)
	list := c.orgs
	c.waitPrints("concordat upgrade plan", "it can be carried out")
	c.voteUpgrade("")
	for i, o := range list {
		o.NodeProgram = ""
		// On hardware, other code gets another key.
		fixture.Check(t, os.Remove(o.Path("node/virtual_sealing.key")))
		c.restart(o)
		o.Node.WaitOutput("this node is part of the service")
		c.checkWell()
		t.Logf("power cut with %d new nodes", i+1)
		c.cutWithFollowers()
		c.checkWell()
		if t.Failed() {
			return
		}
	}
	c.checkUpgraded()
	c.endTrial()
	for _, o := range fixture.Must(roster.Fetch(t.Context(), c.clients[0]))(t) {
		fixture.Equal(t, o.Recorded, true, o.Name)
	}
	history := c.audit()
	fixture.Equal(t, strings.Count(history, `"kind":"approved_opening"`), len(list))
}

// After the last restart, one node goes back to the previous release, and then all do at once.
func TestTheWayBackFromAnUpgrade(t *testing.T) {
	t.Parallel()
	c, released := foundWithRelease(t)
	carol := c.orgs[2]
	c.voteUpgrade("")
	c.restartWith("", c.orgs...)
	c.waitPrints("concordat status", "on trial until", "all is well")

	c.restartWith(released, carol)
	c.waitPrints("concordat status", "one at a time: carol's node")
	c.restartWith("", carol)
	c.waitPrints("concordat upgrade plan", "on trial until", "The upgrade is complete.")

	for _, o := range c.orgs {
		o.Program, o.NodeProgram = released, released
	}
	c.cutWithFollowers()
	c.checkWell()

	for _, o := range c.orgs {
		o.Program = ""
	}
	c.waitPrints("concordat upgrade plan", "gone back for good")
	c.restartWith("", c.orgs...)
	c.waitPrints("concordat status", "on trial until")
	c.endTrial()

	c.voteUpgrade(released) // after the trial, going back is an upgrade
	c.restartWith(released, carol)
	fixture.Contains(t, c.audit(), "set_code_upgrade")
}

// restartWith restarts nodes with a program, one after the other. "" is this one.
func (c *consortium) restartWith(program string, list ...*orgs.Org) {
	for _, o := range list {
		o.NodeProgram = program
		c.restart(o)
		o.Node.WaitOutput("this node is part of the service")
		c.waitOpen(len(c.orgs))
	}
}

// endTrial drops the old code by a vote.
func (c *consortium) endTrial() {
	c.Helper()
	c.voteUpgrade("--end-trial")
	c.waitPrints("concordat upgrade plan", "No other code may join.")
}

// An upgrade to code that does not start is given up. Package years has one that succeeds.
func TestAnUpgradeIsGivenUp(t *testing.T) {
	t.Parallel()
	c := found(t)
	alice := c.orgs[0]
	broken := saveProgram(t, []byte("#!/bin/sh\nexit 1\n"))
	c.voteUpgrade(broken)
	alice.NodeProgram = broken
	c.restart(alice)
	c.waitPrints("concordat status", "or the old one if the new one fails")
	alice.NodeProgram = saveProgram(t, append(fixture.File(t, service.Binary(t)), 0)) // not listed
	c.start(alice)
	c.waitPrints("concordat status", "has to start a program that members list")
	alice.Run("concordat join https://" + c.orgs[1].Address).Exits(0).
		Prints("concordat up").PrintsStderr("this program may join")
	c.restartWith("", alice)
	c.voteUpgrade(service.Binary(t))
	c.checkUpgraded()
	c.checkWell()
}

func saveProgram(t *testing.T, content []byte) string {
	path := fixture.Save(t, "concordat", content)
	fixture.Check(t, os.Chmod(path, 0o755))
	return path
}

// restart stops a node cleanly, and starts it again.
func (c *consortium) restart(o *orgs.Org) {
	o.Node.Signal(os.Interrupt)
	o.Node.WaitExit()
	c.start(o)
}

// waitPrints repeats a line of Bob's until it prints all the texts.
func (c *consortium) waitPrints(line string, texts ...string) {
	c.Helper()
	c.poll(line, func() error {
		r := c.orgs[1].Run(line)
		for _, text := range texts {
			if !strings.Contains(r.Out, text) {
				return fmt.Errorf("no %q in:\n%s%s", text, r.Out, r.Errs)
			}
		}
		return nil
	})
}

// voteUpgrade has Bob propose the next vote once there is one, and Carol decide it.
func (c *consortium) voteUpgrade(args string) {
	c.Helper()
	var r fixture.CommandResult
	c.poll("the upgrade's next vote", func() error {
		r = c.orgs[1].Run("concordat gov upgrade --vote --output id " + args)
		if r.Code != 0 {
			return fmt.Errorf("it exits with %d: %s", r.Code, r.Errs)
		}
		return nil
	})
	c.orgs[2].Run("concordat gov vote " + strings.TrimSpace(r.Out)).Exits(0).Prints("Accepted")
}

// checkUpgraded demands that all nodes run this program, and today's constitution.
func (c *consortium) checkUpgraded() {
	c.Helper()
	c.waitPrints("concordat upgrade plan", "The upgrade is complete.")
	text := fixture.Must(c.clients[1].Constitution(c.Context()))(c)
	fixture.Equal(c, text == constitution.Development(), true, constitution.Name(text))
}
