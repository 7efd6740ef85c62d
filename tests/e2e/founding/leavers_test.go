//go:build integration

package founding

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/manual"
	"concordat/tests/service"
)

// passEvent has the first voter propose, and all of them vote, with the dangers that the line
// accepts. It returns what the proposer read.
func passEvent(t *testing.T, line string, voters ...*orgs.Org) string {
	t.Helper()
	r := voters[0].Run("concordat gov " + line + " --vote").Exits(0)
	id := regexp.MustCompile(`(?m)^[0-9a-f]{64}`).FindString(r.Out)
	for _, o := range voters[1:] {
		awaitOutput(t, o, "concordat gov show "+id, "Open")
		o.Run("concordat gov vote " + id + regexp.MustCompile(` --accept \S+`).FindString(line)).Exits(0)
	}
	for _, o := range voters {
		awaitOutput(t, o, "concordat gov show "+id, "Accepted")
	}
	return r.Out + r.Errs
}

func awaitOutput(t *testing.T, o *orgs.Org, line string, parts ...string) (out string) {
	t.Helper()
	service.RetryUntil(t, o.Name+": "+line, func() error {
		r := o.Run(line)
		out = r.Out + r.Errs
		for _, part := range parts {
			if !strings.Contains(out, part) {
				return fmt.Errorf("%q is not in %s", part, out)
			}
		}
		return nil
	})
	return out
}

// The page's examples continue each other. Its text adds Dave's vote to the rotation, the restarts
// and Bob's new node, and tells this service to skip the vote for post-quantum keys.
func TestMembersManualInItsOrder(t *testing.T) {
	t.Parallel()
	list := orgs.New(t, "alice", "bob", "carol", "dave", "new-bob")
	alice, bob, carol, dave, newBob := list[0], list[1], list[2], list[3], list[4]
	for _, o := range list {
		o.UsesUp = true
	}
	newBob.Address = bob.Address
	orgs.RunPage(t, list[:3], manual.Read(t, "DEPLOY.md").Section(t, "## Found a service"))
	awaitOutput(t, alice, "concordat status", "all is well", "2 of 3 followers")
	page := manual.Read(t, "MEMBERS.md").
		Replace("127.0.0.1:8000", alice.Address, "127.0.0.1:8003", dave.Address)
	admission := page.Section(t, "## Admit an organisation")
	join := admission.Steps()[2]
	joinAs := func(o *orgs.Org, output string) {
		flag := regexp.MustCompile(`--fingerprint \S+`).FindString(output)
		lines := strings.NewReplacer("--fingerprint FINGERPRINT", flag, "# dave", "# "+o.Name,
			dave.Address, o.Address)
		step := join
		step.Script = lines.Replace(join.Script)
		orgs.RunStep(t, list, step)
		awaitOutput(t, o, "concordat status", "all is well", "4 of 4 alive")
	}
	stop := func(o *orgs.Org) {
		o.Node.Signal(os.Interrupt)
		o.Node.WaitExit()
	}

	joinAs(dave, orgs.RunVotes(t, list, list[:3], admission.Replace(join.Script, "# dave\n")))

	rotation := page.Section(t, "## Rotate your keys").Replace("# carol", "# carol, dave")
	orgs.RunVotes(t, list, list[:4], rotation)
	stop(bob)
	bob.StartUp()
	bob.Node.WaitOutput("this node is part of the service")
	awaitOutput(t, bob, "concordat status", "all is well", "4 of 4 alive")

	stayers := []*orgs.Org{alice, carol, dave}
	replacement := orgs.RunVotes(t, list, stayers, page.Section(t, "## Replace lost or stolen keys"))
	stop(bob)
	joinAs(newBob, replacement)

	stayers = []*orgs.Org{newBob, carol, dave}
	orgs.RunVotes(t, list, stayers, page.Section(t, "## Expel an organisation"))
	awaitOutput(t, carol, "concordat status", "3 of 3 alive", "alice (expelled on ")
}

