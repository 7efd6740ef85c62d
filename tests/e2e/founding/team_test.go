//go:build integration

package founding

import (
	"path/filepath"
	"strings"
	"testing"

	"concordat/governance/constitution"
	founder "concordat/node/tools/govern/founding"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/fixture/team"
	"concordat/tests/manual"
)

// withProject writes a team's project beside the folders of the organisations.
func withProject(t *testing.T, rule string) []*orgs.Org {
	list := orgs.New(t, "alice", "bob", "carol")
	project := team.Project(rule)
	project["dist/app.json"] = strings.Replace(project["dist/app.json"], "{", `{"decode_query": true,`, 1)
	project["tariff.json"] = team.Tariff
	fixture.Tree(t, filepath.Dir(list[0].Dir), project)
	return list
}

const crates = "concordat call /app/stock?depot=north%20east"

func TestATeamFoundsAsTheManualSays(t *testing.T) {
	t.Parallel()
	list := withProject(t, team.Veto)
	alice, bob := list[0], list[1]
	orgs.RunPage(t, list, manual.Read(t, "FROM_CCF.md").Section(t, "### 3. Found the service"))
	awaitOutput(t, alice, crates, `"crates"`, "7")
	printed := bob.Run("concordat gov constitution ../governance/constitution").Exits(0).Out
	fixture.Contains(t, string(fixture.File(t, alice.Path("service.invitation"))),
		founder.DigestOf(printed))

	dear := fixture.Save(t, "dear.json", strings.Replace(team.Tariff, "12", "999", 1))
	for flags, code := range map[string]int{
		"--dry-run": exitRefused, "--vote": exitError, "--output id": exitError,
	} {
		alice.Run("concordat gov propose " + dear + " " + flags).Exits(code).PrintsStderr("reject")
	}
	alice.Run("concordat gov propose ../tariff.json --dry-run").Exits(0).
		Prints("This preview assumes a yes of alice", "final_votes")
	id := propose(alice, "concordat gov propose ../tariff.json")
	bob.Run("concordat gov vote --no " + id).Exits(0).Prints("Rejected")

	own := fixture.Save(t, "own.js", constitution.Join(team.Files(team.Veto)))
	amend := "concordat gov new set_constitution --dry-run --file "
	fixture.Equal(t, strings.Contains(alice.Run(amend+own).Exits(0).Out, "ActionsLost"), false)
	lost := alice.Run(amend+own+" --unchecked").Exits(0).
		Prints("ActionsLost", "expel_organisation", "the replacement of nodes", "the certificate authority")
	fixture.Equal(t, strings.Contains(lost.Out, "the list of readers"), false, "none is voted in")
	id = propose(alice, "concordat gov new set_constitution --accept ConstitutionChanged --file ../governance/constitution")
	bob.Run("concordat gov diff " + id + " --against ../governance/constitution").Exits(0).
		Prints("Identical")
	broken := own + "," + fixture.Save(t, "broken.js", "readCeiling();")
	alice.Run(amend+broken).Exits(exitRefused).PrintsStderr("line 1 of", "broken.js", "readCeiling")
	id = strings.TrimSpace(
		alice.Run("concordat gov new set_constitution --output id --unchecked --file " + broken).Exits(0).Out)
	bob.Run("concordat gov vote " + id).Exits(exitError).PrintsStderr("throws while it loads")
	bob.Run("concordat gov diff "+id).Prints("ConstitutionThrows", "readCeiling")
}

func TestATeamsRuleHoldsFromTheFoundingThroughAPowerCut(t *testing.T) {
	t.Parallel()
	for name, voters := range map[string]int{"unanimous": 3, "accepts all": 1} {
		t.Run(name, func(t *testing.T) {
			list := withProject(t, team.Rules[name])
			alice := list[0]
			orgs.Found(t, orgs.By(list...), orgs.WithFlags("--constitution ../governance/constitution"),
				orgs.WithStart(func(o *orgs.Org) {
					if o.Boot(); o == alice {
						o.Follower.WaitOutput("bob to run")
						o.Run("concordat gov propose ../tariff.json --vote").Exits(0).Prints("Open")
					}
				}))
			orgs.CutPower(list)
			for _, o := range list {
				o.Boot()
			}
			checkOpen(t, list, 1)
			awaitOutput(t, alice, "concordat status", "3 of 3 alive")
			id := propose(alice, "concordat app deploy ../dist")
			for _, o := range list[1:voters] {
				alice.Run("concordat gov show " + id).Exits(0).Prints("Open")
				o.Run("concordat gov vote " + id).Exits(0)
			}
			awaitOutput(t, alice, crates, `"crates"`, "7")
		})
	}
}
