//go:build integration

package roots

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/tools/follow/guard"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/govern/console"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestAnOlderCopyGetsNoVoteAndNoShare(t *testing.T) {
	c := foundConsortium(t)
	alice, bob, carol := c.orgs[0], c.orgs[1], c.orgs[2]
	shared, before := t.TempDir(), c.endpointAt(c.first)
	for _, o := range c.orgs {
		o.startFollower(before, "--roots", shared)
	}
	older, first := c.copyLedger()
	for _, o := range c.orgs {
		o.waitRemembered(c.first)
	}
	carol.stop() // her memory ends before the ledger does
	c.WriteValues(c.first, 40)
	alice.waitRemembered(c.first)
	bob.waitRemembered(c.first)
	bob.stop()
	c.first.Kill()
	alice.stop()

	plan := []string{"recover", "plan", "--service-cert", before.cert, "--at-least", shared}
	alice.run(4, fmt.Sprintf("lacks the transactions from %d on", first.Seqno),
		append(plan, older.Ledger)...)
	alice.run(4, "lacks the transactions", "recover", "rehearse", older.Ledger,
		"--service-cert", before.cert, "--at-least", "copy")
	alice.run(0, "the best copy", append(plan, "copy")...)
	alice.run(0, "the backup is valid", "backup", "verify", "copy", "--service-cert", before.cert)
	alice.run(2, "a follower's folder", "backup", "restore", "copy", "to",
		"--service-cert", before.cert)

	n := c.Recover(older)
	at, missing := c.endpointAt(n), "the transactions from "+first.String()+" to "
	id := proposalID.FindString(alice.runAsMember(at, 0, "Open", "gov", "propose",
		c.openingProposalFile(),
		"--memory", "none"))
	for _, o := range c.orgs {
		o.runAsMember(at, 4, missing, "gov", "vote", id)
	}
	alice.runAsMember(at, 4, missing, "gov", "propose", c.openingProposalFile(), "--vote")
	alice.runAsMember(at, 4, missing, "gov", "new", "trigger_ledger_chunk", "--vote")
	alice.runAsMember(at, 4, missing, "gov", "vote", id, "--accept-loss", "1")
	alice.runAsMember(at, 0, ": 1 ballot", "gov", "vote", id, "--no")
	c.VoteToOpen(n) // as members without followers would
	for _, o := range c.orgs {
		o.submitShare(at, 4, missing)
	}
	root := filepath.Join(t.TempDir(), "root.json") // on a laptop, without the ledger
	fixture.Write(t, root, fixture.File(t, memdir.In(carol.dir()).File()))
	carol.submitShare(at, 4, fmt.Sprintf("transactions from %d to ", first.Seqno), "--memory", root)
	n.Kill()
	c.Abort()

	n = c.Recover(drill.NodeFiles{Ledger: filepath.Join(alice.dir(), "ledger")})
	at = c.endpointAt(n)
	const continues = "the service continues the ledger"
	id = proposalID.FindString(alice.runAsMember(at, 0, continues, "gov", "propose", c.openingProposalFile(), "--vote"))
	carol.runAsMember(at, 0, continues, "gov", "vote", id)
	carol.submitShare(at, 0, continues, "--memory", root)
	bob.submitShare(at, 0, "no more shares are needed")
	c.WaitOpen()
	c.CheckLatestValues(n)
	c.WriteValues(n, 1)
	for _, o := range c.orgs {
		o.startFollower(serviceEndpoint{at.url, before.cert}, "--roots", shared)
		o.waitRemembered(n)
	}
	carol.waitStatus(0, "ALERT recovered", alice.ID[:8]+"…: agrees", bob.ID[:8]+"…: agrees")
}

