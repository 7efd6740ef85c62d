//go:build integration

package servers

import (
	"crypto/sha256"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

var proposalID = regexp.MustCompile(`(?m)^[0-9a-f]{64}`)

// pass proposes with a vote, and has a second member decide. It returns what the proposer saw.
func pass(t *testing.T, proposer, voter *orgs.Org, line string) fixture.CommandResult {
	t.Helper()
	proposed := proposer.Run(line + " --vote").Exits(0)
	accepted := regexp.MustCompile(` --accept \S+`).FindString(line)
	await(t, voter, "concordat gov vote "+proposalID.FindString(proposed.Out)+accepted, "Accepted")
	return proposed
}

// Bob's follower has survived with its key, and Carol's too. Together they are a majority.
func TestABackupOfTheLastReleaseIsRecoveredWithThisProgram(t *testing.T) {
	t.Parallel()
	list := orgs.New(t, "alice", "bob", "carol")
	alice, bob, carol := list[0], list[1], list[2]
	released := service.ReleasedBinary(t)
	for _, o := range list {
		o.Program, o.NodeProgram = released, released
	}
	orgs.Found(t, orgs.By(list...))
	alice.Run("concordat backup run ../backup").Exits(0)
	orgs.CutPower(list)
	for _, o := range list {
		o.Program, o.NodeProgram = "", ""
		fixture.Check(t, os.RemoveAll(o.Path("node")))
	}
	for _, name := range []string{"follower", "follower_privk.pem", "concordat.profile.json"} {
		fixture.Check(t, os.RemoveAll(alice.Path(name)))
	}
	flag := fmt.Sprintf(" --new-code %x", sha256.Sum256(fixture.File(t, service.Binary(t))))
	wrong := " --new-code " + strings.Repeat("1", 64)
	for _, flags := range []string{"", wrong} {
		alice.Run("concordat recover start ../backup" + flags).Exits(4).PrintsStderr(flag)
	}
	alice.Node = alice.Start("concordat recover start ../backup" + flag)
	alice.Node.WaitOutput("the public ledger is read")
	fixture.Contains(t, alice.Node.Output(), alice.Address+flag)
	for _, o := range list[1:] {
		o.StartFollower()
		o.Follower.WaitOutput("it has a recovery")
	}
	for _, flags := range []string{"", wrong} {
		bob.Run("concordat recover approve --yes --accept SilentNodes ../backup" + flags).Exits(4).PrintsStderr("other code than you know")
	}

	first := alice.Start("concordat recover approve --yes --accept SilentNodes ../backup" + flag)
	for _, o := range list[1:] {
		out := o.Run("concordat recover approve --yes --accept SilentNodes ../backup" + flag).Exits(0).Prints("concordat gov upgrade").Out
		fixture.Equal(t, strings.Contains(out, "follower-key"), false, out)
		fixture.Equal(t, strings.Contains(o.Follower.Output(), "approved the recovered"), false)
		o.StartNode()
	}
	fixture.Equal(t, first.WaitExit(), 0)
	fixture.Contains(t, first.Output(), "concordat gov follower-key", "concordat doctor")
	await(t, alice, "concordat status --wait", "concordat gov follower-key")
	await(t, alice, "concordat doctor", "several versions of the code")
	pass(t, alice, bob, "concordat gov upgrade")
	await(t, carol, "concordat upgrade plan", "The upgrade is complete.")
	await(t, carol, "concordat status", "3 of 3 alive")
}
