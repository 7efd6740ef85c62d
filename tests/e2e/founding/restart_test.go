//go:build integration

package founding

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

	"concordat/governance/tables"
	"concordat/node/client"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// awaitSeat waits until a node is part of the service that its organisation has verified, and that
// is another one than before. It returns the certificate of that service.
func awaitSeat(t *testing.T, o *orgs.Org, before string) (cert string) {
	t.Helper()
	service.Wait(t, "the node of "+o.Name+" has a seat", func() bool {
		if !exists(o.Path("service_cert.pem")) {
			return false
		}
		cert = string(fixture.File(t, o.Path("service_cert.pem")))
		options := client.Options{URL: "https://" + o.Address, ServiceCert: []byte(cert)}
		c := fixture.Must(client.New(options))(t)
		defer c.Close()
		var node struct{ State string }
		return cert != before && c.GetJSON(t.Context(), "/node/state", &node) == nil &&
			node.State == "PartOfNetwork"
	})
	return cert
}

func TestAFoundingSurvivesRestarts(t *testing.T) {
	t.Parallel()
	list := initMembers(t, "alice", "bob", "carol")
	alice, bob, carol := list[0], list[1], list[2]
	alice.Run(foundLine(alice)).Exits(0)
	alice.Boot()
	cert := awaitSeat(t, alice, "")
	bob.Run(joinLine(bob)).Exits(0)
	carol.Run(joinLine(carol)).Exits(0) // she sleeps through all attempts but the last

	alice.Node.Kill()
	fixture.Check(t, os.Mkdir(alice.Path("node/ledger/prefetched"), 0o755)) // as a join leaves it
	alice.StartNode()
	bob.Boot()
	cert = awaitSeat(t, bob, cert)

	bob.Node.Kill() // one of two voters
	bob.StartNode()
	cert = awaitSeat(t, bob, cert)

	for _, o := range list[:2] {
		o.Follower.Kill()
		o.Node.Kill()
	}
	bob.Boot()
	alice.Boot()
	awaitSeat(t, bob, cert)

	carol.Boot()
	for _, o := range list {
		o.WaitFollowing()
	}
	checkOpen(t, list, 0)

	// No file of an earlier attempt gets in the way of a recovery, or raises an alert.
	orgs.CutPower(list)
	for _, o := range list {
		o.Boot()
	}
	checkOpen(t, list, 1)
	for _, o := range list {
		o.WaitFollowing()
	}
}

func TestAMemberWhoHasVotedByHandFollowsNoOtherAttempt(t *testing.T) {
	t.Parallel()
	list := initMembers(t, "alice", "bob", "carol")
	alice, bob := list[0], list[1]
	alice.Run(foundLine(alice)).Exits(0)
	alice.Boot()
	cert := awaitSeat(t, alice, "")
	bob.Run(joinLine(bob)).Exits(0)
	bob.Run("concordat keygen --name dave").Exits(0)
	bob.Run("concordat gov new set_user --cert dave_cert.pem --vote --url https://" + alice.Address).
		Exits(0)

	alice.Node.Kill()
	alice.StartNode()
	awaitSeat(t, alice, cert)
	bob.Run(joinLine(bob)).Exits(exitRefused).PrintsStderr("you have voted by hand in an earlier")
	for _, name := range []string{"service_cert.pem", "node/service_cert.pem"} {
		fixture.Equal(t, string(fixture.File(t, bob.Path(name))), cert, name)
		fixture.Check(t, os.Remove(bob.Path(name)))
	}
	bob.Run(joinLine(bob)).Exits(exitRefused).PrintsStderr("you have voted by hand in an earlier")
	fixture.Equal(t, exists(bob.Path("node/service_cert.pem")), false)
}

func TestAFoundingSurvivesAPowerCutBeforeTheVotes(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 2, 5} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			list := initMembers(t, []string{"alice", "bob", "carol", "dave", "erin"}[:size]...)
			seatAll(t, list)
			killNodes(list)
			bootAll(list)
			checkOpenAmong(t, size, list, 0)
		})
	}
}