func TestALossThatMembersAcceptIsRecordedAndIsNoFork(t *testing.T) {
	c := foundConsortium(t)
	alice, bob, carol := c.orgs[0], c.orgs[1], c.orgs[2]
	shared, before := t.TempDir(), c.endpointAt(c.first)
	older, first := c.copyLedger()
	for _, o := range c.orgs {
		o.startFollower(before, "--roots", shared)
		o.waitRemembered(c.first)
	}
	c.first.Kill()
	n := c.Recover(older)
	at := c.endpointAt(n)
	// The first node is silent. That stops the ways by hand too, before the loss is recorded.
	bob.run(4, "--accept SilentNodes", "gov", "propose", c.openingProposalFile(), "--vote",
		"--accept-loss", first.String(), "--url", at.url, "--service-cert", at.cert,
		"--member-cert", bob.cert(), "--member-key", "key.pem")
	fixture.Equal(t, len(fixture.Must(memdir.In(bob.dir()).Losses())(t)), 0, "recorded losses")
	alice.declineLoss(t, fixture.Must(n.Client())(t), first.Seqno)
	id := proposalID.FindString(alice.runAsMember(at, 0, "recorded in", "gov", "propose",
		c.openingProposalFile(),
		"--vote", "--accept-loss", first.String()))
	bob.runAsMember(at, 0, "Accepted", "gov", "vote", id, "--accept-loss", fmt.Sprint(first.Seqno))
	ballot := fixture.Must(fixture.Must(n.Client())(t).Do(t.Context(), http.MethodGet,
		"/gov/members/proposals/"+id+"/ballots/"+bob.ID+"?api-version=2024-07-01", nil, nil))(t)
	fixture.Equal(t, string(ballot.Body), client.AcceptingLoss(client.BallotYes, first.Seqno))
	fixture.Equal(t, client.ReadBallot(string(ballot.Body)), client.VoteYes)
	alice.submitShare(at, 0, "you accepted the loss")
	bob.submitShare(at, 0, "no more shares are needed")
	c.WaitOpen()
	c.WriteValues(n, 20)
	for _, o := range c.orgs {
		o.startFollower(serviceEndpoint{at.url, before.cert}, "--roots", shared)
	}
	alice.waitRemembered(n)
	losses := fixture.Must(memdir.In(alice.dir()).Root())(t).Losses()
	fixture.Equal(t, fmt.Sprint(len(losses), losses[0].Member, losses[0].From),
		fmt.Sprint(1, alice.ID, first.Seqno))
	alice.waitStatus(0, "ALERT recovered", carol.ID[:8]+"…: accepted_loss")

	// Carol was not asked. Her follower stays where it was until she decides.
	carol.waitStatus(4, "ALERT turned_back",
		"and the ledger that this follower verified lacks that")
	stuck := fixture.Must(memdir.In(carol.dir()).Root())(t)
	fixture.Equal(t, len(stuck.Checkpoints()) > 0, true, "she has a checkpoint")
	fixture.Equal(t, stuck.CheckpointsToSign() == nil, true, "she has signed it")
	carol.runAsMember(at, 4, "the transactions from "+first.String(), "roots", "check")
	carol.runAsMember(at, 0, "recorded in", "roots", "check", "--accept-loss", first.String())
	carol.waitRemembered(n)
	carol.waitStatus(0, "ALERT recovered")
	for _, o := range c.orgs {
		if _, err := os.Stat(filepath.Join(o.dir(), "memory", "forks")); err == nil {
			t.Errorf("%s has the proof of a fork", o.Member.Name)
		}
	}
}

// declineLoss lets a console with --accept-loss ask on its terminal, and says no there.
func (o *org) declineLoss(t *testing.T, service *client.Client, from ledger.Seqno) {
	c := &console.Console{
		Service: service, Member: &client.Member{},
		Guard: &guard.Guard{
			Memory: o.dir(), Accept: witness.Overrides{Loss: from},
			ServiceCert: service.ServiceCert(), Service: service,
			Notify: func(string) {}, AcceptsSilence: true,
		},
		ConfirmSigning: func(_ context.Context, what string) error {
			return errors.New("no: " + what)
		},
	}
	_, err := c.Calls()["propose"](t.Context(), []byte(`{"text":"{}"}`))
	fixture.Equal(t, len(fixture.Must(memdir.In(o.dir()).Losses())(t)), 0, "recorded losses")
	fixture.Fails(t, err, fmt.Sprintf("no: accept the loss of the transactions from %d on", from))
}