// Two of three rotate, who were a majority.
func TestOrganisationsRotateTheirKeysAndKeepTheirNodes(t *testing.T) {
	t.Parallel()
	list := orgs.Found(t)
	alice, bob, carol := list[0], list[1], list[2]
	nodes := alice.Run("concordat gov nodes").Exits(0).Out
	bob.Run("concordat gov switch-keys").Exits(2)
	page := manual.Read(t, "MEMBERS.md").Section(t, "## Rotate your keys")
	orgs.RunPage(t, list, page)
	orgs.RunPage(t, list, page.Replace("# bob", "# alice", "# carol", "# bob"))
	fixture.Equal(t, carol.Run("concordat gov nodes").Exits(0).Out, nodes)

	for _, o := range []*orgs.Org{alice, bob} {
		fixture.Equal(t, len(fixture.Must(filepath.Glob(o.Path("keys-before-*/*_privk.pem")))(t)), 3)
		o.Run("concordat recover submit-share --dry-run").Exits(0)
		o.Follower.Kill()
		o.StartFollower()
	}
	out := awaitOutput(t, carol, "concordat status", "all is well", "3 of 3 alive", "2 of 3 recovery shares decrypt")
	fixture.Equal(t, strings.Contains(out, "set_certificate_authority"), false, out)
	carol.Run("concordat gov members").Exits(0).Prints("FORMER MEMBER", "rotated")

	orgs.CutPower(list)
	for _, o := range list {
		o.StartNode()
		o.StartFollower()
	}
	awaitOutput(t, alice, "concordat status", "open", "3 of 3 alive", "Recovered:")
}

func TestLeaversAreRememberedAlsoFromBeforeAnUpgrade(t *testing.T) {
	t.Parallel()
	list := orgs.Found(t)
	alice, bob, carol := list[0], list[1], list[2]
	adopt := func(files []constitution.File, voters ...*orgs.Org) {
		text := constitution.Join(append(files, constitution.Virtual()))
		fixture.Check(t, os.WriteFile(alice.Path("next.js"), []byte(text), 0o600))
		passEvent(t, "new set_constitution --file next.js --accept ConstitutionChanged,ActionsLost", voters...)
	}
	var forgetful []constitution.File
	for _, f := range constitution.Files() {
		if f.Name != "former.js" {
			forgetful = append(forgetful, f)
		}
	}
	adopt(forgetful, alice, bob)
	fixture.Contains(t, passEvent(t, "expel carol", alice, bob),
		"2 of 3 votes today, and would be 2 of 2", "one lost member key ends all votes")
	adopt(constitution.Files(), alice, bob)

	readmit := "concordat gov admit " + carol.Path("carol.card")
	alice.Run(readmit).Exits(4).PrintsStderr("former member")
	awaitOutput(t, alice, "concordat status", "gov record --former")
	passEvent(t, "record --former", alice, bob)
	alice.Run("concordat gov record --former").Exits(0).Prints("Every former member has a record")
	alice.Run(readmit).Exits(4).PrintsStderr("key of carol was revoked on", "(expelled)")
	alice.Run(readmit + " --allow-revoked carol --dry-run").Exits(0).Prints("RevokedKeyReturns")
	alice.Run("concordat gov nodes").Exits(0).Prints("former member carol")
	awaitOutput(t, alice, "concordat status", "carol (expelled on ", "one lost member key")

	dave := orgs.New(t, "dave")[0]
	dave.Run("concordat init member dave").Exits(0)
	out := passEvent(t, "admit "+dave.Path("dave.card")+" --no-node", alice, bob)
	dave.Run(regexp.MustCompile(`concordat join .*`).FindString(out)).Exits(0).Prints("you run no node")
	dave.StartUp()
	dave.WaitFollowing()
	passEvent(t, "expel dave", alice, bob)
	awaitOutput(t, alice, "concordat gov members", "dave   expelled")
}

func TestTwoFoundersAreToldWhatALostKeyCosts(t *testing.T) {
	t.Parallel()
	list := orgs.New(t, "alice", "bob")
	for _, o := range list {
		o.Run("concordat init member " + o.Name).Exits(0)
	}
	list[0].Run("concordat init service alice.card ../bob/bob.card --address "+list[0].Address).
		Exits(0).PrintsStderr("one lost member key ends all votes", "ends all recoveries by shares")
}
