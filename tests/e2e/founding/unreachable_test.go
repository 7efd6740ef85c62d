//go:build integration

package founding

import (
	"os"
	"strings"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// elsewhere returns an address of loopback at which an organisation's node does not listen.
func elsewhere(address string) string { return strings.Replace(address, "127.0.0.1", "127.0.0.2", 1) }

func waitStatus(t *testing.T, o *orgs.Org, text string) {
	t.Helper()
	service.Wait(t, "the status says "+text, func() bool {
		return strings.Contains(o.Run("concordat status").Out, text)
	})
}

// Bob's node listens at another address than it publishes, as behind NAT without a forwarded port.
func TestAnUnreachableJoinerHurtsOnlyItself(t *testing.T) {
	t.Parallel()
	list := initMembers(t, "alice", "bob", "carol")
	alice, bob, carol := list[0], list[1], list[2]
	alice.Run(foundLine(alice)).Exits(0)
	alice.StartNode()
	alice.StartFollower()
	wrong := elsewhere(bob.PeerAddress())
	bob.Run(joinLine(bob) + " --bind 127.0.0.1 --peer-address " + wrong).Exits(0)
	bob.Run("concordat doctor --config node/config.json").Prints(wrong + ", but it listens only on loopback")
	bob.StartNode()
	dialError := "the primary does not reach it: dialling " + wrong
	bob.Node.WaitOutput(dialError)
	waitStatus(t, alice, "stays Pending, because "+dialError)
	alice.Follower.WaitOutput("the node of bob (it is Pending")

	carol.Run(joinLine(carol)).Exits(0)
	carol.Boot()
	// She is the second voter, so her restart makes the founder's node begin again.
	first := awaitSeat(t, carol, "")
	carol.Node.Kill()
	carol.StartNode()
	awaitSeat(t, carol, first)

	// Bob joins anew and errs again. Then he corrects the configuration, and keeps the folder.
	bob.Node.Kill()
	fixture.Check(t, os.RemoveAll(bob.Path("node")))
	wrong = strings.Replace(wrong, "127.0.0.2", "127.0.0.3", 1)
	bob.Run(joinLine(bob) + " --bind 127.0.0.1 --peer-address " + wrong).Exits(0)
	bob.StartNode()
	bob.Node.WaitOutput("the proposal to let this node in is written")
	waitStatus(t, alice, wrong)
	bob.Node.Kill()
	config := bob.Path("node/config.json")
	fixture.Write(t, config,
		strings.Replace(string(fixture.File(t, config)), wrong, bob.PeerAddress(), 1))
	bob.StartNode()
	bob.StartFollower()
	bob.WaitFollowing()
	waitStatus(t, bob, "3 of 3 alive")
}

// A joiner that cannot dial the primary could not answer it either.
func TestAnUnreachableFounderKeepsItsQuorum(t *testing.T) {
	t.Parallel()
	list := initMembers(t, "alice", "bob", "carol")
	alice, bob, carol := list[0], list[1], list[2]
	wrong := elsewhere(alice.PeerAddress())
	alice.Run(foundLine(alice) + " --bind 127.0.0.1 --peer-address " + wrong).Exits(0)
	alice.StartNode()
	bob.Run(joinLine(bob)).Exits(0)
	bob.StartNode()
	dialError := "it does not reach the primary: dialling " + wrong
	bob.Node.WaitOutput(dialError)
	waitStatus(t, bob, dialError)
	carol.Run(joinLine(carol)).Exits(0)

	carol.StartNode()
	orgs.Forward(t, wrong, alice.PeerAddress(), nil)
	bob.Node.WaitOutput("this node is part of the service")
}
