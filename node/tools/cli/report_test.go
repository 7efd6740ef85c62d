package cli

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"concordat/node/tools/audit/auditreport"
	"concordat/tests/fixture"
)

const withReport = withCert + " --allow virtual --report "

func readReport(t *testing.T, path string) (r auditreport.Report) {
	fixture.Decode(t, fixture.File(t, path), &r)
	return r
}

func TestBothFormsOfAReportHaveTheFacts(t *testing.T) {
	run := enterStoredService(t)
	var result auditResult
	run("ledger verify ledger --output json --receipt 2.25.json" + withReport + "r.html").
		Exits(exitOK).Decode(&result)
	r := readReport(t, result.Report.JSON)
	fixture.Equal(t, r.Verdict, "passed with reservations")
	fixture.Equal(t, *r.LastRoot, auditreport.SignedRoot{ID: "2.46", Root: result.Root})
	fixture.Equal(t, r.Certificates[0].PEM, string(fixture.File(t, "service_cert.pem")))
	fixture.Equal(t, r.CommittedTo, "2.25")
	fixture.Equal(t, len(r.Members), 3)
	fixture.Equal(t, r.Governance.Replayed > 0, true)
	visible, _, _ := strings.Cut(string(fixture.File(t, "r.html")), "<script")
	fixture.Contains(t, visible, Version, r.Certificates[0].SHA256, "2026-12-23 03:18", result.Root,
		r.Members[2].ID, r.Code[1].Digest, r.Nodes[0].Measurement, "protects nothing",
		"--allow virtual", "That the entries after 2.25 were committed")
}

func TestAReportSaysWhichCheckFailed(t *testing.T) {
	run := enterStoredService(t)
	run("ledger verify ledger --untrusted --report r.json").Exits(exitUsage)
	run("ledger verify ledger --report r.json"+withCert).Exits(exitRefused).
		Prints("ledger passed", "governance passed", "nodes failed", "--allow virtual accepts it")
	run("ledger verify ledger --floor r.html" + withReport + "r.json").Exits(exitUsage)
	for _, dir := range []string{"altered", "gap", "late"} {
		run("ledger verify "+dir+withReport+"r.json").Exits(exitRefused).
			Prints("ledger failed", "governance not run", "nodes not run")
		if r := readReport(t, "r.json"); r.Passed || r.LastRoot != nil || r.Members != nil {
			t.Errorf("%s: %+v", dir, r)
		}
		run("ledger verify ledger --floor r.html").Exits(exitUsage)
	}
}

func TestAReportIsTheFloorOfTheNextAudit(t *testing.T) {
	run := enterStoredService(t)
	run("ledger verify unsigned" + withReport + "first.html").Exits(exitOK)
	fixture.Contains(t, fixture.File(t, "first.html"), "Entries 2.3 to 2.3. No signature")
	run("ledger verify ledger --floor first.html" + withReport + "next.html").Exits(exitOK).
		Prints("continues the earlier audit, which ended at 2.2\n")
	fixture.Equal(t, *readReport(t, "next.json").Floor, *readReport(t, "first.json").LastRoot)
	for _, floor := range []string{"next.html", "next.json"} {
		run("ledger verify ledger --floor " + floor + withCert).Exits(exitOK)
		run("ledger verify short --floor " + floor + withCert).Exits(exitRefused).
			Prints("signed up to 2.34 only")
	}
	fork := readReport(t, "next.json")
	fork.LastRoot.Root = strings.Repeat("ab", 32)
	fixture.Write(t, "fork.json", fixture.Encode(t, fork))
	run("ledger verify ledger --floor fork.json").Exits(exitRefused).Prints("another history")
	run("ledger verify late --partial --floor first.json" + withCert).Exits(exitRefused).
		Prints("these files begin after it")
	run("ledger verify ledger --floor 2.23.json").Exits(exitUsage).PrintsStderr("is no report")
	run("ledger verify ledger --floor absent.json").Exits(exitError)
	for _, taken := range []string{"next.html", "2.23.html", "ledger", "absent/r.html"} {
		run("ledger verify short" + withReport + taken).Exits(exitError).PrintsOnly("")
	}
}

func TestAReportHasFormerMembersAndCode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "r.json")
	t.Chdir(fixture.Dir(t, "ccf-services", "solo_js", "common"))
	runCLI(t, append(strings.Fields("ledger verify ../ledger"+withReport), path)...).Exits(exitOK)
	r := readReport(t, path)
	ended, proposals := "", 0
	for _, m := range r.Members {
		if proposals += m.Proposals; m.To != nil {
			ended += fmt.Sprintln(m.Name, m.From.ID, m.To.ID)
		}
	}
	for _, c := range r.Code {
		if c.To != nil {
			ended += fmt.Sprintln(c.Name, c.From.ID, c.To.ID)
		}
	}
	fixture.Equal(t, proposals, 23)
	fixture.Contains(t, ended, "constitution 2.1 2.159\n", "member2 2.1 ")
}
