//go:build integration

package servers

import (
	"os"
	"strings"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
)

func TestAnExpulsionEndsTheLeaversOwnAccessAndNamesTheRest(t *testing.T) {
	t.Parallel()
	list := orgs.Found(t, orgs.WithFlags("--closed"))
	alice, bob, carol := list[0], list[1], list[2]
	for _, name := range []string{"monitor", "auditor", "carol-clerk"} {
		carol.Run("concordat keygen --name " + name).Exits(0)
	}
	for _, action := range []string{
		"set_reader --name carol-monitor --cert monitor_cert.pem",
		"set_reader --name auditor --cert auditor_cert.pem", "set_user --cert carol-clerk_cert.pem",
		"set_jwt_issuer --issuer https://login.carol.example",
		"set_disclosure --name audit --reader auditor_cert.pem --table notes --from 2020-01-01 --to 2021-01-01 --expires 2099-01-01",
	} {
		carol.Run("concordat gov new " + action + " --add-to access.json").Exits(0)
	}
	pass(t, carol, bob, "concordat gov propose access.json --accept ReaderAdded,TablesDisclosed")
	pass(t, bob, alice, "concordat gov new set_user --cert ../carol/auditor_cert.pem")

	alice.Run("concordat gov expel carol --dry-run --search-time 0").Exits(0).PrintsStderr("all stay")
	alice.Run("concordat gov expel carol --dry-run --end-all").Exits(0).
		PrintsStderr(`reader "auditor" ends`, `grant "audit" ends`)
	proposed := alice.Run("concordat gov expel carol --keep-authority --vote").Exits(0).PrintsStderr(
		`reader "carol-monitor" ends`, `user "carol-clerk `, `login.carol.example" ends`,
		`reader "auditor" STAYS`, `grant "audit" STAYS`)
	fixture.Equal(t, strings.Contains(proposed.Errs, `user "auditor`), false, "Bob has proposed it")
	id := proposalID.FindString(proposed.Out)
	await(t, bob, "concordat gov diff "+id, `reader "auditor" STAYS`)
	bob.Run("concordat gov vote " + id).Exits(0).Prints("Accepted")

	fetch := "concordat backup run copy --url https://" + bob.Address +
		" --service-cert ../bob/ca_cert.pem --reader-key ../carol/"
	outside := *alice
	outside.Dir = alice.Path("../outside")
	fixture.Check(t, os.Mkdir(outside.Dir, 0o755))
	outside.Run(fetch + "monitor_privk.pem").Fails()
	await(t, &outside, fetch+"auditor_privk.pem", "the backup reaches")
	users := bob.Run("concordat gov users").Exits(0).Prints("auditor").Out
	fixture.Equal(t, strings.Contains(users, "carol-clerk"), false, users)
}
