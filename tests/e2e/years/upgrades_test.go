//go:build integration

package years

import (
	"os"
	"strings"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/revision"
	"concordat/tests/service"
)

const (
	seated   = "this node is part of the service"
	upgraded = "The upgrade is complete."
)

func (c *consortium) previousRelease() string {
	return fixture.Must(revision.Build(fixture.Root(c), revision.Newest().Commit, "./node/cmd/concordat"))(c)
}

func (c *consortium) foundWithPrevious() {
	for _, o := range c.members {
		o.Program = c.previousRelease()
	}
	c.found()
}

func (c *consortium) upgradeLines() (propose, plan string) {
	steps := c.steps("UPGRADE.md", "## Upgrade without downtime")
	return lastLine(steps[0]), lastLine(steps[1])
}

// upgradeAndGoBack takes one vote. After the last restart all go back, with none. The next program
// is today's, or else that with one more byte, which is other code.
func (c *consortium) upgradeAndGoBack() {
	proposer, previous := c.members[1], c.carol.Program
	if previous == "" {
		c.nextProgram = fixture.Save(c, "concordat", append(fixture.File(c, service.Binary(c)), 0))
		fixture.Check(c, os.Chmod(c.nextProgram, 0o755))
	}
	propose, plan := c.upgradeLines()
	proposer.Program = c.nextProgram
	c.run(proposer, propose)
	c.accept(c.members[2])
	c.restartAll(c.nextProgram)
	c.await(proposer, plan, upgraded)
	c.await(proposer, "concordat status", "on trial until")
	c.restartAll(previous)
}

// upgradeAgain needs no vote before its restarts, since members have not given the upgrade up.
func (c *consortium) upgradeAgain() {
	c.restartAll(c.nextProgram)
	c.endTrial()
	c.checkConstitution()
}

func (c *consortium) endTrial() {
	_, plan := c.upgradeLines()
	c.await(c.members[1], plan, upgraded)
	c.run(c.members[1], c.endTrialLine())
	c.accept(c.members[2])
}

func (c *consortium) endTrialLine() string {
	return lastLine(c.steps("UPGRADE.md", "### End the trial")[0])
}

// restartAll lets one organisation after the other restart with a program.
func (c *consortium) restartAll(program string) {
	for _, o := range c.members {
		c.restart(o, program)
	}
}

func (c *consortium) restart(o *orgs.Org, program string) {
	c.stop(o.Node)
	o.Program = program
	c.run(o, upLine)
	o.Node.WaitOutput(seated)
	c.awaitAllAlive()
}

// awaitAllAlive is what an operator does before a restart. Others' alerts may be open meanwhile.
func (c *consortium) awaitAllAlive() {
	c.Helper()
	c.awaitServing()
	service.Wait(c, "all nodes are alive", func() bool {
		return strings.Contains(c.carol.Run("concordat status").Out, "3 of 3 alive, 1 failure left")
	})
}
