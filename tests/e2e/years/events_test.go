//go:build integration

package years

import (
	"os"
	"slices"
	"strings"

	"concordat/node/tools/govern/founding"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/manual"
)

const exitRefused = 4

func (c *consortium) found() {
	for _, o := range c.members {
		o.UsesUp = o.NodeProgram == ""
	}
	page := manual.Read(c, "DEPLOY.md").Section(c, "## Found a service")
	if c.alice.Program != "" { // this service stays open, and becomes post-quantum later
		page = page.Replace(" --closed ", " ", " --post-quantum\n", "\n")
	}
	c.commands = orgs.RunPage(c, c.members, page)
	c.isPostQuantum = c.alice.Program == ""
	c.trusted = fixture.File(c, c.alice.Path("ca_cert.pem"))
	c.deployApp()
}

func (c *consortium) foundForProduction() {
	c.found()
	c.moveToServers()
}

// deployApp also hands the user his files, and starts the load.
func (c *consortium) deployApp() {
	c.runSection("DEPLOY.md", "## Deploy your app")
	for _, name := range []string{"dave_cert.pem", "dave_privk.pem", "receipt.json"} {
		c.copyFile(c.alice.Path(name), c.user.Path(name))
	}
	fixture.Check(c, os.WriteFile(c.user.Path("ca_cert.pem"), c.trusted, 0o600))
	c.load.signIn(c.user.Path("dave"))
	c.load.start(c.members, c.trusted)
	c.load.awaitCommits()
}

func (c *consortium) admitDave() {
	out := c.runSection("MEMBERS.md", "## Admit an organisation")
	c.members = append(c.members, c.dave)
	card := fixture.Must(founding.ParseCard(fixture.File(c, c.dave.Path("dave.card"))))(c)
	fixture.Contains(c, strings.Join(strings.Fields(out), " "),
		"Admits dave, whose card has the fingerprint "+card.Fingerprint(), "one more yes, of bob (")
	c.alice.Run("concordat gov admit ../dave/dave.card").Exits(exitRefused).PrintsStderr("in already")
}

// admitErin needs a third vote.
func (c *consortium) admitErin() {
	c.runSection("MEMBERS.md", "## Admit an organisation", "dave", "erin", "# bob", "# bob, carol",
		"127.0.0.1:8003", c.erin.Address)
	c.members = append(c.members, c.erin)
}

func (c *consortium) expelErin() {
	c.members = []*orgs.Org{c.alice, c.bob, c.carol, c.dave}
	c.runSection("MEMBERS.md", "## Expel an organisation", "alice", "erin", "new-bob", "bob")
	c.checkShutOut(c.erin)
	c.erin.Node.Kill()
}

// replaceBob leaves Bob his server, and so his address.
func (c *consortium) replaceBob() {
	c.members = []*orgs.Org{c.alice, c.carol, c.dave}
	c.runSection("MEMBERS.md", "## Replace lost or stolen keys")
	c.checkShutOut(c.bob)
	c.stop(c.bob.Follower, c.bob.Node)
	c.newBob.Address = c.bob.Address
	steps := c.steps("MEMBERS.md", "## Admit an organisation",
		"# dave", "# new-bob", "127.0.0.1:8003", c.newBob.Address)
	c.runStep(steps[len(steps)-1])
	c.members = append(c.members, c.newBob)
}

func (c *consortium) checkShutOut(o *orgs.Org) {
	c.Helper()
	c.runWithKeys(o, "concordat gov new trigger_snapshot --vote --url https://"+c.carol.Address).Fails().
		PrintsStderr("member")
}

// moveBob takes the address that the user's folder does not need.
func (c *consortium) moveBob() {
	address := strings.Replace(c.user.Address, "127.0.0.1", "localhost", 1)
	steps := c.steps("NODES.md", "## Move a node", "# bob", "# new-bob",
		"new.example.com:8000", address)
	advice := c.runStep(steps[0])
	c.accept(c.carol, c.dave)
	c.stop(c.newBob.Node)
	c.newBob.Address = address
	if c.sites == nil {
		c.runStep(steps[1])
		return
	}
	c.sites[c.newBob].LoseDisk("node") // the new address is another server
	fixture.Equal(c, c.followAdvice(c.newBob, advice), true, advice)
}

// expelAlice leaves her node and follower running to the end. They must do no harm.
func (c *consortium) expelAlice() {
	c.members = []*orgs.Org{c.carol, c.dave, c.newBob}
	c.runSection("MEMBERS.md", "## Expel an organisation")
	c.expelled, c.needsAuthority = c.alice, true
	c.checkWell()
	c.checkShutOut(c.alice)
	c.backUp() // the last backup continues this one, several services later
}

// backUp is routine, and does not count.
func (c *consortium) backUp() {
	if c.sites != nil {
		c.runBackups()
		return
	}
	counted := c.commands
	c.runStep(c.inFolder(c.carol, c.steps("RECOVER.md", "## Back up")[0]))
	c.commands = counted
}

// loseDisks ends the load before the backup, since what a backup lacks is lost.
func (c *consortium) loseDisks() {
	c.load.stop()
	c.backUp()
	c.cutPower()
	if c.sites != nil {
		c.loseServers()
		return
	}
	for _, o := range c.members {
		c.keepOnlyKeys(o)
	}
	c.load.start(c.members, c.trusted)
	steps := c.steps("RECOVER.md", "## Survive the loss of all disks", "# bob, carol", "# new-bob, dave")
	fixture.Equal(c, len(steps), 3)
	start := c.carol.Start(lastLine(steps[0]))
	c.count(lastLine(steps[0]))
	c.carol.Node, c.carol.Follower = start, start
	start.WaitOutput("the public ledger is read")
	outputs := c.approveRecovery()
	c.runStep(steps[2])
	for o, output := range outputs {
		if line := "concordat gov follower-key"; strings.Contains(output, line) {
			c.run(o, line)
		}
	}
}

// approveRecovery returns what each member's command has printed.
func (c *consortium) approveRecovery() map[*orgs.Org]string {
	line := lastLine(c.steps("RECOVER.md", "## Survive the loss of all disks")[1])
	approvals, outputs := map[*orgs.Org]*orgs.Process{}, map[*orgs.Org]string{}
	for _, o := range c.members {
		approvals[o] = o.Start(line)
	}
	for o, p := range approvals {
		fixture.Equal(c, p.WaitExit(), 0, p.Output())
		outputs[o] = p.Output()
	}
	return outputs
}

func (c *consortium) keepOnlyKeys(o *orgs.Org) {
	kept := []string{"member_privk.pem", "member_enc_privk.pem", "operator_privk.pem"}
	for _, e := range fixture.Must(os.ReadDir(o.Dir))(c) {
		if !slices.Contains(kept, e.Name()) {
			fixture.Check(c, os.RemoveAll(o.Path(e.Name())))
		}
	}
	o.LoseHome()
}