func TestTwoServicesOfOneLedgerAreProven(t *testing.T) {
	c := foundConsortium(t)
	alice, bob, carol := c.orgs[0], c.orgs[1], c.orgs[2]
	one := c.endpointAt(c.first)
	older, _ := c.copyLedger()
	alice.startFollower(one)
	alice.waitRemembered(c.first)
	n := c.Recover(older) // the first node lives on
	two := c.endpointAt(n)
	c.VoteToOpen(n)
	c.SubmitOwn(bob.Member, n)
	c.SubmitOwn(carol.Member, n)
	c.WaitOpenAt(n)
	c.WriteValues(n, 20)
	bob.startFollower(two, "--listen", "127.0.0.1:0")
	bob.waitRemembered(n)

	roots := func(o *org) string { return memdir.In(o.dir()).File() }
	alice.run(3, "its follower can compare", "roots", "compare", "copy", roots(bob),
		"--member-cert", bob.cert())
	bob.run(3, "stranger", "roots", "compare", "copy", roots(alice))
	bob.run(4, "FORK", "roots", "compare", "copy", roots(alice), "--member-cert", alice.cert())
	verify := []string{"roots", "verify", bob.file("fork.json"), "--service-cert", one.cert}
	carol.run(0, "fork: one ledger has two committed histories",
		append(verify, "--service-cert", two.cert)...)
	carol.run(0, "the word of member "+bob.ID[:8], append(verify, "--member-cert", bob.cert())...)
	carol.run(4, "stranger", verify...)

	// Followers that exchange their roots need no person for that.
	shared := t.TempDir()
	fixture.Write(t, filepath.Join(shared, "junk.json"), "{")
	alice.startFollower(one, "--roots", shared)
	carol.startFollower(two, "--roots", shared)
	for _, o := range []*org{alice, carol} {
		o.waitStatus(4, "ALERT fork", "junk.json: unreadable")
		fixture.Equal(t, strings.Contains(o.log(), "level=ERROR msg=alert kind=fork"), true, o.log())
	}
	carol.startFollower(two) // the proof stays without the folder
	alice.startFollower(one, "--roots", bob.listenURL()+"/root")
	alice.waitStatus(4, "ALERT fork", "ALERT other_root")
	carol.waitStatus(4, "ALERT fork")
}

// listenURL returns the address of the follower's --listen.
func (o *org) listenURL() (url string) {
	service.Wait(o.TB, "the follower listens", func() bool {
		url = regexp.MustCompile(`http://127\.0\.0\.1:\d+`).FindString(o.log())
		return url != ""
	})
	return url
}

func TestAlertsAndRootsOnTheLedger(t *testing.T) {
	c := foundConsortium(t)
	alice, bob := c.orgs[0], c.orgs[1]
	at := c.endpointAt(c.first)
	alice.run(5, "no follower has run", "follow", "status", "copy")
	alice.startFollower(at, "--listen", "127.0.0.1:0", "--metrics", "127.0.0.1:0",
		"--alert-after", "2s")
	alice.waitRemembered(c.first)
	alice.waitStatus(0, "no alerts")

	id := proposalID.FindString(bob.runAsMember(at, 0, "Open", "gov", "new", "set_root_recording",
		"--every", "10", "--vote"))
	alice.waitStatus(3, "ALERT vote", "waits for your vote: Record members' roots")
	forOthers := regexp.MustCompile(`series" address=(\S+)`).FindStringSubmatch(alice.log())
	for _, url := range []string{alice.listenURL(), "http://" + forOthers[1]} {
		answer := fixture.Must(http.Get(url + "/metrics"))(t)
		defer answer.Body.Close()
		fixture.Contains(t, string(fixture.Must(io.ReadAll(answer.Body))(t)),
			`concordat_follower_alerts{kind="vote"} 1`, `concordat_follower_alerts{kind="fork"} 0`)
	}
	alice.runAsMember(at, 0, "Accepted", "gov", "vote", id)
	alice.waitStatus(0, "no alerts", "is recorded on the ledger")
	alice.run(0, `"roots_of_members":1`, "ledger", "show", "copy/ledger", "--governance",
		"--service-cert", at.cert, "--output", "json")

	c.first.Kill()
	alice.waitStatus(3, "ALERT stands_still")
	alice.stop()
	alice.run(5, "the follower does not run", "follow", "status", "copy", "--max-age", "1ns")

	memory := memdir.In(alice.dir()).File()
	fixture.Write(t, memory, strings.Replace(string(fixture.File(t, memory)), `"index": `, `"index": 1`, 1))
	alice.run(4, "put a good copy of it there", "follow", at.url, "--service-cert", at.cert, "--into", "copy")
}
