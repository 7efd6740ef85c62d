//go:build integration

package years

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
)

// upgradeToUnattended restarts the founder's node last, which is likely to be the primary. Each
// node needs a vote, since it begins to seal.
func (c *consortium) upgradeToUnattended() {
	propose, _ := c.upgradeLines()
	propose += " " + c.quote("UPGRADE.md", "--unattended")
	for range 2 { // the default constitution cannot list virtual code before the first vote
		c.run(c.bob, propose)
		c.accept(c.carol)
	}
	for _, o := range []*orgs.Org{c.carol, c.bob, c.alice} {
		c.stop(o.Follower, o.Node)
		o.NodeProgram, c.unseated = "", o
		c.run(o, upLine)
		c.voteUntil(propose, func() bool { return strings.Contains(o.Node.Output(), seated) })
		c.unseated = nil
		c.awaitAllAlive()
	}
	c.endTrial()
	c.checkConstitution()
}

// voteUntil passes each further proposal that an upgrade asks for.
func (c *consortium) voteUntil(propose string, isDone func() bool) {
	c.Helper()
	c.poll("the upgrade goes on", func() error {
		if isDone() {
			return nil
		}
		r := c.bob.Run(propose)
		if printedProposal.MatchString(r.Out) {
			c.note(propose, r)
			c.accept(c.carol)
		}
		return errors.New(r.Out + r.Errs)
	})
}

func (c *consortium) foundByHandAndUpgrade() {
	previous := c.previousRelease()
	for _, o := range c.members {
		o.Program, o.NodeProgram = previous, previous
	}
	c.foundByHand()
	for _, o := range c.members {
		c.run(o, fmt.Sprintf("concordat login own --url https://%s,https://%s,https://%s %s",
			c.alice.Address, c.bob.Address, c.carol.Address, keyFlags(o)))
	}
	c.deployApp()

	convert := c.quote("UPGRADE.md", "concordat upgrade config FILE")
	for _, o := range c.members {
		o.Program = ""
		c.run(o, strings.Replace(convert, "FILE", "node/config.json --platform virtual", 1))
	}
	c.upgradeToUnattended()

	for _, o := range c.members {
		c.copyFile(o.Path(o.Name+"_privk.pem"), o.Path("member_privk.pem"))
		c.copyFile(o.Path(o.Name+"_enc_privk.pem"), o.Path("member_enc_privk.pem"))
	}
	c.runSection("UPGRADE.md", "## Services that were founded by hand")
	c.trusted = fixture.File(c, c.alice.Path("ca_cert.pem"))
	c.copyFile(c.alice.Path("ca_cert.pem"), c.user.Path("ca_cert.pem"))
	c.restartAll("")
	c.giveFollowersKeys()
	// A receipt from before the authority verifies only with the first service's certificate.
	c.await(c.alice, `concordat call /app/notes/2 --as dave --method PUT --data '{"text": "more"}' `+
		"--save-receipt ../user/receipt.json")
}

func (c *consortium) giveFollowersKeys() {
	steps := c.steps("GOVERN.md", "### In a running service")
	c.runStep(steps[0])
	c.runStep(steps[1])
	c.runStep(c.inAllFolders(steps[2]))
}

func keyFlags(o *orgs.Org) string {
	return fmt.Sprintf("--member-cert %s_cert.pem --member-key %[1]s_privk.pem", o.Name)
}

// handWritten is a configuration that `init` did not write.
const handWritten = `{
  "network": {
    "node_to_node_interface": {"bind_address": %q},
    "rpc_interfaces": {"main": {"bind_address": %q,
      "enabled_operator_features": ["LedgerChunkRead", "SnapshotRead"]}}},
  "operator": {"certificate_file": "operator_cert.pem", "private_key_file": "operator_privk.pem"},
  "node_certificate": {"initial_validity_days": 90},
  "ledger": {"directory": "node/ledger"},
  "command": {%s}
}`

// foundByHand writes the only files that no command writes.
func (c *consortium) foundByHand() {
	var members []string
	for _, o := range c.members {
		c.run(o, "concordat keygen --enc-key --name "+o.Name)
		c.run(o, "concordat keygen --name operator")
		members = append(members, fmt.Sprintf(`{"certificate_file": %q, "encryption_public_key_file": %q}`,
			o.Path(o.Name+"_cert.pem"), o.Path(o.Name+"_enc_pubk.pem")))
	}
	c.run(c.alice, "concordat gov constitution > constitution.js")
	command := `"type": "Start", "start": {"constitution_files": ["constitution.js"],
		"service_configuration": {"recovery_threshold": 2}, "initial_service_certificate_validity_days": 90,
		"members": [` + strings.Join(members, ",") + `]}`
	at := " --url https://" + c.alice.Address + " "
	for _, o := range c.members {
		config := fmt.Appendf(nil, handWritten, o.PeerAddress(), o.Address, command)
		fixture.Check(c, os.Mkdir(o.Path("node"), 0o755))
		fixture.Check(c, os.WriteFile(o.Path("node/config.json"), config, 0o644))
		if o != c.alice {
			c.copyFile(c.alice.Path("service_cert.pem"), o.Path("service_cert.pem"))
		}
		o.StartNode()
		c.await(o, "concordat gov activate --url https://"+o.Address+" "+keyFlags(o))
		command = fmt.Sprintf(`"type": "Join", "join": {"target_rpc_address": %q}`, c.alice.Address)
	}
	c.trusted = fixture.File(c, c.alice.Path("service_cert.pem"))
	c.run(c.alice, "concordat gov draft transition_service_to_open "+
		"next_service_identity=service_cert.pem > open.json")
	c.proposal = strings.TrimSpace(
		c.run(c.alice, "concordat gov propose open.json --vote --output id"+at+keyFlags(c.alice)))
	c.run(c.bob, voteLine+at+keyFlags(c.bob))
	c.awaitServing()
}
