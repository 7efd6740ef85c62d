//go:build integration

package servers

import (
	"os"
	"slices"
	"strings"
	"testing"

	"concordat/node/tools/operate/health"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/manual"
)

func readChecklist(o *orgs.Org) (checks []health.Check) {
	var result struct{ Checklist []health.Check }
	o.Run("concordat doctor --output json").Exits(0).Decode(&result)
	return result.Checklist
}

func listMisses(o *orgs.Org) (rows []string) {
	for _, c := range readChecklist(o) {
		if c.Verdict == health.Missed {
			rows = append(rows, c.Row)
		}
	}
	return rows
}

func TestDoctorNamesEachMissAndItsCommandMendsIt(t *testing.T) {
	t.Parallel()
	alice := orgs.FoundAlone(t)
	page := manual.Read(t, "CHECKLIST.md")
	for _, row := range health.ChecklistRows() {
		fixture.Contains(t, page.Text, "\n| "+row+" |")
	}
	fixture.Equal(t, strings.Count(page.Text, "\n| "), len(health.ChecklistRows())+1)
	await(t, alice, strings.TrimSpace(page.Steps()[0].Script), "checks in as ready\n")
	alice.Run("concordat doctor --strict").Exits(3).Prints("not checked", "run: concordat")
	alice.Run("concordat doctor --except none").Exits(2)
	alice.Run("concordat gov new remove_certificate_renewal --vote").Exits(0)
	fixture.SlicesEqual(t, listMisses(alice), []string{
		"platform", "nodes", "rules", "followers", "backups", "keys",
	})

	for _, c := range readChecklist(alice) {
		if strings.HasPrefix(c.Remedy, "concordat gov new ") || c.Row == "backups" && c.Remedy != "" {
			alice.Run(strings.Replace(c.Remedy, "PLACE", "../backup", 1)).Exits(0)
		}
	}
	for _, name := range []string{"member_privk.pem", "member_enc_privk.pem"} {
		fixture.Check(t, os.Rename(alice.Path(name), alice.Path("../"+name)))
	}
	left := listMisses(alice)
	fixture.SlicesEqual(t, left, []string{"platform", "nodes", "followers"})
	except := " --except " + strings.Join(left, ",")
	alice.Run("concordat doctor --strict" + except).Exits(0)

	alice.Node.Signal(os.Interrupt)
	alice.Node.WaitExit()
	fixture.Equal(t, slices.Equal(listMisses(alice), []string{"service"}), true)
	alice.Run("concordat doctor --strict" + except).Exits(3)
	orgs.New(t, "empty")[0].Run("concordat doctor --strict").Exits(2)
}
