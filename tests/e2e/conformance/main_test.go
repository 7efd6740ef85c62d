//go:build integration

// Package conformance runs the two checklists of CCF's behaviour, one for governance and one for
// the HTTP interface, number by number on live nodes. The nodes are processes of their own with
// real TLS. Requests go to the primary and to backups in turn, and use both versions of the
// governance interface in turn.
//
// Every number of a checklist is in exactly one place: a check that runs here, or one of two tables
// of those that do not (unimplementedChecks; externalChecks, with the test that has the check). The
// list knownDifferences has the checks that expect another response than CCF's.
// tests/compat/DIFFERENCES.md gives the reasons, and tests compare the lists.
package conformance

import (
	"fmt"
	"testing"

	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

// check is one line of a checklist.
type check struct {
	no   int
	name string
	run  func(t *tester)
}

// group has checks that share a service under one constitution.
type group struct {
	constitution constitutionName
	checks       []check
}

type constitutionName string

const (
	standard constitutionName = "standard" // the default constitution
	scripted constitutionName = "scripted" // the same, but a proposal can control it; see scriptedConstitution
	founding constitutionName = "founding" // of a service that is not open yet
	anyRules constitutionName = "any"      // for checks that read only
)

// knownDifferences has the checks, as CHECKLIST NUMBER, whose responses here differ from CCF's. The
// reasons are in tests/compat/DIFFERENCES.md.
var knownDifferences = []string{
	"governance 1", "governance 74", "governance 83", "http 5", "http 12", "http 46", "http 62",
	"http 65",
}

func runGroups(t *testing.T, groups []group) {
	for _, g := range groups {
		var s *testService
		if g.constitution == founding {
			s = foundService(t)
		} else {
			s = sharedService(t)
			s.adoptConstitution(t, g.constitution)
		}
		for _, c := range g.checks {
			t.Run(fmt.Sprintf("%02d_%s", c.no, c.name), func(t *testing.T) { c.run(&tester{t, s}) })
		}
	}
}

func TestGovernance(t *testing.T) {
	reportUnimplemented(t, "governance")
	runGroups(t, governanceGroups)
}

func TestHTTP(t *testing.T) {
	reportUnimplemented(t, "http")
	runGroups(t, httpGroups)
}