// seatAll brings a founding to where the members can vote, without followers.
func seatAll(t *testing.T, list []*orgs.Org) {
	t.Helper()
	list[0].Run(foundLine(list[0])).Exits(0)
	list[0].StartNode()
	for i, o := range list {
		if o.Run(joinLine(o)).Exits(0); i > 0 {
			o.StartNode()
		}
		awaitSeat(t, o, "")
	}
}

func bootAll(list []*orgs.Org) {
	for _, o := range list {
		o.Boot()
	}
	for _, o := range list {
		o.WaitFollowing()
	}
}

func killNodes(list []*orgs.Org) {
	for _, o := range list {
		o.Node.Kill()
	}
}

func TestAFoundingSurvivesAPowerCutBetweenTheVotes(t *testing.T) {
	t.Parallel()
	list := initMembers(t, "alice", "bob", "carol")
	seatAll(t, list)
	list[1].StartFollower()
	list[1].Follower.WaitOutput("voted for the opening")
	list[1].Follower.Kill()
	killNodes(list)
	bootAll(list)
	checkOpen(t, list, 0)
}

// Only the primary stores the opening, so it was never committed, but no node can know that.
func TestAFoundingSurvivesAPowerCutBeforeTheOpeningIsCommitted(t *testing.T) {
	t.Parallel()
	list := initMembers(t, "alice", "bob", "carol")
	alice, bob := list[0], list[1]
	seatAll(t, list)
	bob.StartFollower()
	bob.Follower.WaitOutput("voted for the opening")
	bob.Follower.Kill()
	for _, o := range list[1:] {
		o.Node.Signal(syscall.SIGSTOP)
	}
	alice.StartFollower()
	service.Wait(t, "Alice's node has stored the opening", func() bool {
		text := fixture.File(t, fixture.Must(filepath.Glob(alice.Path("node/ledger/ledger_*")))(t)[0])
		_, after, _ := bytes.Cut(text, []byte(tables.AuthorityTable))
		return bytes.Contains(after, []byte("public:ccf.internal.signatures"))
	})
	alice.Follower.Kill()
	killNodes(list)
	bootAll(list)
	checkOpen(t, list, 1)
}

func TestAFoundingSurvivesAPowerCutBeforeItsFirstSignature(t *testing.T) {
	t.Parallel()
	list := initMembers(t, "alice")
	alice := list[0]
	alice.Run(foundLine(alice)).Exits(0)
	fixture.Check(t, os.Mkdir(alice.Path("node/ledger"), 0o755))
	fixture.Check(t, os.WriteFile(alice.Path("node/ledger/ledger_1"), make([]byte, 5000), 0o600))
	bootAll(list)
	checkOpenAmong(t, 1, list, 0)
}

// The service has opened, which Bob has not seen. While his node is off, Alice shows him another.
func TestAFounderGetsNoVoteByHandInALaterAttempt(t *testing.T) {
	t.Parallel()
	list := initMembers(t, "alice", "bob", "carol")
	alice, bob, carol := list[0], list[1], list[2]
	seatAll(t, list)
	bob.StartFollower()
	bob.Follower.WaitOutput("voted for the opening")
	bob.Follower.Kill()
	carol.StartFollower()
	carol.WaitFollowing()
	status := carol.Run("concordat status").Out
	fingerprint := regexp.MustCompile(`Fingerprint: +([0-9a-f]{40})`).FindStringSubmatch(status)[1]
	killNodes(list[:2])
	fixture.Check(t, os.Rename(alice.Path("node/ledger"), alice.Path("kept")))
	fixture.Write(t, alice.Path("node/instruction"), "found\n1\n")
	alice.StartNode()
	alice.Node.WaitOutput("node started")

	bob.Run(joinLine(bob)).Exits(0).PrintsAnywhere("has begun again")
	bob.Run("concordat gov new transition_service_to_open --vote --url https://" + alice.Address).
		Fails().PrintsStderr("a vote by hand could open a second service")
	fixture.Check(t, os.Remove(bob.Path("service_cert.pem")))
	fixture.Check(t, os.Rename(bob.Path("node"), bob.Path("node.old")))
	bob.Run("concordat join https://" + carol.Address + " --fingerprint " + fingerprint).Exits(0)
	fixture.SlicesEqual(t, fixture.File(t, bob.Path("ca_cert.pem")),
		fixture.File(t, carol.Path("ca_cert.pem")))
}
