//go:build integration

package roots

import (
	"path/filepath"
	"regexp"
	"testing"

	"concordat/node/tools/follow/guard"
	"concordat/node/tools/govern/console"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// An operator recovers while the service runs. Alice's follower goes with the successor, Bob has
// none, and Carol's stays with the first service. Commands are told only the successor's address.
func TestARecoveryBesideTheRunningService(t *testing.T) {
	c := foundConsortium(t)
	alice, bob, carol := c.orgs[0], c.orgs[1], c.orgs[2]
	c.Pass(c.first, drill.Action{Name: "set_certificate_authority", Args: map[string]any{}})
	one := c.endpointAt(c.first)
	alice.startFollower(one)
	alice.waitRemembered(c.first)
	alice.stop()
	n := c.Recover(drill.NodeFiles{Ledger: filepath.Join(alice.dir(), "ledger")})
	two, opening := c.endpointAt(n), c.openingProposalFile()

	runs := "is open and has a primary, at " + one.url
	out := alice.runAsMember(two, 4, runs, "recover", "approve")
	accept := "--accept-fork=" + regexp.MustCompile(`--accept-fork (\w+)`).FindStringSubmatch(out)[1]
	alice.runAsMember(two, 4, runs, "gov", "propose", opening, "--memory", "none")
	bob.runAsMember(two, 4, runs, "gov", "new", "transition_service_to_open",
		"--previous-identity", one.cert, "--vote")
	node := fixture.Must(n.Client())(t)
	page := &console.Console{
		Service: node, Member: bob.Member.Member, Guard: &guard.Guard{Service: node},
	}
	_, err := page.Calls()["propose"](t.Context(), []byte(`{"text":"{}"}`))
	fixture.Fails(t, err, runs)

	const risk = "you accept that two services are open"
	id := proposalID.FindString(alice.runAsMember(two, 0, risk, "gov", "propose", opening, "--vote", accept))
	bob.runAsMember(two, 4, runs, "gov", "vote", id, "--accept-fork", "00000000", "--accept", "Recovery")
	offline := []string{"gov", "vote", "--accept", "Recovery", "--url", two.url, "--service-cert", two.cert}
	bob.run(0, "", append(offline, id, "--member-cert", bob.cert(), "--prepare", "vote.json")...)
	fixture.Write(t, bob.file("signature"), "never sent")
	bob.run(4, runs, append(offline, "--finish", "vote.json", "--signature", "signature")...)
	bob.runAsMember(two, 0, "Accepted", "gov", "vote", id, accept, "--accept", "Recovery")
	for _, o := range []*org{alice, bob} {
		o.submitShare(two, 4, runs)
		o.submitShare(two, 0, risk, accept)
	}
	c.WaitOpenAt(n)
	c.WriteValues(n, 1)

	both := serviceEndpoint{one.url + "," + two.url, one.cert}
	alice.startFollower(serviceEndpoint{two.url, one.cert})
	alice.waitRemembered(n)
	alice.startFollower(both, "--alert-after", "1ms")
	alice.waitStatus(4, "ALERT fork", "ALERT recovered")

	bob.runAsMember(one, 0, "Open", "gov", "new", "trigger_ledger_chunk", "--vote")
	alice.verifyOwnProof()
	carol.run(0, "", "follow", one.url, "--service-cert", one.cert, "--into", "copy", "--once",
		"--allow", "virtual")
	carol.startFollower(both)
	carol.verifyOwnProof()
}

// verifyOwnProof waits for the follower's proof of a fork, and checks it with files alone.
func (o *org) verifyOwnProof() {
	o.Helper()
	find := func(pattern string) []string {
		return fixture.Must(filepath.Glob(filepath.Join(o.dir(), "memory", "forks", pattern)))(o.TB)
	}
	service.Wait(o.TB, "the follower has a proof", func() bool { return len(find("*.json")) > 0 })
	o.waitStatus(4, "ALERT fork", "The proof is")
	certs := find("*.pem")
	o.run(0, "fork: one ledger has two committed histories", "roots", "verify", find("*.json")[0],
		"--service-cert", certs[0], "--service-cert", certs[1])
}
